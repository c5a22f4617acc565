#!/bin/bash
# daemon.sh PROGRAM-N [ARGUMENT...]: starts a program with the flags of its environment script, as `hdfs`, `yarn` and
# `kafka-server-start.sh` do. Maven does not have those launchers.
set -e
instance=${1##*-} conf=/etc/hadoop/conf jars='/opt/hadoop/*'

# The two processes of a pair have different principals, as they would on two hosts.
# shellcheck disable=SC2317 # the generated env.sh calls it
hostname() { echo "nn$instance.example.com"; }

case ${1%-*} in
namenode) arguments=org.apache.hadoop.hdfs.server.namenode.NameNode ;;
zkfc)
    . $conf/hadoop-env.sh
    arguments="$HDFS_ZKFC_OPTS org.apache.hadoop.hdfs.tools.DFSZKFailoverController" ;;
resourcemanager)
    . $conf/yarn-env.sh
    # Each failover restarts one, and an archive of its classes shortens that.
    archive=/var/cache/$1.jsa
    if [ -e "$archive" ]; then sharing=SharedArchiveFile; else sharing=ArchiveClassesAtExit; fi
    arguments="-XX:$sharing=$archive $YARN_RESOURCEMANAGER_OPTS org.apache.hadoop.yarn.server.resourcemanager.ResourceManager" ;;
kafka)
    . $conf/kafka-env.sh
    arguments="$KAFKA_OPTS kafka.Kafka $conf/server.properties" jars='/opt/kafka/*' ;;
client) arguments=ClusterClient jars+=':/opt/kafka/*' ;;
esac
# shellcheck disable=SC2086 # the environment scripts separate their flags by spaces
exec java -Xms128m -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData --add-opens java.base/java.lang=ALL-UNNAMED \
    -Dinstance="$instance" -cp "$jars:$conf:/opt/rehearsal" $arguments "${@:2}"
