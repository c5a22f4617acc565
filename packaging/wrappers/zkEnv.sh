# zkEnv.sh: sourced by the wrappers that have ZooKeeper's names. It reads what ZooKeeper's own script reads: --config,
# ZOOCFGDIR, ZOOCFG, ZOO_LOG_DIR, and zookeeper-env.sh, java.env and Debian's environment beside zoo.cfg.
# The wrappers must keep working with bash 4.2 and coreutils 8.22 (CentOS 7).

# `sh zkServer.sh` starts bash in POSIX mode, which has no process substitution before bash 5.1.
set +o posix

# In the tarball the binary is beside the wrappers, and conf and logs are beside their directory.
oxkeeper_bin=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
oxkeeper_home=
if [ -f "$oxkeeper_bin/oxkeeper" ]; then
    oxkeeper_home=$(dirname "$oxkeeper_bin")
fi

# hidden_script: prints the script that this one's link in /usr/bin hides on PATH, and fails if there is none.
hidden_script() {
    local directories directory script is_hidden=false
    # After `sh zkServer.sh`, $0 lacks the directory in which the shell has found the script.
    local link=${BASH_SOURCE[${#BASH_SOURCE[@]} - 1]}
    [ -L "$link" ] && [ "$(dirname -- "$link")" -ef /usr/bin ] || return 1
    IFS=: read -ra directories <<< "$PATH"
    for directory in "${directories[@]}"; do
        script=${directory:-.}/${0##*/}
        if [ "$directory" -ef /usr/bin ]; then
            is_hidden=true
        elif $is_hidden && [ -f "$script" ] && [ -x "$script" ]; then
            [ ! "$script" -ef "$link" ] && echo "$script"
            return
        fi
    done
    return 1
}

# is_oxkeeper_in_use ARGUMENT...: succeeds if this user can see that Oxkeeper has been configured or used on this host.
is_oxkeeper_in_use() {
    local directory=${ZOOCFGDIR:-/etc/zookeeper/conf} config=${ZOOCFG:-zoo.cfg} logs
    [ -z "${OXKEEPER:-}" ] && [ ! -e /var/lib/oxkeeper/version-2 ] || return 0
    [ ! -r /etc/oxkeeper/zoo.cfg ] || [ "$(< /etc/oxkeeper/zoo.cfg)" = "$(< /usr/share/oxkeeper/defaults/zoo.cfg)" ] || return 0
    ! compgen -G '/etc/oxkeeper/*/zoo.cfg' > /dev/null || return 0
    ! compgen -G '/etc/systemd/system/*.wants/oxkeeper*.service' > /dev/null || return 0
    [ ! -d /run/systemd/system ] || ! systemctl is-active --quiet oxkeeper 2> /dev/null || return 0
    # A site may have run Oxkeeper through these scripts, with ZooKeeper's configuration.
    if [ $# -gt 1 ] && [ "$1" = --config ]; then
        directory=$2
        shift 2
    fi
    [ "${0##*/}" != zkServer.sh ] || config=${2:-$config}
    [[ $config = */* ]] || config=$directory/$config
    logs=$(/usr/bin/oxkeeper check --directories "$config" 2> /dev/null | tail -n 1)
    [ -n "$logs" ] && [ -d "$logs/oxkeeper" ]
}

# Installing the package must not change what a site's commands do. This precedes all exports, which ZooKeeper's
# scripts would read too. The variable ends the loop that a hidden script would cause by calling the link.
if oxkeeper_hidden=$(hidden_script) && [ "${OXKEEPER_FORWARDED_TO:-}" != "$oxkeeper_hidden" ] && ! is_oxkeeper_in_use "$@"; then
    OXKEEPER_FORWARDED_TO=$oxkeeper_hidden exec "$oxkeeper_hidden" "$@"
fi

# A site's zookeeper-env.sh finds its files through these. A link's directory counts, and not that of its target.
ZOOBINDIR=${ZOOBINDIR:-$(CDPATH='' cd -- "$(dirname -- "$0")" 2> /dev/null && pwd || echo "$oxkeeper_bin")}
ZOOKEEPER_PREFIX=${ZOOKEEPER_PREFIX:-$ZOOBINDIR/..}
export ZOOBINDIR ZOOKEEPER_PREFIX

# uses_zookeepers_config: succeeds on a host that has ZooKeeper's configuration, while the package's own has been
# neither edited nor used. That is the case during a migration, and on MRS.
uses_zookeepers_config() {
    [ -e /etc/zookeeper/conf/zoo.cfg ] && [ ! -e /var/lib/oxkeeper/version-2 ] &&
        cmp -s /etc/oxkeeper/zoo.cfg /usr/share/oxkeeper/defaults/zoo.cfg
}

# service_config: prints the file that the operator has put at the end of the command line of oxkeeper.service.
service_config() {
    cat /etc/systemd/system/oxkeeper.service /etc/systemd/system/oxkeeper.service.d/*.conf 2> /dev/null |
        LC_ALL=C sed -nE 's/[[:space:]]+$//; s/^ExecStart=.*[ =]("(\/[^"]*)"|(\/[^ "]*))$/\2\3/p' | tail -n 1
}

# choose_config: sets ZOOCFGDIR for a caller that names no directory, and ZOOCFG if the service determines the file.
choose_config() {
    local linked_from file
    linked_from=$(readlink -f "$(dirname "$0")/..")
    if [ -L "$0" ] && [ -e "$linked_from/conf/zoo.cfg" ]; then
        # The wrapper replaces a script of a ZooKeeper installation, so it uses that installation's configuration.
        ZOOCFGDIR=$linked_from/conf
    elif [ -n "$oxkeeper_home" ] && [ -d "$oxkeeper_home/conf" ]; then
        ZOOCFGDIR=$oxkeeper_home/conf
    elif [ -z "${ZOOCFG:-}" ] && file=$(service_config) && grep -qs dataDir "$file"; then
        ZOOCFGDIR=${file%/*}
        ZOOCFG=${file##*/}
    elif [ -r /etc/oxkeeper/zoo.cfg ] && ! uses_zookeepers_config; then
        ZOOCFGDIR=/etc/oxkeeper
    else
        ZOOCFGDIR=/etc/zookeeper/conf
    fi
}

# read_debian_environment: sources Debian's file. It assigns its paths unconditionally, so a copy of it still points
# to /etc/zookeeper/conf. The directory in which it was found, and the caller's choices, therefore take precedence.
read_debian_environment() {
    local directory=$ZOOCFGDIR config=${ZOOCFG:-} logs=${ZOO_LOG_DIR:-}
    # Like the server, accept the byte order mark and the line ends of other systems' editors.
    . <(LC_ALL=C sed '1s/^\xef\xbb\xbf//; s/\r$//; s/\r/\n/g' "$directory/environment")
    ZOOCFG=${ZOOCFG:-}
    ZOOCFG=${config:-${ZOOCFG#"$ZOOCFGDIR"/}}
    ZOOCFGDIR=$directory
    ZOO_LOG_DIR=${logs:-${ZOO_LOG_DIR:-}}
}

if [ $# -gt 1 ] && [ "$1" = --config ]; then
    ZOOCFGDIR=$2
    shift 2
fi
[ -n "${ZOOCFGDIR:-}" ] || choose_config
# /etc/environment belongs to PAM.
if [ -f "$ZOOCFGDIR/environment" ] && [ ! "$ZOOCFGDIR" -ef /etc ]; then
    read_debian_environment
fi
[ ! -f "$ZOOCFGDIR/zookeeper-env.sh" ] || . "$ZOOCFGDIR/zookeeper-env.sh"
case ${ZOOCFG:-} in
/*) ;;
*) ZOOCFG=$ZOOCFGDIR/${ZOOCFG:-zoo.cfg} ;;
esac
[ ! -f "$ZOOCFGDIR/java.env" ] || . "$ZOOCFGDIR/java.env"
if [ -n "$oxkeeper_home" ]; then
    OXKEEPER=${OXKEEPER:-$oxkeeper_bin/oxkeeper}
    [ ! -d "$oxkeeper_home/conf" ] || ZOO_LOG_DIR=${ZOO_LOG_DIR:-$oxkeeper_home/logs}
fi
OXKEEPER=${OXKEEPER:-/usr/bin/oxkeeper}
ZOO_LOG_DIR=${ZOO_LOG_DIR:-/var/log/oxkeeper}
# The files above may set these without exporting them. The binary takes the -D flags and the log level from them.
export JVMFLAGS SERVER_JVMFLAGS CLIENT_JVMFLAGS OXKEEPER_LOG ZOO_LOG4J_PROP

if [ ! -x "$OXKEEPER" ]; then
    echo "Error: $OXKEEPER is not there; install the package, or set OXKEEPER to the path of the binary." >&2
    exit 1
fi

# read_directories: sets data_dir and data_log_dir as the server reads them; both are empty if it cannot read them.
read_directories() {
    data_dir= data_log_dir=
    { IFS= read -r data_dir && IFS= read -r data_log_dir; } < <("$OXKEEPER" check --directories "$ZOOCFG" 2> /dev/null)
}
