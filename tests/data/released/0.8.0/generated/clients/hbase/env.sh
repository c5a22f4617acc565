# shellcheck shell=sh
# Source this file at the end of the component's environment script. It expects this directory at
# /etc/oxkeeper-clients/hbase.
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
        *) echo "-Djava.security.auth.login.config=/etc/oxkeeper-clients/hbase/$1" ;;
    esac
}

HBASE_OPTS="${HBASE_OPTS:-} $oxkeeper_flags"
# The daemons use the keytab. HBase puts their flags after HBASE_OPTS, so that they take precedence.
HBASE_MASTER_OPTS="${HBASE_MASTER_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_MASTER_OPTS:-}")"
HBASE_REGIONSERVER_OPTS="${HBASE_REGIONSERVER_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_REGIONSERVER_OPTS:-}")"
HBASE_REST_OPTS="${HBASE_REST_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_REST_OPTS:-}")"
HBASE_THRIFT_OPTS="${HBASE_THRIFT_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_THRIFT_OPTS:-}")"
# All other commands, such as `hbase shell`, use the ticket of the user who runs them.
HBASE_OPTS="$HBASE_OPTS $(oxkeeper_jaas user-jaas.conf "$HBASE_OPTS")"
export HBASE_OPTS HBASE_MASTER_OPTS HBASE_REGIONSERVER_OPTS HBASE_REST_OPTS HBASE_THRIFT_OPTS
