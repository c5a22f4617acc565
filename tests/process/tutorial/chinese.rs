//! Checks that the Chinese page has only commands that other tests run.
//!
//! A block after `<!-- step: NAME -->` is a copy of that step of the tutorial or of the migration guide. Any other
//! block is a copy of a command in the test of the migration.

use crate::support::repository::read;

const PAGE: &str = "docs/guide/quick-start.zh-CN.md";
const MIGRATION_TEST: &str = "tests/packages/hosts/migration.sh";
const TUTORIAL: &str = "docs/guide/tutorial.md";
const MIGRATION_GUIDE: &str = "docs/guide/migration.md";

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn commands(block: &str) -> Vec<&str> {
    block.lines().take_while(|line| line.starts_with("    ")).map(str::trim).collect()
}

/// Returns the commands of an English step that a test runs. [`super::manual`] checks that this is true of every
/// step of the tutorial.
fn tested_step(marker: &str, name: &str) -> Vec<&'static str> {
    let is_migration_step = words(read(MIGRATION_TEST)).contains(&format!(" migration {name} "));
    let page = read(if is_migration_step { MIGRATION_GUIDE } else { TUTORIAL });
    let Some((_, rest)) = page.split_once(&format!("{marker}\n\n")) else {
        panic!("no test runs an English step named {name}");
    };
    commands(rest)
}

#[test]
fn every_block_is_a_copy_of_tested_commands() {
    assert!(!read(PAGE).contains("```"), "indent the commands, so that this test finds them");
    let paragraphs: Vec<&str> = read(PAGE).split("\n\n").collect();
    let mut checked = 0;
    for (before, block) in paragraphs.iter().zip(&paragraphs[1..]) {
        let copied = commands(block);
        if let Some(name) = before.strip_prefix("<!-- step: ").and_then(|rest| rest.strip_suffix(" -->")) {
            assert_eq!(copied, tested_step(before, name), "the step {name} differs from the English one");
        } else if !copied.is_empty() {
            // The test of the migration passes its commands in single quotes.
            let command = format!("{}'", words(block));
            assert!(words(read(MIGRATION_TEST)).contains(&command), "no test runs this command:\n{block}");
        }
        checked += copied.len();
    }
    assert_eq!(checked, read(PAGE).lines().filter(|line| line.starts_with("    ")).count());
}

#[test]
fn every_oxkeeper_command_in_the_text_is_in_an_english_page() {
    let spans = read(PAGE).split('`').skip(1).step_by(2);
    for command in spans.filter(|span| span.starts_with("oxkeeper ")) {
        let mut english = read(TUTORIAL).lines().chain(read(MIGRATION_GUIDE).lines());
        assert!(english.any(|line| line.trim() == command), "{command}");
    }
}
