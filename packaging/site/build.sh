#!/bin/bash
# build.sh DIRECTORY: builds the manual as a searchable site that needs no network, and checks its links.
# The pages keep their paths from the repository, so the links between them need no change.
set -euo pipefail
[ $# = 1 ] || { sed -n 2p "$0" | cut -c3-; exit 2; }
site=$(realpath -m "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

PATH=${OXKEEPER_CACHE:-$HOME/.cache/oxkeeper}/toolchain/mdbook/bin:$PATH
die() { echo "$*" >&2; exit 1; }
command -v mdbook > /dev/null || die "mdBook is needed: run packaging/setup.sh docs"
# mdBook empties the directory that it writes to.
[ -e "$site/.nojekyll" ] || [ -z "$(ls -A "$site" 2> /dev/null)" ] || die "$site is neither empty nor an earlier site"

book=$(mktemp -d)
trap 'rm -rf "$book"' EXIT

# The table of contents follows docs/README.md: each of its headings is a part, and each row of its tables a chapter.
contents() {
    local page
    echo '[Overview](README.md)'
    echo '[The manual](docs/README.md)'
    sed -nE 's/^## /# /p; s/^\| \[([^]]+)\]\(([^)#]+)\) \|.*/- [\1](docs\/\2)/p' docs/README.md | sed 's#docs/\.\./##'
    echo '# Development'
    for page in CONTRIBUTING.md RELEASING.md tests/{README,variables}.md tests/*/*.md; do
        echo "- [$(sed -n '1s/^# //p' "$page")]($page)"
    done
}

# Prints each link that leads to no file or no heading, and each resource that would be loaded from another host.
broken_links() {
    find . -type f | awk '
        function resolve(page, target,    path) {
            if (target == "") return page
            path = page
            sub(/[^\/]*$/, "", path)
            path = path target
            while (sub(/\/\.\//, "/", path) || sub(/\/[^\/.][^\/]*\/\.\.\//, "/", path)) {}
            return path
        }
        { exists[$0] }
        # A server shows 404.html under any address, so its links are absolute.
        /\.html$/ && $0 != "./404.html" {
            while ((getline line < $0) > 0) {
                while (match(line, /<[a-z][^<>]*>/)) {
                    tag = substr(line, RSTART, RLENGTH)
                    line = substr(line, RSTART + RLENGTH)
                    if (match(tag, / id="[^"]*"/)) exists[$0 "#" substr(tag, RSTART + 5, RLENGTH - 6)]
                    if (!match(tag, / (href|src)="[^"]*"/)) continue
                    split(substr(tag, RSTART, RLENGTH), attribute, "\"")
                    target = attribute[2]
                    if (tag ~ /^<a / && target ~ /^[a-z]+:/) continue
                    split(target, part, "#")
                    wanted[$0 ": " target] = resolve($0, part[1]) (part[2] == "" ? "" : "#" part[2])
                }
            }
            close($0)
        }
        END { for (link in wanted) if (!(wanted[link] in exists)) print link }' | sort
}

mkdir "$book/pages"
cp packaging/site/{book.toml,site.css} "$book"
contents > "$book/pages/SUMMARY.md"
for page in docs/upgrading.md docs/{guide,reference,internals}/*.md security/*.md; do
    grep -qF "]($page)" "$book/pages/SUMMARY.md" || die "$page has no row in docs/README.md"
done
mapfile -t pages < <(sed -nE 's/.*\]\((.*)\)$/\1/p' "$book/pages/SUMMARY.md")
cp --parents "${pages[@]}" docs/images/* packaging/NOTICE "$book/pages"

# mdBook only warns about text such as <name> outside a code span, although browsers do not show it.
warnings=$(MDBOOK_LOG=warn mdbook build --dest-dir "$site" "$book" 2>&1) || die "$warnings"
[ -z "$warnings" ] || die "$warnings"
cd "$site"
# Browsers choose the shapes of Chinese characters by the language of the page.
sed -i 's/<html lang="en"/<html lang="zh-CN"/' docs/guide/*.zh-CN.html
broken=$(broken_links)
[ -z "$broken" ] || die "These links are broken:"$'\n'"$broken"
echo "Open file://$site/index.html, or copy the directory to a web server."
