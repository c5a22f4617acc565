//! Tests how the shell takes pasted input on a terminal, and how a single command ends its session.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;

use nix::fcntl::OFlag;
use nix::pty::{grantpt, posix_openpt, ptsname_r, unlockpt};

use crate::support::dirs::Dir;
use crate::support::wait::eventually;
use crate::support::{Server, Spec, ox, ports};

fn succeeds(server: &Server, command: &[&str]) -> bool {
    ox::command(&["shell", "-server", &server.address()]).args(command).output().unwrap().status.success()
}

#[test]
fn each_pasted_line_runs_without_a_further_key() {
    let server = ox::start(&Spec::new()).unwrap();
    let home = Dir::new("paste");
    let mut keyboard =
        posix_openpt(OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK).unwrap();
    grantpt(&keyboard).and_then(|()| unlockpt(&keyboard)).unwrap();
    let name = ptsname_r(&keyboard).unwrap();
    let open =
        || File::options().read(true).write(true).custom_flags(OFlag::O_NOCTTY.bits()).open(&name).unwrap();
    let mut command = ox::command(&["shell", "-server", &server.address()]);
    command.env("TERM", "xterm").env("HOME", home.path()).stdin(open()).stdout(open()).stderr(open());
    let mut shell = command.spawn().unwrap();
    for (input, created) in [
        ("create /a\r", "/a"),
        ("create /b\rcreate /b/c\rdeleteall /a", "/b/c"),
        // Ctrl-U discards the unfinished line. The rest is a bracketed paste.
        ("\x15\x1b[200~create /a/d\raddauth digest u:hushed\rcreate /a/d/e\x1b[201~\r", "/a/d/e"),
    ] {
        keyboard.write_all(input.as_bytes()).unwrap();
        eventually(created, || succeeds(&server, &["stat", created]));
    }
    keyboard.write_all(b"get -w /a\rquit").unwrap();
    let mut screen = Vec::new();
    let mut shows_line_after = |text: &str| {
        // The read ends with `WouldBlock`.
        let _ = keyboard.read_to_end(&mut screen);
        String::from_utf8_lossy(&screen).split_once(text).is_some_and(|(_, rest)| rest.contains("quit"))
    };
    eventually("the watch is set", || {
        shows_line_after("get -w") && server.ask("mntr").contains("zk_watch_count\t1\n")
    });
    assert!(succeeds(&server, &["set", "/a", "x"]));
    eventually("the line is shown again", || shows_line_after("NodeDataChanged"));
    keyboard.write_all(b"\r").unwrap();
    assert!(shell.wait().unwrap().success());
    let history = std::fs::read_to_string(home.path().join(".oxkeeper_history")).unwrap();
    assert!(history.contains("/a/d/e") && !history.contains("hushed"), "{history}");
}

#[test]
fn a_single_command_closes_its_session_unless_it_may_own_a_znode() {
    let server =
        ox::start(&Spec::new().cfg("minSessionTimeout=600000").cfg("maxSessionTimeout=600000")).unwrap();
    assert!(succeeds(&server, &["create", "-e", "/lock"]));
    assert!(succeeds(&server, &["stat", "/lock"]));
    eventually("one session remains", || server.ask("mntr").contains("zk_global_sessions\t1\n"));
}

#[test]
fn with_a_profile_a_command_is_sent_to_the_server_that_is_up() {
    let mut server = ox::start(&Spec::new()).unwrap();
    let home = Dir::new("profile");
    let servers = format!("127.0.0.1:{},127.0.0.1:{},{}", ports::free(), ports::free(), server.address());
    let profile = home.write("profile", &format!("server={servers}\n"));
    let run = |words: &[&str]| ox::command(words).env("OXKEEPER_PROFILE", &profile).output().unwrap();
    // The servers are tried in a random order.
    for number in 0..10 {
        let done = run(&["shell", "create", "-s", "/n"]);
        let created = format!("Created /n{number:010}");
        assert!(String::from_utf8_lossy(&done.stderr).contains(&created), "{done:?}");
    }
    server.stop();
    let done = run(&["shell", "ls", "/"]);
    assert_eq!(done.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&done.stderr).contains("ConnectionLoss"), "{done:?}");
}

#[test]
fn a_command_of_the_shell_is_recognized_outside_it() {
    for (word, hint) in [("ls", "oxkeeper shell ls"), ("version", "oxkeeper --version")] {
        let done = ox::command(&[word]).output().unwrap();
        assert!(
            done.status.code() == Some(2) && String::from_utf8_lossy(&done.stderr).contains(hint),
            "{done:?}"
        );
    }
}
