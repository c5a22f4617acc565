//! The top-level `--help`, which groups the commands by task. On its own, clap lists all commands under one
//! heading.

use std::fmt::Write as _;

use clap::Command;

const GROUPS: &[(&str, &[&str])] = &[
    ("Setup", &["setup", "init", "check", "keys"]),
    ("Server", &["serve", "container", "reload", "trial", "status", "top", "transfer", "promote", "report"]),
    ("Data", &["shell", "du", "diff", "history", "prune"]),
    ("Security", &["acl", "doctor", "audit", "rescue"]),
    ("Backup and repair", &["backup", "restore", "undelete", "resolve", "fsck", "dump", "txnlog", "purge"]),
];

/// Returns `command` with a help template that lists its subcommands in groups.
pub(super) fn grouped(command: Command) -> Command {
    let mut sections = String::new();
    for (group, names) in GROUPS {
        let members = names.iter().filter_map(|name| command.find_subcommand(name));
        write_section(&mut sections, group, members.collect());
    }
    write_section(&mut sections, "Other", ungrouped(&command));
    command.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{sections}Options:\n{{options}}\n\n\
         Run 'oxkeeper COMMAND --help' for the options of a command, with examples.\n"
    ))
}

fn ungrouped(command: &Command) -> Vec<&Command> {
    let has_group = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    command.get_subcommands().filter(|sub| !sub.is_hide_set() && !has_group(sub.get_name())).collect()
}

fn write_section(out: &mut String, group: &str, commands: Vec<&Command>) {
    if commands.is_empty() {
        return;
    }
    let _ = writeln!(out, "{group} commands:");
    for command in commands {
        let summary = command.get_about().map(ToString::to_string).unwrap_or_default();
        let _ = writeln!(out, "  {:<10} {summary}", command.get_name());
    }
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::CommandLine;

    /// Returns the visible subcommands of `parent` at any depth, each with the command line that invokes it.
    fn descendants<'a>(parent: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
        let mut all = Vec::new();
        for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
            let path = format!("{path} {}", command.get_name());
            all.extend(descendants(command, &path));
            all.push((path, command));
        }
        all
    }

    #[test]
    fn the_command_line_is_consistent_and_every_command_has_a_group() {
        let root = CommandLine::command();
        assert_eq!(ungrouped(&root).iter().map(|command| command.get_name()).collect::<Vec<_>>(), [""; 0]);
        root.debug_assert();
    }

    #[test]
    fn every_command_has_a_short_summary_and_examples_that_parse() {
        let root = CommandLine::command();
        let mut faults = Vec::new();
        for (path, command) in descendants(&root, "oxkeeper") {
            let summary = command.get_about().map(ToString::to_string).unwrap_or_default();
            if !(1..=87).contains(&summary.len()) || summary.contains('?') {
                faults.push(format!("{path}: the summary is not one short statement"));
            }
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            let examples: Vec<&str> =
                help.lines().filter_map(|line| line.get(line.find("oxkeeper ")?..)).collect();
            if !command.has_subcommands() && (!help.contains("Examples:") || examples.is_empty()) {
                faults.push(format!("{path}: no example"));
            }
            for example in examples {
                let words = example.split_whitespace().take_while(|word| !["|", ">", "#"].contains(word));
                if let Err(error) = root.clone().try_get_matches_from(words) {
                    faults.push(format!("{example}: {error}"));
                }
            }
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }

    #[test]
    fn the_manual_lists_every_command() {
        let page =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/command-line.md"))
                .unwrap();
        for name in GROUPS.iter().flat_map(|(_, names)| names.iter()) {
            assert!(
                page.contains(&format!("\n| `{name}` |")),
                "docs/reference/command-line.md does not list {name}"
            );
        }
    }

    #[test]
    fn commands_that_connect_take_the_same_options() {
        let mut root = CommandLine::command();
        root.build();
        let all = descendants(&root, "oxkeeper");
        let options = |command: &Command| -> Vec<String> {
            command.get_arguments().filter_map(|argument| argument.get_long()).map(str::to_owned).collect()
        };
        let connecting: Vec<_> = all
            .iter()
            .filter(|(_, command)| options(command).iter().any(|name| name == "server-principal"))
            .collect();
        assert!(connecting.len() >= 10);
        for (path, command) in connecting {
            for name in ["config", "server", "tls", "tls-ca", "tls-cert", "kerberos", "keytab", "user"] {
                assert!(options(command).iter().any(|option| option == name), "{path} lacks --{name}");
            }
        }
    }
}
