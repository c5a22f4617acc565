# shellcheck shell=bash disable=SC2154 # main.sh sets $folder
# data.sh: checks a member's data before and after its server is replaced.

has_snapshot() { compgen -G "$(directories | head -n 1)/version-2/snapshot.*" > /dev/null; }
set_aside_files() { directories | uniq | while read -r directory; do compgen -G "$directory/version-2.damaged-*"; done; }

# The server sets aside a log without a snapshot, and reports a problem for as long as the copy has that name. For
# ZooKeeper 3.4 such a log is normal.
expect_log_without_snapshot() {
    if [[ $(saved version) = *' 3.4.'* && -z $(set_aside_files) ]] && ! has_snapshot; then touch "$PENDING/no-snapshot"; fi
}

keep_log_without_snapshot() {
    local copy
    [ -e "$PENDING/no-snapshot" ] || return 0
    set_aside_files | while read -r copy; do
        mv -T "$copy" "${copy/.damaged-/.zookeeper-}" &&
            say "ZooKeeper had no snapshot yet, so the tree came from the leader. The old files are in ${copy/.damaged-/.zookeeper-}."
    done
}

check_data() {
    local data logs
    { read -r data && read -r logs; } < <(directories)
    # ZooKeeper 3.4 may not have written a snapshot yet. Such a member fetches the tree from the leader.
    has_snapshot || return 0
    quietly oxkeeper fsck "$data" --data-log-dir "$logs" ||
        { say "The data files of $HOST have a problem. See damaged-members.md."; return 1; }
}

# ZooKeeper does not start on the files of an interrupted synchronization, but can fetch the tree if the others serve.
prepare_data_for_zookeeper() {
    local data logs obstacle
    { read -r data && read -r logs; } < <(directories)
    obstacle=$(oxkeeper fsck --for-zookeeper "$data" --data-log-dir "$logs" 2> /dev/null)
    [ -n "$obstacle" ] || return 0
    if ! retry_login "$GUARD_SECONDS" is_safe_to_stop; then
        say "$obstacle" "The files of $HOST were not moved, because the other members may need them:" "$(cat "$folder/verdict")"
        return 1
    fi
    say "$HOST had not finished synchronizing, so ZooKeeper will fetch the tree from the leader."
    oxkeeper resolve --config "$CONFIG" --keep other --force >&2
}

compare_trees() { with_login decide trees "$CONFIG" 2> /dev/null; }

has_same_tree() {
    compare_trees > "$folder/trees"
    is_true "$(< "$folder/trees")" is_same
}

verify_tree() {
    waiting_for "the members to report the same tree"
    if ! retry_login "$GUARD_SECONDS" has_same_tree; then
        say "The tree of $HOST differs from that of the others. See damaged-members.md." "$(values_in "$(< "$folder/trees")" size)"
        return 1
    fi
}

# Prints the first transaction or znode that ZooKeeper 3.4 would reject or delete. It reads the newest snapshot.
newer_than_3_4() {
    local data logs file newest=''
    { read -r data && read -r logs; } < <(directories)
    for file in "$logs"/version-2/log.*; do oxkeeper dump log "$file"; done 2> /dev/null | LC_ALL=C grep -m 1 -aoE \
        -e 'zxid 0x[0-9a-f]+ (create2|createContainer|deleteContainer|createTTL|reconfig) ' \
        -e '( |;)(createContainer|deleteContainer|createTTL|create2):'
    for file in "$data"/version-2/snapshot.*; do [ "$newest" -nt "$file" ] || newest=$file; done
    oxkeeper dump snapshot "$newest" 2> /dev/null | grep -m 1 -ax '  ephemeralOwner = 0x8000000000000000' | sed 's/.*/a container znode/'
}
