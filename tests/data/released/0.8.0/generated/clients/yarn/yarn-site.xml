<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your yarn-site.xml, or copy its properties there. -->
<configuration>
  <property>
    <name>hadoop.zk.address</name>
    <value>zk1.example.com:2281,zk2.example.com:2281,zk3.example.com:2281</value>
  </property>
  <property>
    <name>hadoop.zk.acl</name>
    <value>sasl:yarn:cdrwa</value>
  </property>
  <property>
    <name>yarn.resourcemanager.zk-address</name>
    <value>zk1.example.com:2281,zk2.example.com:2281,zk3.example.com:2281</value>
  </property>
  <property>
    <name>yarn.resourcemanager.zk-acl</name>
    <value>sasl:yarn:cdrwa</value>
  </property>
</configuration>
