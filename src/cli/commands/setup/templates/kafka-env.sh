KAFKA_OPTS="${KAFKA_OPTS:-} $oxkeeper_flags"
KAFKA_OPTS="$KAFKA_OPTS $(oxkeeper_jaas jaas.conf "$KAFKA_OPTS")"
export KAFKA_OPTS
