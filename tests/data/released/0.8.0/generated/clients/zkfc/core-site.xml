<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your core-site.xml, or copy its properties there. -->
<configuration>
  <property>
    <name>ha.zookeeper.quorum</name>
    <value>zk1.example.com:2281,zk2.example.com:2281,zk3.example.com:2281</value>
  </property>
  <property>
    <name>ha.zookeeper.acl</name>
    <value>sasl:hdfs:cdrwa</value>
  </property>
</configuration>
