<?xml version="1.0" encoding="UTF-8"?>
<!-- Include this file in your yarn-site.xml, or copy its properties there. They change only how YARN connects.
     If your present value ends with a chroot, append it. To close the znodes, see securing.md. -->
<configuration>
  <property>
    <name>hadoop.zk.address</name>
    <value>{{connect_string}}</value>
  </property>
  <property>
    <name>yarn.resourcemanager.zk-address</name>
    <value>{{connect_string}}</value>
  </property>
</configuration>
