# shellcheck shell=bash
# reconfigure.sh DIRECTORY LINE...: gives an ensemble with reconfig these server lines, as its super user.
set -uo pipefail
directory=$1
shift
wanted=$(printf '%s\n' "$@" | cut -d';' -f1 | sort)

read_config() {
    config=$(timeout 60 sh "$directory/shell.sh" config) &&
        present=$(sed -n '/^server\./{s/;.*//; s/:participant$//; s/.*/\L&/; p}' <<< "$config" | sort)
}

read_config || exit 1
[ "$present" != "$wanted" ] || exit 0
# The version makes the change fail if the members have changed in the meantime. An election can take the reply, so
# only the resulting configuration counts.
version=$(sed -n 's/^version=//p' <<< "$config")
timeout 60 sh "$directory/shell.sh" reconfig -v "$version" -members "$(IFS=, && echo "$*")" >&2
for _ in {1..10}; do
    if read_config && [ "$present" = "$wanted" ]; then exit 0; fi
    sleep 2
done
echo "The ensemble did not accept the new members. Check it with oxkeeper status --ensemble, and that $directory/shell.sh is its super user." >&2
exit 1
