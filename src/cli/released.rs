//! Tests that this build offers every interface of the last release, unless the upgrade notes list its removal.
//!
//! This covers commands and their flags, configuration keys, metrics, four-letter words, paths of the admin
//! server, and exit codes.
//!
//! `tests/data/released/offered.txt` begins with the release's version, and has one line for each item. When making a
//! release, run `OXKEEPER_RECORD_RELEASE=1 cargo test --lib released` to replace the list.

use super::CommandLine;
use super::commands::shell::startup::{ShellOptions, USAGE};
use crate::admin::Command as AdminCommand;
use crate::admin::Word;
use crate::config::keys;
use crate::error::ExitCode;
use crate::server::admin::pages::Page;
use clap::{Command, CommandFactory as _};
use std::collections::BTreeSet;
use std::path::Path;

const PAGES: &[&str] = &[
    "/",
    "/console",
    "/console/sessions",
    "/console/watches",
    "/console/tree",
    "/console/usage",
    "/console/style.css",
    "/console/script.js",
];

/// Returns one line for each item that this build offers, in the format of `offered.txt`.
fn offered() -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let mut line = CommandLine::command();
    line.build();
    add_command(&line, "oxkeeper", &mut all);
    all.extend(shell_flags().map(|flag| format!("oxkeeper shell {flag}")));
    for key in keys::all() {
        let names = [("key", key.name), ("property", key.property)];
        all.extend(names.iter().filter(|(_, n)| !n.is_empty()).map(|(what, name)| format!("{what} {name}")));
    }
    all.extend(ExitCode::ALL.iter().map(|code| format!("exit {}", code.number())));
    all.extend(Word::ALL.iter().map(|word| format!("word {}", word.name())));
    for command in AdminCommand::ALL {
        let method = if command.is_post() { "POST" } else { "GET" };
        all.extend(command.names().iter().map(|name| format!("admin {method} {name}")));
    }
    all.extend(PAGES.iter().filter(|path| Page::of(path).is_some()).map(|path| format!("admin GET {path}")));
    // A test of the metrics keeps this page equal to their tables.
    let page = include_str!("../../docs/reference/metrics.md");
    for row in page.lines().filter(|line| line.starts_with("| `")) {
        // A row has the name, type, labels and description: | `zk_uptime` | gauge | | description |
        let cells: Vec<&str> = row.split(['|', '`']).map(str::trim).filter(|cell| !cell.is_empty()).collect();
        let labels = row.split('|').nth(3).map_or("", str::trim);
        all.insert(format!("metric {} {} {labels}", cells[0], cells[1]).trim_end().to_owned());
    }
    all
}

/// Adds a command to `all`, together with its flags, their possible values, its positional arguments and,
/// recursively, its subcommands.
fn add_command(command: &Command, path: &str, all: &mut BTreeSet<String>) {
    all.insert(path.to_owned());
    for argument in command.get_arguments() {
        let long = argument.get_long().into_iter().chain(argument.get_all_aliases().unwrap_or_default());
        let mut names: Vec<String> = long.map(|name| format!("--{name}")).collect();
        let short =
            argument.get_short().into_iter().chain(argument.get_all_short_aliases().unwrap_or_default());
        names.extend(short.map(|name| format!("-{name}")));
        names.extend(argument.get_index().map(|index| format!("word {index}")));
        for name in names {
            let takes = argument.get_possible_values();
            all.extend(takes.iter().map(|value| format!("{path} {name}={}", value.get_name())));
            all.insert(format!("{path} {name}"));
        }
    }
    for below in command.get_subcommands().filter(|below| below.get_name() != "help") {
        for name in [below.get_name()].into_iter().chain(below.get_all_aliases()) {
            add_command(below, &format!("{path} {name}"), all);
        }
    }
}

/// Returns the flags in the shell's help that have an effect. The shell has its own parser, which ignores
/// unknown flags.
fn shell_flags() -> impl Iterator<Item = &'static str> {
    let parse = |flag: &str| ShellOptions::parse(&[flag.to_owned(), "value".to_owned()]);
    USAGE
        .split([' ', ',', '\n'])
        .filter(move |&word| word.starts_with('-') && parse(word) != parse("--unknown"))
}

/// Returns the names in the first column of the tables "What has been removed", for the releases after `version`.
fn noted_removals<'a>(notes: &'a str, version: &str) -> BTreeSet<&'a str> {
    // The notes for `version` and earlier releases may have moved to another page.
    let later = notes.split_once(&format!("\n## Version {version}\n")).map_or(notes, |(later, _)| later);
    let sections = later.split("\n#").filter(|section| section.starts_with("## What has been removed"));
    let cells = sections.flat_map(str::lines).filter_map(|row| row.strip_prefix('|')?.split('|').next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

/// Returns whether the removal of `name` includes `item`. A name is the beginning of an item, so a command includes its
/// flags, and `metric NAME` its type and labels.
fn includes(name: &str, item: &str) -> bool {
    item.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '=']))
}

/// Returns the released items that this build no longer offers, and that have no upgrade note.
fn missing<'a>(released: &'a str, offered: &BTreeSet<String>, notes: &str) -> Vec<&'a str> {
    let mut lines = released.lines();
    let version = lines.next().and_then(|line| line.strip_prefix("# ")).expect("the version of the list");
    let mut removed = noted_removals(notes, version);
    removed.retain(|name| !offered.contains(*name));
    lines
        .filter(|item| !offered.contains(*item) && !removed.iter().any(|name| includes(name, item)))
        .collect()
}

fn list(version: &str, items: &BTreeSet<String>) -> String {
    items.iter().fold(format!("# {version}\n"), |text, item| text + item + "\n")
}

#[test]
fn everything_released_is_still_offered() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released/offered.txt");
    let released = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(released.lines().count() > 1000, "the list of released items is missing or too short");
    let offered = offered();
    let missing = missing(&released, &offered, include_str!("../../docs/upgrading.md"));
    assert!(
        missing.is_empty(),
        "users' scripts may depend on these released items; keep them, or list them in docs/upgrading.md, in the first \
         column of the table \"What has been removed\":\n{}",
        missing.join("\n")
    );
    if std::env::var_os("OXKEEPER_RECORD_RELEASE").is_some() {
        std::fs::write(&path, list(env!("CARGO_PKG_VERSION"), &offered)).expect("written");
    }
}

#[test]
fn a_removed_item_is_detected_unless_a_later_release_lists_it() {
    let all = offered();
    let released = list("1.0.0", &all);
    let table = |name: &str| format!("\n### What has been removed\n\n| `{name}` | `key dataDir` |\n");
    let notes =
        |later: &str, earlier: &str| format!("{}\n## Version 1.0.0\n{}", table(later), table(earlier));
    for gone in [
        "oxkeeper check --json",
        "oxkeeper shell --keytab",
        "key dataDir",
        "property jute.maxbuffer",
        "word ruok",
        "exit 2",
        "admin GET mntr",
    ] {
        let mut less = all.clone();
        assert!(less.remove(gone), "{gone} is offered");
        assert_eq!(missing(&released, &less, &notes("oxkeeper check", gone)), [gone]);
        assert!(missing(&released, &less, &notes(gone, "")).is_empty(), "{gone}");
    }
}
