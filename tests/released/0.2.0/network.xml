<network xmlns:dnsmasq='http://libvirt.org/schemas/network/dnsmasq/1.0'>
  <name>default.demo</name>
  <uuid>4e07599e-1947-4d55-b3aa-8c799b7e796e</uuid>
  <metadata>
    <seedbed:owner xmlns:seedbed="https://seedbed.dev/libvirt/v1" format-version="1" namespace="default" cluster="demo" cluster-uid="9d9721db-1c6d-4566-a826-51001d5b5db6" seed-uid="61ead8e3-8684-4888-a0e7-5aecdbac7d76"/>
  </metadata>
  <forward mode='nat'/>
  <bridge name='sb67e00af195' stp='off' delay='0'/>
  <mac address='52:54:00:b7:ea:44'/>
  <domain name='demo.default.seedbed' localOnly='yes'/>
  <dns>
    <host ip='198.18.2.5'>
      <hostname>host.seedbed.internal</hostname>
    </host>
  </dns>
  <ip address='10.65.0.1' prefix='24'>
    <dhcp>
      <host name='host' ip='10.65.0.1'/>
      <host mac='52:54:00:43:fc:6f' name='demo-workers-0' ip='10.65.0.10'/>
      <host mac='52:54:00:06:6c:cd' name='demo-cp-0' ip='10.65.0.11'/>
    </dhcp>
  </ip>
  <dnsmasq:options>
    <dnsmasq:option value='address=/demo.default.seedbed.test/10.65.0.205'/>
    <dnsmasq:option value='local=/demo.default.seedbed.test/'/>
  </dnsmasq:options>
</network>

