#!/bin/bash
# manual.sh <directory>: copies the pages of docs/ and security/ into one directory, as packages install them.
set -euo pipefail
mkdir -p "$1"
into=$(cd "$1" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Messages, units and alert rules name a page without its folder.
for page in docs/{README,upgrading,earlier-releases}.md docs/{guide,reference,internals}/*.md security/*.md; do
    sed -E 's#\]\((\.\./)*(docs/)?((guide|reference|internals|security)/)?#](#g' "$page" > "$into/${page##*/}"
done

forward() { # forward PAGE LINK: keeps a page that the messages of an earlier release name
    printf '# This page has moved\n\nSee %s.\n' "$2" > "$into/$1"
}
forward acls.md '[ACLs](rules.md#acls)'
forward doctor.md '[Authentication fails](troubleshooting.md#authentication-fails)'
forward fair-share.md '[Limits](rules.md#limits)'
