# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# drop_in.sh: the drop-in that makes oxkeeper.service use ZooKeeper's account, configuration and data.

DROP_IN=$SITE_UNITS/oxkeeper.service.d/zookeeper.conf
DRAFT=$folder/units/oxkeeper.service.d/zookeeper.conf
DROP_IN_HEADER='# Written by the playbook migrate. Put your own settings into another file in this directory. Checksum:'

checksum() { sha256sum | cut -c 1-16; }
is_drop_in_unedited() { [ "$(head -n 1 "$DROP_IN")" = "$DROP_IN_HEADER $(tail -n +2 "$DROP_IN" | checksum)" ]; } 2> /dev/null

# With Conflicts=, Oxkeeper and a unit that requires ZooKeeper's would stop each other.
without_conflict() { sed -E "/^(Conflicts|After)=/s/([= ])$ZOOKEEPER_UNIT\\.service( |\$)/\\1/g; /^(Conflicts|After)= *\$/d" "$@"; }

# account_of Uid|Gid passwd|group FORMAT: prints the user or group of ZooKeeper's process, or else that of its data.
account_of() {
    local id
    id=$(process_id_of "$(zookeeper_processes)" "$1" 2> /dev/null) || id=$(stat -Lc "$3" "$(directories | head -n 1)/version-2")
    getent "$2" "$id" | cut -d: -f1 || echo "$id"
}

has_selinux() { selinuxenabled 2> /dev/null || [ -e /sys/fs/selinux/enforce ]; }

# Prints a directive for each directory on standard input. SELinux does not let systemd read the links in places such as
# /data or /home. Without SELinux the links stay, because they outlive the releases that they lead to.
allow_writes() {
    local directory
    while IFS= read -r directory; do
        if has_selinux && [[ $directory = /* ]]; then realpath -m "$directory" || return 1; else printf '%s\n' "$directory"; fi
    done | uniq | LC_ALL=C sed 's/%/%%/g; s/.*/ReadWriteDirectories="-&"/'
}

generate_drop_in() {
    local user line path=${CONFIG//%/%%}
    user=$(account_of Uid passwd %u)
    [[ $path != *' '* ]] || path=\"$path\"
    without_conflict /usr/share/oxkeeper/systemd/zookeeper.conf | while IFS= read -r line; do
        case $line in
            '#'*) ;;
            User=*) echo "User=$user" ;;
            Group=*) echo "Group=$(account_of Gid group %g)" ;;
            ExecStart=?*) echo "${line% *} $path" ;;
            ReadWriteDirectories=*)
                if has_selinux; then tr ' ' '\n' <<< "${line#*=}" | sed 's/^-//' | allow_writes; else echo "$line"; fi || exit 1
                ;;
            *) echo "$line" ;;
        esac
    done || return 1
    # Root's ZooKeeper may well use files of other users, such as a tarball in a home directory.
    [ "$user" != root ] || echo CapabilityBoundingSet=CAP_DAC_OVERRIDE
    { directories; dirname "$CONFIG"; } | allow_writes
}

# Writes DRAFT. A drop-in that the operator has written or edited is kept if it names CONFIG.
draft_drop_in() {
    local text
    mkdir -p "${DRAFT%/*}" || return 1
    if grep -s ^ExecStart= "$DROP_IN" | grep -qF "$CONFIG" && ! is_drop_in_unedited; then
        without_conflict "$DROP_IN" > "$DRAFT"
    else
        text=$(generate_drop_in) && printf '%s\n' "$DROP_IN_HEADER $(checksum <<< "$text")" "$text" > "$DRAFT"
    fi
}

install_drop_in() (
    local backup=numbered
    umask 022
    ! is_drop_in_unedited || backup=none
    install -CD -m 644 --backup=$backup "$DRAFT" "$DROP_IN" && systemctl daemon-reload
)

refuse_other_conflicts() {
    local file
    for file in "$SITE_UNITS"/oxkeeper.service{,.d/*.conf}; do
        [ "$file" = "$DROP_IN" ] || ! names_zookeeper_unit "$file" ||
            fail "Remove $ZOOKEEPER_UNIT.service from Conflicts= and After= in $file. The playbook keeps that unit from starting."
    done
}
