<?xml version="1.0" encoding="UTF-8"?>
<configuration>
  <property><name>fs.defaultFS</name><value>hdfs://cluster</value></property>
  <property><name>hadoop.tmp.dir</name><value>/srv/hadoop/${instance}</value></property>
  <property><name>ha.zookeeper.quorum</name><value>zk1.example.com:2181,zk2.example.com:2181,zk3.example.com:2181</value></property>
  <!-- The timeouts allow for a busy machine. -->
  <property><name>ha.zookeeper.session-timeout.ms</name><value>60000</value></property>
  <property><name>ha.failover-controller.graceful-fence.rpc-timeout.ms</name><value>60000</value></property>
  <property><name>ha.health-monitor.check-interval.ms</name><value>5000</value></property>
</configuration>
