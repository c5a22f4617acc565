//! Builds command lines for the `oxkeeper` binary.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use super::server::{Kind, Spec};
use super::{Server, cargo, platform};

/// The binary under test: the one that Cargo built, or the program that `OXKEEPER_TEST_BINARY` names.
pub fn binary() -> &'static Path {
    static BINARY: LazyLock<PathBuf> = LazyLock::new(|| {
        std::env::var_os("OXKEEPER_TEST_BINARY").unwrap_or_else(|| cargo::paths().binary.into()).into()
    });
    &BINARY
}

/// Starts `oxkeeper serve` and waits until it is serving.
///
/// # Errors
/// If the server does not start, the error contains its log.
pub fn start(spec: &Spec) -> Result<Server, String> {
    Server::start(Kind::Oxkeeper, spec)
}

/// Returns the command `oxkeeper <args>`. A server runs as an unprivileged user, while tools run as the user
/// who runs the tests.
pub fn command(args: &[&str]) -> Command {
    let mut command = match args.first() {
        Some(&"serve") => platform::as_ordinary_user(binary()),
        _ => Command::new(binary()),
    };
    // The demo asks its user to export a profile.
    command.args(args).env_remove("OXKEEPER_PROFILE");
    command
}

/// Returns the subcommands that a help text lists under any of its headings, except `help`.
pub fn listed_commands(help: &str) -> Vec<&str> {
    let sections = help.split("\n\n").filter_map(|paragraph| paragraph.split_once('\n'));
    let lists = sections.filter(|(heading, _)| heading.to_lowercase().ends_with("commands:"));
    let names = lists
        .flat_map(|(_, list)| list.lines())
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !["", "help"].contains(name)).collect()
}

/// Returns the command `oxkeeper serve` with the flags and environment of `spec`.
pub fn serve_command(spec: &Spec, config: &Path) -> Command {
    with_settings(command(&["serve"]), spec, config)
}

/// Returns the `serve` command of an earlier release. It runs as the user who runs the tests, and without the
/// seccomp filter that simulates an old kernel, which that release may not support.
pub fn serve_command_of(binary: &Path, spec: &Spec, config: &Path) -> Command {
    let mut command = Command::new(binary);
    command.arg("serve");
    with_settings(command, spec, config)
}

fn with_settings(mut command: Command, spec: &Spec, config: &Path) -> Command {
    command.args(&spec.flags).arg(config);
    command.envs(spec.env.iter().chain(&spec.locale).map(|(name, value)| (name, value)));
    command
}
