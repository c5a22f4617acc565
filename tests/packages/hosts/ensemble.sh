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

status_is_quiet() { step zk1 tutorial status > "$work/status" 2>&1 && ! grep -E 'not found|JMX' "$work/status"; }

check_sees_the_sandbox() {
    on zk1 "install -d -o oxkeeper -g oxkeeper -m 700 /srv/txlog
        cp -p $CONFIG saved.cfg
        trap 'cp -p saved.cfg $CONFIG; rm -rf /run/systemd/system/oxkeeper.service.d; systemctl daemon-reload' EXIT
        echo dataLogDir=/srv/txlog >> $CONFIG
        if oxkeeper check $CONFIG > said 2>&1; then cat said; exit 1; fi
        grep '/srv/txlog.*ReadWrite' said
        mkdir -p /run/systemd/system/oxkeeper.service.d
        printf '[Service]\nReadWriteDirectories=/srv/txlog\n' > /run/systemd/system/oxkeeper.service.d/txlog.conf
        systemctl daemon-reload
        oxkeeper check $CONFIG > said 2>&1 || true
        ! grep ReadWrite said"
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
}

scenario_boot() {
    need_ensemble || return
    holds 'the name server stops' on admin 'systemctl stop dns'
    holds 'a member boots without it' reboot_host zk1
    holds "the service tries more often than systemd's default allows" keeps_trying zk1 6
    holds 'the name server returns' start_dns
    holds 'the member joins by itself' has_joined zk1
    holds 'it serves' serves zk1
    fails 'it cannot start while its key is missing' on zk1 'mv /etc/oxkeeper/server.pem . && systemctl restart oxkeeper'
    holds 'the key returns' on zk1 'mv server.pem /etc/oxkeeper'
    holds 'the member joins by itself again' has_joined zk1
}

scenario_reinstall() {
    need_ensemble || return
    holds 'the package is purged from a member' on zk3 'cp -a /etc/oxkeeper saved && apt-get purge -y oxkeeper'
    holds 'it is installed again' install_package zk3 new
    holds 'the host reboots' reboot_host zk3
    holds 'the service has not started' on zk3 'systemctl show -p ActiveState oxkeeper | grep =inactive'
    fails 'it cannot be started on the data of the member' on zk3 'systemctl start oxkeeper'
    fails 'nor can zkServer.sh start it' on zk3 'cd / && runuser -u oxkeeper zkServer.sh start'
    holds 'the configuration is restored' on zk3 'cp -a saved/. /etc/oxkeeper && systemctl enable --now oxkeeper'
    holds 'the member serves its data again' serves zk3
}
