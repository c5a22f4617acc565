#!/bin/sh
# Installs the files in this directory. Run it as root on zk3.example.com, after the package is installed.
#   --certificates  installs only the TLS key and certificates, which the server loads without a restart
#   --keytabs       installs only keytabs
#   --credentials   installs only keytabs, TLS stores and revocation lists
#   --force         replaces files that were edited or written on this host, and accepts certificates that fail verification;
#                   it never drops the keys of other services, or replaces a site's credentials that it has no record of
#   --dry-run       prints what would change, and changes nothing
#   --save DIR      also copies the files that it replaces to DIR, unless DIR has them from an earlier run
#   --undo DIR      puts back the files in DIR
#   --draft DIR     installs nothing, but writes the files that this host would have below DIR, under their full paths
#   --adopt         installs nothing, but takes charge of the files that are the same on this host
# It can be run again at any time, and prints "Nothing changed." if the host is up to date. It never restarts the
# server. A file that it replaces is kept with a numbered suffix.
set -eu
umask 077
host='zk3.example.com'
conf='/etc/oxkeeper'
data='/var/lib/oxkeeper'
config='/etc/oxkeeper/zoo.cfg'
account='oxkeeper'
service='zookeeper'
adopted='false'
certificates='true'
mrs='false'
reconfig='true'
# The checksum of each file as this script last installed it. A file with another checksum was edited on this host.
# NAME.origin has the ID of the playbook's plan that installed the file, and the file's `version`.
records=$conf/.installed
# The lines of zoo.cfg that the server rewrites after a reconfig.
membership='^[[:space:]]*(server\.[0-9]|group\.|weight\.|peerType|dynamicConfigFile)'

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

# as KIND COMMAND...: the service controls its own directories, so root must not follow links in them.
as() (
    kind=$1
    shift
    if [ "$kind" = service ]; then cd / && exec runuser -u "$account" -- "$@"; else exec "$@"; fi
)

# each_file ACTION: runs ACTION NAME PATH KIND for every file. The trust store precedes the key store, so that a
# running server never sees a certificate without its authority.
each_file() {
    # An adopted member's myid may be a link, or be spelled differently.
    if ! $adopted || [ ! -e "$data/version-2" ]; then visit "$1" myid "$data/myid" service; fi
    # The files of this member:
    visit "$1" ca.pem '/etc/oxkeeper/ca.pem' secret
    visit "$1" server.pem '/etc/oxkeeper/server.pem' secret
    visit "$1" jaas.conf '/etc/oxkeeper/jaas.conf' secret
    visit "$1" zookeeper.keytab '/etc/oxkeeper/zookeeper.keytab' secret
    visit "$1" http.keytab '/etc/oxkeeper/http.keytab' secret
    visit "$1" session.secret '/etc/oxkeeper/session.secret' secret
    visit "$1" zoo.cfg '/var/lib/oxkeeper/conf/zoo.cfg' service
    visit "$1" reconfig.conf '/etc/systemd/system/oxkeeper.service.d/reconfig.conf' public
}

visit() {
    case $scope:$2 in all:* | certificates:ca.pem | certificates:server.pem | keytabs:*.keytab) "$@" ;; esac
    [ "$scope" = credentials ] || return 0
    case $2:$4 in session.secret:*) ;; *.pem:* | *.keytab:* | *:site-credentials) "$@" ;; esac
}

# behind_link PATH TARGET: root follows a link only to the file that it led to when the site was adopted.
behind_link() { if [ "$(realpath -m "$1")" = "$2" ]; then echo "$2"; else echo "$1"; fi; }

# directories CONFIG: prints dataDir and dataLogDir.
directories() { oxkeeper check --directories "$1" 2> /dev/null; }

checksum() {
    ignored='^(#|$)'
    if $reconfig; then ignored="$ignored|$membership"; fi
    case $1 in
        */zoo.cfg) grep -aEv "$ignored" "$1" | LC_ALL=C sort ;;
        *) cat "$1" ;;
    esac | sha256sum
}

# version FILE: a checksum that a change of the members leaves as it is.
version() {
    case $1 in
        */zoo.cfg | .earlier-zoo.cfg) grep -aEv "^(#|\$)|$membership" "$1" | LC_ALL=C sort ;;
        *) cat "$1" ;;
    esac | sha256sum | cut -d' ' -f1
}

is_same() {
    [ -e "$1" ] && [ -e "$2" ] && [ "$(sha256sum < "$1")" = "$(sha256sum < "$2")" ]
}

# decide QUESTION ARGUMENT...: asks the program. `answer NAME` then prints one field of its answer.
decide() { decision=$(oxkeeper decide "$@") || fail "oxkeeper decide $1 has failed"; }
answer() { printf '%s\n' "$decision" | grep -a "^$1=" | cut -d= -f2-; }
is_true() { [ "$(answer "$1")" = true ]; }

# note_activation NAME KIND: notes what a running server needs for a file whose content changes.
note_activation() {
    decide activation "$old/$1" "$new/$1" --kind "$2"
    case $(answer need) in
        reload) needs_reload=true ;;
        restart) needs_restart=true ;;
    esac
}

# Copies the new version of a file to $new, and the installed one to $old.
stage() {
    [ ! -e "$2" ] || as "$3" cat "$2" > "$old/$1"
    if [ -z "$undo" ]; then copy_new "$1"; elif [ -e "$undo/$1" ]; then cp "$undo/$1" "$new"; fi
    if [ "$1" = zoo.cfg ] && $reconfig && [ -e "$data/version-2" ] && [ -e "$old/$1" ] && [ -e "$new/$1" ]; then
        { grep -aEv "$membership" "$new/$1"; grep -aE "$membership" "$old/$1" || true; } > "$work/merged"
        mv "$work/merged" "$new/$1"
    fi
}

copy_new() {
    case $1 in
        ca.pem | server.pem) ;;
        mrs.conf) cp /usr/share/oxkeeper/systemd/mrs.conf "$new" ;;
        *)
            [ -s "$1" ] || { [ "${1#site-}" != "$1" ] && [ -e "$1" ]; } ||
                fail "$1 is missing: run oxkeeper setup and create the keytabs before you copy this directory"
            cp "$1" "$new"
            ;;
    esac
}

is_keytab() { [ "$(head -c 2 "$1" 2> /dev/null | od -An -tx1)" = ' 05 02' ]; }

# compare_keys NAME PATH: a file that is no keytab has no keys.
compare_keys() { decide keytabs "$old/$1" "$new/$1" --folder . --path "$2" --service "$service"; }
is_recorded() { [ "$(checksum "$old/$1")" = "$(cat "$records/$1" 2> /dev/null)" ]; }
is_replaced() { [ -s "$old/$1" ] && [ -e "$new/$1" ] && ! is_same "$new/$1" "$old/$1"; }

# A rotation on this host ends with the removal of the old key. A copy of the keytab from before that step must not
# bring the key back, even with --force.
protect_rotation() {
    is_replaced "$1" && is_keytab "$old/$1" && ! is_recorded "$1" || return 0
    compare_keys "$1" "$2"
    if is_true undoes_rotation; then
        echo "kept: $2, from which old keys were removed; copy it to the setup directory"
        rm "$new/$1"
    fi
}

only_adds_own_keys() { compare_keys "$1" "$2" && is_true only_adds_own; }

# Other services may use the same keytab. Their keys stay, even with --force.
protect_other_keys() {
    is_replaced "$1" && is_keytab "$old/$1" || return 0
    # A keytab that this script has put into the server's own directory is a private copy.
    if { [ "$3" != site-credentials ] || [ -n "$undo" ]; } && is_recorded "$1"; then return 0; fi
    compare_keys "$1" "$2"
    lost=$(answer lost)
    [ -n "$lost" ] || return 0
    [ -n "$undo" ] || fail "$2 has keys that hosts/$host/$1 lacks, so nothing was installed: $lost.
Add them to that file with ktutil (rkt, wkt). If no service needs them, remove them on $host yourself."
    echo "kept: $2, which has received other keys: $lost"
    rm "$new/$1"
}

# On a new member, a file at the path of the site's credentials belongs to another program. It stays, even with --force.
protect_unrecorded() {
    [ "$3" = site-credentials ] && [ ! -e "$records/$1" ] && is_replaced "$1" || return 0
    compare_keys "$1" "$2"
    if is_true only_adds; then return 0; fi
    if is_true is_contained; then
        echo "kept: $2, which has all the keys that are needed; copy it to the setup directory"
        rm "$new/$1"
        return
    fi
    needed=$(answer added)
    [ -z "$needed" ] || fail "$2 was not installed from this directory, so nothing was installed. It lacks these keys: $needed.
Add them from hosts/$host/$1 with ktutil (rkt, wkt), and copy the result back to that file."
    fail "$2 was not installed from this directory, and differs from hosts/$host/$1, so nothing was installed.
To use it, copy it to that file. If no other program needs it, move it away."
}

# Other programs may renew a site's own keys and stores. The copy from before that must not return, even with --force.
protect_renewal() {
    [ "$3" = site-credentials ] && [ "$1" != session.secret ] && [ -s "$old/$1" ] && [ -e "$new/$1" ] || return 0
    if ! is_same "$new/$1" "$old/$1" && [ "$(checksum "$new/$1")" = "$(cat "$records/$1" 2> /dev/null)" ]; then
        echo "kept: $2, which was replaced on this host; copy it to the setup directory"
        rm "$new/$1"
    fi
}

# is_default FILE NAME: a reinstalled package leaves its defaults, and a zoo.cfg without settings.
is_default() {
    default=/usr/share/oxkeeper/defaults/$2
    ! grep -aqsv '^#' "$1" || { [ -e "$default" ] && [ "$(checksum "$1")" = "$(checksum "$default")" ]; }
}

# Prints the keys whose lines differ between the two versions of zoo.cfg. Their values may be secrets.
differing_keys() {
    [ "$1" = zoo.cfg ] || return 0
    printf '\nThese settings differ from the setup directory: '
    { sort -u "$old/$1"; sort -u "$new/$1"; } | sort | uniq -u |
        LC_ALL=C sed -n 's/^ *\([[:alnum:]._-]*\) *=.*/\1/p' | uniq | paste -sd' ' -
}

# Drops the new version of a file that has changed only on this host, and fails if it has changed on both sides.
protect_edits() {
    if [ "$3" = site-public ] && [ ! -e "$old/$1" ] && [ -e "$records/$1" ]; then
        fail "$2 was deleted on this host, so nothing was installed. To install it again, use --force."
    fi
    if [ ! -e "$old/$1" ] || [ ! -e "$new/$1" ] || is_same "$new/$1" "$old/$1"; then return 0; fi
    if is_default "$old/$1" "${2##*/}"; then return 0; fi
    # If zoo.cfg is not ours, the records describe files that are gone.
    recorded=
    [ "$installed_host" != "$host" ] || recorded=$(cat "$records/$1" 2> /dev/null || true)
    present=$(checksum "$old/$1")
    wanted=$(checksum "$new/$1")
    if [ "$wanted" = "$recorded" ]; then
        [ "$present" = "$wanted" ] || echo "kept: $2, which was edited on this host"
        rm "$new/$1"
    elif [ "$present" != "$recorded" ] && [ "$present" != "$wanted" ] && ! only_adds_own_keys "$1" "$2"; then
        fail "$2 may have been edited on this host, so nothing was installed.$(differing_keys "$1")
Carry your changes over to the setup directory (settings go into site.cfg), and then run this with --force.
To install only certificates, use --certificates."
    fi
}

# copy SOURCE TARGET KIND
# shellcheck disable=SC1083 # The template has a placeholder here.
copy() {
    case $3 in
        secret | site-settings | site-credentials) install -o root -g oxkeeper -m 0640 "$1" "$2" ;;
        *public) install -m 0644 "$1" "$2" ;;
        service) as service tee "$2" < "$1" > /dev/null ;;
    esac
}

# prepare SOURCE TARGET KIND: writes TARGET.installing. A site's own file keeps its owner, mode and ACL.
prepare() {
    if [ "${3#site-}" != "$3" ] && [ -e "$2" ]; then
        cp -p --remove-destination "$2" "$work/sample"
        cat "$1" > "$work/sample"
        cp -pT --remove-destination "$work/sample" "$2.installing"
    else
        copy "$1" "$2.installing" "$3"
    fi
}

# is_current SOURCE TARGET KIND: whether the target has the right content, owner and mode.
is_current() {
    is_same "$1" "$2" || return 1
    case $3 in service | site-*) return 0 ;; esac
    copy "$1" "$work/sample" "$3" && [ "$(stat -Lc %u:%g:%a "$2")" = "$(stat -c %u:%g:%a "$work/sample")" ]
}

# put SOURCE TARGET KIND: replaces a file atomically, unless it is current.
put() {
    if is_current "$@"; then return 0; fi
    echo "$changed: $2" >> "$changes"
    is_same "$1" "$2" || note_activation "${1##*/}" "$3"
    if $dry_run; then return 0; fi
    (umask 022 && as "$3" mkdir -p "${2%/*}")
    prepare "$@"
    is_same "$1" "$2" || [ ! -f "$2" ] || as "$3" cp -p --force --backup=numbered "$2" "$2"
    # After a power loss, a file that was renamed before its contents reached the disk is empty.
    as "$3" dd if=/dev/null of="$2.installing" oflag=nofollow conv=nocreat,notrunc,fsync 2> /dev/null || sync
    as "$3" mv -f "$2.installing" "$2"
    [ "${3#site-}" != public ] || systemctl daemon-reload
}

apply() { [ ! -e "$new/$1" ] || put "$new/$1" "$2" "$3"; }
restore() {
    [ -e "$new/$1" ] || return 0
    if [ -e "$old/$1" ]; then put "$old/$1" "$2" "$3"; else remove_drop_in "$@"; fi
}

# Unlike other new files, a drop-in takes effect although no restored setting names it.
remove_drop_in() { [ "${3#site-}" != public ] || { rm -f "$2" "$records/$1" && systemctl daemon-reload; }; }
undo_creation() { [ ! -e "$undo/$1.created" ] || { rm -f "$records/$1.origin" && remove_drop_in "$@"; }; }
keeps_version() { [ -e "$old/$1" ] && [ "$(version "$new/$1")" = "$(version "$old/$1")" ]; }

# is_last_version NAME: whether the new file is the one that was last installed. Edits on this host do not count.
is_last_version() {
    if [ -e "$records/$1.origin" ]; then
        grep -q " $(version "$new/$1")\$" "$records/$1.origin"
    elif [ -e "$records/$1" ] && ! { [ -e "$old/$1" ] && is_recorded "$1"; }; then
        [ "$(checksum "$new/$1")" = "$(cat "$records/$1")" ]
    else
        keeps_version "$1"
    fi
}

record() {
    [ -e "$new/$1" ] || return 0
    if ! is_last_version "$1"; then
        rm -f "$records/$1.origin"
        [ ! -s .plan ] || echo "$(cat .plan) $(version "$new/$1")" > "$records/$1.origin"
    fi
    checksum "$new/$1" > "$records/$1"
}

# The playbook adds the files .plan and .earlier-zoo.cfg, and recognizes an older copy of the setup directory by these lines.
print_origin() {
    [ -e .plan ] && [ -e "$new/$1" ] && [ -s "$records/$1.origin" ] || return 0
    read -r plan last_version < "$records/$1.origin"
    if is_last_version "$1" || { [ "$1" = zoo.cfg ] && [ "$(version .earlier-zoo.cfg)" = "$last_version" ]; }; then
        echo "origin: $1 $plan had"
    elif [ -e "$old/$1" ] && ! keeps_version "$1"; then
        echo "origin: $1 $plan replaces"
    fi
}

adopt() { [ ! -e "$old/$1" ] || [ "$(checksum "$new/$1")" != "$(checksum "$old/$1")" ] || record "$1"; }

create_records() {
    (umask 022 && mkdir -p "$conf")
    mkdir -p "$records"
    ! $adopted || echo "$host" > "$records/host"
}

# Restores the record too, so that a file which had been edited on this host still counts as edited.
restore_record() {
    [ -e "$new/$1" ] || return 0
    if [ -e "$undo/$1.record" ]; then cp "$undo/$1.record" "$records/$1"; else rm -f "$records/$1"; fi
    if [ -e "$undo/$1.origin" ]; then cp "$undo/$1.origin" "$records"; else rm -f "$records/$1.origin"; fi
}

save() {
    [ ! -e "$new/$1" ] || [ -e "$old/$1" ] || touch "$save/$1.created"
    if [ ! -e "$new/$1" ] || [ ! -e "$old/$1" ] || [ -e "$save/$1" ] || is_same "$new/$1" "$old/$1"; then return 0; fi
    [ ! -e "$records/$1" ] || cp "$records/$1" "$save/$1.record"
    [ ! -e "$records/$1.origin" ] || cp "$records/$1.origin" "$save"
    dd if="$old/$1" of="$save/saving" conv=fsync status=none
    mv "$save/saving" "$save/$1"
}

# put_link TARGET LINK KIND
put_link() {
    [ "$(readlink "$2")" != "$1" ] || return 0
    $dry_run || as "$3" ln -s --backup=numbered "$1" "$2"
    echo "$changed: $2" >> "$changes"
}

# create_directory PATH MODE [GROUP]: creates a directory for the service, unless it exists.
create_directory() {
    [ -d "$1" ] || (umask 022 && install -d -o "$account" -g "${3:-$(id -g "$account")}" -m "$2" "$1")
}

# The test program of uutils ignores ACLs, unlike the shell's.
# shellcheck disable=SC2016
is_writable() { as service sh -c '[ -w "$0" ]' "$1"; }

# is_new_disk PATH: a link on the way to it must be root's too.
is_new_disk() {
    [ "$(stat -c %u "$1"):$(stat -Lc %u "$1")" = 0:0 ] && mountpoint -q "$1" &&
        contents=$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found) && [ -z "$contents" ]
}

# is_left_to_group PATH: the unit may give the service a group that its account lacks. myid must then be in place, because it
# is written with the account alone.
is_left_to_group() {
    [ -n "$(find "$1/" -maxdepth 0 -perm -g+w ! -gid 0)" ] && { [ "$1" != "${data%/}" ] || is_same myid "$1/myid"; }
}

# needs_claim PATH: whether it is a newly mounted disk. Any other directory keeps its owner, because it may be shared, or be
# the mount point of a disk that is not mounted. The script fails if the service cannot use such a directory.
needs_claim() {
    [ -d "$1" ] && [ ! -e "$1/version-2" ] && [ "$(stat -Lc %u "$1")" != "$(id -u "$account")" ] || return 1
    if is_writable "$1" || is_left_to_group "$1"; then return 1; fi
    is_new_disk "$1" || fail "$account cannot write to $1, which belongs to $(stat -Lc %U "$1"), so nothing was installed.
If its disk is not mounted yet, mount it. Otherwise, unless other programs use the directory, run: chown $account: '$1'"
}

# Gives newly mounted disks to the service. Both directories are examined first, so that a refusal changes neither.
claim_directories() {
    data_log=$(directories "$([ -e "$new/zoo.cfg" ] && echo zoo.cfg || echo "$config")" | sed -n '2s|/*$||p')
    set --
    if needs_claim "${data%/}"; then set -- "${data%/}"; fi
    case $data_log in "${data%/}") ;; /*) if needs_claim "$data_log"; then set -- "$@" "$data_log"; fi ;; esac
    for disk in "$@"; do
        $dry_run || { chown "$account:$(id -g "$account")" "$disk/" && chmod 0700 "$disk/"; } || fail "$disk could not be given to $account"
        echo "$changed: $disk" >> "$changes"
    done
}

create_directories() {
    if $mrs; then
        create_directory "$data" 0700 wheel
        create_directory /var/log/Bigdata/audit/zookeeper/quorumpeer 0700 wheel
    fi
    if $adopted && [ ! -e "$data/version-2" ]; then
        { directories zoo.cfg; sed -n 's|^audit\.file *= *\(/.*\)/.*|\1|p' zoo.cfg; } |
            while read -r directory; do create_directory "$directory" 0700; done
        create_directory "${config%/*}" 0755
    fi
    $adopted || create_directory "$data" 0700
    if $linked; then as service mkdir -p "$data/conf"; fi
}

# protect_server CONFIG: keeps the data of the server with this configuration in use, even with --force, and keeps a
# configuration that this script did not write.
protect_server() {
    if is_default "$1" zoo.cfg; then return 0; fi
    # A zoo.cfg that was edited only on this host stays as it is.
    if [ "$installed_host" = "$host" ] && [ -z "$force" ] &&
        [ "$(checksum ./zoo.cfg)" = "$(cat "$records/zoo.cfg" 2> /dev/null)" ]; then return 0; fi
    for line in 1 2; do
        present=$(directories "$1" | sed -n ${line}p)
        wanted=$(directories zoo.cfg | sed -n ${line}p)
        if [ -d "$present/version-2" ] && [ "$(realpath "$present")" != "$(realpath -m "$wanted")" ]; then
            fail "$1 keeps data in $present, but the new configuration would use $wanted, so nothing was installed.
To manage this server as it is, let the playbook migrate write a setup directory for it.
To move the data, stop the server, move all its files including myid, add the new directory to ReadWriteDirectories= in a
drop-in, and change the path in $1 yourself. See \"Move the data\" in maintenance.md."
        fi
    done
    [ -n "$installed_host$force" ] || $adopted || [ -e "$data/version-2" ] ||
        fail "$1 was not written by oxkeeper setup, so nothing was installed.
To manage this server as it is, let the playbook migrate write a setup directory for it. To replace the file, use --force."
}

# Sets `installed`, and fails if this host has another server.
examine_host() {
    if $adopted; then
        id "$account" > /dev/null 2>&1 || fail "the members run as $account: create that account on $host first"
        data=$(directories zoo.cfg | sed -n 1p)
        [ -n "$data" ] || fail "zoo.cfg has no dataDir: set it in site.cfg"
        installed_host=$(cat "$records/host" 2> /dev/null || true)
    else
        installed_host=$(sed -n '1s/^# The configuration of \([^ ]*\)\. .*/\1/p' "$config" 2> /dev/null || true)
    fi
    installed=false
    [ "$installed_host" != "$host" ] || installed=true
    if [ "$scope" = all ] && [ -z "$undo" ]; then
        protect_server "$config"
        in_use=$(systemctl show -p ExecStart oxkeeper 2> /dev/null | sed -n 's/.*argv\[\]=[^;]* \(\/[^;]*\) ;.*/\1/p')
        if $adopted && ! is_default "$in_use" zoo.cfg && [ "$(realpath "$in_use")" != "$(realpath -m "$config")" ]; then
            fail "the service reads $in_use, but this directory describes $config, so nothing was installed.
Let the playbook migrate write a new setup directory."
        fi
        protect_server "$in_use"
    fi
    [ -e "$data/version-2" ] || return 0
    present_id=$(as service head -n 1 "$data/myid" 2> /dev/null | tr -dc 0-9)
    if [ "${present_id:--1}" -ne "$(cat myid)" ] || [ "${installed_host:-$host}" != "$host" ]; then
        fail "$data holds the data of a server that is not member $(cat myid) on $host, so nothing was installed"
    fi
    # The cluster's own ZooKeeper uses the same directory, and may well have the same ID.
    if $mrs && ! $installed && [ ! -e "$conf/server.pem" ] && [ -z "$force" ]; then
        fail "$data holds the data of a server that this script did not install: see migration.md, or use --force"
    fi
    installed=true
}

add_to_draft() {
    [ -e "$new/$1" ] || return 0
    install -D -m 0600 "$new/$1" "$draft_root$2"
    [ "$1" != zoo.cfg ] || install -D -m 0600 "$new/$1" "$draft_root$config"
}

write_draft() {
    draft_root=$1
    mkdir -p "$draft_root"
    each_file add_to_draft
}

keep_installed() { [ -e "$new/$1" ] || [ ! -e "$old/$1" ] || cp "$old/$1" "$new"; }

# Fails if this member could not talk to the others with the new files.
protect_connections() {
    write_draft "$work/draft"
    report=$(oxkeeper check "$config" --rolling-to "$work/draft" 2>&1) || fail "nothing was installed:
$report"
    printf '%s\n' "$report" | sed -n 's/^note *\(stage 2 \)/warning: \1/p'
}

# With two or more different voters, the old and the new majority need not overlap.
protect_quorum() {
    differing=$(grep -ah '^server\.[0-9]' "$old/zoo.cfg" "$new/zoo.cfg" | grep -v :observer | cut -d= -f1 | sort | uniq -u)
    [ "$(echo "$differing" | wc -l)" -le 1 ] || fail "more than one voter would change, so nothing was installed.
A rolling restart could then lose writes. Change one member at a time, or stop all members and use --force."
}

check() {
    # As root, the command also takes on the unit's groups, which an adopted account may lack.
    kind=service
    ! $adopted || kind=root
    status=0
    report=$(as "$kind" oxkeeper check "$config" 2>&1) || status=$?
    report=$(printf '%s\n' "$report" | grep -aE '^(error|warning): ' || printf '%s\n' "$report")
    return $status
}

# Says how the changes take effect.
report_changes() {
    ! systemctl is-active --quiet oxkeeper 2> /dev/null || installed=true
    if [ ! -e "$changes" ]; then
        echo 'Nothing changed.'
    elif $installed && $needs_restart; then
        echo 'Restart needed: restart one member at a time, and the leader last.'
    elif $installed && $needs_reload; then
        echo 'Reload needed: run systemctl reload oxkeeper.'
    fi
}

scope=all force='' dry_run=false changed=changed save='' undo='' draft='' adopting=false
while [ $# -gt 0 ]; do
    case $1 in
        --certificates) scope=certificates ;;
        --keytabs) scope=keytabs ;;
        --credentials) scope=credentials ;;
        --adopt) adopting=true ;;
        --force) force=--force ;;
        --dry-run) dry_run=true changed='would change' ;;
        --save) save=$(realpath -m "${2:?--save needs a directory}") && shift ;;
        --draft) draft=$(realpath -m "${2:?--draft needs a directory}") && shift ;;
        --undo) undo=$(realpath -e "${2:?--undo needs a directory}") || exit 1; shift ;;
        *) fail "unknown option $1: the options are --certificates, --keytabs, --credentials, --force, --dry-run, --draft, --save, --undo and --adopt" ;;
    esac
    shift
done

cd "$(dirname "$0")"
[ "$(id -u)" = 0 ] || fail "run this as root"
command -v oxkeeper > /dev/null || fail "install the Oxkeeper package first"
oxkeeper decide --help > /dev/null 2>&1 || fail "the Oxkeeper on this host is older than this script, or does not run: upgrade its package first"
if $certificates; then
    [ -s server.crt ] || fail "server.crt is missing: have server.csr signed, and run oxkeeper setup --import"
    [ -s ca.pem ] || fail "ca.pem is missing: name the certificate of your authority with oxkeeper setup --ca"
fi
[ "$scope" != certificates ] || [ -e "$conf/server.pem" ] || fail "this member is not installed yet: omit --certificates"
# Whether zoo.cfg is a link to a file below the data directory.
linked=$reconfig
! $adopted || linked=false
examine_host

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
new=$work/new old=$work/old changes=$work/changes
mkdir "$new" "$old"
needs_restart=false needs_reload=false
if [ -n "$undo" ]; then
    each_file stage
    each_file protect_other_keys
    each_file apply
    $dry_run || { each_file restore_record; each_file undo_creation; }
    [ ! -e "$changes" ] || cat "$changes"
    report_changes
    exit 0
fi

if $certificates; then
    oxkeeper setup --stores "$host" --installed "$conf" --out "$new" ${force:+"$force"} || fail "nothing was installed"
fi
each_file stage
if $adopting; then
    create_records
    each_file adopt
    each_file print_origin
    exit 0
fi
if $installed; then each_file protect_rotation; each_file protect_renewal; fi
each_file protect_unrecorded
each_file protect_other_keys
if { $installed || $adopted; } && [ "$scope" != certificates ] && [ -z "$force" ]; then
    if $linked && [ -e "$conf/zoo.cfg" ] && [ ! -L "$conf/zoo.cfg" ]; then
        fail "$conf/zoo.cfg is no longer a link, so the service does not read it. Nothing was installed.
Move your changes to site.cfg in the setup directory, and then run this with --force."
    fi
    each_file protect_edits
    if [ "$installed_host" = "$host" ] && [ -e "$data/version-2" ] && [ -e "$new/zoo.cfg" ] && [ -e "$old/zoo.cfg" ]; then
        protect_quorum
        [ -n "$draft" ] || protect_connections
    fi
fi
if [ -n "$draft" ]; then
    each_file keep_installed
    write_draft "$draft"
    exit 0
fi

[ "$scope" != all ] || claim_directories
worked=false report=''
if ! $dry_run; then
    if $installed && check; then worked=true; fi
    [ "$scope" != all ] || create_directories
    if [ -n "$save" ]; then mkdir -p "$save"; each_file save; fi
fi
each_file apply
if $linked && [ "$scope" = all ]; then
    # The server reads java.env from beside zoo.cfg, and the tools find zoo.cfg at its usual path.
    [ ! -e "$conf/java.env" ] || put_link "$conf/java.env" "$data/conf/java.env" service
    put_link "$data/conf/zoo.cfg" "$conf/zoo.cfg" public
fi
if $dry_run; then
    each_file print_origin
    [ ! -e "$changes" ] || cat "$changes"
    report_changes
    exit 0
fi

# A site need not hear again about the settings that it came with. Their line numbers may have changed.
{ ! $adopted || printf '%s\n' "$report"; } | sed -n 's/^warning: [^ ]* //p' > "$work/known"
works=true
check || works=false
if $worked && ! $works; then
    each_file restore
    fail "the new files do not work on this host, so the previous ones were restored:
$report"
fi
create_records
each_file record
[ ! -e "$changes" ] || cat "$changes"
$works || fail "the files are installed, but the configuration does not work on this host:
$report"
printf '%s\n' "$report" | grep '^warning: ' | grep -vFf "$work/known" || true
report_changes
[ ! -e "$changes" ] || echo "Installed member $(cat myid). Delete this directory, which holds copies of its keys."
