//! `oxkeeper container`: the entry point of the container image. It configures the server from environment
//! variables, and accepts the commands for which the official ZooKeeper image and Bitnami's have scripts.

mod environment;
mod layout;
mod members;
mod report;
mod setup;
mod variables;

use std::path::{Path, PathBuf};

use layout::Volumes;
use report::SetupError;
use setup::{JAAS_FILE, JAAS_PROPERTY, config_directory, prepare};
use variables::Variables;

use super::configuration::ConfigArgs;
use super::serve::{self, Additions, ServeArgs};
use super::{shell, status};
use crate::config::EXIT_BAD_CONFIG;
use crate::config::jaas::parse_jaas;
use crate::config::sources::FLAG_VARIABLES;

/// Scripts of ZooKeeper that are links to this program in the image.
pub const SCRIPTS: [&str; 2] = ["zkServer.sh", "zkCli.sh"];
const COMMANDS: &str = "there are zkServer.sh start-foreground [FILE], zkServer.sh status [FILE] and zkCli.sh, and \
                        every command of oxkeeper with --entrypoint oxkeeper";

/// Runs what a container was started with; returns its exit code.
pub fn run(words: &[String]) -> i32 {
    dispatch(words, Variables::of_process()).unwrap_or_else(|error| {
        eprintln!("oxkeeper container: {error}");
        EXIT_BAD_CONFIG
    })
}

fn dispatch(words: &[String], variables: Variables) -> Result<i32, SetupError> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    // Manifests often name a script by its path in the other image.
    let script = words.first().and_then(|path| path.rsplit('/').next());
    let (directory, arguments) = match words.get(1..).unwrap_or_default() {
        ["--config", directory, rest @ ..] => (PathBuf::from(directory), rest),
        rest => (config_directory(&variables)?, rest),
    };
    match (script, arguments) {
        // run.sh is the default command of Bitnami's image.
        (None | Some("run.sh"), []) => serve(&config_file(&directory, &[]), variables),
        (Some("zkServer.sh"), ["start-foreground", file @ ..]) if file.len() < 2 => {
            serve(&config_file(&directory, file), variables)
        }
        (Some("zkServer.sh"), ["status", file @ ..]) if file.len() < 2 => {
            Ok(status::of_server(config_file(&directory, file)))
        }
        (Some("zkCli.sh"), rest) => {
            let login = client_login(&directory, &variables);
            let words: Vec<String> =
                login.into_iter().chain(rest.iter().map(|word| (*word).to_owned())).collect();
            Ok(shell::run(&words))
        }
        (Some("--help" | "-h"), []) => {
            println!("The entry point of the image. Without a command it serves; {COMMANDS}.");
            Ok(0)
        }
        _ => {
            eprintln!(
                "oxkeeper container: {} is not in this image; {COMMANDS}",
                words.join(" ").escape_debug()
            );
            Ok(EXIT_BAD_CONFIG)
        }
    }
}

/// As in `zkServer.sh`, a bare file name refers to the configuration directory.
fn config_file(directory: &Path, argument: &[&str]) -> PathBuf {
    match argument.first() {
        Some(path) if path.contains('/') => PathBuf::from(path),
        name => directory.join(name.unwrap_or(&"zoo.cfg")),
    }
}

/// The flag that makes the shell authenticate as `ZOO_CLIENT_USER`, unless the environment names another JAAS file.
fn client_login(directory: &Path, variables: &Variables) -> Option<String> {
    let names_a_file = |name| variables.list(name).is_ok_and(|flags| flags.contains(JAAS_PROPERTY));
    if ["JVMFLAGS", "CLIENT_JVMFLAGS"].into_iter().any(names_a_file) {
        return None;
    }
    let path = directory.join(JAAS_FILE);
    let jaas = parse_jaas(&std::fs::read_to_string(&path).ok()?, &|_| None).ok()?;
    jaas.section("Client").map(|_| format!("-D{JAAS_PROPERTY}={}", path.display()))
}

fn serve(config: &Path, variables: Variables) -> Result<i32, SetupError> {
    let mut additions = Additions::default();
    for name in FLAG_VARIABLES {
        additions.environment.extend(variables.flags(name)?.map(|flags| (name.to_owned(), flags)));
    }
    let log_level = match variables.raw("OXKEEPER_LOG")? {
        None => variables.raw("ZOO_LOG_LEVEL")?,
        level => level,
    };
    prepare(config, &variables, &Volumes::of_process())?;
    let jaas = setup::unnamed_jaas_file(config, &variables)?;
    let property = Vec::from_iter(jaas.map(|path| format!("{JAAS_PROPERTY}={}", path.display())));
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
