#!/bin/sh
# Installs the files in this directory. Run it as root on {{host}}, after the package is installed.
# A file that it replaces is kept with a numbered suffix.
set -eu
umask 077
cd "$(dirname "$0")"
conf='{{conf}}'
data='{{data}}'

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

# put SOURCE NAME: installs a file that only root and the service can read.
put() {
    install --backup=numbered {{ownership}} "$1" "$conf/$2"
}

as_service() {
    (cd / && runuser -u '{{account}}' -- "$@")
}

[ "$(id -u)" = 0 ] || fail "run this as root"
command -v oxkeeper > /dev/null || fail "install the Oxkeeper package first"
[ -s zookeeper.keytab ] || fail "zookeeper.keytab is missing: create the keytabs before you copy this directory"
[ -s server.crt ] || fail "server.crt is missing: have server.csr signed, and save the certificate under that name"
[ -s ca.pem ] || fail "ca.pem is missing: save the certificate of your authority under that name"
[ ! -e "$data/version-2" ] || fail "$data holds the data of a server, so nothing was installed"

{{prepare}}put jaas.conf jaas.conf
put zookeeper.keytab zookeeper.keytab
put ca.pem ca.pem
cat server.key server.crt > server.pem
put server.pem server.pem
rm server.pem
{{install_config}}as_service tee "$data/myid" < myid > /dev/null

report=$(as_service oxkeeper check "$conf/zoo.cfg") || fail "the configuration does not work on this host:
$report"
printf '%s\n' "$report" | grep '^warning: ' || true
echo "Installed member $(cat myid). Delete this directory, which holds copies of its keys."
