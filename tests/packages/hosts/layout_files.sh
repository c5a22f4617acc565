# shellcheck shell=bash disable=SC2154,SC2016 # layouts.sh sets $row; quoted scripts are expanded on the hosts
# layout_files.sh: what is special about each row of layouts.sh. `layout_NAME HOST` writes a member's files, and notes in
# $row how the site's clients connect.

SASL_PROVIDER=authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
NETTY=serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
CLIENT_LOGIN='--keytab client.keytab --principal client@EXAMPLE.COM'

# Chinese guides to Kerberos require SASL, and give the section Client a keytab of its own.
layout_kerberos_guide() {
    local jaas=${row[home]}/conf/jaas.conf data=${row[home]}/zkData
    row[login]=$CLIENT_LOGIN
    configure_member "$1" "dataDir=$data" clientPort=2181 "$(each server_line)" "$SASL_PROVIDER" jaasLoginRenew=3600000 \
        requireClientAuthScheme=sasl sessionRequireClientSASLAuth=true kerberos.remove{Host,Realm}FromPrincipal=true &&
        add_kerberos_login "$1" "$jaas" Server /etc/security/keytab/zk.keytab "zookeeper/$(host_name "$1")" &&
        add_kerberos_login "$1" "$jaas" Client /etc/security/keytab/zkcli.keytab "zkcli/$(host_name "$1")" &&
        append_to "$1" "${jaas%/*}/java.env" "export SERVER_JVMFLAGS=\"-Djava.security.auth.login.config=$jaas\"" &&
        keep_data_in "$1" "$data"
}

# Chinese tutorials append to the sample. The files belong to the ID in the tarball, which has no account here.
layout_tutorial() {
    local data=${row[home]}/data
    configure_member "$1" dataDir=/tmp/zookeeper '  clientPort=2181' '# 数据目录' "dataDir=$data" "$(each server_line)" &&
        keep_data_in "$1" "$data" && on "$1" "chown -R 2002:2002 ${row[home]}"
}

layout_idealista() {
    configure_member "$1" dataDir=/var/lib/zookeeper clientPort=2181 4lw.commands.whitelist=stat "$(each server_line)" &&
        keep_data_in "$1" /var/lib/zookeeper
}

# A start script for Kafka's ZooKeeper, with the conventions of MRS. Only that script says where krb5.conf is.
layout_kafka_mrs() {
    local conf=${row[config]%/*} principal=zookeeper/hadoop.hadoop.com
    row[login]="$CLIENT_LOGIN --server-principal $principal@EXAMPLE.COM"
    configure_member "$1" dataDir=/srv/zookeeper clientPort=2181 maxClientCnxns=0 "$SASL_PROVIDER" "$(each server_line)" &&
        add_kerberos_login "$1" "$conf/zookeeper.jaas" Server "$conf/zookeeper.keytab" $principal &&
        append_to "$1" "${row[home]}/bin/zkEnv.sh" \
            "export _JAVA_OPTIONS='-Djava.security.auth.login.config=$conf/zookeeper.jaas -Djava.security.krb5.conf=$conf/krb5.conf'" &&
        on "$1" "mv /etc/krb5.conf $conf" && keep_data_in "$1" /srv/zookeeper
}

# OpenStack-Ansible has only TLS, and trusts the system's CA bundle.
layout_openstack() {
    local bundle=/etc/ssl/certs/ca-certificates.crt key=/etc/zookeeper/certs/zookeeper.pem
    row[port]=2281 row[trust]='--tls-ca company.pem'
    configure_member "$1" dataDir=/var/lib/zookeeper secureClientPort=2281 "$NETTY" sslQuorum=true ssl.clientAuth=want \
        ssl.{,quorum.}{keyStore.location=$key,trustStore.location=$bundle,trustStore.type=PEM} "$(each server_line)" &&
        issue_company_certificate "$1" $key && append_to "$1" $bundle "$(on admin 'cat company.pem')" &&
        keep_data_in "$1" /var/lib/zookeeper
}

# nl2go's role has DIGEST-MD5 for clients and members, and a dynamic file without reconfigEnabled.
layout_nl2go() {
    local conf=${row[config]%/*} module='org.apache.zookeeper.server.auth.DigestLoginModule required'
    row[login]='--user client --password-file password'
    configure_member "$1" dataDir=/var/lib/zookeeper "dynamicConfigFile=$conf/zoo.cfg.dynamic" "$SASL_PROVIDER" \
        quorum.auth.{enable,learnerRequire,serverRequire}Sasl=true &&
        append_to "$1" "$conf/zoo.cfg.dynamic" "$(each server_line ':participant;2181')" &&
        append_to "$1" "$conf/jaas.conf" "Server { $module user_client=\"first\"; };" \
            "QuorumServer { $module user_member=\"second\"; };" "QuorumLearner { $module username=\"member\" password=\"second\"; };" &&
        append_to "$1" "$conf/service.env" "SERVER_JVMFLAGS=-Djava.security.auth.login.config=$conf/jaas.conf" &&
        append_to "$1" /etc/systemd/system/zookeeper.service '[Service]' "EnvironmentFile=$conf/service.env" &&
        on admin 'echo first > password' && keep_data_in "$1" /var/lib/zookeeper
}

layout_pulsar() {
    configure_member "$1" dataDir=data/zookeeper clientPort=2181 forceSync=yes "$(each server_line)" &&
        append_to "$1" "${row[home]}/bin/zkEnv.sh" \
            "SERVER_JVMFLAGS='-Dzookeeper.4lw.commands.whitelist=* -Dzookeeper.snapshot.trust.empty=true -Djute.maxbuffer=10485760'" &&
        keep_data_in "$1" "${row[home]}/data/zookeeper"
}

# lean-delivery's role has reconfig. Its realm does not turn addresses into names.
layout_lean_delivery() {
    local dynamic=${row[config]}.dynamic host
    for host in admin "$1"; do on "$host" 'grep -q rdns /etc/krb5.conf || sed -i "1a rdns = false" /etc/krb5.conf' || return 1; done
    configure_member "$1" dataDir=/var/lib/zookeeper dataLogDir=/var/lib/zookeeper/log reconfigEnabled=true \
        standaloneEnabled=false "dynamicConfigFile=$dynamic" &&
        append_to "$1" "$dynamic" "$(each server_line ':participant;2181')" && keep_data_in "$1" /var/lib/zookeeper
}

layout_amq_streams() {
    configure_member "$1" dataDir=/var/lib/zookeeper clientPort=2181 "$(each server_line ':participant;HOST:2181')" &&
        keep_data_in "$1" /var/lib/zookeeper
}

# Beside its plaintext port, this site has one that requires certificates from its own CA.
layout_client_tls() {
    local conf=${row[config]%/*}
    row[port]=2281 row[trust]='--tls-ca company.pem --tls-cert client.pem'
    configure_member "$1" dataDir=/data/zookeeper clientPort=2181 secureClientPort=2281 "$NETTY" ssl.clientAuth=need \
        "ssl.keyStore.location=$conf/key.pem" "ssl.trustStore.location=$conf/trust.pem" "$(each server_line)" &&
        issue_company_certificate "$1" "$conf/key.pem" && append_to "$1" "$conf/trust.pem" "$(on admin 'cat company.pem')" &&
        keep_data_in "$1" /data/zookeeper
}
