HBASE_OPTS="${HBASE_OPTS:-} $oxkeeper_flags"
# The daemons use the keytab. HBase puts their flags after HBASE_OPTS, so that they take precedence.
HBASE_MASTER_OPTS="${HBASE_MASTER_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_MASTER_OPTS:-}")"
HBASE_REGIONSERVER_OPTS="${HBASE_REGIONSERVER_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_REGIONSERVER_OPTS:-}")"
HBASE_REST_OPTS="${HBASE_REST_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_REST_OPTS:-}")"
HBASE_THRIFT_OPTS="${HBASE_THRIFT_OPTS:-} $(oxkeeper_jaas jaas.conf "$HBASE_OPTS ${HBASE_THRIFT_OPTS:-}")"
# All other commands, such as `hbase shell`, use the ticket of the user who runs them.
HBASE_OPTS="$HBASE_OPTS $(oxkeeper_jaas user-jaas.conf "$HBASE_OPTS")"
export HBASE_OPTS HBASE_MASTER_OPTS HBASE_REGIONSERVER_OPTS HBASE_REST_OPTS HBASE_THRIFT_OPTS
