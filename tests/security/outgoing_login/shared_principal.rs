//! Tests the commands on a member whose principal the other members share, while the server lines have addresses.

use std::process::Command;
use std::time::Duration;

use crate::need;
use crate::support::kdc::Realm;
use crate::support::server::Spec;
use crate::support::{dirs::Dir, ox, process, skip};

#[test]
fn a_command_uses_the_local_principal_for_a_member_that_has_none() {
    let part = "a shared principal";
    need!(part, skip::root());
    let realm = need!(part, Realm::start("ZK.TEST"));
    let keytab = realm.keytab(&["zookeeper/zk1.zk.test"]).unwrap();
    let home = Dir::new("shared-principal");
    let module = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true";
    let principal = "zookeeper/zk1.zk.test@ZK.TEST";
    let section = format!(r#"Server {{ {module} keyTab="{}" principal="{principal}"; }};"#, keytab.display());
    let jaas = format!("java.security.auth.login.config={}", home.write("jaas.conf", &section).display());
    let required = "sessionRequireClientSASLAuth=true";
    let mut spec = Spec::new().cfg(required).cfg(&jaas);
    spec.flags.extend(realm.java_flags());
    let second = ox::start(&spec).unwrap();

    home.write("myid", "1");
    let port = second.port();
    let members = "initLimit=10\nsyncLimit=5\nserver.1=127.0.0.2:2888:3888\nserver.2=127.0.0.1:2888:3888";
    let config =
        format!("dataDir={}\nclientPort={port}\n{members}\n{required}\n{jaas}\n", home.path().display());
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/hosts && exec "$@""#]);
    command.arg(home.write("hosts", "127.0.0.1 zk2.zk.test localhost\n127.0.0.2 zk1.zk.test\n"));
    command.arg(ox::binary()).args(["shell", "--config"]).arg(home.write("zoo.cfg", &config));
    command.args(["--server", &format!("127.0.0.1:{port}"), "whoami"]).envs(realm.env());
    let (status, output) = process::run(command, None, Duration::from_secs(120)).unwrap();
    assert!(status.success() && output.contains(&format!("sasl: {principal}")), "{output}");
}
