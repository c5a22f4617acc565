# shellcheck shell=bash
# exchange.sh: builds restored folders beside those of the server, and exchanges them in either direction.
#
# `oxkeeper restore --force` cannot be repeated, because each call raises the epoch and moves the data to another name.
# Here, it only fills new directories. The server's own folders are renamed, and never deleted or written to.

# A server needs this much for its reserve and for the preallocation of a log.
SPARE_KIB=$((128 * 1024))
# The suffixes of the directory in which a folder's replacement is built, and of the folder once it has been replaced.
STAGING=restore-$(recorded code)
PREVIOUS=before-$STAGING

# Sets `data` and `data_log` to the configured directories, and `snapshots`, `logs` and `marks` to the server's folders in them.
find_folders() {
    { read -r data && read -r data_log; } < <(directories) || fail "$CONFIG names no usable dataDir. See oxkeeper check."
    [[ $data = /* && $data_log = /* ]] || fail "$CONFIG has a relative data directory. Write its absolute path."
    snapshots=$(realpath -m "$data/version-2")
    logs=$(realpath -m "$data_log/version-2")
    marks=$(realpath -m "$data_log/oxkeeper")
}

for_folders() { "$1" "$snapshots" && { [ "$logs" = "$snapshots" ] || "$1" "$logs"; } && "$1" "$marks"; } # for_folders COMMAND

staged() { if [ "$1" = "$marks" ]; then echo "$1.$STAGING/oxkeeper"; else echo "$1.$STAGING/version-2"; fi; }
has_staging() { [ -d "$1.$STAGING" ]; }
remove_staging() { rm -rf "$1.$STAGING"; }

# Before coreutils 8.24, sync warns about its arguments, and flushes everything.
flush() { quietly sync "$@"; }
move() { mv -T "$1" "$2" && flush "${1%/*}/" "${2%/*}/"; }

# epoch_in FOLDER...: prints the highest epoch, or 0.
epoch_in() {
    local path
    for path in "$@"; do
        grep -ashoE '^[0-9]{1,10}\b' "$path"/{accepted,current}Epoch
        echo 0
    done | sort -n | tail -n 1
}

require_movable() {
    ! mountpoint -q "$1" || fail "$1 is a mount point, which a restore cannot rename. Mount the disk on a directory above it."
    [ ! -e "$1.restoring" ] || fail "An interrupted oxkeeper restore has left $1.restoring. Complete that command, or rename this folder."
}

require_unused() {
    [ ! -f "$marks/lock" ] || flock -ns 3 3< "$marks/lock" ||
        fail "A process outside oxkeeper.service is using $data_log. Stop it, and run the playbook again."
}

# free_space PATH: prints the free KiB and the mount point of the file system on which the path is or will be.
free_space() {
    if [ -e "$1" ]; then df -k --output=avail,target "$1" | tail -n 1; else free_space "$(dirname "$1")"; fi
}

# The archive's size is an upper limit for the restored files. The copy of an interrupted run will be replaced.
require_space() {
    local shortage reusable
    reusable=$(stat -c %s "$ARCHIVE" 2> /dev/null)
    shortage=$({ free_space "$ARCHIVE"; { free_space "$snapshots"; free_space "$logs"; } | uniq -f 1; } |
        awk -v size="$ARCHIVE_BYTES" -v reusable="${reusable:-0}" -v spare=$SPARE_KIB '
            { kib = $1; sub(/^ *[0-9]+ +/, ""); free[$0] = kib; need[$0] += (size - (NR == 1) * reusable) / 1024 }
            END { for (disk in need) if (free[disk] < need[disk] + spare)
                printf "%s has %d MiB free, but the restore may need %d MiB.\n", disk, free[disk] / 1024, (need[disk] + spare) / 1024 + 1 }')
    [ -z "$shortage" ] || fail "$shortage" "Free some space. To try with less, add -e oxkeeper_force=true."
}

service_account() {
    local user
    user=$(unit_property oxkeeper User | grep . || echo root)
    echo "$user:$(unit_property oxkeeper Group | grep . || id -g "$user")"
}

# create_for_service DIRECTORY: the directory never exists with the wrong owner.
create_for_service() {
    [ -d "$1" ] || {
        (umask 022 && mkdir -p "${1%/*}/") && mkdir -p "$1.empty" && chown -h "$(service_account)" "$1.empty" && move "$1.empty" "$1"
    }
}

# A new disk belongs to root. A directory with other contents may be shared, and keeps its owner.
adopt_new_disk() {
    [[ $(stat -c %u "$1") != 0 || -n $(find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name myid) ]] ||
        chown -h "$(service_account)" "$1"
}

create_directories() {
    local directory
    for directory in "$(realpath -m "$data")" "$(realpath -m "$data_log")"; do
        create_for_service "$directory" && adopt_new_disk "$directory" || return 1
    done
    [ -z "$(member_id 2> /dev/null)" ] || return 0
    rm -f "$data/myid" && (umask 022 && set -C && echo "$LISTED_ID" > "$data/myid") &&
        chown -h "$(service_account)" "$data/myid" && flush "$data/myid" "$data"
}

create_staging() { remove_staging "$1" && create_for_service "$1.$STAGING"; }

# Of the files beside the durable marks, these do not describe the history that is being replaced.
stage_marks() {
    local new file
    new=$(staged "$marks")
    remove_staging "$marks" && mkdir -p "$new" || return 1
    for file in "$marks"/{configuration*,session*,last-backup}; do
        [ ! -f "$file" ] || { cp -Pp "$file" "$new" && flush "$new/${file##*/}"; } || return 1
    done
    chown -h "$(service_account)" "$new" && flush "$new" "${new%/*}" "${marks%/*}"
}

# stage_folders OPTION...: `oxkeeper restore` writes as the owner of the directories that it is given.
stage_folders() {
    create_staging "$snapshots" && create_staging "$logs" && stage_marks &&
        oxkeeper restore "$@" --data-dir "$snapshots.$STAGING" --data-log-dir "$logs.$STAGING" && for_folders note_existence
}

note_existence() { [ ! -e "$1" ] || { mkdir "$1.$STAGING/existed" && flush "$1.$STAGING"; }; }
has_previous() { [[ ! -e $1.$STAGING/existed || -e $1.$PREVIOUS || (-e $(staged "$1") && -e $1) ]]; }

exchange_folder() {
    [ -e "$(staged "$1")" ] || return 0
    { [ ! -e "$1" ] || move "$1" "$1.$PREVIOUS"; } && move "$(staged "$1")" "$1"
}

put_folder_back() {
    if has_staging "$1" && [ ! -e "$(staged "$1")" ] && [ -e "$1" ]; then move "$1" "$(staged "$1")" || return 1; fi
    [ ! -e "$1.$PREVIOUS" ] || move "$1.$PREVIOUS" "$1"
}
