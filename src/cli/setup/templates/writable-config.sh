# reconfig rewrites zoo.cfg, and the service can write only below its data directory.
as_service mkdir -p "$data/conf"
as_service tee "$data/conf/zoo.cfg" < zoo.cfg > /dev/null
ln -s --backup=numbered "$data/conf/zoo.cfg" "$conf/zoo.cfg"
