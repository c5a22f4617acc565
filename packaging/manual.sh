#!/bin/bash
# manual.sh <directory>: copies the pages of docs/ and security/ into one directory, as packages install them.
set -euo pipefail
mkdir -p "$1"
into=$(cd "$1" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Messages, units and alert rules name a page without its folder.
for page in docs/{README,upgrading}.md docs/{guide,reference,internals}/*.md security/*.md; do
    sed -E 's#\]\((\.\./)*(docs/)?((guide|reference|internals|security)/)?#](#g' "$page" > "$into/${page##*/}"
done
