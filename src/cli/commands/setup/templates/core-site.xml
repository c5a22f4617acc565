<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your core-site.xml, or copy its properties there. -->
<configuration>
  <property>
    <name>ha.zookeeper.quorum</name>
    <value>{{connect_string}}</value>
  </property>
  <property>
    <name>ha.zookeeper.acl</name>
    <value>sasl:{{user}}:cdrwa</value>
  </property>
</configuration>
