<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your hbase-site.xml, or copy its properties there. -->
<configuration>
  <property>
    <name>hbase.zookeeper.quorum</name>
    <value>{{connect_string}}</value>
  </property>
  <property>
    <name>hbase.cluster.distributed</name>
    <value>true</value>
  </property>
</configuration>
