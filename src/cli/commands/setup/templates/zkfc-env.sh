HDFS_ZKFC_OPTS="${HDFS_ZKFC_OPTS:-} $oxkeeper_flags"
HDFS_ZKFC_OPTS="$HDFS_ZKFC_OPTS $(oxkeeper_jaas jaas.conf "${HADOOP_OPTS:-} $HDFS_ZKFC_OPTS")"
export HDFS_ZKFC_OPTS
