//! Tests that commands take the configuration, the environment and the rights from `oxkeeper.service`.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::process::Command;
use std::time::Duration;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::platform::NOBODY;
use crate::support::skip::root;
use crate::support::{ox, process};

/// A host on which the packaged unit runs a server as root.
struct Host(Dir);

impl Host {
    fn new(lines: &str) -> Host {
        let home = Dir::new("service");
        let dir = home.path().display().to_string();
        home.write("oxkeeper.service", include_str!("../../systemd/oxkeeper.service"));
        home.write("data/myid", "1");
        home.write(
            "site.cfg",
            &format!("dataDir={dir}/data\nclientPort=0\nclientPortAddress=127.0.0.1\n{lines}"),
        );
        let host = Host(home);
        host.drop_in("a", &format!("User=root\nGroup=root\nProtectHome=no\nReadWriteDirectories={dir}"));
        host.drop_in("b", &format!("ExecStart=\nExecStart=/usr/bin/oxkeeper serve {dir}/site.cfg"));
        host
    }

    fn drop_in(&self, name: &str, lines: &str) {
        self.0.write(&format!("oxkeeper.service.d/{name}.conf"), &format!("[Service]\n{lines}\n"));
    }

    /// Runs `check` without naming a file, from a shell that is in the directory of the configuration.
    #[track_caller]
    fn expect_check(&self, code: i32, text: &str) {
        let home = self.0.path();
        let mut command = ox::command(&["check"]);
        command.current_dir(home).env("SYSTEMD_UNIT_PATH", home).env("ZOOKEEPER_HOME", home);
        let (status, output) = process::run(command, None, Duration::from_secs(60)).unwrap();
        assert!(status.code() == Some(code) && output.contains(text), "{status}: {output}");
    }
}

#[test]
fn root_has_only_the_capabilities_of_the_unit() {
    need!("the capabilities of a unit", root());
    let host = Host::new("");
    let data = host.0.path().join("data");
    chown(&data, Some(NOBODY), None).unwrap();
    fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
    host.expect_check(2, "the user root cannot write");
    host.drop_in("c", "CapabilityBoundingSet=CAP_DAC_OVERRIDE");
    host.expect_check(0, "site.cfg");
}

#[test]
fn the_callers_directory_and_variables_do_not_count() {
    need!("the environment of a unit", root());
    let host = Host::new("sessionSecret.file=site.secret\n");
    let dir = host.0.path().display();
    host.0.write("site.secret", &"a".repeat(32));
    host.expect_check(2, "site.secret");
    host.drop_in("c", &format!("WorkingDirectory={dir}\nCapabilityBoundingSet=~"));
    host.expect_check(0, "can start");
    host.0.write("java.env", "JVMFLAGS=-Dzookeeper.sessionSecret.file=$ZOOKEEPER_HOME/site.secret");
    host.expect_check(2, " /site.secret");
    host.drop_in("d", &format!("Environment=ZOOKEEPER_HOME={dir}"));
    host.expect_check(0, "can start");
}

#[test]
fn a_path_that_only_systemd_expands_does_not_hide_the_installed_file() {
    let host = Host::new("");
    host.drop_in("c", "ExecStart=\nExecStart=/usr/bin/oxkeeper serve /etc/oxkeeper/${NAME}.cfg");
    host.0.write("installed/zoo.cfg", "dataDir=/installed\n");
    let run = |words: &[&OsStr]| {
        let mut command = Command::new("bwrap");
        command.args([
            "--unshare-user",
            "--ro-bind",
            "/",
            "/",
            "--dev",
            "/dev",
            "--tmpfs",
            "/etc",
            "--ro-bind",
        ]);
        command.arg(host.0.path().join("installed")).args(["/etc/oxkeeper", "--chdir", "/"]).args(words);
        command.env("SYSTEMD_UNIT_PATH", host.0.path());
        let (status, output) = process::run(command, None, Duration::from_secs(60))?;
        if status.success() { Ok(output) } else { Err(output) }
    };
    need!("a private /etc", crate::support::skip::bubblewrap());
    let output = run(&[ox::binary().as_os_str(), "check".as_ref(), "--directories".as_ref()]).unwrap();
    assert!(output.contains("/installed\n"), "{output}");
}
