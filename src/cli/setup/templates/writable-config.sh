
# reconfig rewrites zoo.cfg, and the service can write only below its data directory. The server reads java.env from
# beside zoo.cfg, and the tools find zoo.cfg at its usual path.
as_service mkdir -p "$data/conf"
as_service tee "$data/conf/zoo.cfg" < zoo.cfg > /dev/null
[ ! -e "$conf/java.env" ] || as_service ln -sf "$conf/java.env" "$data/conf/java.env"
ln -s --backup=numbered "$data/conf/zoo.cfg" "$conf/zoo.cfg"
install -D --backup=numbered -m 0644 reconfig.conf /etc/systemd/system/oxkeeper.service.d/reconfig.conf
systemctl daemon-reload

