//! Extracts the shell commands from the pages of the manual.

use crate::support::repository::read;

const PAGES: [&str; 3] = ["docs/tutorial.md", "docs/members.md", "docs/certificates.md"];

/// Returns the commands in the indented block after the comment `<!-- step: NAME -->`. Each line is one
/// command.
pub fn step(name: &str) -> Vec<&'static str> {
    let marker = format!("<!-- step: {name} -->\n\n");
    let (_, rest) =
        PAGES.iter().find_map(|page| read(page).split_once(&marker)).expect("the manual has the step");
    let commands: Vec<_> = rest.lines().map_while(|line| line.strip_prefix("    ")).collect();
    assert!(!commands.is_empty(), "the step {name} has no commands");
    commands
}

#[test]
fn every_command_in_the_pages_belongs_to_a_step_that_a_test_names() {
    let tests =
        [include_str!("mod.rs"), include_str!("operations.rs"), include_str!("certificates.rs")].concat();
    for page in PAGES.map(read) {
        let names = page.lines().filter_map(|line| line.strip_prefix("<!-- step: ")?.strip_suffix(" -->"));
        let mut commands = 0;
        for name in names {
            assert!(tests.contains(&format!("\"{name}\"")), "no test runs the step {name}");
            commands += step(name).len();
        }
        assert_eq!(commands, page.lines().filter(|line| line.starts_with("    ")).count());
    }
}
