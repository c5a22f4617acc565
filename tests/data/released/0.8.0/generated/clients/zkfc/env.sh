# shellcheck shell=sh
# Source this file at the end of the component's environment script. It expects this directory at
# /etc/oxkeeper-clients/zkfc.
oxkeeper_flags="-Dzookeeper.client.secure=true \
    -Dzookeeper.ssl.trustStore.location=/etc/oxkeeper-clients/ca.pem \
    -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty \
    -Dzookeeper.sasl.client.canonicalize.hostname=false \
    -Doxkeeper.client.host=$(hostname -f | tr '[:upper:]' '[:lower:]')"

# oxkeeper_jaas FILE FLAGS: prints the flag for a JAAS file in this directory, unless FLAGS already name a JAAS file.
# A JVM reads only one, so copy the Client section into the component's own file in that case.
oxkeeper_jaas() {
    case $2 in
        *-Djava.security.auth.login.config=*) ;;
        *) echo "-Djava.security.auth.login.config=/etc/oxkeeper-clients/zkfc/$1" ;;
    esac
}

HDFS_ZKFC_OPTS="${HDFS_ZKFC_OPTS:-} $oxkeeper_flags"
HDFS_ZKFC_OPTS="$HDFS_ZKFC_OPTS $(oxkeeper_jaas jaas.conf "${HADOOP_OPTS:-} $HDFS_ZKFC_OPTS")"
export HDFS_ZKFC_OPTS
