//! Runs a command with a pseudo-terminal as its standard output and standard error.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::pty::{grantpt, posix_openpt, ptsname_r, unlockpt};

const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns everything that the command wrote to the terminal.
pub fn run(mut command: Command) -> String {
    let mut master = posix_openpt(OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC).expect("a terminal");
    grantpt(&master).and_then(|()| unlockpt(&master)).expect("access to the terminal");
    let name = ptsname_r(&master).expect("the terminal's name");
    let open = || File::options().write(true).custom_flags(OFlag::O_NOCTTY.bits()).open(&name).unwrap();
    let mut child = command.stdin(Stdio::null()).stdout(open()).stderr(open()).spawn().expect("a process");
    // `command` holds copies of the terminal's descriptors, and the read below ends only when the last copy
    // is closed.
    let description = format!("{command:?}");
    drop(command);

    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut output = Vec::new();
        // Linux reports the end of a terminal's output as an error.
        let _ = master.read_to_end(&mut output);
        let _ = sender.send(output);
    });
    let output = receiver.recv_timeout(TIMEOUT);
    let _ = child.kill();
    child.wait().expect("the end of the process");
    let output = output.unwrap_or_else(|_| panic!("{description} did not end"));
    String::from_utf8(output).unwrap_or_else(|_| panic!("{description} printed bytes that are not UTF-8"))
}
