<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your hbase-site.xml, or copy its properties there. -->
<configuration>
  <property>
    <name>hbase.zookeeper.quorum</name>
    <value>zk1.example.com:2281,zk2.example.com:2281,zk3.example.com:2281</value>
  </property>
  <property>
    <name>hbase.cluster.distributed</name>
    <value>true</value>
  </property>
</configuration>
