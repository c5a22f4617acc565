#!/bin/bash
# manual.sh <directory>: copies the pages of docs/ and security/ into one directory, as packages install them.
set -euo pipefail
mkdir -p "$1"
into=$(cd "$1" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cp docs/*.svg "$into"
for page in docs/*.md security/*.md; do
    sed -E 's#\]\(\.\./(docs|security)/#](#g' "$page" > "$into/${page##*/}"
done
