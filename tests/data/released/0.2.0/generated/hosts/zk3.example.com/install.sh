#!/bin/sh
# Installs the files in this directory. Run it as root on zk3.example.com, after the package is installed.
#   --certificates  installs only the TLS key and certificates, which the server loads without a restart
#   --force         replaces files that were edited on this host, and accepts certificates that fail verification
# It can be run again at any time, and prints "Nothing changed." if the host is up to date. It never restarts the
# server. A file that it replaces is kept with a numbered suffix.
set -eu
umask 077
cd "$(dirname "$0")"
host='zk3.example.com'
conf='/etc/oxkeeper'
data='/var/lib/oxkeeper'
secrets='zookeeper.keytab http.keytab session.secret'
mrs='false'
reconfig='true'
drop_ins=/etc/systemd/system/oxkeeper.service.d
# The checksum of each file as this script last installed it. A file with another checksum was edited on this host.
records=$conf/.installed
# The lines of zoo.cfg that the server rewrites after a reconfig.
membership='^(server\.[0-9]|group\.|weight\.|peerType|dynamicConfigFile)'

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

# as KIND COMMAND...: the service controls its own directories, so root must not follow links in them.
as() (
    kind=$1
    shift
    if [ "$kind" = service ]; then cd / && exec runuser -u 'oxkeeper' -- "$@"; else exec "$@"; fi
)

# each_file ACTION: runs ACTION NAME DIRECTORY KIND for every file. The trust store precedes the key store, so that a
# running server never sees a certificate without its authority.
each_file() {
    "$1" ca.pem "$conf" secret
    "$1" server.pem "$conf" secret
    [ "$scope" = all ] || return 0
    for name in jaas.conf $secrets; do "$1" "$name" "$conf" secret; done
    "$1" myid "$data" service
    if $mrs; then "$1" mrs.conf "$drop_ins" public; fi
    if $reconfig; then
        # reconfig rewrites zoo.cfg, and the service can write only below its data directory.
        "$1" zoo.cfg "$data/conf" service
        "$1" reconfig.conf "$drop_ins" public
    else
        "$1" zoo.cfg "$conf" secret
    fi
}

checksum() {
    ignored='^(#|$)'
    if $reconfig; then ignored="$ignored|$membership"; fi
    case $1 in
        */zoo.cfg) grep -aEv "$ignored" "$1" | LC_ALL=C sort ;;
        *) cat "$1" ;;
    esac | sha256sum
}

is_same() {
    [ -e "$2" ] && [ "$(sha256sum < "$1")" = "$(sha256sum < "$2")" ]
}

# Copies the new version of a file to $new, and the installed one to $old.
stage() {
    [ ! -e "$2/$1" ] || as "$3" cat "$2/$1" > "$old/$1"
    case $1 in
        *.pem) ;;
        mrs.conf) cp /usr/share/oxkeeper/systemd/mrs.conf "$new" ;;
        *)
            [ -s "$1" ] || fail "$1 is missing: run oxkeeper setup and create the keytabs before you copy this directory"
            cp "$1" "$new"
            ;;
    esac
    if [ "$1" = zoo.cfg ] && $reconfig && [ -e "$data/version-2" ] && [ -e "$old/$1" ]; then
        { grep -aEv "$membership" "$1"; grep -aE "$membership" "$old/$1" || true; } > "$new/$1"
    fi
}

# Drops the new version of a file that has changed only on this host, and fails if it has changed on both sides.
protect_edits() {
    if [ ! -e "$old/$1" ] || is_same "$new/$1" "$old/$1"; then return 0; fi
    # A reinstalled package leaves its defaults, and a zoo.cfg without settings.
    if is_same "$old/$1" "/usr/share/oxkeeper/defaults/$1" || ! grep -aqv '^#' "$old/$1"; then return 0; fi
    # If zoo.cfg is not ours, the records describe files that are gone.
    recorded=
    [ "$installed_host" != "$host" ] || recorded=$(cat "$records/$1" 2> /dev/null || true)
    present=$(checksum "$old/$1")
    wanted=$(checksum "$new/$1")
    if [ "$wanted" = "$recorded" ]; then
        [ "$present" = "$wanted" ] || echo "kept: $2/$1, which was edited on this host"
        rm "$new/$1"
    elif [ "$present" != "$recorded" ] && [ "$present" != "$wanted" ]; then
        fail "$2/$1 may have been edited on this host, so nothing was installed.
Carry your changes over to the setup directory (settings go into site.cfg), and then run this with --force.
To install only certificates, use --certificates."
    fi
}

# put SOURCE TARGET KIND: replaces a file atomically, unless it has the right content, owner and mode.
# shellcheck disable=SC1083 # The template has a placeholder here.
put() {
    case $3 in
        secret) install -o root -g oxkeeper -m 0640 "$1" "$2.installing" ;;
        public) install -m 0644 "$1" "$2.installing" ;;
        service) as service tee "$2.installing" < "$1" > /dev/null ;;
    esac
    if ! is_same "$1" "$2"; then
        [ ! -f "$2" ] || as "$3" cp -p --force --backup=numbered "$2" "$2"
        case $2 in *.pem | *.keytab) ;; *) needs_restart=true ;; esac
    elif [ "$3" = service ] || [ "$(stat -Lc %u:%g:%a "$2")" = "$(stat -c %u:%g:%a "$2.installing")" ]; then
        as "$3" rm "$2.installing"
        return 0
    fi
    as "$3" mv -f "$2.installing" "$2"
    echo "changed: $2" >> "$changes"
    [ "$3" != public ] || systemctl daemon-reload
}

apply() { [ ! -e "$new/$1" ] || put "$new/$1" "$2/$1" "$3"; }
restore() { [ ! -e "$new/$1" ] || [ ! -e "$old/$1" ] || put "$old/$1" "$2/$1" "$3"; }
record() { [ ! -e "$new/$1" ] || checksum "$new/$1" > "$records/$1"; }

# put_link TARGET LINK KIND
put_link() {
    [ "$(readlink "$2")" != "$1" ] || return 0
    as "$3" ln -s --backup=numbered "$1" "$2"
    echo "changed: $2" >> "$changes"
}

create_directories() {
    if $mrs || $reconfig; then (umask 022 && mkdir -p "$conf" "$drop_ins"); fi
    if $mrs; then
        for directory in "$data" /var/log/Bigdata/audit/zookeeper/quorumpeer; do
            [ -d "$directory" ] || install -d -o omm -g wheel -m 0700 "$directory"
        done
    fi
    if $reconfig; then as service mkdir -p "$data/conf"; fi
}

# With two or more different voters, the old and the new majority need not overlap.
protect_quorum() {
    differing=$(grep -ah '^server\.[0-9]' "$old/zoo.cfg" "$new/zoo.cfg" | grep -v :observer | cut -d= -f1 | sort | uniq -u)
    [ "$(echo "$differing" | wc -l)" -le 1 ] || fail "more than one voter would change, so nothing was installed.
A rolling restart could then lose writes. Change one member at a time, or stop all members and use --force."
}

check() {
    report=$(as service oxkeeper check "$conf/zoo.cfg" 2>&1)
}

scope=all
force=
for option; do
    case $option in
        --certificates) scope=certificates ;;
        --force) force=--force ;;
        *) fail "unknown option $option: the options are --certificates and --force" ;;
    esac
done

[ "$(id -u)" = 0 ] || fail "run this as root"
oxkeeper setup --help 2> /dev/null | grep -e --session-secret > /dev/null || fail "install or upgrade the Oxkeeper package first"
[ -s server.crt ] || fail "server.crt is missing: have server.csr signed, and run oxkeeper setup --import"
[ -s ca.pem ] || fail "ca.pem is missing: name the certificate of your authority with oxkeeper setup --ca"
[ "$scope" = all ] || [ -e "$conf/server.pem" ] || fail "this member is not installed yet: omit --certificates"

installed_host=$(sed -n '1s/^# The configuration of \([^ ]*\)\. .*/\1/p' "$conf/zoo.cfg" 2> /dev/null || true)
installed=false
[ "$installed_host" != "$host" ] || installed=true
if [ -e "$data/version-2" ]; then
    if [ "$(as service cat "$data/myid" 2> /dev/null)" != "$(cat myid)" ] || [ "${installed_host:-$host}" != "$host" ]; then
        fail "$data holds the data of a server that is not member $(cat myid) on $host, so nothing was installed"
    fi
    # The cluster's own ZooKeeper uses the same directory, and may well have the same ID.
    if $mrs && ! $installed && [ ! -e "$conf/server.pem" ] && [ -z "$force" ]; then
        fail "$data holds the data of a server that this script did not install: see migration.md, or use --force"
    fi
    installed=true
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
new=$work/new old=$work/old changes=$work/changes
mkdir "$new" "$old"
oxkeeper setup --stores "$host" --installed "$conf" --out "$new" ${force:+"$force"} || fail "nothing was installed"
each_file stage
if $installed && [ "$scope" = all ] && [ -z "$force" ]; then
    if $reconfig && [ -e "$conf/zoo.cfg" ] && [ ! -L "$conf/zoo.cfg" ]; then
        fail "$conf/zoo.cfg is no longer a link, so the service does not read it. Nothing was installed.
Move your changes to site.cfg in the setup directory, and then run this with --force."
    fi
    each_file protect_edits
    if [ "$installed_host" = "$host" ] && [ -e "$data/version-2" ] && [ -e "$new/zoo.cfg" ]; then protect_quorum; fi
fi

worked=false
if $installed && check; then worked=true; fi
needs_restart=false
[ "$scope" != all ] || create_directories
each_file apply
if $reconfig && [ "$scope" = all ]; then
    # The server reads java.env from beside zoo.cfg, and the tools find zoo.cfg at its usual path.
    [ ! -e "$conf/java.env" ] || put_link "$conf/java.env" "$data/conf/java.env" service
    put_link "$data/conf/zoo.cfg" "$conf/zoo.cfg" public
fi

works=true
check || works=false
if $worked && ! $works; then
    each_file restore
    fail "the new files do not work on this host, so the previous ones were restored:
$report"
fi
mkdir -p "$records"
each_file record
[ ! -e "$changes" ] || cat "$changes"
$works || fail "the files are installed, but the configuration does not work on this host:
$report"
printf '%s\n' "$report" | grep '^warning: ' || true
if [ ! -e "$changes" ]; then
    echo 'Nothing changed.'
    exit 0
fi
if $installed && $needs_restart; then echo 'Restart needed: restart one member at a time, and the leader last.'; fi
echo "Installed member $(cat myid). Delete this directory, which holds copies of its keys."
