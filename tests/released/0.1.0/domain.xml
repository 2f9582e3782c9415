<domain type='lxc'>
  <name>default.demo-workers-0</name>
  <uuid>3ab39be4-d310-5d41-8ca3-27c61d047c2b</uuid>
  <metadata>
    <seedbed:owner xmlns:seedbed="https://seedbed.dev/libvirt/v1" namespace="default" cluster="demo" cluster-uid="045894f2-a82c-4c6a-b894-ba1dab301dc9" seed-uid="4f44d719-8a5f-4956-9cc4-6a88ce847f78" machine="demo-workers-0" machine-uid="a7a56762-9ac8-4172-923a-7eb33ff3b0a1" spec-hash="6ee809ca82dd9390"/>
  </metadata>
  <memory unit='KiB'>2097152</memory>
  <currentMemory unit='KiB'>2097152</currentMemory>
  <vcpu placement='static'>2</vcpu>
  <cputune>
    <period>100000</period>
    <quota>200000</quota>
  </cputune>
  <resource>
    <partition>/machine</partition>
  </resource>
  <os>
    <type arch='x86_64'>exe</type>
    <init>/usr/lib/seedbed/container-init</init>
    <initenv name='CLOUD_INIT_USER_DATA'>#cloud-config
disable_root: true
fqdn: demo-workers-0.demo.default.seedbed
hostname: demo-workers-0
manage_etc_hosts: localhost
prefer_fqdn_over_hostname: false
ssh_pwauth: false
</initenv>
    <initenv name='CLOUD_INIT_META_DATA'>instance-id: a7a56762-9ac8-4172-923a-7eb33ff3b0a1
local-hostname: demo-workers-0
</initenv>
    <initenv name='SEEDBED_CPUS'>2</initenv>
  </os>
  <features>
    <capabilities policy='allow'>
      <sys_module state='off'/>
    </capabilities>
  </features>
  <clock offset='utc'/>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>restart</on_crash>
  <devices>
    <emulator>/usr/lib/libvirt/libvirt_lxc</emulator>
    <filesystem type='file' accessmode='passthrough'>
      <driver type='loop' format='raw'/>
      <source file='/var/tmp/seedbed/takeover/pool/2b866cb4af929651.root.raw'/>
      <target dir='/'/>
    </filesystem>
    <filesystem type='mount' accessmode='passthrough'>
      <source dir='/var/tmp/seedbed/takeover/pool/shared'/>
      <target dir='/var/lib/seedbed/images'/>
      <readonly/>
    </filesystem>
    <interface type='network'>
      <mac address='52:54:00:8b:6a:01'/>
      <source network='default.demo'/>
      <model type='virtio'/>
    </interface>
    <console type='pty'>
      <target type='lxc' port='0'/>
    </console>
    <console type='pty'>
      <target type='lxc' port='1'/>
    </console>
  </devices>
</domain>

