<network xmlns:dnsmasq='http://libvirt.org/schemas/network/dnsmasq/1.0'>
  <name>default.demo</name>
  <uuid>9b7181cb-edd1-4f11-b955-6725feaafb3f</uuid>
  <metadata>
    <seedbed:owner xmlns:seedbed="https://seedbed.dev/libvirt/v1" namespace="default" cluster="demo" cluster-uid="045894f2-a82c-4c6a-b894-ba1dab301dc9" seed-uid="4f44d719-8a5f-4956-9cc4-6a88ce847f78"/>
  </metadata>
  <forward mode='nat'/>
  <bridge name='sbc99e271f0e' stp='off' delay='0'/>
  <mac address='52:54:00:aa:7c:e2'/>
  <domain name='demo.default.seedbed' localOnly='yes'/>
  <ip address='10.64.0.1' prefix='24'>
    <dhcp>
      <host name='host' ip='10.64.0.1'/>
      <host mac='52:54:00:8b:6a:01' name='demo-workers-0' ip='10.64.0.10'/>
      <host mac='52:54:00:97:55:3b' name='demo-cp-0' ip='10.64.0.11'/>
    </dhcp>
  </ip>
  <dnsmasq:options>
    <dnsmasq:option value='address=/demo.default.seedbed.test/10.64.0.205'/>
    <dnsmasq:option value='local=/demo.default.seedbed.test/'/>
  </dnsmasq:options>
</network>

