<?xml version="1.0" encoding="UTF-8"?>
<configuration>
  <property><name>hadoop.zk.address</name><value>zk1.example.com:2181,zk2.example.com:2181,zk3.example.com:2181</value></property>
  <property><name>hadoop.zk.timeout-ms</name><value>60000</value></property>
  <property><name>yarn.resourcemanager.zk-timeout-ms</name><value>60000</value></property>
  <property><name>yarn.resourcemanager.cluster-id</name><value>cluster</value></property>
  <property><name>yarn.resourcemanager.ha.enabled</name><value>true</value></property>
  <property><name>yarn.resourcemanager.ha.rm-ids</name><value>rm1,rm2</value></property>
  <property><name>yarn.resourcemanager.ha.id</name><value>rm${instance}</value></property>
  <property><name>yarn.resourcemanager.hostname.rm1</name><value>127.0.0.1</value></property>
  <property><name>yarn.resourcemanager.hostname.rm2</name><value>127.0.0.2</value></property>
  <property><name>yarn.resourcemanager.recovery.enabled</name><value>true</value></property>
  <property><name>yarn.resourcemanager.store.class</name><value>org.apache.hadoop.yarn.server.resourcemanager.recovery.ZKRMStateStore</value></property>
</configuration>
