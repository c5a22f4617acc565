//! `oxkeeper container`: what the container image runs. It sets the server up by environment variables, and knows the
//! commands of the official ZooKeeper image, which has scripts for them.
//!
//! # Invariants
//!
//! * A zoo.cfg and a myid that are there are used as they are.
//! * Files with passwords are made for this user alone, and no password is printed.

mod environment;

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use environment::{Image, Variables, jaas, my_id, zoo_cfg};

use super::configuration::ConfigArgs;
use super::serve::{self, ServeArgs};
use super::{shell, status};
use crate::config::EXIT_BAD_CONFIG;

/// Where Bitnami's image has its volume.
const BITNAMI: &str = "/bitnami/zookeeper";
/// Scripts of ZooKeeper that are links to this program in the image.
pub const SCRIPTS: [&str; 2] = ["zkServer.sh", "zkCli.sh"];
const COMMANDS: &str = "there are zkServer.sh start-foreground, zkServer.sh status and zkCli.sh, and every command of \
                        oxkeeper with --entrypoint oxkeeper";

/// Runs what a container was started with; its exit code.
pub fn run(words: &[String]) -> i32 {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        [] | ["zkServer.sh", "start-foreground"] => serve(),
        ["zkServer.sh", "status"] => status::run(&[folders().conf.join("zoo.cfg").display().to_string()]),
        ["zkCli.sh", rest @ ..] => {
            shell::run(&rest.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
        }
        ["--help" | "-h"] => {
            println!("The entry point of the image. Without a command it serves; {COMMANDS}.");
            0
        }
        other => {
            eprintln!(
                "oxkeeper container: {} is not in this image; {COMMANDS}",
                other.join(" ").escape_debug()
            );
            EXIT_BAD_CONFIG
        }
    }
}

/// Directories of the container.
struct Folders {
    image: Image,
    conf: PathBuf,
    data: PathBuf,
    data_log: Option<PathBuf>,
}

fn folders() -> Folders {
    let image = if Path::new(BITNAMI).is_dir() { Image::Bitnami } else { Image::Official };
    let given = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let (data, data_log) = match image {
        Image::Official => (PathBuf::from("/data"), Some(PathBuf::from("/datalog"))),
        Image::Bitnami => (Path::new(BITNAMI).join("data"), None),
    };
    Folders {
        image,
        conf: given("ZOO_CONF_DIR").unwrap_or_else(|| "/conf".into()),
        data: given("ZOO_DATA_DIR").unwrap_or(data),
        data_log: given("ZOO_DATA_LOG_DIR").or(data_log),
    }
}

fn serve() -> i32 {
    let folders = folders();
    match prepare(&folders) {
        Ok(config) => serve::run(&ServeArgs {
            config: ConfigArgs { config: vec![config.into()], property: Vec::new() },
            logging: None,
            log_level: std::env::var("OXKEEPER_LOG").or_else(|_| std::env::var("ZOO_LOG_LEVEL")).ok(),
            log_format: None,
            log_file: None,
            log_file_size: None,
            log_file_count: None,
            main_class: None,
        }),
        Err(why) => {
            eprintln!("oxkeeper container: {why}");
            EXIT_BAD_CONFIG
        }
    }
}

/// Makes the files that are missing; where zoo.cfg is.
fn prepare(folders: &Folders) -> Result<PathBuf, String> {
    let all: BTreeMap<String, String> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    let read = |path: &str| fs::read_to_string(path).map_err(|e| format!("{path}: {e}"));
    let variables = Variables { all: &all, read: &read };
    for folder in [Some(&folders.data), folders.data_log.as_ref()].into_iter().flatten() {
        fs::create_dir_all(folder).map_err(|e| unwritable(folder, &e))?;
    }
    let config = folders.conf.join("zoo.cfg");
    if !config.exists() {
        let mut text = format!("dataDir={}\n", folders.data.display());
        if let Some(folder) = &folders.data_log {
            text.push_str(&format!("dataLogDir={}\n", folder.display()));
        }
        if let Some(logins) = jaas(&variables)? {
            let path = folders.conf.join("zoo_jaas.conf");
            make(&path, &logins)?;
            text.push_str(&format!("java.security.auth.login.config={}\n", path.display()));
        }
        make(&config, &(text + &zoo_cfg(&variables, folders.image)?))?;
    }
    let id = folders.data.join("myid");
    if !id.exists() {
        let servers = fs::read_to_string(&config).map_err(|e| format!("{}: {e}", config.display()))?;
        make(&id, &(my_id(&variables, &servers)? + "\n"))?;
    }
    Ok(config)
}

/// Makes a file that is not there, for this user alone.
fn make(path: &Path, text: &str) -> Result<(), String> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    match file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all())) {
        Err(e) if e.kind() == ErrorKind::AlreadyExists => Ok(()),
        done => done.map_err(|e| unwritable(path, &e)),
    }
}

fn unwritable(path: &Path, why: &std::io::Error) -> String {
    let user = rustix::process::geteuid().as_raw();
    format!(
        "{}: {why}; mount a volume there that user {user} may write, or start as its owner",
        path.display()
    )
}
