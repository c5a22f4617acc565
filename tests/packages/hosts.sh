#!/bin/bash
# hosts.sh [debian13] [SCENARIO...]: uses the packages as a site does, on hosts that run systemd under systemd-nspawn. Commands
# are taken from the manual where it has them. Needs root, and a package mirror for the first run.
# The hosts run Debian 12, or with the word debian13 the system that hosts/debian13.sh describes.
#
#   DIST                         the directory of the packages to test (default: dist)
#   OXKEEPER_PREVIOUS_PACKAGES   a directory with the previous release's deb and RPM (default: built from git history)
#   OXKEEPER_ANSIBLE             a conda environment with another release of ansible-core (default: Debian's)
#   OXKEEPER_LAYOUTS             the rows of the scenario layouts (default: all)
#
# The long scenarios layouts and rehearsal run only if they are named.
# shellcheck disable=SC2317 # the trap calls clean_up
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit 1
export LC_ALL=C.UTF-8
umask 022
. packaging/arch.sh
. tests/packages/parts.sh
. tests/packages/hosts/containers.sh
. tests/packages/hosts/site.sh
. tests/packages/hosts/ensemble.sh
. tests/packages/hosts/certificates.sh
. tests/packages/hosts/packages.sh
. tests/packages/hosts/migration.sh
. tests/packages/hosts/witnesses.sh
. tests/packages/hosts/playbooks.sh
. tests/packages/hosts/playbook_faults.sh
. tests/packages/hosts/hand_built.sh
. tests/packages/hosts/adoption.sh
. tests/packages/hosts/restore.sh
. tests/packages/hosts/rehearsal.sh
. tests/packages/hosts/layouts.sh
. tests/packages/hosts/mistakes.sh
. tests/packages/hosts/lockouts.sh
. tests/packages/hosts/recipes.sh
if [ "${1:-}" = debian13 ]; then
    shift
    . tests/packages/hosts/debian13.sh
    # The last three also use apply to install, reload, restart and add members.
    [ $# != 0 ] || set -- tutorial playbook_{upgrade,migration} restore
fi
[ $# != 0 ] || set -- formats tutorial boot renewal rotation backup reinstall upgrade migration \
    playbooks playbook_{interruptions,members,faults,reconfig,upgrade,migration} \
    adoption_{tarball,kerberos,other_tree,mistakes} lockouts restore recipes recipes_migrated

clean_up() {
    local host
    stop_watching
    for host in "${!ADDRESS[@]}"; do destroy "$host"; done
    remove_network
    rm -rf --one-file-system "$work"
}

for scenario in "$@"; do
    has "scenario_$scenario" || { echo "there is no scenario $scenario" >&2; exit 2; }
done
[ "$(id -u)" = 0 ] || { not_run "hosts with systemd: needs root"; exit 0; }
has systemd-nspawn || { not_run "hosts with systemd: systemd-nspawn is not installed"; exit 0; }
new=$(realpath -e "${DIST:-dist}") || exit 1
old=$(realpath -e "${OXKEEPER_PREVIOUS_PACKAGES:-$(packaging/previous-release.sh packages)}") || exit 1
work=$(mktemp -d "${TMPDIR:-/tmp}/oxkeeper-hosts.XXXXXX") || exit 1
trap clean_up EXIT
make_network && make_root && make_site_files || exit 1
for scenario in "$@"; do
    printf '\n--- %s\n' "$scenario"
    begun=$SECONDS
    "scenario_$scenario"
    echo "$scenario took $((SECONDS - begun)) s"
done
exit "$failed"
