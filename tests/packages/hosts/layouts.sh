# shellcheck shell=bash disable=SC2154,SC2034,SC2016 # the other files share variables; quoted scripts are expanded on the hosts
# layouts.sh: takes ensembles of ZooKeeper with other sites' layouts through the guide. All rows but the last imitate a
# published role, template or tutorial. OXKEEPER_LAYOUTS selects rows by their names, separated by spaces.

. tests/packages/hosts/layout_sites.sh
. tests/packages/hosts/layout_files.sh
. tests/packages/hosts/layout_remedies.sh
. tests/packages/hosts/layout_securing.sh

# The columns sasl and tls say what the site has before the migration.
LAYOUTS='
name           release account   launcher names     first_id sasl     tls     home                  config
kerberos_guide 3.6.3   hadoop    script   short     2        kerberos none    /opt/module/zookeeper conf/zoo.cfg
tutorial       3.4.14  root      script   capitals  0        none     none    /usr/local/zookeeper  conf/zoo.cfg
idealista      3.7.2   zookeeper unit     addresses 1        none     none    /opt/zookeeper        conf/zoo.cfg
kafka_mrs      3.6.4   omm       script   full      1        kerberos none    /opt/kafka            config/zookeeper.properties
openstack      3.9.6   zookeeper unit     full      1        none     all     /opt/zookeeper        /etc/zookeeper/zoo.cfg
nl2go          3.5.10  zookeeper unit     full      1        digest   none    /opt/zookeeper        /etc/zookeeper/zoo.cfg
pulsar         3.9.6   root      unit     full      1        none     none    /opt/pulsar           conf/zookeeper.conf
lean_delivery  3.5.10  zookeeper unit     addresses 1        none     none    /opt/zookeeper        conf/zoo.cfg
amq_streams    3.6.4   kafka     unit     full      1        none     none    /opt/kafka            /etc/amq/zookeeper.properties
client_tls     3.8.6   zookeeper unit     full      1        none     clients /opt/kafka            config/zookeeper.properties'
LAYOUT_PHASES=(built migrated backed_up secured restarted restored)

# select_layout NAME: fills $row.
select_layout() {
    local columns values index
    read -ra columns < <(grep '^name ' <<< "$LAYOUTS")
    read -ra values < <(grep "^$1 " <<< "$LAYOUTS") || return 1
    row=([port]=2181 [login]='' [trust]='' [refusals]=0 [warnings]=0)
    for index in "${!columns[@]}"; do row[${columns[index]}]=${values[index]}; done
    [[ ${row[config]} = /* ]] || row[config]=${row[home]}/${row[config]}
}

reports_health() { eventually on "$1" 'oxkeeper status && oxkeeper status --ensemble'; }
has_backups() { on "$1" 'systemctl is-active oxkeeper-backup.timer && oxkeeper backup verify /var/backups/oxkeeper'; }
takes_backup() { on "$1" 'systemctl start oxkeeper-backup'; }

site_is_built() { create_layout && each runs_only java; }

site_is_migrated() {
    each install_package new && migrate_with_remedies && each runs_only oxkeeper && keeps_site_client && each reports_health
}

site_is_backed_up() { setup --backups && stops_no_server play apply && each has_backups; }

site_is_restarted() {
    each process_id > "$work/pids" && restart_members && ! each process_id | grep -xFf "$work/pids" && each serves_secured_client
}

site_is_restored() {
    local point
    secured_client zk1 create /saved && point=$(backup_point) && secured_client zk1 set /kept spoiled && restore_ensemble '' "$point" &&
        each serves_secured_client && secured_client zk2 stat /saved && is_closed zk2 && reports_health zk2 &&
        takes_backup zk2 && each has_backups
}

scenario_layouts() {
    local MEMBERS=(zk1 zk2 zk3) name phase rows=0 refusals=0 warnings=0
    local -A row passed
    for name in ${OXKEEPER_LAYOUTS:-$(awk 'NR > 2 { print $1 }' <<< "$LAYOUTS")}; do
        select_layout "$name" || { fail "there is no layout $name"; continue; }
        for phase in "${LAYOUT_PHASES[@]}"; do
            requires "$name: ${phase/_/ }" "site_is_$phase" || break
            passed[$phase]=$((${passed[$phase]:-0} + 1))
        done
        rows=$((rows + 1))
        refusals=$((refusals + row[refusals]))
        warnings=$((warnings + row[warnings]))
    done
    for phase in "${LAYOUT_PHASES[@]}"; do echo "${phase/_/ }: ${passed[$phase]:-0} of $rows"; done
    echo "remedies followed: $refusals after a refusal, $warnings after a warning in the plan"
}
