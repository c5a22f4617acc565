# shellcheck shell=bash
# run-common.sh: what run.sh, run-secure.sh and run-ensemble.sh share. It takes their arguments, <directory> <oxkeeper>.
#
# In what these scripts print, commands are indented by two spaces and nothing else is. tests/demo runs those lines.
packaging=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$packaging/realm.sh"
mkdir -p "$1/bin"
dir=$(cd "$1" && pwd)
ox=$(realpath "$2")
realm=OXKEEPER.TEST
ln -sfn "$ox" "$dir/bin/oxkeeper"

# The directory as it appears in printed commands, relative to the checkout if it is inside it, and in variables.
shown=${dir#"$PWD"/}
case $shown in
/*) exported=$shown ;;
*) exported=\$PWD/$shown ;;
esac

# The process ids of the running servers by server id, and that of the KDC.
declare -A pids=()
kdc_pid=

# Called before the ports are written to a configuration, after which the variable has no effect.
need_free_ports() { # need_free_ports <variable> <first port> <count>
    local port
    for port in $(seq "$2" $(($2 + $3 - 1))); do
        [ "$(free_port "$port")" != "$port" ] || continue
        echo "Port $port is in use. Stop the program that listens on it, or add $1=<another port> to the command."
        exit 1
    done
}

basic_settings() { # basic_settings <make target> <data directory> <client port> <client address>
    cat <<X
# Written by \`make $1\`. Any zoo.cfg of ZooKeeper 3.9 works as well.
tickTime=2000
dataDir=$2
clientPort=$3
clientPortAddress=$4
4lw.commands.whitelist=srvr,stat,mntr,ruok,conf,cons,dump,wchs,envi,isro
X
}

security_settings() { # security_settings <TLS port> <audit file>
    cat <<X

# Clients must authenticate with Kerberos.
authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
sessionRequireClientSASLAuth=true
java.security.auth.login.config=$dir/jaas.conf
java.security.krb5.conf=$dir/krb5.conf

# The TLS port requires Kerberos too. A client certificate from the same CA is optional.
secureClientPort=$1
secureClientPortAddress=127.0.0.1
ssl.keyStore.location=$dir/tls/server.pem
ssl.trustStore.location=$dir/tls/ca.pem
ssl.clientAuth=want

# Record operations and denials in the audit log.
audit.enable=true
audit.file=$2
secrets.strictPermissions=true
X
}

jaas_section() { # jaas_section <section> <principal without realm>
    cat <<X
$1 {
  com.sun.security.auth.module.Krb5LoginModule required
  useKeyTab=true keyTab="$dir/keytabs/${2%/*}.keytab" storeKey=true useTicketCache=false
  principal="$2@$realm";
};
X
}

write_jaas_files() {
    {
        jaas_section Server zookeeper/localhost
        jaas_section QuorumServer zkquorum/localhost
        jaas_section QuorumLearner zkquorum/localhost
    } > "$dir/jaas.conf"
    jaas_section Client alice > "$dir/client-keytab.jaas"
    cat > "$dir/client-ticket.jaas" <<X
Client {
  com.sun.security.auth.module.Krb5LoginModule required
  useKeyTab=false useTicketCache=true doNotPrompt=true ticketCache="$dir/ccache";
};
X
}

# Writes the connection options of oxkeeper's commands and of the Java client, so that the printed commands are short.
write_client_options() { # write_client_options <servers>
    cat > "$dir/profile" <<X
server=$1
keytab=keytabs/alice.keytab
principal=alice@$realm
X
    cat > "$dir/java.options" <<X
"-Djava.security.krb5.conf=$dir/krb5.conf"
"-Djava.security.auth.login.config=$dir/client-keytab.jaas"
-Dzookeeper.server.principal=zookeeper/localhost@$realm
X
}

# Creates the realm and the certificates unless they exist, and starts the KDC. It stops when the script exits.
start_realm() {
    local tool path
    need_kerberos
    chmod 700 "$dir"
    umask 077
    export KRB5_CONFIG=$dir/krb5.conf KRB5_KDC_PROFILE=$dir/kdc/kdc.conf
    # The terminal may still have the profile of an earlier demo.
    unset OXKEEPER_PROFILE
    make_realm_once "zookeeper zkquorum"
    [ -e "$dir/tls/server.pem" ] || make_certificates
    [ -e "$dir/jaas.conf" ] || write_jaas_files
    # Without root, these may be in the cache, which is not on the user's PATH.
    for tool in kinit curl; do
        rm -f "$dir/bin/$tool"
        if path=$(command -v $tool); then ln -s "$path" "$dir/bin/$tool"; fi
    done
    trap stop_everything EXIT
    trap 'exit 0' INT TERM
    start_kdc
}

stop_processes() {
    [ $# -gt 0 ] || return 0
    kill "$@" 2> /dev/null || true
    wait "$@" 2> /dev/null || true
}

stop_everything() {
    trap '' INT TERM USR1
    # Stop the servers before the KDC, so that the leader can hand over and each server can close its log.
    stop_processes "${pids[@]}"
    stop_processes ${kdc_pid:+"$kdc_pid"}
    echo "The demo has stopped. Its data stays in $shown; make clean-run removes it."
}

print_export() {
    cat <<X
In another terminal, in this directory:
  export PATH=$exported/bin:\$PATH OXKEEPER_PROFILE=$exported/profile KRB5_CONFIG=$exported/krb5.conf
X
}
