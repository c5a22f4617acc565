//! `oxkeeper generate`: writes man pages and shell completions from the clap definition of the command line.
//!
//! Packages generate these files with the binary that they ship, so the files cannot be out of date.
//!
//! # Invariants
//!
//! * The output is reproducible: the same binary always writes the same bytes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::common::exit::ExitStatus;
use clap::{Args, Command, Subcommand};
use clap_complete::{Shell, generate_to};
use clap_mangen::Man;

/// Write man pages or shell completions into a directory
#[derive(Debug, Clone, Args)]
pub(crate) struct GenerateArgs {
    #[command(subcommand)]
    what: GenerateCommand,
}

#[derive(Debug, Clone, Subcommand)]
enum GenerateCommand {
    /// Write oxkeeper.1 and one man page for each command
    Man {
        /// The output directory, which must exist
        directory: PathBuf,
    },
    /// Write a completion script for bash, zsh, fish or another shell
    Completions {
        /// The shell to write completions for
        shell: Shell,
        /// The output directory, which must exist
        directory: PathBuf,
    },
}

/// Runs `oxkeeper generate` for the command line that `command` defines, and returns the exit status.
pub(crate) fn run(args: &GenerateArgs, command: Command) -> ExitStatus {
    let done = match &args.what {
        GenerateCommand::Man { directory } => write_man_pages(command, directory),
        GenerateCommand::Completions { shell, directory } => {
            generate_to(*shell, &mut without_hidden(&command), "oxkeeper", directory).map(drop)
        }
    };
    match done {
        Ok(()) => ExitStatus::Success,
        Err(e) => {
            eprintln!("oxkeeper generate: {e}; check that the directory exists and is writable");
            ExitStatus::Failure
        }
    }
}

/// The generators of completions would also offer the hidden commands.
fn without_hidden(command: &Command) -> Command {
    let visible = command.get_subcommands().filter(|part| !part.is_hide_set()).cloned();
    Command::new("oxkeeper").version(env!("CARGO_PKG_VERSION")).subcommands(visible)
}

/// Writes the main man page, and one page for each subcommand that is not hidden.
fn write_man_pages(command: Command, directory: &Path) -> io::Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    let mut command = command.disable_help_subcommand(true).version(version);
    command.build();
    write_man_page(command.clone(), directory, "oxkeeper")?;
    for part in command.get_subcommands().filter(|part| !part.is_hide_set()) {
        let name = format!("oxkeeper-{}", part.get_name());
        write_man_page(part.clone().version(version), directory, &name)?;
    }
    Ok(())
}

fn write_man_page(command: Command, directory: &Path, name: &str) -> io::Result<()> {
    // The page is named with a single word, such as `oxkeeper-check`. clap requires a `'static` string for
    // the name, so it is leaked.
    let leaked: &'static str = Box::leak(name.to_owned().into_boxed_str());
    let man = Man::new(command.name(leaked))
        .title(name)
        .section("1")
        .source(concat!("oxkeeper ", env!("CARGO_PKG_VERSION")));
    let mut text = Vec::new();
    man.render(&mut text)?;
    fs::write(directory.join(format!("{name}.1")), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completions_offer_no_hidden_command() {
        let folder = tempfile::tempdir().unwrap();
        let what = GenerateCommand::Completions { shell: Shell::Bash, directory: folder.path().to_owned() };
        let command =
            Command::new("oxkeeper").subcommands([Command::new("status"), Command::new("decide").hide(true)]);
        assert_eq!(run(&GenerateArgs { what }, command), ExitStatus::Success);
        let script = fs::read_to_string(folder.path().join("oxkeeper.bash")).unwrap();
        assert!(script.contains("status") && !script.contains("decide"));
    }
}
