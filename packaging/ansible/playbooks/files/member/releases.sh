# shellcheck shell=bash
# releases.sh: refuses the releases before 0.7.0, which can neither be managed by these scripts nor share an ensemble with this one,
# leaves 0.7.0 to the playbook upgrade, and prepares the way back to 0.7.0 or ZooKeeper.

# refuse_old_release SUBJECT VERSION: accepts a version that is not known, so that a broken package can be replaced.
refuse_old_release() {
    [[ $2 =~ ^0\.[0-6]\. ]] || return 0
    fail "$1 is Oxkeeper $2, but these playbooks need 0.7.0 or later, so $HOST was not changed." \
        "Without an outage: go through 0.7.0 (commit a316d9d1), whose playbooks can upgrade and downgrade one member at a time." \
        "With an outage: stop all members that run Oxkeeper, install the package by hand, and start them. See upgrading.md."
}

# refuse_0_7 SUBJECT VERSION: that release lacks `oxkeeper decide`, which only upgrade.sh can do without.
refuse_0_7() {
    [[ $PROCEDURE != upgrade && $2 = 0.7.* ]] || return 0
    fail "$1 is Oxkeeper $2, but this playbook needs 0.8.0 or later, so $HOST was not changed." \
        "Install a later package, on a running member with the playbook upgrade, or use the playbooks of 0.7.0."
}

release_of() { "$1" --version 2> /dev/null | sed -n '1s/^oxkeeper //p'; } # release_of PROGRAM

# The package may have been replaced since the server started, and a server without a quorum does not report its version.
# So this asks the server's own program. Root must not run a file that the service could have written.
running_release() { with_running_program release_of; }

with_running_program() { # with_running_program COMMAND
    { [ -O /dev/fd/3 ] && "$1" /dev/fd/3; } 3< "/proc/$(unit_property oxkeeper MainPID)/exe"
} 2> /dev/null

refuse_old_member() {
    ! systemctl is-active --quiet oxkeeper || refuse_old_release "The running server" "$(running_release)"
    refuse_old_release "The installed package" "$(release_of oxkeeper)"
    # A migration replaces a package that is not in use yet.
    if [[ $PROCEDURE = migrate && $MIGRATE_TO = oxkeeper && -n $PACKAGE ]] && ! systemctl is-active --quiet oxkeeper; then return 0; fi
    refuse_0_7 "The installed package" "$(release_of oxkeeper)"
}

runs_0_7() { [[ $(running_release) = 0.7.* ]]; }

# retire_secret: the first step of every way back to ZooKeeper or 0.7.0. It acts on the whole ensemble.
retire_secret() {
    local pid program=oxkeeper
    systemctl is-active --quiet oxkeeper && ! runs_0_7 || return 0
    pid=$(unit_property oxkeeper MainPID)
    # The package may have been downgraded by hand. As in running_release, root runs only a file of its own.
    if [[ $(release_of oxkeeper) = 0.7.* ]] && exec 3< "/proc/$pid/exe" && [ -O /dev/fd/3 ]; then program=/dev/fd/3; fi
    waiting_for "the members to retire the session secret, and their clients to reconnect"
    reply changed true
    "$program" reload --retire-secret --pid "$pid" >&2 || $FORCE ||
        fail "Clients could lose their sessions, so no server was replaced. To go back anyway, add -e oxkeeper_force=true."
    reply retired true
}
