# shellcheck shell=bash disable=SC2154,SC2034,SC2016 # the other files share variables; quoted scripts are expanded on the hosts
# lockouts.sh: applies mistakes and correct changes to a site with TDP's layout, while Hadoop's elector holds a lock as nn.

. tests/packages/hosts/slips.sh

NN_LOGIN='--keytab nn.keytab --principal nn/admin.example.com@EXAMPLE.COM'
OTHER_REALM_RULE='RULE:[1:$1@$0](.*@USERS.EXAMPLE)s/@.*//'
# The commands with which the rows edit the setup directory. `rekey` and `forge` take a principal, in which HOST is the member.
EDITS='
add() { printf "%s\n" "$@" >> ensemble/site.cfg; }
edit() { sed -i "$2" ensemble/hosts/*/$1; }
each_member() { for host in zk{1,2,3}.example.com; do keytab=ensemble/hosts/$host/zookeeper.keytab; "${@//HOST/$host}"; done; }
rekey() { kadmin.local ktadd -k $keytab "$1"; }
forge() { printf "%s\n" "addent -password -p $1 -k 9 -e aes256-cts" wrong "wkt $keytab" | ktutil; }
erase() { rm ensemble/hosts/*/zookeeper.keytab; }
copy_of_zk1() { for file; do for n in 2 3; do cp ensemble/hosts/zk{1,$n}.example.com/$file; done; done; }
add_flag() { edit site-zookeeper.conf "\$a Environment=SERVER_JVMFLAGS=-Dzookeeper.$1"; }
'

layout_tdp() {
    local conf=${row[config]%/*} data=/var/lib/zookeeper/zkData
    row[login]=$CLIENT_LOGIN
    configure_member "$1" "dataDir=$data" clientPort=2181 "$(each server_line)" "$SASL_PROVIDER" jaasLoginRenew=3600000 \
        kerberos.remove{Host,Realm}FromPrincipal=true '4lw.commands.whitelist=ruok, mntr, conf' &&
        add_kerberos_login "$1" "$conf/jaas.conf" Server /etc/security/keytabs/zookeeper.service.keytab "zookeeper/$1.example.com" &&
        append_to "$1" "$conf/java.env" \
            "export JVMFLAGS=\"\$JVMFLAGS -Djava.security.auth.login.config=$conf/jaas.conf -Djava.security.krb5.conf=$conf/krb5.conf\"" &&
        append_to "$1" "${row[home]}/bin/zkEnv.sh" ". $conf/java.env" &&
        on "$1" "mv /etc/krb5.conf $conf" && keep_data_in "$1" "$data"
}

# Only with pre-authentication does the KDC see a wrong key.
prepare_principals() {
    export_key admin /root/nn.keytab nn/admin.example.com && on admin 'systemctl stop client; sh ensemble/kadmin.sh
        for name in zkadmin nn/admin.example.com zookeeper/zk{1,2,3}.example.com; do kadmin.local modprinc +requires_preauth $name; done'
}

start_nn_elector() {
    append_to admin /root/nn.jaas 'Client { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true' \
        'keyTab="/root/nn.keytab" principal="nn/admin.example.com@EXAMPLE.COM"; };' &&
        append_to admin /etc/oxkeeper-clients/zkfc/core-site.xml \
            '<configuration><property><name>ha.zookeeper.acl</name><value>sasl:nn:rwcda</value></property></configuration>' &&
        start_elector "HDFS_ZKFC_OPTS=-Djava.security.auth.login.config=/root/nn.jaas quorum=$(connect_string 2181)" &&
        ensemble_shell getAcl "$LOCK" | grep "'sasl,'nn"
}

serves_nn() { on admin "timeout 60 oxkeeper shell -server $1.example.com $NN_LOGIN get $LOCK | grep -x nn1"; }
failed_logins() { on admin 'journalctl --sync; journalctl -u krb5-kdc | grep -c PREAUTH_FAILED || true'; }
installed_files() { on "$1" "sha256sum ${row[config]%/*}/*.{cfg,conf,env} /etc/security/keytabs/*.keytab /etc/systemd/system/oxkeeper.*/*.conf"; }
save_directory() { on admin 'rm -rf saved && cp -a ensemble saved'; }
restore_directory() { on admin 'rm -r ensemble && mv saved ensemble'; }

# costs_logins COUNT COMMAND...: the KDC rejects so many logins during the command.
costs_logins() {
    local before count
    before=$(failed_logins) && "${@:2}" && count=$(($(failed_logins) - before)) && echo "(figure $count failed logins)" && [ "$count" = "$1" ]
}

stops_at_first_member() { # stops_at_first_member PATTERN EDIT
    local status
    each installed_files > "$work/files" && save_directory || return 1
    on admin "$EDITS$2" > /dev/null && is_refused "$1" apply '-e oxkeeper_timeout=30' && ! grep -E 'done: |could not be put back' "$work/played" &&
        each installed_files | diff "$work/files" - && each serves_nn
    status=$?
    grep -q 'was put back' "$work/played" && echo '(figure rolled back)' || echo '(figure refused)'
    restore_directory && [ $status = 0 ] && play apply
}

# mistake DESCRIPTION PATTERN EDIT [FAILED_LOGINS]
mistake() { holds "Kerberos $kerberos, $1" undisturbed costs_logins "${4:-0}" stops_at_first_member "$2" "$3"; }

apply_mistakes() {
    local kerberos=$1 keytab='keytab in hosts/.* does not work' ids='would no longer match sasl:nn' rollback='was put back'
    mistake "another cluster's key" "$keytab" 'erase; each_member forge zookeeper/HOST' 1
    mistake 'a wrong key is appended' "$keytab" 'each_member forge zookeeper/HOST' 1
    mistake "another member's keytab" "$keytab" 'copy_of_zk1 zookeeper.keytab'
    mistake 'a truncated keytab' "$keytab" 'truncate -s 40 ensemble/hosts/*/zookeeper.keytab'
    mistake "another member's keytab and JAAS file" 'would reject the clients' 'copy_of_zk1 zookeeper.keytab jaas.conf'
    mistake "another realm's keytab and JAAS file" 'would reject the clients' \
        'erase; each_member forge zookeeper/HOST@TEST.EXAMPLE; edit jaas.conf s/@EXAMPLE.COM/@TEST.EXAMPLE/'
    mistake '_HOST in the JAAS file' "$keytab" 'edit jaas.conf s/zk..example.com/_HOST/'
    mistake "a wrong path of the keytab" "$rollback" 'edit jaas.conf s,/keytabs/,/keytab/,'
    mistake 'a misspelled JAAS section' "$ids|no section Server" 'edit jaas.conf s/^Server/server/'
    mistake 'allowedRealms lacks the own realm' "$ids" 'add kerberos.allowedRealms=USERS.EXAMPLE'
    mistake 'the same in a drop-in' "$rollback" 'add_flag kerberos.allowedRealms=USERS.EXAMPLE'
    mistake 'a rule without DEFAULT' "$ids" "add 'security.auth_to_local=$OTHER_REALM_RULE'"
    mistake "Hadoop's rule for nn" "$ids" "add 'security.auth_to_local=RULE:[2:\$1@\$0]([ndj]n@EXAMPLE.COM)s/.*/hdfs/ DEFAULT'"
    mistake 'True, which counts as false for removeHostFromPrincipal' "$ids" 'sed -i /removeHost/s/true/True/ ensemble/site.cfg'
    mistake 'another default realm' "$ids" 'edit site-krb5.conf /default_realm/s/EXAMPLE.COM/TEST.EXAMPLE/'
    mistake 'a misspelled KDC' 'works with the present krb5.conf' 'edit site-krb5.conf s/admin.example/amdin.example/'
    mistake "the tickets' encryption type is not permitted" "$rollback" 'edit site-krb5.conf "1a permitted_enctypes = aes128-cts"'
    mistake 'a reloaded rule denies the servers' "$rollback" 'add access.deny.old=sasl:zookeeper'
    mistake 'a missing key store' missing.jks 'add secureClientPort=2281 ssl.keyStore.location=/missing.jks ssl.clientAuth=none'
    mistake 'a mistyped client port' 'from 2181 to 2182' 'sed -i s/^clientPort=2181/clientPort=2182/ ensemble/site.cfg'
}

applies() { on admin "$EDITS$1" > /dev/null && play apply "${2:-}" && [ "$(grep -c 'done: ' "$work/played")" = 3 ]; } # applies EDIT [OPTIONS]
passes_checked() { applies "$1" && ! grep 'was not checked' "$work/played" && each serves_nn; }
correct_change() { holds "correct: $1" harmless costs_logins 0 passes_checked "$2"; }
ends_unchecked() { tail -n 10 "$work/played" | grep 'Kerberos was not checked'; }

passes_without_kdc() {
    local status
    applies 'systemctl stop krb5-kdc; add access.deny.leak=sasl:mallory' && ends_unchecked
    status=$?
    on admin 'systemctl start krb5-kdc' && return $status
}

keeps_new_key() {
    on admin "$EDITS each_member rekey zookeeper/HOST" > /dev/null &&
        with_setting access.deny.old=sasl:zookeeper is_refused 'new keytab was kept' apply &&
        serves_nn "$(grep -m 1 -oP 'so \Kzk.(?=.* was put back)' "$work/played")" && play apply && each serves_nn
}

accepts_intended_refusal() {
    applies 'add access.deny.old=sasl:zookeeper' '-e oxkeeper_allow_lockout=true' && ends_unchecked &&
        applies 'add access.deny.older=sasl:eve' && said 'as it did before' && passes_checked 'sed -i /deny.old/d ensemble/site.cfg'
}

apply_correct_changes() {
    correct_change 'a policy for nn' 'add policy.hdfs.path=/hadoop-ha policy.hdfs.all=sasl:nn'
    correct_change 'a rule for a second realm' "add 'security.auth_to_local=$OTHER_REALM_RULE DEFAULT'"
    correct_change 'a list of both realms' 'add kerberos.allowedRealms=EXAMPLE.COM,USERS.EXAMPLE'
    correct_change 'TCP in krb5.conf' 'edit site-krb5.conf "1a udp_preference_limit = 1"'
    correct_change 'a new key' 'each_member rekey zookeeper/HOST'
    step admin securing copy && step admin securing own-kerberos && step admin securing accept
    correct_change 'stage 1' :
    step admin securing undo STAGE=1
    correct_change 'stage 1 is undone' :
    holds 'correct: a change while the KDC is down' undisturbed passes_without_kdc
    holds 'a rollback keeps a new key' undisturbed costs_logins 0 keeps_new_key
    holds 'an intended refusal needs the option once' undisturbed accepts_intended_refusal
}

scenario_lockouts() {
    local MEMBERS=(zk1 zk2 zk3)
    local -A row=([name]=tdp [release]=3.8.6 [account]=zookeeper [launcher]=unit [names]=full [first_id]=1 [port]=2181 [trust]=''
        [home]=/opt/tdp/zookeeper [config]=/etc/zookeeper/conf.server/zoo.cfg)
    requires "ZooKeeper runs with TDP's layout" site_is_built && requires 'the site migrates' site_is_migrated &&
        requires 'the KDC counts failed logins' prepare_principals && requires 'correct: a super user' applies 'add superUser=zkadmin' &&
        requires 'the elector holds its lock as nn' start_nn_elector &&
        requires 'HBase has many sessions on one host' start_hbase || return
    apply_mistakes optional
    holds 'correct: SASL is required, while monitoring connects anonymously' \
        harmless while_running monitoring "$MONITORING" passes_checked 'add sessionRequireClientSASLAuth=True'
    apply_mistakes required
    correct_change 'a new key, and SASL is optional again' 'each_member rekey zookeeper/HOST; sed -i /^sessionRequire/d ensemble/site.cfg'
    apply_correct_changes
    make_slips
}
