# shellcheck shell=bash
# bundle.sh [DIRECTORY HOST]: prints the scripts for a member, with its files from the setup directory if it has any, as
# an archive in Base64.
set -euo pipefail
archive=(tar -czh -C "$(dirname "$0")/member" .)
if [ $# = 2 ] && [ -d "$1/hosts/$2" ]; then
    # `oxkeeper setup` holds this lock while it writes.
    archive=(flock --shared "$1" "${archive[@]}" -C "$1" "hosts/$2")
fi
"${archive[@]}" | base64
