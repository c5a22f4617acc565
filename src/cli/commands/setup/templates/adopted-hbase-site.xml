<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your hbase-site.xml, or copy its properties there. They change only how HBase connects.
     If your present value ends with a chroot, append it. To close the znodes, see securing.md. -->
<configuration>
  <property>
    <name>hbase.zookeeper.quorum</name>
    <value>{{connect_string}}</value>
  </property>
</configuration>
