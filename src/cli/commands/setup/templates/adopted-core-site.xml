<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your core-site.xml, or copy its properties there. They change only how ZKFC connects.
     If your present value ends with a chroot, append it. To close the znodes, see securing.md. -->
<configuration>
  <property>
    <name>ha.zookeeper.quorum</name>
    <value>{{connect_string}}</value>
  </property>
</configuration>
