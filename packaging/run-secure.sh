#!/bin/bash
# run-secure.sh <directory> <oxkeeper>: starts a standalone server that requires Kerberos, and a private KDC, both in
# the foreground and on loopback only. The first start creates the realm, certificate authority, keytabs and
# configuration in the directory; later starts reuse them. PORT, TLS_PORT and KDC_PORT apply to the first start
# only. Ctrl-C stops both.
set -euo pipefail
dir=$1 ox=$2
realm=OXKEEPER.TEST
. "$(dirname "${BASH_SOURCE[0]}")/realm.sh"
need_kerberos
enter_directory

make_configuration() {
    cat > "$dir/jaas.conf" <<X1
Server {
  com.sun.security.auth.module.Krb5LoginModule required
  useKeyTab=true keyTab="$dir/keytabs/zookeeper.keytab" storeKey=true useTicketCache=false
  principal="zookeeper/localhost@$realm";
};
X1
    cat > "$dir/client-keytab.jaas" <<X1
Client {
  com.sun.security.auth.module.Krb5LoginModule required
  useKeyTab=true keyTab="$dir/keytabs/alice.keytab" storeKey=true useTicketCache=false
  principal="alice@$realm";
};
X1
    cat > "$dir/client-ticket.jaas" <<X1
Client {
  com.sun.security.auth.module.Krb5LoginModule required
  useKeyTab=false useTicketCache=true doNotPrompt=true ticketCache="$dir/ccache";
};
X1
    cat > "$dir/secure.cfg" <<X1
# Written by \`make run-secure\`. Any zoo.cfg of ZooKeeper 3.9 works as well.
tickTime=2000
dataDir=$dir/secure-data
clientPort=$1
clientPortAddress=127.0.0.1
admin.enableServer=false
4lw.commands.whitelist=srvr,stat,mntr,ruok,conf,cons,dump,wchs,envi,isro

# Clients must authenticate with Kerberos.
authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
sessionRequireClientSASLAuth=true
java.security.auth.login.config=$dir/jaas.conf
java.security.krb5.conf=$dir/krb5.conf

# The TLS port requires Kerberos too. A client certificate from the same CA is optional.
secureClientPort=$2
secureClientPortAddress=127.0.0.1
ssl.keyStore.location=$dir/tls/server.pem
ssl.trustStore.location=$dir/tls/ca.pem
ssl.clientAuth=want

# Record operations and denials in the audit log.
audit.enable=true
audit.file=$dir/audit.log
secrets.strictPermissions=true
X1
}

make_realm_once zookeeper
[ -e "$dir/tls/server.pem" ] || make_certificates
[ -e "$dir/secure.cfg" ] || make_configuration "${PORT:-2181}" "$(free_port "${TLS_PORT:-2281}")"

port=$(sed -n 's/^clientPort=//p' "$dir/secure.cfg")
tls_port=$(sed -n 's/^secureClientPort=//p' "$dir/secure.cfg")
kdc_port=$(sed -n 's/.*kdc_tcp_listen = 127.0.0.1://p' "$dir/kdc/kdc.conf")
children=()
finish() {
    trap - EXIT INT TERM
    for pid in "${children[@]}"; do kill "$pid" 2> /dev/null || true; done
    for pid in "${children[@]}"; do wait "$pid" 2> /dev/null || true; done
}
trap finish EXIT
trap 'exit 0' INT TERM

start_kdc
children+=("$kdc_pid")

cat <<X
Oxkeeper, standalone, on 127.0.0.1:$port, with TLS on 127.0.0.1:${tls_port:-none}, Kerberos required. Realm $realm, KDC on 127.0.0.1:$kdc_port.
Everything is in $dir: secure.cfg, jaas.conf, krb5.conf, keytabs/, kdc/, tls/ (CA and certificate), bob.password, audit.log.
Ctrl-C stops the server and the KDC.

  export KRB5_CONFIG=$dir/krb5.conf

  shell, by keytab   $ox shell -server localhost:$port --keytab $dir/keytabs/alice.keytab --principal alice@$realm whoami
  shell, by ticket   kinit bob < $dir/bob.password; $ox shell -server localhost:$port --kerberos whoami
  zkCli, by keytab   JVMFLAGS="-Djava.security.krb5.conf=$dir/krb5.conf -Djava.security.auth.login.config=$dir/client-keytab.jaas -Dzookeeper.server.principal=zookeeper/localhost@$realm" zkCli.sh -server localhost:$port
  zkCli, by ticket   the same with $dir/client-ticket.jaas, after kinit bob
  through TLS        $ox shell -server localhost:${tls_port:-none} -Dzookeeper.client.secure=true -Dzookeeper.ssl.trustStore.location=$dir/tls/ca.pem --keytab $dir/keytabs/alice.keytab --principal alice@$realm whoami
  without a login    $ox shell -server localhost:$port ls /          (is refused)

X
"$ox" serve "$dir/secure.cfg" &
children+=($!)
# When either process exits, the EXIT trap stops the other.
wait -n || true
