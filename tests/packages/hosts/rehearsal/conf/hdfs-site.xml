<?xml version="1.0" encoding="UTF-8"?>
<configuration>
  <property><name>dfs.nameservices</name><value>cluster</value></property>
  <property><name>dfs.ha.namenodes.cluster</name><value>nn1,nn2</value></property>
  <property><name>dfs.ha.namenode.id</name><value>nn${instance}</value></property>
  <property><name>dfs.namenode.rpc-address.cluster.nn1</name><value>localhost:18020</value></property>
  <property><name>dfs.namenode.http-address.cluster.nn1</name><value>localhost:19870</value></property>
  <property><name>dfs.ha.zkfc.port.cluster.nn1</name><value>18019</value></property>
  <property><name>dfs.namenode.rpc-address.cluster.nn2</name><value>localhost:28020</value></property>
  <property><name>dfs.namenode.http-address.cluster.nn2</name><value>localhost:29870</value></property>
  <property><name>dfs.ha.zkfc.port.cluster.nn2</name><value>28019</value></property>
  <property><name>dfs.namenode.shared.edits.dir</name><value>file:///srv/hadoop/edits</value></property>
  <property><name>dfs.ha.automatic-failover.enabled</name><value>true</value></property>
  <property><name>dfs.ha.fencing.methods</name><value>shell(/bin/true)</value></property>
</configuration>
