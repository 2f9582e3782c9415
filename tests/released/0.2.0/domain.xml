<domain type='lxc'>
  <name>default.demo-workers-0</name>
  <uuid>2d4bb66d-94f1-5e63-980b-81ef9bd35f1f</uuid>
  <metadata>
    <seedbed:owner xmlns:seedbed="https://seedbed.dev/libvirt/v1" format-version="1" namespace="default" cluster="demo" cluster-uid="9d9721db-1c6d-4566-a826-51001d5b5db6" seed-uid="61ead8e3-8684-4888-a0e7-5aecdbac7d76" machine="demo-workers-0" machine-uid="7cda9d1a-e18a-4544-80c0-2bd0546b7a00" spec-hash="7d86ea25f6ebaef9"/>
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
    <initenv name='CLOUD_INIT_META_DATA'>instance-id: 7cda9d1a-e18a-4544-80c0-2bd0546b7a00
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
      <source file='/var/tmp/seedbed/takeover/pool/831434234ef74942.root.raw'/>
      <target dir='/'/>
    </filesystem>
    <filesystem type='mount' accessmode='passthrough'>
      <source dir='/var/tmp/seedbed/takeover/pool/shared'/>
      <target dir='/var/lib/seedbed/images'/>
      <readonly/>
    </filesystem>
    <interface type='network'>
      <mac address='52:54:00:43:fc:6f'/>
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

