# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# ensemble.sh: the scenarios that share the ensemble of the tutorial. Each one leaves it healthy.

CONFIG=/etc/oxkeeper/zoo.cfg

need_ensemble() {
    on admin 'test -e shared' && return
    requires 'the tutorial sets up an ensemble' follow_tutorial new && on admin 'touch shared'
}

metric() { on "$1" "curl -sf http://127.0.0.1:7000/metrics | grep -E '$2'"; } # metric HOST PATTERN

is_healthy() { # is_healthy HOST
    on "$1" "oxkeeper status --ensemble --config $CONFIG && curl -sSf http://127.0.0.1:8080/readyz" &&
        metric "$1" '^oxkeeper_problem.* 0$' > /dev/null && ! metric "$1" '^oxkeeper_problem.* 1$'
}

# finds_nothing HOST COMMAND: the command succeeds without a warning.
finds_nothing() { on "$1" "$2 2>&1 | tee said; ! grep -iE '^ *(warn|error)' said"; }

# service_or_journal HOST VERB: if systemctl fails, the journal has the reason.
service_or_journal() { on "$1" "systemctl $2 oxkeeper || { journalctl --sync; journalctl --no-pager -n 30; false; }"; }

status_is_quiet() { step zk1 tutorial status > "$work/status" 2>&1 && ! grep -E 'not found|JMX' "$work/status"; }

check_sees_the_sandbox() {
    on zk1 "install -d -o oxkeeper -g oxkeeper -m 700 /srv/txlog
        cp -p $CONFIG saved.cfg
        trap 'cp -p saved.cfg $CONFIG; rm -rf /run/systemd/system/oxkeeper.service.d; systemctl daemon-reload' EXIT
        echo dataLogDir=/srv/txlog >> $CONFIG
        if oxkeeper check $CONFIG > said 2>&1; then cat said; exit 1; fi
        grep 'ReadWriteDirectories=/srv/txlog' said || { cat said; exit 1; }
        mkdir -p /run/systemd/system/oxkeeper.service.d
        printf '[Service]\nReadWriteDirectories=/srv/txlog\n' > /run/systemd/system/oxkeeper.service.d/txlog.conf
        systemctl daemon-reload
        oxkeeper check $CONFIG > said 2>&1 || true
        ! grep ReadWrite said"
}

warns_of_loopback() {
    local status
    ! on zk1 'journalctl -o cat -u oxkeeper | grep "only on the loopback"' || return 1
    on zk1 'cp /etc/hosts saved.hosts
        echo "127.0.1.1 zk1.example.com" >> /etc/hosts
        systemctl restart oxkeeper' &&
        eventually on zk1 'journalctl -o cat -u oxkeeper | grep "WARN.*only on the loopback address 127.0.1.1.*/etc/hosts"'
    status=$?
    on zk1 'cp saved.hosts /etc/hosts' && restart zk1 && return $status
}

scenario_tutorial() {
    local command
    need_ensemble || return
    holds 'every member serves' each serves
    holds "the status command of the tutorial is quiet" status_is_quiet
    for command in check status 'doctor kerberos' 'doctor keytab' 'doctor jaas' 'doctor tls'; do
        holds "$command reports no problem" each finds_nothing "oxkeeper $command --config $CONFIG"
    done
    holds 'status --ensemble, /readyz and the metrics report no problem' eventually each is_healthy
    holds 'check as root refuses a dataLogDir until the unit can write to it' check_sees_the_sandbox
    holds 'apt installs the package again without a restart' leaves_alone zk1 on "apt-get install -y --reinstall /test/new/*_$ARCH.deb"
    holds 'a member whose name leads to loopback warns of that' warns_of_loopback
    holds 'the ensemble is healthy again' eventually each is_healthy
}

scenario_boot() {
    need_ensemble || return
    holds 'the name server stops' on admin 'systemctl stop dns'
    holds 'a member boots without it' reboot_host zk1
    holds "the service tries more often than systemd's default allows" keeps_trying zk1 6
    holds 'the name server returns' start_dns
    holds 'the member joins by itself' has_joined zk1
    holds 'it serves' serves zk1
    holds 'its key is moved away' on zk1 'mv /etc/oxkeeper/server.pem .'
    fails 'it cannot start while its key is missing' 'server.pem: cannot be read' service_or_journal zk1 restart
    holds 'the key returns' on zk1 'mv server.pem /etc/oxkeeper'
    holds 'the member joins by itself again' has_joined zk1
}

# The drop-in only makes the timer fire sooner.
enable_backup_timer() {
    on zk2 'mkdir /run/systemd/system/oxkeeper-backup.timer.d
        printf "[Timer]\nOnActiveSec=1\nAccuracySec=1\n" > /run/systemd/system/oxkeeper-backup.timer.d/soon.conf
        systemctl daemon-reload
        systemctl enable --now oxkeeper-backup.timer'
}

has_fresh_backup() { eventually metric zk2 '^oxkeeper_backup_age_seconds [0-9]{1,2}(\.|$)' || { journal zk2; return 1; }; }

# on_backup COMMAND: runs the command with the newest archive in $archive.
on_backup() { on zk2 'archive=$(ls -d /var/backups/oxkeeper/auto-* | tail -n 1)'$'\n'"$1"; }

scenario_backup() {
    need_ensemble || return
    holds 'the timer is enabled' enable_backup_timer
    holds 'it takes a backup, whose age the server exports' has_fresh_backup
    holds 'a client writes' on admin 'sh ensemble/shell.sh create /later x'
    holds 'the host reboots' reboot_host zk2
    holds 'the member joins' has_joined zk2
    holds 'the timer is still active' on zk2 'systemctl is-active oxkeeper-backup.timer'
    holds 'the next backup succeeds' on zk2 'systemctl start oxkeeper-backup.service'
    holds 'it can be verified and restored' on_backup \
        'oxkeeper backup verify $archive && oxkeeper restore --from $archive --data-dir restored'
    holds 'the restored data has the last write' on zk2 'grep -ra /later restored/version-2'
}

scenario_reinstall() {
    need_ensemble || return
    holds 'the package is purged from a member' on zk3 'apt-get purge -y oxkeeper'
    holds 'it is installed again' install_package zk3 new
    holds 'the host reboots' reboot_host zk3
    holds 'the service has not started' on zk3 'systemctl show -p ActiveState oxkeeper | grep =inactive'
    # This comes first, because zkServer.sh would refuse anyway while systemd keeps restarting the service.
    fails 'zkServer.sh cannot start it on the data of the member' 'no data directory is known' \
        on zk3 'cd / && runuser -u oxkeeper zkServer.sh start'
    fails 'nor can systemd' 'dataDir: this required key is not set' service_or_journal zk3 start
    holds 'its files are copied again' on admin 'scp -r ensemble/hosts/zk3.example.com zk3.example.com:'
    holds 'install.sh restores the configuration' step zk3 tutorial install
    holds 'the service is enabled' step zk3 tutorial enable
    holds 'the member serves its data again' serves zk3
}
