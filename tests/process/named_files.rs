//! Tests what the commands say about a file that is endless, or that has a mistake which is hard to see.

use std::time::Duration;

use crate::support::dirs::Dir;
use crate::support::{Spec, ox, process};

fn run(args: &[&str]) -> (Option<i32>, String) {
    let (status, output) = process::run(ox::command(args), None, Duration::from_secs(60)).unwrap();
    (status.code(), output)
}

#[test]
fn an_endless_file_is_refused_by_its_name() {
    let server = ox::start(&Spec::new()).unwrap();
    let address = server.address();
    for args in [
        &["doctor", "jaas", "/dev/zero"][..],
        &["du", "--server", &address, "--auth-file", "/dev/zero"],
        &["du", "--server", &address, "--user", "bob", "--password-file", "/dev/zero"],
        &["shell", "-server", &address, "-client-configuration", "/dev/zero", "ls", "/"],
    ] {
        let (code, output) = run(args);
        assert!(code.is_some_and(|code| code > 0), "{args:?}: {output}");
        assert!(output.contains("/dev/zero") && output.contains("too large"), "{args:?}: {output}");
    }
}

#[test]
fn a_password_file_works_or_its_mistake_is_named() {
    let dir = Dir::new("password");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let jaas =
        dir.write("jaas.conf", &format!("Server {{ {module} required user_bob=\"pw\" user_sam=\"pw \"; }};"));
    let spec = Spec::new()
        .cfg("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .flag(&format!("-Djava.security.auth.login.config={}", jaas.display()));
    let server = ox::start(&spec).unwrap();
    for (user, text, expected) in [
        ("bob", "pw\r\n\n", "[zookeeper]"),
        ("sam", "pw \n", "[zookeeper]"),
        ("bob", "pw \n\n", "spaces or empty lines around the password"),
        ("bob", "\npw", "spaces or empty lines around the password"),
        ("bob", "\n", "contains no password"),
        ("bob", "other\n", "see the server's log"),
    ] {
        let file = dir.write("password", text).display().to_string();
        let (_, output) = run(&[
            "shell",
            "-server",
            &server.address(),
            "--user",
            user,
            "--password-file",
            &file,
            "ls",
            "/",
        ]);
        assert!(output.contains(expected), "{text:?}: {output}");
    }
}

#[test]
fn an_auth_file_may_have_blanks_and_empty_lines_around_its_line() {
    let dir = Dir::new("auth-file");
    let server = ox::start(&Spec::new()).unwrap();
    let address = server.address();
    let shell = |text: &str, command: &[&str]| {
        let file = dir.write("auth", text).display().to_string();
        run(&[&["shell", "-server", &address, "--auth-file", &file], command].concat())
    };
    assert_eq!(shell("digest:bob:pw", &["create", "/own", "x", "auth::cdrwa"]).0, Some(0));
    for (text, code) in [("digest:bob:pw \t\r\n\n", 0), ("\n digest:bob:pw\n", 0), ("digest:bob:other", 1)] {
        let (status, output) = shell(text, &["get", "/own"]);
        assert_eq!(status, Some(code), "{text:?}: {output}");
    }
}
