# shellcheck shell=bash disable=SC2154,SC2034,SC2016 # the other files share variables; quoted scripts are expanded on the hosts
# mistakes.sh: what the playbooks say about an operator's mistakes on a migrated site, and whether their remedies work.

plan_says() { play "$2" "--check ${3:-}" && said "$1"; } # plan_says PATTERN STEP [OPTIONS]

names_only_its_own_options() { with_setting snapCount=50000 shows_edit "${row[config]}" && ! grep -e --certificates "$work/played"; }

wrapper_names_systemctl() {
    on zk1 'for action in start stop restart; do
            if zkServer.sh $action > said 2>&1; then exit 1; fi
            grep "systemctl $action oxkeeper" said
        done'
}

warns_of_disabled_unit() {
    on zk2 'systemctl disable zookeeper' && plan_says 'zookeeper.service is not enabled' migrate-back &&
        [ "$(grep -c 'not enabled' "$work/played")" = 1 ]
}

takes_back_a_replacement() {
    setup --add zk4.example.com --remove zk3.example.com && setup --add zk3.example.com --remove zk4.example.com &&
        stops_no_server is_refused 'Write 3 into hosts/zk3.example.com/myid.*server.5' apply &&
        on admin 'echo 3 > ensemble/hosts/zk3.example.com/myid && sed -i s/^server.5/server.3/ ensemble/site.cfg'
}

create_machine_with_zookeeper() {
    create zk3 && install_package zk3 new &&
        append_to zk3 /etc/systemd/system/zookeeper.service '[Service]' 'ExecStart=/bin/sleep infinity' '[Install]' WantedBy=multi-user.target &&
        on zk3 'useradd zookeeper && systemctl enable zookeeper'
}

suspends_zookeeper() {
    play apply && said 'keep zookeeper.service from starting' &&
        reboot_host zk3 && has_joined zk3 && on zk3 '! systemctl is-active zookeeper'
}

appoint_super_user() {
    on admin 'echo digest:super:secret > ensemble/admin/auth' &&
        set_site "DigestAuthenticationProvider.superDigest=super:$(printf super:secret | openssl sha1 -binary | base64)" && play apply
}

removes_member_once_reconfig_is_on() {
    setup --remove zk3.example.com && with_setting snapCount=50000 stops_no_server is_refused 'Add reconfigEnabled=true' apply &&
        set_site reconfigEnabled=true && each configure_member reconfigEnabled=true &&
        on admin "ansible-playbook -i $(each listed_name | paste -sd,) oxkeeper.ensemble.upgrade" && play apply && has_voters zk1 zk2
}

scenario_adoption_mistakes() {
    local MEMBERS=(zk1 zk2 zk3)
    local -A row
    select_layout nl2go
    requires 'ZooKeeper has a dynamic file without reconfig' site_is_built || return
    requires 'the site migrates' site_is_migrated || return
    holds 'zkServer.sh leaves the service to systemctl' stops_no_server wrapper_names_systemctl
    holds 'the plan names a misspelled key' with_setting maxClientCnxn=500 plan_says 'ensemble/site.cfg:[0-9]+.*maxClientCnxn\b' apply
    holds 'the refusal of an edit names no option that the playbook lacks' names_only_its_own_options
    holds 'the way back warns of a unit that is not enabled' warns_of_disabled_unit
    requires 'a super user is added' appoint_super_user || return
    requires 'an empty machine takes the name of a dead one' create_machine_with_zookeeper || return
    MEMBERS=(zk1 zk2)
    requires 'a dead member that is added again must get its old ID' takes_back_a_replacement || return
    MEMBERS+=(zk3)
    requires "its new machine's ZooKeeper does not start at boot" suspends_zookeeper || return
    holds 'the members change only after reconfig has been enabled' removes_member_once_reconfig_is_on
}
