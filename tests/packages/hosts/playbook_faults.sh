# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# playbook_faults.sh: gives the playbooks bad input, and interrupts them.

# interrupted STEP [OPTIONS]: kills the playbook and its SSH clients at random points, and then lets it finish.
interrupted() {
    local delay delays=()
    for _ in 1 2 3; do
        delay=$((3 + RANDOM % 15))
        play "$1" "${2:-}" "timeout -s KILL $delay" > /dev/null
        case $? in
            0) break ;;
            137) delays+=("$delay") ;;
            *) tail -n 40 "$work/played"; return 1 ;;
        esac
    done
    play "$@" && echo "(figure killed after ${delays[*]:-no} s)"
}

# interrupted_before_leader STEP: first kills a run while it changes the second follower, so that only the leader keeps
# its old files.
interrupted_before_leader() {
    play "$1" '' 'kill_early() {
        : > played
        timeout 600 "$@" > played &
        while kill -0 $! && [ "$(grep -c "done: " played)" -lt 1 ]; do sleep 0.2; done
        sleep 1
        kill -KILL -- -$!
    }
    kill_early' > /dev/null && interrupted "$1"
}

refuses_bad_keytab() {
    local keytab=ensemble/hosts/zk2.example.com/zookeeper.keytab status
    on admin "mv $keytab good.keytab
        printf '%s\n' 'addent -password -p zookeeper/zk2.example.com -k 9 -e aes256-cts' wrong 'wkt $keytab' | ktutil"
    changes_no_member is_refused 'keytab in hosts/zk2.example.com does not work' apply
    status=$?
    on admin "mv good.keytab $keytab" && return $status
}

# The KDC has a new key for zk1, which every restart of that member needs.
presents_old_key_once() {
    local principal=zookeeper/zk1.example.com
    on admin "kadmin.local modprinc +requires_preauth $principal && kadmin.local ktadd -k ensemble/hosts/zk1.example.com/zookeeper.keytab $principal" &&
        ! on admin 'ansible-playbook -i zk1.example.com, oxkeeper.ensemble.upgrade' > "$work/played" && said 'KDC rejects' &&
        on admin "kadmin.local getprinc $principal | grep -x 'Failed password attempts: [12]'"
}

# with_setting LINE COMMAND...
with_setting() {
    local status
    set_site "$1" && "${@:2}"
    status=$?
    on admin "sed -i '\$d' ensemble/site.cfg" && return $status
}

files() { fingerprint "$1" | grep -v MainPID; }
is_put_back() { each files > "$work/files" && is_refused 'was put back' "$@" && each files | diff "$work/files" - && each serves; }

# fails_to_upgrade SCRIPT: the script damages the unpacked package.
fails_to_upgrade() {
    on admin "rm -rf bad; dpkg-deb -R $(package_of new) bad; cd bad
        sed -i 's/^Version: .*/Version: 99-1/' DEBIAN/control
        $1
        dpkg-deb -Znone -b . ../bad.deb" && package=bad.deb is_put_back upgrade
}

# A restart of the other members would leave one of three.
spares_the_quorum() { is_refused 'not safe to stop' apply '-e oxkeeper_skip=zk3.example.com -e oxkeeper_timeout=10'; }

refuses_second_run() {
    local first status
    on admin 'ansible-playbook -i ensemble/inventory oxkeeper.ensemble.upgrade' > "$work/first" 2>&1 &
    first=$!
    eventually grep -q 'plan: ' "$work/first" && is_refused 'Another run is changing' apply
    status=$?
    wait "$first" || { tail "$work/first"; return 1; }
    return $status
}

repairs_rejected_file() {
    on zk2 "echo 'access.deny.typo=hbase/h7@R' >> $CONFIG && ! systemctl reload oxkeeper" &&
        set_site 'snapCount=55000' && play apply "$@" && each on "grep -x snapCount=55000 $CONFIG && ! grep typo $CONFIG"
}

renews_outdated_keytabs() {
    local host
    for host in zk2 zk3; do
        on admin "kadmin.local ktadd -k ensemble/hosts/$host.example.com/zookeeper.keytab zookeeper/$host.example.com" &&
            eventually reports_outdated_keytab $host || return 1
    done
    set_site 'snapCount=58000' && play apply && said 'reloaded the renewed' && each on "grep -x snapCount=58000 $CONFIG"
}

# A client's new ticket shows a member that the KDC has another key.
reports_outdated_keytab() {
    on zk1 "timeout 10 oxkeeper shell --config $CONFIG --server $1.example.com:2281 ls /" > /dev/null 2>&1
    on "$1" "oxkeeper status --config $CONFIG 2>&1 | grep keytab_outdated"
}

scenario_playbook_faults() {
    need_managed_ensemble || return
    holds 'a bad keytab is not installed' undisturbed refuses_bad_keytab
    holds 'setup refuses an invalid setting' \
        with_setting tickTime=soon changes_no_member is_refused 'site.cfg:[0-9]+: tickTime' apply
    holds 'install.sh refuses a missing file' \
        undisturbed with_setting ssl.trustStore.location=/missing.pem restarts_no_member is_put_back apply
    holds 'a member that cannot join with a setting is put back' \
        undisturbed with_setting sslQuorum=false is_put_back apply '-e oxkeeper_timeout=20 -e oxkeeper_force=true'
    holds 'a member that has rejected a mistyped line is repaired and restarted' \
        undisturbed repairs_rejected_file '-e oxkeeper_force=true'
    holds 'a package whose program does not run is taken back' \
        undisturbed restarts_no_member fails_to_upgrade 'echo "exit 1" > usr/bin/oxkeeper'
    holds 'a package whose service does not start is taken back' \
        undisturbed fails_to_upgrade 'sed -i "s/ serve / serve --unknown /" lib/systemd/system/oxkeeper.service'
    holds 'the previous package is installed' each on 'dpkg -s oxkeeper | grep ^Version | grep -v 99-1'
    holds 'a second run at the same time is refused' undisturbed refuses_second_run
    holds 'a login that the KDC rejects is not repeated' presents_old_key_once
    set_site 'snapCount=57000'
    holds 'the new keytab is installed together with a setting' undisturbed play apply
    holds 'keytabs that members report as outdated are renewed before a restart' undisturbed renews_outdated_keytabs
    lose_a_member
    holds 'an ensemble without a quorum is started, with a setting that needs a restart' revives_ensemble
}

# This comes last, because the elector need not survive it. The next scenario starts with a new ensemble.
revives_ensemble() {
    set_site 'snapCount=65000' && on admin 'rm managed' &&
        on zk1 'systemctl stop oxkeeper' && on zk2 'systemctl stop oxkeeper' && play apply && each serves &&
        each on "grep -x snapCount=65000 $CONFIG"
}

lose_a_member() {
    set_site 'snapCount=60000'
    on zk3 'systemctl stop oxkeeper ssh'
    # Ansible keeps its connections open between runs.
    on admin 'for socket in .ansible/cp/*; do ssh -q -O exit -S "$socket" any || true; done' 2> /dev/null
    holds 'nothing changes while a host cannot be reached' undisturbed changes_no_member is_refused 'connect to host zk3' apply
    holds 'no other member is restarted if it is skipped' undisturbed changes_no_member spares_the_quorum
    on zk3 'systemctl start ssh'
    holds 'a member that is down is started first' undisturbed play apply
}

scenario_playbook_interruptions() {
    need_managed_ensemble || return
    set_site 'snapCount=70000'
    holds 'an interrupted apply is completed' undisturbed interrupted apply
    holds 'all members have the setting' each on "grep -x snapCount=70000 $CONFIG"
    holds 'an interrupted rotation of the CA is completed' undisturbed rotate_again ca interrupted
    holds 'an interrupted rotation of the secret is completed' undisturbed rotate_again secret interrupted
    holds 'nothing is left to do' changes_no_member is_settled apply
}

rotate_again() { on admin "rm -f ensemble/rotated-$1" && "rotate_$1" "$2"; } # rotate_again ca|secret RUNNER
