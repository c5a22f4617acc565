# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# zookeeper.sh: finds, stops and starts the ZooKeeper of this host, with or without a unit.

# What the way back needs to know about the ZooKeeper that was replaced.
SAVED=$STATE/zookeeper
SITE_UNITS=/etc/systemd/system
# shellcheck disable=SC2034 # the procedures put their drafts before it
UNIT_DIRECTORIES=$SITE_UNITS:/run/systemd/system:/usr/lib/systemd/system:/lib/systemd/system

saved() { cat "$SAVED/$1" 2> /dev/null; }
process_status() { awk -v key="$2:" '$1 == key { $1 = ""; print substr($0, 2) }' "/proc/$1/status"; } # process_status PID KEY
process_id_of() { process_status "$1" "$2" | cut -d' ' -f2; } # process_id_of PID Uid|Gid

is_outside_containers() { [ "$(readlink "/proc/$1/ns/pid")" = "$(readlink /proc/self/ns/pid)" ]; }

# config_of PID: zkServer.sh passes a path such as bin/../conf/zoo.cfg. Links are kept, because they outlive releases.
config_of() {
    local file
    file=$(tr '\0' '\n' < "/proc/$1/cmdline" | tail -n 1)
    [[ $file = /* ]] || file=$(readlink "/proc/$1/cwd")/$file
    if [ "$(realpath -sm "$file")" -ef "$file" ]; then realpath -sm "$file"; else realpath -m "$file"; fi
}

# Prints the JVMs outside containers that run ZooKeeper with CONFIG, or with any file if that is empty.
zookeeper_processes() {
    local pid
    grep -lasF zookeeper.server.quorum.QuorumPeerMain /proc/[0-9]*/cmdline | cut -d/ -f3 | while read -r pid; do
        [[ $(readlink "/proc/$pid/exe") =~ /java[^/]*$ ]] || continue
        is_outside_containers "$pid" || continue
        if [ -z "$CONFIG" ] || [ "$(config_of "$pid")" -ef "$CONFIG" ]; then echo "$pid"; fi
    done
}

has_zookeeper_process() { [ -n "$(zookeeper_processes)" ]; }
has_zookeeper_unit() { [[ $(unit_property "$ZOOKEEPER_UNIT" LoadState) =~ ^(loaded|masked)$ ]]; }
names_zookeeper_unit() { grep -qsE "^(Conflicts|After)=(.* )?$ZOOKEEPER_UNIT\\.service" "$1"; } # names_zookeeper_unit FILE
is_zookeeper_unit_active() { systemctl is-active --quiet "$ZOOKEEPER_UNIT"; }

# Prints the service that ZooKeeper's process belongs to, unless that service only provides logins or runs scripts.
enclosing_service() {
    sed -nE 's#^[0-9]+:(name=systemd)?:.*/([^/]+)\.service$#\2#p' "/proc/$(zookeeper_processes)/cgroup" 2> /dev/null |
        grep -m 1 -vxE 'sshd?(@.*)?|crond?|atd|rc[-.]local|cloud-final|.*getty.*'
}

# active_units UNIT PROPERTY...: prints the running units that these properties list.
active_units() {
    local property unit
    for property in "${@:2}"; do
        for unit in $(unit_property "$1" "$property"); do
            [[ $unit = *.target ]] || ! systemctl is-active --quiet "$unit" || echo "$unit"
        done
    done
}

# Prints the enabled units, init scripts and jobs that start a ZooKeeper, apart from ZOOKEEPER_UNIT.
boot_scripts() {
    grep -RlsE '^[^#]*(zkServer\.sh[^;&|]* ((re)?start|"?\$[{1@*])|zookeeper-server-start|java .*QuorumPeerMain)' \
        /etc/rc.local /etc/rc.d/rc.local /etc/cron* /var/spool/cron /etc/rc[35].d/S* "$SITE_UNITS"/*.wants |
        grep -vE "/(S[0-9]+$ZOOKEEPER_UNIT|$ZOOKEEPER_UNIT\.service)\$"
}

# Fails if something would start ZooKeeper again, or could not run without it.
refuse_ties_to_zookeeper() {
    local found
    found=$(enclosing_service)
    if [ -n "$found" ] && [ "$found" != "$ZOOKEEPER_UNIT" ] && [ "$ZOOKEEPER_UNIT" != none ]; then
        fail "ZooKeeper runs inside $found.service. If that unit runs nothing else, add -e oxkeeper_zookeeper_unit=$found." \
            "Otherwise make sure that it will not start ZooKeeper again, and add -e oxkeeper_zookeeper_unit=none."
    fi
    found=$(active_units "$ZOOKEEPER_UNIT" BoundBy RequisiteOf | paste -sd' ' -)
    [ -z "$found" ] || fail "$found cannot run without $ZOOKEEPER_UNIT.service." \
        "Change BindsTo= or Requisite= to Wants= there, and run systemctl daemon-reload. That needs no restart."
    found=$(boot_scripts | paste -sd' ' -)
    [ -z "$found" ] || $FORCE || fail "$found would start ZooKeeper beside Oxkeeper, which systemd starts at boot." \
        "Name such a service with -e oxkeeper_zookeeper_unit=NAME, or comment out such a line." \
        "If it starts another server, add -e oxkeeper_force=true."
}

# launch_script PID PID_FILE: prints a script that starts the process again as it was started.
launch_script() {
    local word output mask
    output=$(readlink "/proc/$1/fd/1")
    [ -f "$output" ] || output=/dev/null
    # Kernels before 4.7 do not show the umask.
    mask=$(process_status "$1" Umask)
    printf 'umask %q\ncd %q || cd /\n' "${mask:-022}" "$(readlink "/proc/$1/cwd")"
    while IFS= read -r -d '' word; do
        if [[ $word =~ ^[[:alpha:]_][[:alnum:]_]*= ]]; then printf 'export %q\n' "$word"; fi
    done < "/proc/$1/environ"
    while IFS= read -r -d '' word; do printf '%q ' "$word"; done < "/proc/$1/cmdline"
    printf '< /dev/null >> %q 2>&1 &\nprintf %%s $! > %q\n' "$output" "${2:-/dev/null}"
}

# pid_file_of PID: zkServer.sh finds the server through this file.
pid_file_of() {
    local file
    file=$(tr '\0' '\n' < "/proc/$1/environ" | sed -n 's/^ZOOPIDFILE=//p')
    grep -lsx "$1" "$file" "$(directories | head -n 1)/zookeeper_server.pid" /run/zookeeper/*.pid | head -n 1
}

# Records how the running ZooKeeper was started.
save_zookeeper() {
    local pid new=$SAVED.new
    pid=$(zookeeper_processes)
    rm -rf "$new" && mkdir "$new" && echo "$CONFIG" > "$new/config" && echo "$ZOOKEEPER_UNIT" > "$new/unit" || return 1
    health version > "$new/version"
    if ! is_zookeeper_unit_active; then
        pid_file_of "$pid" > "$new/pid-file"
        echo "$(process_id_of "$pid" Uid):$(process_id_of "$pid" Gid)" > "$new/account"
        echo "$(process_id_of "$pid" Gid) $(process_status "$pid" Groups)" | sed 's/ $//; y/ /,/' > "$new/groups"
        awk '/^Max open files/ { print $5 }' "/proc/$pid/limits" > "$new/open-files"
        launch_script "$pid" "$(cat "$new/pid-file")" > "$new/launch" || return 1
    fi
    rm -rf "$SAVED" && mv "$new" "$SAVED"
}

suspension_file() { echo "$SITE_UNITS/$ZOOKEEPER_UNIT.service.d/replaced-by-oxkeeper.conf"; }

# A mask would also keep every unit with Requires= from starting. A condition that fails satisfies them.
suspend_zookeeper_unit() (
    local file
    file=$(suspension_file)
    umask 022
    mkdir -p "${file%/*}" &&
        printf '%s\n' '# Oxkeeper has replaced this service, which does not start while this file exists.' \
            '[Unit]' "ConditionPathExists=!$file" After=oxkeeper.service > "$file" &&
        systemctl daemon-reload && quietly systemctl stop --job-mode=ignore-dependencies "$ZOOKEEPER_UNIT" || return 1
    systemctl reset-failed "$ZOOKEEPER_UNIT" 2> /dev/null || true
)

resume_zookeeper_unit() {
    local name=$ZOOKEEPER_UNIT.service
    rm -f "$(suspension_file)" && systemctl daemon-reload || return 1
    # The manual's steps and release 0.3.0 mask the unit. The latter keeps a unit from /etc in its own directory.
    [ "$(unit_property "$name" LoadState)" = masked ] && [ ! -e "$SAVED/launch" ] || return 0
    quietly systemctl unmask "$name" || return 1
    [ ! -e "$STATE/$name" ] || { mv "$STATE/$name" "$SITE_UNITS" && systemctl daemon-reload; } || return 1
    quietly systemctl enable "$name"
}

# A process has closed its ports and files only when its last thread is gone.
has_ended() { [ ! -e "/proc/$1" ] || [[ $(process_status "$1" State) = Z* && $(process_status "$1" Threads) = 1 ]]; } 2> /dev/null

stop_zookeeper() {
    local pid
    ! has_zookeeper_unit || suspend_zookeeper_unit || return 1
    for pid in $(zookeeper_processes); do
        kill "$pid"
        waiting_for "ZooKeeper to stop (at most $TIMEOUT s)"
        retry "$TIMEOUT" has_ended "$pid" || { say "ZooKeeper's process $pid does not stop."; return 1; }
    done
    # `zkServer.sh stop` would kill whichever process gets that ID next.
    rm -f "$(saved pid-file)"
}

start_zookeeper() {
    resume_zookeeper_unit || return 1
    if [ ! -e "$SAVED/launch" ]; then
        # Unlike a restart, this leaves the dependent units alone.
        quietly timeout "$TIMEOUT" systemctl start "$ZOOKEEPER_UNIT"
    elif ! has_zookeeper_process; then
        # The scope outlives this login. chroot only changes the account.
        (
            ulimit -n "$(saved open-files)"
            quietly systemd-run --scope --description=ZooKeeper "$(command -v setsid)" \
                chroot --userspec="$(saved account)" --groups="$(saved groups)" / env -i /bin/bash < "$SAVED/launch" 9>&-
        ) && retry 10 has_zookeeper_process
    fi
}
