#!/bin/sh
# Installs the files in this directory. Run it as root on zk2.example.com, after the package is installed.
#   --certificates  installs only the TLS key and certificates, which the server loads without a restart
#   --force         replaces files that were edited on this host, and accepts certificates that fail verification
#   --dry-run       prints what would change, and changes nothing
#   --save DIR      also copies the files that it replaces to DIR, unless DIR has them from an earlier run
#   --undo DIR      puts back the files in DIR
# It can be run again at any time, and prints "Nothing changed." if the host is up to date. It never restarts the
# server. A file that it replaces is kept with a numbered suffix.
set -eu
umask 077
host='zk2.example.com'
conf='/etc/oxkeeper'
data='/var/lib/oxkeeper'
secrets='zookeeper.keytab http.keytab session.secret'
mrs='false'
reconfig='true'
backup_drop_in='false'
backup_drop_ins=/etc/systemd/system/oxkeeper-backup.service.d
drop_ins=/etc/systemd/system/oxkeeper.service.d
# The checksum of each file as this script last installed it. A file with another checksum was edited on this host.
records=$conf/.installed
# The lines of zoo.cfg that the server rewrites after a reconfig.
membership='^(server\.[0-9]|group\.|weight\.|peerType|dynamicConfigFile)'
# The lines of zoo.cfg that a reload applies.
reloadable='^(maxClientCnxns|maxCnxns|4lw\.commands\.whitelist|globalOutstandingLimit|limit\.[^=: ]*|policy\.[^=: ]*|access\.[^=: ]*|superUser|superUser\.[^=: ]*|closeExpiredCredentials|sessionSecret\.file|admin\.auth\.read\.[^=: ]*|admin\.auth\.operate\.[^=: ]*|admin\.auth\.restore\.[^=: ]*|memory\.maxDataMb)[=: ]'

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
    if $backup_drop_in; then "$1" backup.conf "$backup_drop_ins" public; fi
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

# startup_settings FILE: prints a checksum of the part of a configuration file that takes effect only at a start.
startup_settings() {
    [ -e "$1" ] || return 0
    case $1 in
        */zoo.cfg)
            # A backslash continues an entry, but not a comment. The order matters only for a repeated key.
            LC_ALL=C sed -E -e 's/^[[:space:]]+//' -e '/^([#!]|$)/d' \
                -e :join -e '/(^|[^\\])(\\\\)*\\$/{N;s/\\\n[[:space:]]*//;bjoin' -e '}' "$1" |
                grep -aEv "$reloadable" | LC_ALL=C sort -s -t= -k1,1
            ;;
        *) grep -aEv '^[[:space:]]*(#|//|$)' "$1" ;;
    esac | sha256sum
}

# Notes what a running server needs for a file whose content changes. It loads keys and certificates by itself.
note_activation() {
    case $1 in
        *.pem | *.keytab | backup.conf) ;;
        session.secret) needs_reload=true ;;
        *)
            if [ "$(startup_settings "$new/$1")" != "$(startup_settings "$old/$1")" ]; then
                needs_restart=true
            elif [ "$1" = zoo.cfg ] && [ "$(checksum "$new/$1")" != "$(checksum "$old/$1")" ]; then
                needs_reload=true
            fi
            ;;
    esac
}

# Copies the new version of a file to $new, and the installed one to $old.
stage() {
    [ ! -e "$2/$1" ] || as "$3" cat "$2/$1" > "$old/$1"
    if [ -z "$undo" ]; then copy_new "$1"; elif [ -e "$undo/$1" ]; then cp "$undo/$1" "$new"; fi
    if [ "$1" = zoo.cfg ] && $reconfig && [ -e "$data/version-2" ] && [ -e "$old/$1" ] && [ -e "$new/$1" ]; then
        { grep -aEv "$membership" "$new/$1"; grep -aE "$membership" "$old/$1" || true; } > "$work/merged"
        mv "$work/merged" "$new/$1"
    fi
}

copy_new() {
    case $1 in
        *.pem) ;;
        mrs.conf) cp /usr/share/oxkeeper/systemd/mrs.conf "$new" ;;
        *)
            [ -s "$1" ] || fail "$1 is missing: run oxkeeper setup and create the keytabs before you copy this directory"
            cp "$1" "$new"
            ;;
    esac
}

# keys KEYTAB: prints one line for each key, with the highest version last.
keys() {
    klist -kK "$1" 2> /dev/null | grep '^ *[0-9]' | LC_ALL=C sort -n
}

# A rotation on this host ends with the removal of the old key. A copy of the keytab from before that step must not
# bring the key back, even with --force.
protect_rotation() {
    case $1 in *.keytab) ;; *) return 0 ;; esac
    if [ ! -e "$old/$1" ] || is_same "$new/$1" "$old/$1"; then return 0; fi
    [ "$(checksum "$old/$1")" != "$(cat "$records/$1" 2> /dev/null)" ] || return 0
    keys "$old/$1" > "$work/present"
    keys "$new/$1" > "$work/wanted"
    [ -s "$work/present" ] || return 0
    tail -n "$(wc -l < "$work/present")" "$work/wanted" > "$work/newest"
    if is_same "$work/newest" "$work/present"; then
        echo "kept: $2/$1, from which old keys were removed; copy it to the setup directory"
        rm "$new/$1"
    fi
}

# Drops the new version of a file that has changed only on this host, and fails if it has changed on both sides.
protect_edits() {
    if [ ! -e "$old/$1" ] || [ ! -e "$new/$1" ] || is_same "$new/$1" "$old/$1"; then return 0; fi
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

# copy SOURCE TARGET KIND
# shellcheck disable=SC1083 # The template has a placeholder here.
copy() {
    case $3 in
        secret) install -o root -g oxkeeper -m 0640 "$1" "$2" ;;
        public) install -m 0644 "$1" "$2" ;;
        service) as service tee "$2" < "$1" > /dev/null ;;
    esac
}

# is_current SOURCE TARGET KIND: whether the target has the right content, owner and mode.
is_current() {
    is_same "$1" "$2" || return 1
    [ "$3" != service ] || return 0
    copy "$1" "$work/sample" "$3" && [ "$(stat -Lc %u:%g:%a "$2")" = "$(stat -c %u:%g:%a "$work/sample")" ]
}

# put SOURCE TARGET KIND: replaces a file atomically, unless it is current.
put() {
    if is_current "$@"; then return 0; fi
    echo "$changed: $2" >> "$changes"
    is_same "$1" "$2" || note_activation "${2##*/}"
    if $dry_run; then return 0; fi
    copy "$1" "$2.installing" "$3"
    is_same "$1" "$2" || [ ! -f "$2" ] || as "$3" cp -p --force --backup=numbered "$2" "$2"
    as "$3" mv -f "$2.installing" "$2"
    [ "$3" != public ] || systemctl daemon-reload
}

apply() { [ ! -e "$new/$1" ] || put "$new/$1" "$2/$1" "$3"; }
restore() { [ ! -e "$new/$1" ] || [ ! -e "$old/$1" ] || put "$old/$1" "$2/$1" "$3"; }
record() { [ ! -e "$new/$1" ] || checksum "$new/$1" > "$records/$1"; }

# Restores the record too, so that a file which had been edited on this host still counts as edited.
restore_record() {
    [ -e "$new/$1" ] || return 0
    if [ -e "$undo/$1.record" ]; then cp "$undo/$1.record" "$records/$1"; else rm -f "$records/$1"; fi
}

save() {
    if [ ! -e "$new/$1" ] || [ ! -e "$old/$1" ] || [ -e "$save/$1" ] || is_same "$new/$1" "$old/$1"; then return 0; fi
    [ ! -e "$records/$1" ] || cp "$records/$1" "$save/$1.record"
    cp "$old/$1" "$save/saving"
    mv "$save/saving" "$save/$1"
}

# put_link TARGET LINK KIND
put_link() {
    [ "$(readlink "$2")" != "$1" ] || return 0
    $dry_run || as "$3" ln -s --backup=numbered "$1" "$2"
    echo "$changed: $2" >> "$changes"
}

create_directories() {
    if $mrs || $reconfig; then (umask 022 && mkdir -p "$conf" "$drop_ins"); fi
    if $mrs; then
        for directory in "$data" /var/log/Bigdata/audit/zookeeper/quorumpeer; do
            [ -d "$directory" ] || install -d -o omm -g wheel -m 0700 "$directory"
        done
    fi
    if $backup_drop_in; then (umask 022 && mkdir -p "$backup_drop_ins"); fi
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

# Says how the changes take effect.
report_changes() {
    if [ ! -e "$changes" ]; then
        echo 'Nothing changed.'
    elif $installed && $needs_restart; then
        echo 'Restart needed: restart one member at a time, and the leader last.'
    elif $installed && $needs_reload; then
        echo 'Reload needed: run systemctl reload oxkeeper.'
    fi
}

scope=all force='' dry_run=false changed=changed save='' undo=''
while [ $# -gt 0 ]; do
    case $1 in
        --certificates) scope=certificates ;;
        --force) force=--force ;;
        --dry-run) dry_run=true changed='would change' ;;
        --save) save=$(realpath -m "${2:?--save needs a directory}") && shift ;;
        --undo) undo=$(realpath -e "${2:?--undo needs a directory}") || exit 1; shift ;;
        *) fail "unknown option $1: the options are --certificates, --force, --dry-run, --save and --undo" ;;
    esac
    shift
done

cd "$(dirname "$0")"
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
needs_restart=false needs_reload=false
if [ -n "$undo" ]; then
    each_file stage
    each_file apply
    $dry_run || each_file restore_record
    [ ! -e "$changes" ] || cat "$changes"
    report_changes
    exit 0
fi

oxkeeper setup --stores "$host" --installed "$conf" --out "$new" ${force:+"$force"} || fail "nothing was installed"
each_file stage
if $installed; then each_file protect_rotation; fi
if $installed && [ "$scope" = all ] && [ -z "$force" ]; then
    if $reconfig && [ -e "$conf/zoo.cfg" ] && [ ! -L "$conf/zoo.cfg" ]; then
        fail "$conf/zoo.cfg is no longer a link, so the service does not read it. Nothing was installed.
Move your changes to site.cfg in the setup directory, and then run this with --force."
    fi
    each_file protect_edits
    if [ "$installed_host" = "$host" ] && [ -e "$data/version-2" ] && [ -e "$new/zoo.cfg" ]; then protect_quorum; fi
fi

worked=false
if ! $dry_run; then
    if $installed && check; then worked=true; fi
    [ "$scope" != all ] || create_directories
    if [ -n "$save" ]; then mkdir -p "$save"; each_file save; fi
fi
each_file apply
if $reconfig && [ "$scope" = all ]; then
    # The server reads java.env from beside zoo.cfg, and the tools find zoo.cfg at its usual path.
    [ ! -e "$conf/java.env" ] || put_link "$conf/java.env" "$data/conf/java.env" service
    put_link "$data/conf/zoo.cfg" "$conf/zoo.cfg" public
fi
if $dry_run; then
    [ ! -e "$changes" ] || cat "$changes"
    report_changes
    exit 0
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
report_changes
[ ! -e "$changes" ] || echo "Installed member $(cat myid). Delete this directory, which holds copies of its keys."
