//! Extracts the shell commands from the pages of the manual.

use crate::support::repository::read;

/// The pages in which every command belongs to a step.
const PAGES: [&str; 4] = [
    "docs/guide/tutorial.md",
    "docs/guide/certificates.md",
    "docs/guide/members.md",
    "docs/reference/setup.md",
];
const BACKUP_PAGE: &str = "docs/guide/backup.md";
const PLAYBOOK_TEST: &str = "tests/packages/hosts/playbooks.sh";

/// Returns the commands in the indented block after the comment `<!-- step: NAME -->`. Each line is one
/// command.
pub fn step(name: &str) -> Vec<&'static str> {
    let marker = format!("<!-- step: {name} -->\n\n");
    let mut pages = PAGES.into_iter().chain([BACKUP_PAGE]);
    let (_, rest) = pages.find_map(|page| read(page).split_once(&marker)).expect("the manual has the step");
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
            let is_playbook = step(name)[0].starts_with("ansible-playbook ");
            let is_run = if is_playbook {
                read(PLAYBOOK_TEST).contains(&format!(" {name} "))
            } else {
                tests.contains(&format!("\"{name}\""))
            };
            assert!(is_run, "no test runs the step {name}");
            commands += step(name).len();
        }
        assert_eq!(commands, page.lines().filter(|line| line.starts_with("    ")).count());
    }
}
