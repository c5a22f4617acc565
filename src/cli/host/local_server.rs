//! Finds the server that runs on this host, and asks it about its clients.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::configuration::OnDisk;
use crate::config::{ConfigFileReader as _, LoadRequest, load};
use crate::control::client_facts::{ClientFacts, FactsQuery};
use crate::control::reload_socket::{self, FactsError};

/// Reads a file of the operating system. Which of them exist depends on its version.
pub(crate) fn system_file(path: impl AsRef<Path>) -> String {
    fs::read(path)
        .map_or_else(|error| error.to_string(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// A running `oxkeeper serve`.
pub(crate) struct ServerProcess {
    pid: i32,
    words: Vec<String>,
}

impl ServerProcess {
    /// Finds the server that was started with `config`. Its command line selects files for a report, so only
    /// processes of root, of the current user and of the owner of the data are considered.
    pub(crate) fn find(config: &Path) -> Option<ServerProcess> {
        let directories = load(&LoadRequest::file(config), &OnDisk).directories;
        let owner = directories.and_then(|(data, _)| data.join("version-2").metadata().ok());
        let trusted = [0, rustix::process::getuid().as_raw(), owner.map_or(0, |metadata| metadata.uid())];
        fs::read_dir("/proc").ok()?.flatten().find_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let directory = entry.path();
            let status = system_file(directory.join("status"));
            let uids = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
            let uid: u32 = uids.split_whitespace().next()?.parse().ok()?;
            let command = trusted.contains(&uid).then(|| system_file(directory.join("cmdline")))?;
            let process = ServerProcess { pid, words: command.split('\0').map(str::to_owned).collect() };
            process.serves(config).then_some(process)
        })
    }

    fn serves(&self, config: &Path) -> bool {
        let mut files =
            self.words.iter().map(|word| self.file("cwd").join(word.trim_start_matches("--config=")));
        self.words.get(1).is_some_and(|word| word == "serve")
            && files.any(|file| OnDisk.is_same(&file, config))
    }

    pub(crate) fn pid(&self) -> i32 {
        self.pid
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        Path::new("/proc").join(self.pid.to_string()).join(name)
    }

    pub(crate) fn words(&self) -> &[String] {
        &self.words
    }

    /// Returns the values of the `-D` options.
    pub(crate) fn properties(&self) -> Vec<String> {
        let command = self.words.join("\0").replace("\0-D\0", "\0-D");
        command.split('\0').filter_map(|word| word.strip_prefix("-D")).map(str::to_owned).collect()
    }
}

/// Asks the server with the process id `pid` about its clients.
pub(crate) fn facts(pid: i32, query: &FactsQuery, timeout: Duration) -> Result<ClientFacts, FactsError> {
    ask(pid, reload_socket::facts(pid, query), timeout)
}

/// Waits for the answer to a `request` to the server with the process id `pid`.
pub(crate) fn ask<T>(
    pid: i32,
    request: impl Future<Output = Result<T, FactsError>>,
    timeout: Duration,
) -> Result<T, FactsError> {
    // The server closes the connection of another user, just as an earlier release closes that of every user.
    match Pid::from_raw(pid).map_or(Err(Errno::SRCH), test_kill_process) {
        Ok(()) => {}
        Err(Errno::PERM) => return Err(FactsError::NotPermitted),
        Err(_) => return Err(FactsError::NotRunning),
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let answer = runtime.block_on(async { tokio::time::timeout(timeout, request).await });
    answer.map_err(|_| FactsError::Timeout(timeout))?
}
