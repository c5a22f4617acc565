//! Tests what the links in `/usr/bin` run on a host that also has ZooKeeper's scripts on its `PATH`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;
use std::time::Duration;

use super::wrappers::wrappers;
use crate::need;
use crate::support::dirs::Dir;
use crate::support::skip;
use crate::support::{ox, process};

/// Installs the default configuration in the sandbox.
const INSTALL: &str =
    "mkdir -p /etc/oxkeeper /usr/share/oxkeeper/defaults /etc/systemd/system/oxkeeper.service.d
    echo dataDir=/var/lib/oxkeeper | tee /etc/oxkeeper/zoo.cfg > /usr/share/oxkeeper/defaults/zoo.cfg";

/// Runs `script` on a host with a new installation, and returns its output.
fn on_new_host(script: &str) -> Result<String, String> {
    let home = Dir::new("links");
    let theirs = home.write("site/zkServer.sh", "#!/usr/bin/bash\necho \"site: $* $ZOOBINDIR\"\n");
    fs::set_permissions(theirs, Permissions::from_mode(0o755)).expect("executable");
    let bin = home.path().join("bin");
    fs::create_dir(&bin).expect("a directory");
    symlink(wrappers().join("zkServer.sh"), bin.join("zkServer.sh")).expect("a link");
    symlink(ox::binary(), bin.join("oxkeeper")).expect("a link");
    for tool in "bash cat cmp dirname grep id mkdir readlink sed tail tee uname".split(' ') {
        let found =
            ["/usr/bin", "/bin"].iter().any(|dir| fs::copy(format!("{dir}/{tool}"), bin.join(tool)).is_ok());
        assert!(found, "{tool}");
    }
    let mut command = Command::new("bwrap");
    command
        .args(["--unshare-user", "--ro-bind", "/", "/", "--dev", "/dev", "--ro-bind"])
        .arg(bin)
        .arg("/usr/bin");
    for private in ["/etc", "/usr/share", "/var/lib", "/run"] {
        command.args(["--tmpfs", private]);
    }
    command.args([
        "--setenv",
        "TMPDIR",
        "/run",
        "--setenv",
        "PATH",
        &format!("/usr/bin:/bin:{}/site", home.path().display()),
    ]);
    command.args(["/usr/bin/bash", "-ec", &format!("{INSTALL}\n{script}")]);
    let (status, output) = process::run(command, None, Duration::from_secs(60))?;
    if status.success() { Ok(output) } else { Err(output) }
}

#[test]
fn a_link_runs_the_hidden_script_until_oxkeeper_is_configured_or_used() {
    need!("the links in /usr/bin", skip::bubblewrap());
    let site = "mkdir /etc/zk; echo dataDir=/var/lib/zk > /etc/zk/zoo.cfg";
    let drop_in =
        "cd /etc/systemd/system; echo ExecStart=oxkeeper serve /etc/zk/zoo.cfg > oxkeeper.service.d/a.conf";
    let enabled = format!("{drop_in}; mkdir a.wants; : > a.wants/oxkeeper.service");
    for (preparation, expected) in [
        ("", "site: print-cmd \n"),
        ("export ZOOCFGDIR=/etc/zk", "site: "),
        ("exec bash --posix zkServer.sh print-cmd", "site: "),
        (drop_in, "site: "),
        (&enabled, "Using config: /etc/zk/zoo.cfg"),
        ("export ZOOCFGDIR=/etc/zk; mkdir -p /var/lib/zk/oxkeeper", "Using config: /etc/zk/zoo.cfg"),
        ("echo clientPort=1 >> /etc/oxkeeper/zoo.cfg", "Using config: /etc/oxkeeper/zoo.cfg"),
        ("mkdir -p /var/lib/oxkeeper/version-2", "Using config: /etc/oxkeeper/zoo.cfg"),
        ("PATH=/usr/bin", "Using config: /etc/oxkeeper/zoo.cfg"),
    ] {
        let output =
            on_new_host(&format!("{site}\n{preparation}\nzkServer.sh print-cmd")).expect(preparation);
        assert!(output.contains(expected), "{preparation}: {output}");
    }
}
