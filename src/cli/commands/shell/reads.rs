//! Shell commands that read from the ensemble.
//!
//! Lists of children are sorted in the same order as in `zkCli.sh`.

use super::Shell;
use super::answer::{DataFormat, ShellError, ShellOutput};
use super::options::ParsedCommand;
use super::walk::sort;
use crate::client::ClientError;
use crate::error::Code;

/// `ls`: lists the children of a znode or, with `-R`, all paths in its subtree.
pub(crate) fn ls(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    if p.has("?") {
        sh.print(ShellOutput::Line("usage", format!("usage: ls [options] path\n{}", p.help().trim_end())));
    }
    let Some(path) = p.arg(1) else {
        return Err(ShellError::bad_arguments());
    };
    let watch = p.has("w");
    if p.has("R") {
        return super::walk::depth_first(sh, path, watch, |sh, path| {
            sh.print(ShellOutput::Path(path.to_owned()));
            Ok(())
        });
    }
    let zk = sh.zk();
    let (mut names, stat) = sh.run(path, zk.children2(path, watch))?;
    sort(&mut names);
    sh.print(ShellOutput::Children(names, p.has("s").then_some(stat)));
    Ok(())
}

/// `get`: prints the data of a znode.
pub(crate) fn get(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    let (data, stat) = sh.run(path, zk.get(path, p.has("w")))?;
    let format = match (p.has("x"), p.has("b")) {
        (true, _) => DataFormat::Hex,
        (_, true) => DataFormat::Base64,
        _ => DataFormat::Plain,
    };
    sh.print(ShellOutput::Data(data.map(|d| d.to_vec()), format, p.has("s").then_some(stat)));
    Ok(())
}

/// `stat`: prints the stat of a znode.
pub(crate) fn stat(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    match sh.run(path, zk.exists(path, p.has("w")))? {
        Some(stat) => {
            sh.print(ShellOutput::Stat(stat));
            Ok(())
        }
        None => Err(ClientError::Refused { code: Code::NoNode, path: path.to_owned() }.into()),
    }
}

/// `getAcl`: prints the ACL of a znode.
pub(crate) fn get_acl(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    let (acl, stat) = sh.run(path, zk.get_acl(path))?;
    sh.print(ShellOutput::Acl(acl, p.has("s").then_some(stat)));
    Ok(())
}

/// `getAllChildrenNumber`: prints the number of descendants of a znode.
pub(crate) fn all_children_number(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    let number = sh.run(path, zk.all_children_number(path))?;
    sh.print(ShellOutput::Number("allChildrenNumber", i64::from(number)));
    Ok(())
}

/// `getEphemerals`: lists the ephemeral znodes of this session.
pub(crate) fn ephemerals(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let prefix = p.arg(1).unwrap_or("/");
    let zk = sh.zk();
    let paths = sh.run(prefix, zk.ephemerals(prefix))?;
    sh.print(ShellOutput::List("ephemerals", paths));
    Ok(())
}

/// `sync`: waits until the connected server has caught up with the leader.
pub(crate) fn sync(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let path = p.arg(1).unwrap_or_default();
    let zk = sh.zk();
    if let Some(problem) = super::messages::path_error(path) {
        return Err(ShellError::usage(problem));
    }
    let text = match sh.wait(zk.sync(path)) {
        Ok(()) => "Sync is OK".to_owned(),
        Err(e) => format!("Sync has failed. rc={}", e.code().number()),
    };
    sh.print(ShellOutput::Line("sync", text));
    Ok(())
}

/// `config`: prints the configuration of the ensemble.
pub(crate) fn config(sh: &mut Shell, p: &ParsedCommand) -> Result<(), ShellError> {
    let zk = sh.zk();
    let (data, stat) = sh.run("/zookeeper/config", zk.config(p.has("w")))?;
    let text = data.map_or_else(|| "null".to_owned(), |d| String::from_utf8_lossy(&d).into_owned());
    let shown = if p.has("c") { client_string(&text) } else { text };
    sh.print(ShellOutput::Line("config", shown));
    if p.has("s") {
        sh.print(ShellOutput::Stat(stat));
    }
    Ok(())
}

/// Extracts the version and the client addresses from a configuration, for `config -c`. An example result is
/// `100000000 a:2181,b:2181`.
fn client_string(config: &str) -> String {
    let mut version = "";
    let mut servers = Vec::new();
    for line in config.lines() {
        let Some((key, value)) = line.split_once('=') else { continue };
        if key.trim() == "version" {
            version = value.trim();
        } else if let Some((id, (_, client))) =
            key.trim().strip_prefix("server.").zip(value.trim().rsplit_once(';'))
        {
            let address = if client.contains(':') { client.to_owned() } else { format!("0.0.0.0:{client}") };
            servers.push((id.parse::<i64>().unwrap_or(i64::MAX), address));
        }
    }
    servers.sort();
    let addresses: Vec<String> = servers.into_iter().map(|(_, address)| address).collect();
    format!("{version} {}", addresses.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_becomes_a_connect_string() {
        let text =
            "server.2=b:1:2:participant;10.0.0.2:2182\nserver.1=a:1:2:participant;2181\nversion=100000000";
        assert_eq!(client_string(text), "100000000 0.0.0.0:2181,10.0.0.2:2182");
        assert_eq!(client_string(""), " ");
    }

    #[test]
    fn names_are_sorted_as_java_sorts_them() {
        let mut names: Vec<String> = ["b", "a", "B", "\u{ffee}", "\u{10000}"].map(str::to_owned).to_vec();
        sort(&mut names);
        assert_eq!(names, ["B", "a", "b", "\u{10000}", "\u{ffee}"]);
    }
}
