(umask 022 && mkdir -p "$conf" /etc/systemd/system/oxkeeper.service.d)
for directory in "$data" /var/log/Bigdata/audit/zookeeper/quorumpeer; do
    [ -d "$directory" ] || install -d -o omm -g wheel -m 0700 "$directory"
done
install --backup=numbered -m 0644 /usr/share/oxkeeper/systemd/mrs.conf /etc/systemd/system/oxkeeper.service.d/
systemctl daemon-reload
