//! Runs scripts of zkCli commands against ZooKeeper and against Oxkeeper, and compares the transcripts.
//!
//! The clients are zkCli from 3.10.0 and 3.9.6, Debian's `zkCli.sh` from 3.8.0, and zkCli from 3.4.12. Each transcript
//! is taken from a fresh server, so that both servers assign the same zxids.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::clients::transcript::{Transcript, difference};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::process;
use crate::support::skip::Missing;
use crate::support::{Kind, Server, Spec, cache, java};

/// Time limit for a script. Scripts finish within seconds, so reaching this limit means that a command hangs.
const LIMIT: Duration = Duration::from_secs(60);

/// The client that runs the script.
#[derive(Clone, Copy)]
enum Client {
    /// `org.apache.zookeeper.ZooKeeperMain` from 3.10.0.
    Main3100,
    /// `org.apache.zookeeper.ZooKeeperMain` from 3.9.6.
    Main396,
    /// Debian's `zkCli.sh` from 3.8.0, or `ZooKeeperMain` from 3.8.6 if Debian's script is not available.
    ZkCli38,
    /// `ZooKeeperMain` from 3.4.12, the oldest supported client.
    Main3412,
}

impl Client {
    fn command(self, address: &str) -> Result<Command, Missing> {
        let mut command = match self {
            Self::Main3100 => java::zkcli_plain(Kind::Java3100, address)?,
            Self::Main396 => java::zkcli_plain(Kind::Java396, address)?,
            Self::Main3412 => java::zkcli_plain(Kind::Client3412, address)?,
            Self::ZkCli38 => match cache::debian_zkcli() {
                Ok(script) => {
                    let mut command = Command::new(script);
                    command.env("CLIENT_JVMFLAGS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC");
                    command.args(["-server", address]);
                    command
                }
                Err(_) => java::zkcli_plain(Kind::Java386, address)?,
            },
        };
        command.env("LC_ALL", "C.UTF-8");
        // The 3.4 client does not have this option, and its commands wait for the connection anyway.
        if !matches!(self, Self::Main3412) {
            command.arg("-waitforconnection");
        }
        Ok(command)
    }
}

/// A server configuration with extended types enabled, so that the script can create TTL nodes.
fn plain() -> Spec {
    Spec::new().flag("-Dzookeeper.extendedTypesEnabled=true")
}

/// A server configuration that enforces quotas, allows reconfiguration, has a super user, and leaves extended
/// types disabled.
fn strict() -> Spec {
    Spec::new()
        .cfg("reconfigEnabled=true")
        .cfg("enforceQuota=true")
        .flag("-Dzookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=")
}

/// Runs a script against a fresh server and returns the transcript.
fn run_script(kind: Kind, client: Client, spec: &Spec, script: &str) -> Result<Transcript, String> {
    let server = Server::start(kind, spec)?;
    let dir = Dir::new("zkcli");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/zkcli").join(script);
    let text = fs::read_to_string(&source).map_err(|e| format!("{}: {e}", source.display()))?;
    let input = dir.write(script, &text.replace("PORT", &server.port().to_string()));
    let (status, output) = process::run(client.command(&server.address())?, Some(&input), LIMIT)?;
    if !matches!(status.code(), Some(0 | 1 | 127)) {
        return Err(format!("zkCli ended with {status}:\n{output}"));
    }
    Ok(Transcript::of_zkcli(&output, server.port()))
}

/// Runs the script against ZooKeeper and Oxkeeper and asserts that the transcripts are equal. Returns
/// ZooKeeper's transcript, or `None` if the test was skipped because ZooKeeper or the client is not
/// installed.
fn compare(client: Client, spec: &Spec, script: &str) -> Option<Transcript> {
    let control = match java::classpath(Kind::Java396).and_then(|_| client.command("127.0.0.1:1")) {
        Ok(_) => run_script(Kind::Java396, client, spec, script).expect("the control runs"),
        Err(why) => {
            crate::support::skip::not_run(&format!("zkCli transcript {script}"), &why);
            return None;
        }
    };
    let ours = run_script(crate::clients::OURS, client, spec, script).expect("the script runs");
    if let Some(difference) = control.difference(&ours) {
        panic!("{script}: {difference}");
    }
    Some(control)
}

fn contains_line(transcript: &Transcript, line: &str) -> bool {
    transcript.lines.iter().any(|l| l.contains(line))
}

#[test]
fn every_command_of_zkcli_396_prints_the_same() {
    let Some(control) = compare(Client::Main396, &plain(), "commands.txt") else { return };
    for line in ["Created /a/ttl", "Output quota for", "Sync is OK", "Insufficient permission", "Auth scheme"]
    {
        assert!(contains_line(&control, line), "the script reaches {line:?}:\n{}", control.lines.join("\n"));
    }
    assert!(control.events.len() > 20, "the script fires watches: {:?}", control.events);
}

#[test]
fn every_command_of_zkcli_310_prints_the_same() {
    let Some(control) = compare(Client::Main3100, &plain(), "commands.txt") else { return };
    assert!(contains_line(&control, "Created /a/ttl"), "{}", control.lines.join("\n"));
}

#[test]
fn every_command_of_debians_zkcli_prints_the_same() {
    compare(Client::ZkCli38, &plain(), "commands.txt");
}

#[test]
fn every_command_of_the_oldest_zkcli_prints_the_same() {
    let Some(control) = compare(Client::Main3412, &plain(), "oldest.txt") else { return };
    for line in ["Created /a/seq-0000000000", "Output quota for", "[zookeeper]"] {
        assert!(contains_line(&control, line), "the script reaches {line:?}:\n{}", control.lines.join("\n"));
    }
}

#[test]
fn enforced_quotas_denials_and_the_super_user_print_the_same() {
    let Some(control) = compare(Client::Main396, &strict(), "strict.txt") else { return };
    for line in ["Quota has exceeded", "Insufficient permission", "super"] {
        assert!(contains_line(&control, line), "the script reaches {line:?}:\n{}", control.lines.join("\n"));
    }
}

#[test]
fn one_shot_commands_print_and_exit_the_same() {
    let part = "zkCli one-shot commands";
    need!(part, java::classpath(Kind::Java396));
    let shots: [&[&str]; 5] = [
        &["ls", "/"],
        &["create", "/one", "shot"],
        &["get", "/nope"],
        &["bogus"],
        &["set", "-v", "9", "/one", "x"],
    ];
    let run = |kind: Kind| {
        let server = Server::start(kind, &plain()).expect("the server comes up");
        shots
            .iter()
            .flat_map(|args| {
                let mut command = Client::Main396.command(&server.address()).expect("checked above");
                command.args(*args);
                let (status, output) = process::run(command, None, LIMIT).expect("zkCli ends");
                let mut lines = Transcript::of_zkcli(&output, server.port()).lines;
                lines.push(format!("{args:?}: exit code {:?}", status.code()));
                lines
            })
            .collect::<Vec<_>>()
    };
    let control = run(Kind::Java396);
    let ours = run(crate::clients::OURS);
    assert_eq!(difference(&control, &ours), None, "{}", difference(&control, &ours).unwrap_or_default());
}
