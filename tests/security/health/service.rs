//! Tests that root's `check` and `doctor` judge a configuration as the service.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{can_authenticate, run};
use crate::login::site::{Site, start};
use crate::need;
use crate::support::platform::NOBODY;
use crate::support::skip::root;
use crate::support::wait::eventually;
use crate::support::{Kind, ox};

fn sh(directory: &Path, script: &str) {
    let mut shell = Command::new("sh");
    shell.current_dir(directory).args(["-ec", script]);
    assert_eq!(run(shell), (0, String::new()), "{script}");
}

/// Returns the rest of the first line of `output` that contains `prefix`.
fn after<'a>(output: &'a str, prefix: &str) -> &'a str {
    let (_, rest) = output.split_once(prefix).unwrap_or_else(|| panic!("no {prefix:?} in\n{output}"));
    rest.lines().next().unwrap().trim_end_matches(')')
}

#[test]
fn the_server_can_read_its_keytab_after_each_remedy() {
    need!("remedies for permissions", root());
    let site = need!("remedies for permissions", Site::new("ZK.TEST", &["alice"]));
    let spec = site.spec();
    let server = start(Kind::Oxkeeper, &spec);
    let tool = |words: &[&str]| {
        let mut command = ox::command(words);
        command.arg("--config").arg(server.config()).args(&spec.flags).envs(site.realm.env());
        run(command)
    };
    let keytab = site.keytab().display();
    for (owner, group, mode, verdict) in
        [(0, NOBODY, 600, 2), (0, 0, 600, 2), (0, 0, 644, 0), (NOBODY, 0, 644, 0)]
    {
        sh(server.home(), &format!("chown {owner}:{group} {keytab}; chmod {mode} {keytab}"));
        let (code, report) = tool(&["check"]);
        assert_eq!(code, verdict, "{report}");
        let remedy = after(&report, "(run ");
        assert_eq!(after(&tool(&["doctor", "keytab"]).1, "remedy: run "), remedy);
        let is_affected =
            || ["keytab_rejected", "secrets_exposed"].iter().any(|kind| server.ask("hlth").contains(kind));
        eventually("the server notices", is_affected);
        sh(server.home(), remedy);
        eventually(remedy, || !is_affected());
        let (code, diagnosis) = tool(&["doctor", "keytab"]);
        assert_eq!(code, 0, "{diagnosis}");
        assert!(can_authenticate(&site, &server));
    }
}

#[test]
fn check_applies_the_user_the_sandbox_and_the_file_of_the_unit() {
    need!("check as a unit", root());
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let dir = home.display();
    sh(
        home,
        &format!("chmod 755 .; mkdir data oxkeeper.service.d; chown {NOBODY} data; ln -s zoo.cfg link.cfg"),
    );
    let zoo =
        format!("dataDir={dir}/data\ndataLogDir={dir}/log\nclientPort=0\nclientPortAddress=127.0.0.1\n");
    fs::write(home.join("zoo.cfg"), zoo).unwrap();
    let packaged = concat!(env!("CARGO_MANIFEST_DIR"), "/systemd/oxkeeper.service");
    fs::copy(packaged, home.join("oxkeeper.service")).unwrap();
    let drop_in = |name: &str, lines: &str| {
        fs::write(home.join(format!("oxkeeper.service.d/{name}.conf")), format!("[Service]\n{lines}\n"))
            .unwrap();
    };
    let check = |more: &[&str], expected: i32| {
        let mut command = ox::command(&["check"]);
        command.arg(home.join("link.cfg")).args(more).env("SYSTEMD_UNIT_PATH", home);
        let (code, report) = run(command);
        assert_eq!(code, expected, "{report}");
        report
    };
    drop_in(
        "command",
        &format!("ExecStart=\nExecStart=/usr/bin/oxkeeper serve --log-level info {dir}/zoo.cfg"),
    );
    drop_in("site", &format!("User={NOBODY}\nGroup={NOBODY}\nPrivateTmp=no\nReadWritePaths={dir}/data"));
    check(&["--current-user"], 0);
    sh(home, after(&check(&[], 2), "(run "));
    drop_in("log", after(&check(&[], 2), "`systemctl edit oxkeeper.service`: "));
    check(&[], 0);
    for damage in ["mkdir log/version-2", "chmod 600 zoo.cfg", "chmod 700 ."] {
        sh(home, damage);
        sh(home, after(&check(&[], 2), "(run "));
        check(&[], 0);
    }
    sh(home, "sed -i s/^clientPort=0/clientPort=00/ link.cfg");
    assert!(check(&[], 0).contains(&format!("oxkeeper.service does not read this file, but {dir}/zoo.cfg")));
    assert!(check(&["--unit", "oxkeeper"], 0).contains("in the sandbox of oxkeeper.service"));
}
