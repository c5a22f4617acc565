#!/bin/bash
# guest.sh PACKAGE REALM: runs on the machine that emulated.sh starts. Installs the package, and lets a Kerberos client use
# the service as systemd runs it.
work=/test name="$(uname -m) ${1##*.}"
. /test/parts.sh

client() { KRB5CCNAME=/test/ccache oxkeeper shell -Djava.security.auth.login.config=/test/client.jaas -server localhost:2181 "$@"; }
service() { systemctl "$1" oxkeeper || { journalctl --no-pager -t oxkeeper -t '(oxkeeper)'; return 1; }; }
filtered() { grep -E '^Seccomp:\s+2' "/proc/$(systemctl show --value -p MainPID oxkeeper)/status"; }

# The root is unpacked, not installed: what the package depends on is there, but in no database.
case $1 in
*.deb) holds "$name: installed" dpkg --force-depends -i "$1" ;;
*.rpm) holds "$name: installed" rpm --nodeps -i "$1" ;;
esac
install -m 640 -g oxkeeper /test/zookeeper.keytab /etc/oxkeeper
cat >> /etc/oxkeeper/zoo.cfg <<X
authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
sessionRequireClientSASLAuth=true
kerberos.keytab=/etc/oxkeeper/zookeeper.keytab
kerberos.principal=zookeeper/localhost@$2
X
echo 'Client { com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true; };' > /test/client.jaas
holds "$name: systemd starts the unit" service start
holds "$name: the system-call filter is in force" filtered
holds "$name: a Kerberos client writes" client create /kept x auth::cdrwa
fails "$name: nobody writes without a login" oxkeeper shell -server localhost:2181 create /not x
holds "$name: restarted" service restart
holds "$name: the client reads what it wrote" client get /kept
[ $failed = 0 ] && echo 'all parts passed'
