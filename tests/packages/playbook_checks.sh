# shellcheck shell=bash disable=SC2016 # the members' scripts expand the quoted commands
# playbook_checks.sh: the cases of migrated.sh that run the playbooks' shell functions against real servers and a real KDC.

MEMBER_SCRIPTS=$PWD/packaging/ansible/playbooks/files/member
DEB_FILES=$PWD/packaging/deb
CONFFILE=/etc/needrestart/conf.d/oxkeeper.conf

# as_playbook COMMANDS: runs them as one action of apply. This host has no systemd, so a running service is assumed.
as_playbook() {
    mkdir -p state
    env folder="$(mktemp -d)" CONFIG="$CONFIG" STATE="$PWD/state" FILES="$PWD/$FOLDER" HOST=127.0.0.11 TIMEOUT=60 FORCE=false \
        PROCEDURE="${PROCEDURE:-apply}" bash -uo pipefail -c '
        . <(grep -E "^(say|fail|reply|reply_list|has)\(\)" "$0/main.sh")
        for name in service zookeeper unmanaged data apply; do . "$0/$name.sh"; done
        systemctl() { :; }
        journalctl() { :; }
        '"$1" "$MEMBER_SCRIPTS"
}

reads() { [ "$(as_playbook "$1")" = "$2" ]; } # reads COMMANDS OUTPUT
reload_server() { oxkeeper reload --pid $!; }

# The others start first, so that the member of CONFIG is a follower.
serve_three() {
    local id
    configure clientPortAddress=127.0.0.11 server.{2=127.0.0.12,3=127.0.0.13}:2888:3888
    for id in 2 3; do
        mkdir "member$id"
        echo $id > "member$id/myid"
        sed -E "s,=$DATA,=$PWD/member$id,; /^clientPortAddress/s/11/1$id/" "$CONFIG" > "member$id/zoo.cfg"
        oxkeeper serve "member$id/zoo.cfg" > "member$id/log" 2>&1 &
    done
    serve
    as_playbook 'all_in_sync() { [ "$(ids_without_lag | xargs)" = "1 2 3" ]; }; retry 120 all_in_sync'
}

settings_readers() {
    configure quorum.auth.{enableSasl,learnerRequireSasl}=True reconfigEnabled=False 'maxSessionTimeout 90000'
    echo 'JVMFLAGS=-Dzookeeper.secondSite.servers=4,5' > /etc/zk/java.env
    as_playbook '! is_off members_log_in && ! is_off has_second_site && is_off reconfig && is_off waits_for_quorum'
    reads 'setting longest_session_seconds; setting ports' $'90\n2181,'
    as_playbook 'oxkeeper() { return 127; }; ! is_off reconfig'
}

status_readers() {
    serve_three
    reads 'begin_change && is_in_sync && recorded_health address' 127.0.0.11:2181
    as_playbook 'has_same_tree && ! has_rejected_file && ! health restart_risk && ! outdated_credentials'
    as_playbook 'QUIET_SECONDS=0 await_sessions'
    configure access.deny.typo=nobody
    refuses typo reload_server
    as_playbook has_rejected_file
    sed -i '$d' "$CONFIG"
    reads 'health problem' config_rejected
    as_playbook 'has_rejected_file && health restart_risk && ! is_in_sync'
    as_playbook 'end_change && begin_change && is_in_sync'
}

unmanaged_server() {
    serve
    refuses "outside oxkeeper.service .*with $CONFIG" as_playbook refuse_unmanaged_server
    PROCEDURE=upgrade CONFIG=/etc/oxkeeper/zoo.cfg refuses 'outside oxkeeper.service' as_playbook refuse_unmanaged_server
    CONFIG=/etc/oxkeeper/zoo.cfg as_playbook refuse_unmanaged_server
    stop
    as_playbook refuse_unmanaged_server
}

stop_of_refusing_member() {
    OWN=zookeeper/shared.test add_kerberos
    login Server zookeeper/shared.test > /etc/zk/jaas.conf
    configure sessionRequireClientSASLAuth=true
    serve_three
    stop
    configure kerberos.allowedRealms=OTHER
    serve
    refuses 'needs a session' oxkeeper status --safe-to-stop 1
    as_playbook may_stop
    kill %1
    wait %1 || true
    as_playbook '! is_safe_to_stop'
}

optional_login() {
    add_kerberos
    serve
    reads 'begin_change && verify' ''
    configure access.deny.own=sasl:zookeeper
    reload_server
    refuses 'rejects a valid Kerberos ticket' as_playbook verify
    accepts 'not checked.*oxkeeper_allow_lockout' as_playbook 'ALLOW_LOCKOUT=true verify'
    accepts 'not checked.*as it did before' as_playbook 'end_change && verify'
    accepts 'not checked.*as it did before' as_playbook 'rm "$REFUSED_TICKETS" && begin_change && verify'
    kadmin.local modprinc +requires_preauth "$OWN"
    kadmin.local cpw -randkey "$OWN"
    accepts 'not checked.*rejected the key' as_playbook 'end_change && begin_change && verify'
    accepts 'not checked.*rejected the key' as_playbook verify
    accepts 'Failed password attempts: 1$' kadmin.local getprinc "$OWN"
    sed -i s/127.0.0.1:8888/127.0.0.1:8889/ /etc/krb5.conf
    accepts 'not checked.*no ticket' as_playbook 'rm "$REJECTED_KEYTAB" && verify'
    sed -i s/login.config=/login.conf=/ "$CONFIG"
    refuses 'no longer offers Kerberos, although' as_playbook verify_login
    sed -i /^authProvider/d "$CONFIG"
    accepts 'closing_warning=.*no longer offers' as_playbook verify_login
}

# install_plan ID [OPTION...]: runs the installer as the playbook does.
install_plan() { oxkeeper setup --out ensemble && echo "$1" > "$FOLDER/.plan" && touch "$FOLDER/.earlier-zoo.cfg" && installer "${@:2}"; }
has_origins() { install_plan next --dry-run > said && [ "$(sed -n 's/^origin: //p' said)" = "$1" ]; }

file_origins() {
    write_directory
    install_plan adoption --adopt
    echo snapCount=1000 >> ensemble/site.cfg
    has_origins ''
    install_plan first
    has_origins 'zoo.cfg first had'
    cp "$FOLDER/zoo.cfg" first.cfg
    sed -i s/snapCount=1000/snapCount=2000/ ensemble/site.cfg
    has_origins 'zoo.cfg first replaces'
    cp first.cfg "$FOLDER/.earlier-zoo.cfg"
    has_origins 'zoo.cfg first had'
    rm "$FOLDER/.earlier-zoo.cfg"
    install_plan failed --save saved
    has_origins 'zoo.cfg failed had'
    installer --undo saved
    has_origins 'zoo.cfg first replaces'
    install_plan second
    sed -i s/:2888:/:2889:/ ensemble/site.cfg
    accepts "changed: $CONFIG" install_plan members
    has_origins 'zoo.cfg second had'
    configure maxCnxns=70
    install_plan force --force
    has_origins 'zoo.cfg second had'
    echo maxCnxns=70 | tee -a "$CONFIG" >> ensemble/site.cfg
    accepts 'origin: zoo.cfg carried-over had' install_plan carried-over --adopt
    echo maxCnxns=80 >> ensemble/site.cfg
    oxkeeper setup --out ensemble
    rm "$FOLDER/.plan"
    installer
    has_origins ''
}

plan_new_files() { oxkeeper setup --out ensemble && as_playbook 'run_installer --dry-run && test_keytab && test_ids && echo "$keytab_change"'; }

new_files() {
    add_kerberos
    configure kerberos.remove{Host,Realm}FromPrincipal=true superUser=admin
    serve
    oxkeeper shell -waitforconnection create /hadoop-ha x sasl:nn:cdrwa
    write_directory
    installer --adopt
    echo 'security.auth_to_local=RULE:[1:$1@$0](.*@FAR)s/@.*//' >> ensemble/site.cfg
    refuses 'no longer match sasl:nn in the ACL of /hadoop-ha' plan_new_files
    grep 'sasl:admin in superUser' said
    ALLOW_LOCKOUT=true accepts '^warning: Accepted' plan_new_files
    sed -i '$s/$/ DEFAULT/' ensemble/site.cfg
    add_key "$COPY" "$OWN"
    accepts '^rotation$' plan_new_files
    lacks closing_warning said
    kadmin.local ktremove -k "$COPY" "$OWN" old
    kadmin.local modprinc +needchange "$OWN"
    accepts '^rotation$' plan_new_files
    grep 'Kerberos was not checked' said
    kadmin.local cpw -randkey "$OWN"
    refuses 'keytab in hosts/.* does not work' plan_new_files
    echo sessionRequireClientSASLAuth=true >> ensemble/site.cfg
    kadmin.local cpw -randkey hdfs/zk1.test
    refuses '^error .* hdfs/zk1.test' plan_new_files
    configure sessionRequireClientSASLAuth=true
    as_playbook '! authenticate zk1.test:2181 && [ -s "$REJECTED_LOGIN" ]'
}

has_dpkg() { hash dpkg dpkg-deb; }

# build_deb VERSION: a package with the real conffile and one other file.
build_deb() {
    install -D -m 644 "$DEB_FILES/needrestart.conf" "deb$CONFFILE"
    install -D -m 644 -t deb/DEBIAN "$DEB_FILES/conffiles"
    mkdir -p deb/usr/share/oxkeeper
    echo "$1" > deb/usr/share/oxkeeper/version
    printf '%s\n' 'Package: oxkeeper' "Version: $1" 'Architecture: all' 'Maintainer: none' 'Description: none' > deb/DEBIAN/control
    chmod -R a+rX deb
    dpkg-deb -Znone -b deb "$1.deb"
}

take_back_upgrade() {
    as_playbook '. "$0/package.sh"; quietly() { "$@"; }; PACKAGE=2.deb; mkdir -p "$PENDING"
        save_package && dpkg -i --force-confold 2.deb && restore_package'
    grep -x 1 /usr/share/oxkeeper/version
}

changed_conffile() {
    mkdir -p /var/lib/dpkg/{info,updates}
    touch /var/lib/dpkg/status
    build_deb 1
    build_deb 2
    dpkg -i 1.deb
    take_back_upgrade
    cmp "$DEB_FILES/needrestart.conf" "$CONFFILE"

    dpkg -i 1.deb
    echo '# An edit.' >> "$CONFFILE"
    take_back_upgrade
    dpkg -i 1.deb
    grep 'An edit' "$CONFFILE"

    rm "$CONFFILE"
    take_back_upgrade
    [ ! -e "$CONFFILE" ]
}
