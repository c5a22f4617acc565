//! `oxkeeper container`, the entry point of the container image.
//!
//! It configures the server from environment variables. It also accepts the script commands of the official
//! ZooKeeper image and of the Bitnami image, so that existing manifests keep working.

mod environment;
mod generated;
mod layout;
mod members;
mod report;
mod setup;
mod variables;

use std::path::{Path, PathBuf};

use layout::Volumes;
use report::ContainerError;
use setup::{JAAS_FILE, JAAS_PROPERTY, config_directory, prepare};
use variables::ContainerEnv;

use super::serve::{self, ContainerOverrides, ServeArgs};
use super::{shell, status};
use crate::common::exit::ExitStatus;
use crate::common::input::read_config_file;
use crate::config::jaas::decode_jaas;
use crate::config::jaas::parse_jaas;
use crate::config::sources::FLAG_VARIABLES;
use crate::host::configuration::ConfigArgs;

/// ZooKeeper scripts that the image provides as links to this program.
pub(crate) const SCRIPTS: [&str; 2] = ["zkServer.sh", "zkCli.sh"];
const COMMANDS: &str = "the available commands are zkServer.sh start-foreground [FILE], zkServer.sh status [FILE] and \
     zkCli.sh, and any oxkeeper command can be run with --entrypoint oxkeeper";

/// Runs the command that the container was started with, and returns the exit status.
pub(crate) fn run(words: &[String]) -> ExitStatus {
    dispatch(words, ContainerEnv::of_process()).unwrap_or_else(|error| {
        eprintln!("oxkeeper container: {error}");
        ExitStatus::Usage
    })
}

fn dispatch(words: &[String], variables: ContainerEnv) -> Result<ExitStatus, ContainerError> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    // Manifests often refer to a script by its full path in the original image, so compare only the file
    // name.
    let script = words.first().and_then(|path| path.rsplit('/').next());
    let (directory, arguments) = match words.get(1..).unwrap_or_default() {
        ["--config", directory, rest @ ..] => (PathBuf::from(directory), rest),
        rest => (config_directory(&variables)?, rest),
    };
    match (script, arguments) {
        // `run.sh` is the default command of the Bitnami image.
        (None | Some("run.sh"), []) => serve(&config_file(&directory, &[]), variables),
        (Some("zkServer.sh"), ["start-foreground", file @ ..]) if file.len() < 2 => {
            serve(&config_file(&directory, file), variables)
        }
        (Some("zkServer.sh"), ["status", file @ ..]) if file.len() < 2 => {
            Ok(status::run_for_config(config_file(&directory, file)))
        }
        (Some("zkCli.sh"), rest) => {
            let login = client_jaas_flag(&directory, &variables);
            let words: Vec<String> =
                login.into_iter().chain(rest.iter().map(|word| (*word).to_owned())).collect();
            Ok(shell::run(&words))
        }
        (Some("--help" | "-h"), []) => {
            println!(
                "The entry point of the container image. Without a command it starts the server; {COMMANDS}."
            );
            Ok(ExitStatus::Success)
        }
        _ => {
            eprintln!(
                "oxkeeper container: {} is not available in this image; {COMMANDS}",
                words.join(" ").escape_debug()
            );
            Ok(ExitStatus::Usage)
        }
    }
}

/// Resolves the optional file argument. As in `zkServer.sh`, a bare file name is relative to the
/// configuration directory.
fn config_file(directory: &Path, argument: &[&str]) -> PathBuf {
    match argument.first() {
        Some(path) if path.contains('/') => PathBuf::from(path),
        name => directory.join(name.unwrap_or(&"zoo.cfg")),
    }
}

/// Returns the `-D` flag that makes the shell authenticate as `ZOO_CLIENT_USER`. Returns `None` if the JVM
/// flags already select a JAAS file, or if the container's JAAS file has no `Client` section.
fn client_jaas_flag(directory: &Path, variables: &ContainerEnv) -> Option<String> {
    let names_a_file = |name| variables.list(name).is_ok_and(|flags| flags.contains(JAAS_PROPERTY));
    if ["JVMFLAGS", "CLIENT_JVMFLAGS"].into_iter().any(names_a_file) {
        return None;
    }
    let path = directory.join(JAAS_FILE);
    let jaas = parse_jaas(&decode_jaas(&read_config_file(&path).ok()?).ok()?, &|_| None).ok()?;
    jaas.section("Client").map(|_| format!("-D{JAAS_PROPERTY}={}", path.display()))
}

/// Brings the generated files up to date and runs the server until it stops.
fn serve(config: &Path, variables: ContainerEnv) -> Result<ExitStatus, ContainerError> {
    let mut additions = ContainerOverrides::default();
    for name in FLAG_VARIABLES {
        additions.environment.extend(variables.flags(name)?.map(|flags| (name.to_owned(), flags)));
    }
    let log_level = match variables.raw("OXKEEPER_LOG")? {
        None => variables.raw("ZOO_LOG_LEVEL")?,
        level => level,
    };
    prepare(config, &variables, &Volumes::of_process())?;
    let jaas = setup::implicit_jaas_file(config, &variables)?;
    let property = Vec::from_iter(jaas.map(|path| format!("{JAAS_PROPERTY}={}", path.display())));
    additions.root_users = environment::root_users(&variables);
    // Logging is not set up yet, so the warnings are passed to the server, which logs them at startup.
    additions.warnings = variables.into_warnings().iter().map(ToString::to_string).collect();
    let args = ServeArgs {
        config: ConfigArgs { config: vec![config.into()], property },
        logging: None,
        log_level,
        log_format: None,
        log_file: None,
        log_file_size: None,
        log_file_count: None,
        main_class: None,
    };
    Ok(serve::run_with(&args, &additions))
}

#[cfg(test)]
mod tests;
