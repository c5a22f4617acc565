# shellcheck shell=bash disable=SC2154,SC2034,SC2016 # the other files share variables; quoted scripts are expanded on the hosts
# recipes.sh: follows the guide's recipes for a client without Kerberos, for moving the data, and for a lost setup directory.

# chdb-core is ClickHouse as a library for Python.
CHDB_VERSION=26.11.1
CHDB=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/chdb-$CHDB_VERSION

install_clickhouse() {
    # The wheel must fit the Python of the hosts, and not that of this machine.
    [ -d "$CHDB/chdb" ] || "${CHDB%/*}/venv/bin/python" -m pip install --quiet --no-deps --python-version 3.11 \
        --target "$CHDB" "chdb-core==$CHDB_VERSION" || return 1
    cp -r "$CHDB" "$work/admin/root/opt/chdb"
}

# clickhouse_counts USER:PASSWORD: ClickHouse keeps the counter in a znode.
clickhouse_counts() {
    cat > "$work/admin/root/root/clickhouse.xml" <<X
<clickhouse>
  <zookeeper>
    <node><host>zk1.example.com</host><port>2281</port><secure>1</secure></node>
    <identity>$1</identity>
  </zookeeper>
  <openSSL><client><caConfig>/root/ensemble/clients/ca.pem</caConfig></client></openSSL>
</clickhouse>
X
    on admin "TZ=UTC PYTHONPATH=/opt/chdb timeout 300 python3 - <<'X'
import chdb
print(chdb.connect(':memory:?config-file=/root/clickhouse.xml').query(\"select generateSerialID('s')\"))
X"
}

refuses_clickhouse() { ! clickhouse_counts "$1" > "$work/refusal" 2>&1 && grep KEEPER_EXCEPTION "$work/refusal"; }

exempt_clickhouse() {
    step admin access exempt IDENTITY=ch:pw && restarts_no_member play apply &&
        step admin access exempt-root 'id=$(sed -n s/^access.anonymous.exempt=//p ensemble/site.cfg)'
}

is_ensemble_healthy() { eventually on "$1" 'oxkeeper status --ensemble'; }

# move_data HOST STEP VARIABLES
move_data() {
    is_ensemble_healthy "$1" && step "$1" maintenance copy-data "$3" && step "$1" maintenance "$2" "$3" && is_ensemble_healthy "$1"
}

# logs_into HOST DIRECTORY
logs_into() { on admin 'sh ensemble/shell.sh create -s /moved x' && eventually on "$1" "grep -l /moved $2/version-2/log.*"; }

lose_directory() {
    on admin 'rm -r ensemble' && restarts_no_member step admin maintenance recreate "HOSTS=$1" &&
        step admin maintenance recreate-admin && on admin 'sh ensemble/kadmin.sh' &&
        eventually on admin 'sh ensemble/shell.sh get /kept | grep precious'
}

presents_new_ca() {
    eventually on admin "openssl s_client -verify_return_error -CAfile certificates/clients/ca.pem -connect $1.example.com:2281"
}

replace_lost_ca() {
    step admin maintenance recreate-ca && play apply && step admin maintenance recreate-certificates && play apply &&
        each presents_new_ca
}

recover_directory() { # recover_directory INVENTORY
    requires 'a lost setup directory is recreated' lose_directory "$1" || return
    holds 'the members get certificates from a new CA' restarts_no_member replace_lost_ca
    holds 'a host reboots' reboot_host zk1
    holds 'every member serves' each serves
}

scenario_recipes() {
    requires 'the ensemble of the tutorial runs' follow_tutorial new || return
    requires 'ClickHouse is installed' install_clickhouse || return
    holds 'it is refused' refuses_clickhouse ch:pw
    holds 'its identity is exempted' exempt_clickhouse
    holds 'it is served' clickhouse_counts ch:pw
    holds 'another password is refused' refuses_clickhouse ch:other
    holds 'a member moves its data' move_data zk1 mount-data 'N=1 OLD=/var/lib/oxkeeper NEW=/srv/moved'
    recover_directory zk1.example.com,zk2.example.com,zk3.example.com
    holds 'the member writes to the new disk' logs_into zk1 /srv/moved
}

move_migrated_data() {
    each move_data change-path "$1"' N=$(cat $OLD/myid) ZOO_CFG=/opt/zookeeper/conf/zoo.cfg' &&
        step admin maintenance record-path "$1" && restarts_no_member play apply
}

scenario_recipes_migrated() {
    local inventory=hosts.ini
    requires 'hadoop runs ZooKeeper 3.6 with Kerberos' create_hadoop_site || return
    requires 'the site migrates' play migrate '-e oxkeeper_add_lines=true' || return
    holds 'the members move their data' undisturbed move_migrated_data 'OLD=/data1/zookeeper NEW=/srv/moved'
    on admin 'sh ensemble/kadmin.sh' > /dev/null
    requires 'Kerberos is prepared' step admin securing own-kerberos || return
    requires 'TLS is prepared' step admin securing accept || return
    requires 'the members accept both' play apply || return
    holds 'they have written snapshots to the new disk' each on 'find /srv/moved -name "snapshot.*" -newer /data1/zookeeper | grep .'
    recover_directory hosts.ini
}
