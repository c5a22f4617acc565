# parts.sh: what the scripts of `make package-test` share, to be sourced. Needs $work, a directory; sets $failed.
failed=0

ok()      { printf 'ok      %s\n' "$*"; }
fail()    { printf 'FAILED  %s\n' "$*"; failed=1; }
not_run() { printf 'not run %s\n' "$*" | tee -a "${OXKEEPER_NOT_RUN:-/dev/null}"; }
# holds DESCRIPTION COMMAND...
holds() { local what=$1; shift; if "$@" > "$work/said" 2>&1; then ok "$what$(figure)"; else fail "$what: $(tail -n 12 "$work/said")"; fi; }
# A measured time or a count is printed with the part.
figure() { sed -n -e 's/^best/: best/p' -e 's/^(busy/ &/p' -e 's/^(figure \(.*\))/: \1/p' "$work/said" | tr -d '\n'; }
# fails DESCRIPTION EXPECTED COMMAND...: the command must fail in the expected way. EXPECTED is an extended regular
# expression for its output or, for a command that fails silently, its exit status.
fails() {
    local what=$1 expected=$2 status=0
    shift 2
    "$@" > "$work/said" 2>&1 || status=$?
    case $expected in
    *[!0-9]*) [ $status != 0 ] && grep -aqE -e "$expected" "$work/said" ;;
    *) [ $status = "$expected" ] && [ ! -s "$work/said" ] ;;
    esac && { ok "$what"; return; }
    fail "$what: expected a failure with '$expected', got status $status: $(tail -n 12 "$work/said")"
}
has() { command -v "$1" > /dev/null 2>&1; }
# eventually COMMAND...: retries for two minutes.
eventually() {
    local deadline=$((SECONDS + 120))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || return 1
        sleep 1
    done
}

# The mirror of Debian 12 that this machine itself uses, if it is one.
mirror() {
    local file
    for file in /etc/apt/sources.list /etc/apt/sources.list.d/*; do
        case $file in
        *.list) sed -n 's/^deb \(\[[^]]*\] *\)\?\([^ ]*\) bookworm .*/\2/p' "$file" ;;
        *.sources) awk -v RS= '/Suites: bookworm( |\n)/ { for (i = 1; i < NF; i++) if ($i == "URIs:") print $(i + 1) }' "$file" ;;
        esac
    done 2> /dev/null | head -n 1
}
