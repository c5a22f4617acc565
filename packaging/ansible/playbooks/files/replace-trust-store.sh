# shellcheck shell=sh
# replace-trust-store.sh FILE: replaces a client's ca.pem with standard input, and prints "changed" if they differed.
set -eu
file=$1
[ ! -d "$file" ] || file=$file/ca.pem
new=$(mktemp "$file.XXXXXX")
trap 'rm -f "$new"' EXIT
cat > "$new"
# The connection may have ended early.
tail -n 1 "$new" | grep -qx -e '-----END CERTIFICATE-----'
if [ -e "$file" ]; then
    [ "$(cat "$file")" != "$(cat "$new")" ] || exit 0
    chown --reference="$file" "$new"
fi
chmod 644 "$new"
mv "$new" "$file"
echo changed
