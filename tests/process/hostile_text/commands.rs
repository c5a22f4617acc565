//! Runs every command of the binary and of its shell on a terminal, and checks that client text is escaped.

use std::path::Path;
use std::process::Command;

use super::Shows::{ClientText, Other};
use super::scene::{BINARY, Scene};
use super::{Findings, HOSTILE, Shows, ZNODE, terminal};
use crate::support::ox;
use crate::support::skip;

/// Command lines, in the order in which they run. See [`command`] for the placeholders.
const COMMANDS: &[(&str, Shows)] = &[
    ("acl audit --server {server} --plan @plan --owner sasl:ops", ClientText),
    ("acl audit --server {server} --json", ClientText),
    ("acl can anyone read {znode} --server {server}", ClientText),
    ("acl can sasl:ops cdrwa {znode} --server {server}", ClientText),
    ("acl can sasl:ops cdrwa {znode} --server {server} --json", ClientText),
    ("acl report --server {server}", Other),
    ("acl apply @plan --dry-run --no-admin --server {server}", ClientText),
    ("audit search --server {server} --auth-file @super", ClientText),
    ("audit search --server {server} --auth-file @super --json", ClientText),
    ("audit verify @audit.log", Other),
    ("audit znode {znode} @audit.log", ClientText),
    ("backup --data-dir {data} --to @backup", Other),
    ("backup --data-dir {data} --to -", Other),
    ("backup verify @backup", Other),
    ("check {config}", Other),
    ("diff {server} {server}/zookeeper", ClientText),
    ("diff {server} {server}/zookeeper --json", ClientText),
    ("doctor sessions --socket @rescue.sock", Other),
    ("doctor sessions --socket @rescue.sock --json", Other),
    ("du --server {server}", ClientText),
    ("du --server {server} --json", ClientText),
    ("dump log {log}", ClientText),
    ("dump log {log} --json", ClientText),
    ("dump snapshot {snapshot}", ClientText),
    ("dump snapshot {snapshot} --data", ClientText),
    ("dump snapshot {snapshot} --json", ClientText),
    ("dump snapshot {snapshot} --ncdu", ClientText),
    ("fsck {data}", Other),
    ("history {znode} --data-dir {data}", ClientText),
    ("history {znode} --data-dir {data} --json", ClientText),
    ("prune / --older-than 0s --server {server}", ClientText),
    ("prune / --older-than 0s --server {server} --json", ClientText),
    ("report --config {config} --out @report.tar.gz", Other),
    ("rescue --socket @rescue.sock --session {session}", Other),
    ("restore --from @backup --data-dir @restored", Other),
    ("restore --from @backup --subtree {znode} --to {znode}/copy --dry-run --server {server}", ClientText),
    ("status {config}", Other),
    ("top --server {server}", Other),
    ("top --path / --server {server} --auth-file @super", ClientText),
    ("top --path / --server {server} --auth-file @super --json", ClientText),
    ("trial begin {config} --baseline @baseline", Other),
    ("trial counts {config}", Other),
    ("trial counts {config} --json", Other),
    ("trial judge {config} --baseline @baseline", Other),
    ("trial move {config} --baseline @baseline", Other),
    ("txnlog {log}", ClientText),
    ("undelete {znode} --data-dir {data} --server {server}", Other),
];

/// Commands that read only the operator's own files and the state of the members.
const WITHOUT_CLIENT_TEXT: &[&str] = &[
    "doctor client",
    "doctor jaas",
    "doctor kerberos",
    "doctor keytab",
    "doctor map",
    "doctor tls",
    "init",
    "keys",
    "promote",
    "purge",
    "reload",
    "resolve",
    "setup",
    "transfer",
];

/// Commands that other tests of this module cover. The shell has its own table, and a server's only output is
/// its log.
const COVERED_ELSEWHERE: &[&str] = &["container", "serve", "shell"];

/// Shell commands. Each runs with and without `--json`.
const SHELL_COMMANDS: &[(&str, Shows)] = &[
    ("addWatch {znode}", Other),
    ("config", Other),
    ("create -s {znode}/child", ClientText),
    ("delete {znode}", ClientText),
    ("deleteall {znode}/missing", Other),
    ("get -s {znode}", ClientText),
    ("get -x {znode}", Other),
    ("getAcl {znode}", ClientText),
    ("getAllChildrenNumber {znode}", Other),
    ("getEphemerals {znode}", Other),
    ("listquota /binary", ClientText),
    ("ls /", ClientText),
    ("ls -R /", ClientText),
    ("removewatches {znode}", ClientText),
    ("set -v 99 {znode} x", ClientText),
    ("setAcl -v 99 {znode} world:anyone:r", ClientText),
    ("setquota -n 9 {znode}", Other),
    ("delquota {znode}", Other),
    ("stat {znode}", Other),
    ("sync {znode}", Other),
    ("whoami", Other),
];

/// Shell commands that print only the operator's own input or the list of members.
const SHELL_WITHOUT_CLIENT_TEXT: &[&str] =
    &["addauth", "close", "connect", "history", "printwatches", "quit", "reconfig", "redo", "version"];

/// Builds a command from a line with placeholders. `@name` stands for a file in the scene's directory.
fn command(scene: &Scene, line: &str) -> Command {
    let server = scene.server();
    let fill = |word: &str| match word {
        "{config}" => server.config().display().to_string(),
        "{data}" => server.data_dir().display().to_string(),
        "{log}" => data_files(server.data_dir(), "log.").remove(0),
        "{snapshot}" => data_files(server.data_dir(), "snapshot.").pop().expect("a snapshot"),
        "{session}" => scene.session(),
        _ => match word.strip_prefix('@') {
            Some(name) => scene.file(name),
            None => word.replace("{server}", &server.address()).replace("{znode}", ZNODE),
        },
    };
    let words: Vec<String> = line.split(' ').map(fill).collect();
    ox::command(&words.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Returns the server's data files whose names start with `prefix`, oldest first.
fn data_files(data_dir: &Path, prefix: &str) -> Vec<String> {
    let files = std::fs::read_dir(data_dir.join("version-2")).unwrap().flatten();
    let mut by_zxid: Vec<_> = files
        .filter_map(|file| {
            let zxid = u64::from_str_radix(file.file_name().to_str()?.strip_prefix(prefix)?, 16).ok()?;
            Some((zxid, file.path().display().to_string()))
        })
        .collect();
    by_zxid.sort();
    by_zxid.into_iter().map(|(_, path)| path).collect()
}

fn piped(mut command: Command) -> Vec<u8> {
    command.output().expect("a process").stdout
}

/// Returns the leaf commands under `parent`, according to `--help`.
fn offered_commands(parent: &[&str]) -> Vec<String> {
    let help = String::from_utf8(piped(ox::command(&[&["help"], parent].concat()))).unwrap();
    let names = ox::listed_commands(&help);
    if names.is_empty() {
        return vec![parent.join(" ")];
    }
    names.iter().flat_map(|name| offered_commands(&[parent, &[name]].concat())).collect()
}

fn has_row(table: &[(&str, Shows)], name: &str) -> bool {
    table.iter().any(|(line, _)| format!("{line} ").starts_with(&format!("{name} ")))
}

#[test]
fn in_every_command() {
    let scene = Scene::start(&[], &[]);
    scene.admin("/commands/snapshot?streaming=false");
    let mut findings = Findings::default();
    for (line, shows) in COMMANDS {
        if line.contains("@rescue.sock")
            && let Err(why) = skip::root()
        {
            skip::not_run("hostile text: the rescue socket", &why);
            continue;
        }
        let output = terminal::run(command(&scene, line));
        assert!(!output.contains("Usage:"), "{line}: {output}");
        findings.check_text(line, &output, *shows);
    }
    findings.check_table(offered_commands(&[]), |name| {
        has_row(COMMANDS, name) || WITHOUT_CLIENT_TEXT.contains(&name) || COVERED_ELSEWHERE.contains(&name)
    });
    findings.assert_none();
}

#[test]
fn in_every_shell_command() {
    let scene = Scene::start(&[], &[]);
    let mut findings = Findings::default();
    for shell in ["shell", "shell --json"] {
        for (line, shows) in SHELL_COMMANDS {
            let output = terminal::run(command(&scene, &format!("{shell} -server {{server}} {line}")));
            findings.check_text(&format!("{shell} {line}"), &output, *shows);
        }
    }
    let help = String::from_utf8(piped(command(&scene, "shell -server {server} help"))).unwrap();
    let offered = help.lines().filter_map(|line| line.strip_prefix('\t')?.split(' ').next());
    findings.check_table(offered.map(str::to_owned), |name| {
        has_row(SHELL_COMMANDS, name) || SHELL_WITHOUT_CLIENT_TEXT.contains(&name)
    });
    findings.assert_none();
}

#[test]
fn piped_data_is_unchanged_and_piped_names_are_escaped() {
    let scene = Scene::start(&[], &[]);
    let shell = |line: &str| piped(command(&scene, &format!("shell -server {{server}} {line}")));
    assert!(shell("get {znode}").ends_with(format!("\n{HOSTILE}\n").as_bytes()));
    assert!(shell("get /binary").ends_with(&[b"\n", BINARY, b"\n"].concat()));
    for line in ["dump log {log}", "txnlog {log}"] {
        let output = String::from_utf8(piped(command(&scene, line))).unwrap();
        let set_data = format!("setData /n\\u2028FORGED\\u202e<script>\",{HOSTILE},1\n");
        assert!(output.contains(&set_data), "{line}: {output:?}");
    }

    let mut findings = Findings::default();
    for line in ["getAcl {znode}", "ls -R /"] {
        findings.check_text(line, &String::from_utf8(shell(line)).unwrap(), ClientText);
    }
    findings.assert_none();

    let json =
        String::from_utf8(piped(command(&scene, "shell --json -server {server} get {znode}"))).unwrap();
    let answer: serde_json::Value = serde_json::from_str(json.lines().last().unwrap()).unwrap();
    assert_eq!(answer["data"], HOSTILE);
}
