//! Tests the comparison of the included OpenSSL with that project's releases.

use std::process::Command;

#[test]
fn an_outdated_or_unchecked_openssl_fails_the_check() {
    let home = tempfile::tempdir().expect("a directory");
    let script = home.path().join("packaging/check-openssl.sh");
    std::fs::create_dir(home.path().join("packaging")).expect("a directory");
    std::fs::write(&script, include_str!("../../packaging/check-openssl.sh")).expect("the script");
    let lock = "name = \"openssl-src\"\nversion = \"400.1.2+4.1.9\"\n";
    std::fs::write(home.path().join("Cargo.lock"), lock).expect("the lock file");
    let git = |args: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(home.path()).args(["-c", "user.name=test", "-c", "user.email=test@example.org"]);
        assert!(git.args(args).output().expect("git").status.success(), "{args:?}");
    };
    git(&["init"]);
    git(&["commit", "--allow-empty", "--no-gpg-sign", "--message=empty"]);
    for (released, status, text) in [
        ("4.1.8", 2, "not checked"),
        ("4.1.9", 0, "is the newest release"),
        ("4.2.0-beta1", 0, "is the newest release"),
        ("4.10.0", 0, "still supports 4.1"),
        ("4.1.10", 1, "4.1.10 is out"),
    ] {
        git(&["tag", "--no-sign", &format!("openssl-{released}")]);
        let output = Command::new("bash").arg(&script).arg(home.path()).output().expect("bash");
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(status) && printed.contains(text), "{released}: {printed}");
    }
}
