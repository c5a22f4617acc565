# shellcheck shell=bash disable=SC2154,SC2034 # the other files share variables
# layout_remedies.sh: the refusals and warnings that the rows of layouts.sh must meet, and the remedies that they print.

note_remedy() { # note_remedy refusals|warnings DESCRIPTION
    row[$1]=$((${row[$1]} + 1))
    echo "(figure after a ${1%s}, $2)"
}

member_state() { servers_of "$1" && on "$1" "sha256sum ${row[config]}"; }

# refuses_before_change PATTERN STEP [OPTIONS]
refuses_before_change() { each member_state > "$work/state" && is_refused "$@" && each member_state | diff "$work/state" -; }

set_printed_data_directory() {
    local directory
    directory=$(grep -m 1 -oP 'ZooKeeper keeps its data in \K[^,]+' "$work/played") &&
        each on "sed -i 's|^dataDir=.*|dataDir=$directory|' ${row[config]}"
}

migrate_with_remedies() {
    # The members have the package, and copying it would take longer than the migration.
    local inventory remedy="with the report's lines" options="-e '{oxkeeper_package: null}'"
    inventory=$(each listed_name | paste -sd,)
    if [[ ${row[name]} =~ ^(tutorial|kafka_mrs|nl2go|pulsar)$ ]]; then
        refuses_before_change oxkeeper_add_lines=true migrate "$options" || return 1
        [ "${row[name]}" != pulsar ] || { set_printed_data_directory && remedy+=' and an absolute dataDir'; } || return 1
        note_remedy refusals "$remedy"
        options+=' -e oxkeeper_add_lines=true'
    fi
    step zk1 migration backup-zookeeper "ZOO_CFG=${row[config]}" && play migrate "$options" && said 'Wrote the setup directory'
}

# The operator of a site with TLS overlooks the branch, and pastes all lines of stage 1.
refuses_second_tls() {
    [ "${row[tls]}" != none ] || return 0
    on admin 'cp ensemble/site.cfg saved.cfg' && step admin securing accept && refuses_before_change 'has a second value' apply &&
        on admin 'cp saved.cfg ensemble/site.cfg' && note_remedy refusals 'without the second TLS settings'
}

# Adds the lines about principals that the plan of stage 1 names.
heed_plan() {
    local line lines
    play apply --check || return 1
    lines=$(grep -oE '(kerberos\.canonicalizeHostNames|quorum\.auth\.[[:alpha:].]*Principals?)=[[:graph:]]*[[:alnum:]]' "$work/played" | sort -u)
    [ -n "$lines" ] || return 0
    for line in $lines; do set_site "$line" || return 1; done
    note_remedy warnings "with ${lines//$'\n'/ and }"
}
