//! Shell commands that concern the session or the ensemble as a whole.

use super::Shell;
use super::answer::{ShellError, ShellOutput};
use super::options::ParsedCommand;
use crate::common::input::read_config_file;
use crate::config::properties::parse_properties;
use crate::version::FULL_VERSION;

/// `addauth`: adds an identity to the session.
///
/// Like `zkCli.sh`, the command does not wait for the server's reply. If the server rejects the identity, the
/// session ends, and the next command reports that.
pub(crate) fn add_auth(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let scheme = p.arg(1).unwrap_or_default();
    let auth = p.arg(2).unwrap_or_default();
    let zk = sh.zk();
    sh.run("", zk.offer_auth(scheme, auth.as_bytes())).map(drop)
}

/// `close`: closes the session without leaving the shell.
pub(crate) fn close(sh: &mut Shell, _: &ParsedCommand) -> Result<(), ShellError> {
    let zk = sh.zk();
    sh.wait(zk.close());
    Ok(())
}

/// `version`: prints the version of the shell.
pub(crate) fn version(sh: &mut Shell, _: &ParsedCommand) -> Result<(), ShellError> {
    sh.print(ShellOutput::Line("version", format!("ZooKeeper CLI version: {FULL_VERSION}")));
    Ok(())
}

/// `whoami`: lists the identities of the session.
pub(crate) fn who_am_i(sh: &mut Shell, _: &ParsedCommand) -> Result<(), ShellError> {
    let zk = sh.zk();
    let identities = sh.run("", zk.who_am_i())?;
    sh.print(ShellOutput::Identities(identities));
    Ok(())
}

/// `reconfig`: changes the membership of the ensemble, either incrementally (`-add`, `-remove`) or by
/// replacing the whole list (`-file`, `-members`).
pub(crate) fn reconfig(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let whole = p.has("file") || p.has("members");
    let steps = p.has("add") || p.has("remove");
    if !whole && !steps {
        return Err(ShellError::bad_arguments());
    }
    let version = match p.value("v") {
        Some(text) => i64::from_str_radix(text, 16)
            .map_err(|_| ShellError::usage("-v must be followed by a long (configuration version)"))?,
        None => -1,
    };
    if whole && steps {
        return Err(ShellError::usage(
            "Can't use -file or -members together with -add or -remove (mixing incremental and non-incremental \
             modes is not allowed)",
        ));
    }
    if p.has("file") && p.has("members") {
        return Err(ShellError::usage(
            "Can't use -file and -members together (conflicting non-incremental modes)",
        ));
    }
    let lower = |name: &str| p.value(name).map(str::to_lowercase);
    let members = match p.value("file") {
        Some(file) => Some(read_members(file)?),
        None => lower("members"),
    };
    let joining = lower("add");
    let leaving = lower("remove");
    let zk = sh.zk();
    let asked = zk.reconfig(joining.as_deref(), leaving.as_deref(), members.as_deref(), version);
    let (config, stat) = sh.run("", asked)?;
    let text = String::from_utf8_lossy(config.as_deref().unwrap_or_default()).into_owned();
    sh.print(ShellOutput::Line("config", format!("Committed new configuration:\n{text}")));
    if p.has("s") {
        sh.print(ShellOutput::Stat(stat));
    }
    Ok(())
}

/// Reads a dynamic configuration file and returns its `server`, `group` and `weight` lines.
fn read_members(file: &str) -> Result<String, ShellError> {
    let wrong = |why: String| ShellError::usage(format!("Error processing {file}: {why}"));
    let bytes = read_config_file(file).map_err(|e| wrong(e.to_string()))?;
    let entries = parse_properties(&bytes).map_err(|e| wrong(e.to_string()))?;
    let mut lines = Vec::new();
    for entry in entries {
        let kind = entry.key.split('.').next().unwrap_or_default();
        match kind {
            "server" | "group" | "weight" => lines.push(format!("{}={}", entry.key, entry.value)),
            "version" => {}
            _ => return Err(wrong(format!("line {}: unrecognised parameter: {}", entry.line, entry.key))),
        }
    }
    if lines.is_empty() {
        return Err(wrong("the file does not list any servers".into()));
    }
    Ok(lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_come_from_the_server_lines_of_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("dynamic");
        let name = file.to_str().unwrap();
        std::fs::write(&file, "server.1=a:1:2;3\nserver.2=b:1:2;3\nversion=5\n").unwrap();
        assert_eq!(read_members(name).unwrap(), "server.1=a:1:2;3\nserver.2=b:1:2;3");
        std::fs::write(&file, "dataDir=/x\n").unwrap();
        assert!(read_members(name).unwrap_err().message.contains("dataDir"));
        assert!(read_members("/does/not/exist").is_err());
    }
}
