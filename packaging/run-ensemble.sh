#!/bin/bash
# run-ensemble.sh <directory> <oxkeeper>: starts three servers on loopback with a private KDC. Clients authenticate with
# Kerberos, servers authenticate to each other with Kerberos over TLS, and one principal owns the root znode. The first
# start creates the realm, certificates and configurations in the directory; later starts reuse them. Ctrl-C stops
# everything. These variables apply to the first start only: KDC_PORT, and PORT, TLS_PORT, QUORUM_PORT, ELECTION_PORT,
# ADMIN_PORT and METRICS_PORT, which are each the first of three ports.
set -euo pipefail
# shellcheck source=packaging/run-common.sh
. "$(dirname "${BASH_SOURCE[0]}")/run-common.sh"
MEMBERS=(1 2 3)
# The kernel's limit for the path of a Unix socket, in bytes.
LONGEST_SOCKET_PATH=107
START_SECONDS=90

member_settings() { # member_settings <server lines> <admin port> <metrics port>
    cat <<X

initLimit=10
syncLimit=5
$1
# On the quorum and election ports, servers use TLS with certificates from the private CA, then Kerberos.
sslQuorum=true
ssl.quorum.keyStore.location=$dir/tls/server.pem
ssl.quorum.trustStore.location=$dir/tls/ca.pem
quorum.auth.enableSasl=true
quorum.auth.learnerRequireSasl=true
quorum.auth.serverRequireSasl=true
quorum.auth.kerberos.servicePrincipal=zkquorum/_HOST

# The admin server with its console, and Prometheus metrics, on loopback only.
admin.serverAddress=127.0.0.1
admin.serverPort=$2
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
metricsProvider.httpHost=127.0.0.1
metricsProvider.httpPort=$3
X
}

operator_settings() { # operator_settings <member> <admin password>
    local socket=$dir/server.$1/rescue.sock
    echo
    echo "# alice may use the operators' commands, and admin the console."
    echo "superUser=alice@$realm"
    echo "admin.auth.operate.1=digest:admin:$(printf 'admin:%s' "$2" | openssl sha1 -binary | base64)"
    [ "$(printf %s "$socket" | wc -c)" -gt $LONGEST_SOCKET_PATH ] || echo "rescue.socket=$socket"
}

write_curl_options() { # write_curl_options <admin password>
    cat > "$dir/curlrc" <<X
# Options for the console's actions. They answer with a page, so curl prints only the status.
user = admin:$1
noproxy = *
fail
silent
show-error
output = /dev/null
write-out = "HTTP status %{http_code}\n"
X
}

write_configurations() {
    local port=${PORT:-2181} tls_port=${TLS_PORT:-2281} quorum=${QUORUM_PORT:-2888} election=${ELECTION_PORT:-3888}
    local admin=${ADMIN_PORT:-8080} metrics=${METRICS_PORT:-7000} lines='' password n
    need_free_ports PORT "$port" ${#MEMBERS[@]}
    need_free_ports TLS_PORT "$tls_port" ${#MEMBERS[@]}
    for n in "${MEMBERS[@]}"; do
        quorum=$(free_port "$quorum")
        election=$(free_port "$election")
        lines+="server.$n=localhost:$((quorum++)):$((election++));localhost:$((port + n - 1))"$'\n'
    done
    password=$(openssl rand -hex 8)
    write_curl_options "$password"
    for n in "${MEMBERS[@]}"; do
        mkdir -p "$dir/server.$n/data"
        echo "$n" > "$dir/server.$n/data/myid"
        admin=$(free_port "$admin")
        metrics=$(free_port "$metrics")
        {
            basic_settings run "$dir/server.$n/data" $((port + n - 1)) localhost
            security_settings $((tls_port + n - 1)) "$dir/server.$n/audit.log"
            member_settings "$lines" $((admin++)) $((metrics++))
            operator_settings "$n" "$password"
        } > "$dir/server.$n/zoo.cfg.new"
        mv "$dir/server.$n/zoo.cfg"{.new,}
    done
}

key_of() { sed -n "s/^$2=//p" "$dir/server.$1/zoo.cfg"; } # key_of <member> <key>

start_stopped_members() {
    local n
    for n in "${MEMBERS[@]}"; do
        ! kill -0 "${pids[$n]:-}" 2> /dev/null || continue
        "$ox" serve "$dir/server.$n/zoo.cfg" >> "$dir/server.$n/log" 2>&1 8>&- &
        pids[$n]=$!
        echo $! > "$dir/server.$n/pid"
    done
}

fail_with_log() { # fail_with_log <member> <what happened>
    echo "server.$1 $2; the end of $shown/server.$1/log:"
    tail -n 20 "$dir/server.$1/log"
    exit 1
}

wait_until_serving() {
    local deadline=$((SECONDS + START_SECONDS)) n other
    for n in "${MEMBERS[@]}"; do
        until "$ox" status --config "$dir/server.$n/zoo.cfg" > /dev/null 2>&1; do
            for other in "${MEMBERS[@]}"; do
                kill -0 "${pids[$other]}" 2> /dev/null || fail_with_log "$other" "did not start"
            done
            [ $SECONDS -lt $deadline ] || fail_with_log "$n" "is not serving requests"
            sleep 0.1
        done
    done
}

# Every client has to authenticate, so `world` opens the root only to the realm's users and to the console's.
guard_root() {
    OXKEEPER_PROFILE=$dir/profile "$ox" shell setAcl / "sasl:alice@$realm:cdrwa,world:anyone:r" > "$dir/root-acl.log" 2>&1 ||
        { echo "The ACL of the root could not be set:"; cat "$dir/root-acl.log"; exit 1; }
    touch "$dir/root-guarded"
}

print_transfer() {
    if [ "$(id -u)" = 0 ] && [ -n "$(key_of 1 rescue.socket)" ]; then
        echo "Transfer the leadership:"
        echo "  oxkeeper transfer --config \$(demo leader config)"
    else
        echo "Transfer the leadership through the console:"
        echo "  curl -K $shown/curlrc -X POST \"\$(demo leader console)/console/transfer?to=\$(demo follower id)\""
    fi
}

print_commands() {
    cat <<X

Three Oxkeeper servers with Kerberos and TLS are running on $servers.
Their configurations, data and logs are in $shown/server.N. The commands below run as the super user alice.

$(print_export)

See the members and their busiest clients:
  oxkeeper status
  oxkeeper top
Delete a znode, find out who did it, and bring it back:
  oxkeeper shell create /hello world
  oxkeeper shell delete /hello
  oxkeeper history /hello
  oxkeeper undelete /hello --data-dir $shown/server.1/data --apply
Back up a running member:
  oxkeeper backup --config $shown/server.1/zoo.cfg --to $shown/server.1/backup
$(print_transfer)

Console: http://127.0.0.1:$(key_of 1 admin.serverPort)/ (user admin, password $(sed -n 's/^user = admin://p' "$dir/curlrc"))
Metrics: http://127.0.0.1:$(key_of 1 metricsProvider.httpPort)/metrics
Next, kill the leader while a client holds a lock: see docs/guide/first-look.md.
Ctrl-C stops the demo.

X
}

# If one member exits, for example after kill -9, the others keep running. Returns when the last one has exited.
supervise() {
    local n
    while [ ${#pids[@]} -gt 0 ]; do
        # A signal also ends the wait. The redirection suppresses the message that bash prints about a killed job.
        { wait -n || true; } 2> /dev/null
        kill -0 "$kdc_pid" 2> /dev/null || { echo "The KDC has exited; see $shown/kdc/kdc.log."; exit 1; }
        for n in "${!pids[@]}"; do
            ! kill -0 "${pids[$n]}" 2> /dev/null || continue
            unset "pids[$n]"
            echo "server.$n has exited. To start it again, run: demo restart"
        done
    done
}

# A second demo in the same directory would overwrite the files with the process ids. The servers and the KDC do not
# inherit the lock, so it also shows whether this script is still running.
exec 8> "$dir/lock"
flock -n 8 || { echo "The demo is already running in $shown."; exit 1; }
start_realm 8>&-
[ -e "$dir/server.3/zoo.cfg" ] || write_configurations
servers=localhost:$(key_of 1 clientPort),localhost:$(key_of 2 clientPort),localhost:$(key_of 3 clientPort)
write_client_options "$servers"
ln -sfn "$packaging/run-control.sh" "$dir/bin/demo"

# `demo restart` sends this signal, so that the restarted member is our child, and Ctrl-C stops it too.
trap start_stopped_members USR1
echo $$ > "$dir/pid"
start_stopped_members
wait_until_serving
[ -e "$dir/root-guarded" ] || guard_root
print_commands
supervise
