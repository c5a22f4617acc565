//! The round trips of the commands that walk or change a tree, as a multiple of their bound.

use std::{io, panic};

use crate::results::Results;
use crate::rows::Measurement;
use crate::servers::{Kind, Programs};
use crate::support::round_trips::{count_every_command, deep_tree, mixed_tree, wide_tree};

/// Each row with its command.
const COMMANDS: [(&str, &str); 9] = [
    ("du", "du"),
    ("diff", "diff"),
    ("acl-audit", "acl audit"),
    ("acl-apply", "acl apply"),
    ("prune", "prune"),
    ("undelete", "undelete"),
    ("restore", "restore"),
    ("ls", "ls -R"),
    ("set-acl", "setAcl -R"),
];

/// Measures all rows at once, because some commands work on what others have left. A row's value is that of its
/// worst tree.
pub fn run(programs: &Programs, kind: Kind, results: &mut Results) -> io::Result<()> {
    let binary = programs.binary(kind);
    results.measure_all(COMMANDS.map(|(id, _)| id), kind, || {
        let trees = [wide_tree(), deep_tree(), mixed_tree()];
        let counts = panic::catch_unwind(|| trees.map(|tree| count_every_command(binary, tree)))
            .map_err(|_| io::Error::other("a command failed or had a wrong result"))?;
        Ok(COMMANDS.map(|(_, command)| {
            let own = counts.iter().flatten().filter(|count| count.command == command);
            let worst = own.map(|count| count.rounds as f64 / count.bound as f64).reduce(f64::max);
            Measurement::one(worst.expect("every command has run"))
        }))
    })
}
