//! Builds the names and contents of the files that a reconfiguration writes: the dynamic configuration file,
//! and a zoo.cfg that points to it. The caller does the writing.
//!
//! This corresponds to ZooKeeper's `QuorumPeerConfig.writeDynamicConfig` and `editStaticConfig`. A rewritten
//! zoo.cfg has the same keys and values as the one that ZooKeeper would write. Unlike ZooKeeper, Oxkeeper
//! also preserves comments, the order of the lines and doubled backslashes.

use std::path::{Path, PathBuf};

use super::properties::{BadProperties, parse_properties};
use super::quorum::{ConfiguredMember, Ensemble};

/// Returns the path of a committed configuration, for example `zoo.cfg.dynamic.100000000`.
pub fn dynamic_path(config: &Path, version: u64) -> PathBuf {
    with_suffix(config, &format!(".dynamic.{version:x}"))
}

/// Returns the path that holds a proposed configuration until it is committed: `zoo.cfg.dynamic.next`.
pub fn next_path(config: &Path) -> PathBuf {
    with_suffix(config, ".dynamic.next")
}

/// Returns the path of the backup copy of zoo.cfg. The copy is made before the server lines are moved to a
/// dynamic configuration file.
pub fn backup_path(config: &Path) -> PathBuf {
    with_suffix(config, ".bak")
}

fn with_suffix(config: &Path, suffix: &str) -> PathBuf {
    let mut name = config.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Returns the contents of a dynamic configuration file: sorted lines without a trailing newline.
///
/// Set `with_version` for a proposed configuration, whose file has a `version` line. A committed
/// configuration has its version in the file name instead.
pub fn dynamic_text(ensemble: &Ensemble, with_version: bool) -> String {
    let text = ensemble.to_string();
    let mut lines: Vec<&str> =
        text.lines().filter(|line| with_version || !line.starts_with("version")).collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// Rewrites zoo.cfg so that `dynamicConfigFile` points to `dynamic`, and removes the server, group, weight
/// and `peerType` lines.
///
/// `own` is this member's server line. The keys for the client addresses that it includes are removed as well.
///
/// # Errors
///
/// Fails if `zoo_cfg` is not a valid properties file.
pub fn static_text(
    zoo_cfg: &[u8],
    dynamic: &str,
    own: Option<&ConfiguredMember>,
) -> Result<Vec<u8>, BadProperties> {
    // Remove whole line ranges and copy all other bytes unchanged, which preserves comments and formatting.
    // An entry spans several lines if it uses backslash continuations.
    let dropped: Vec<(usize, usize)> = parse_properties(zoo_cfg)?
        .into_iter()
        .filter(|entry| is_removed(&entry.key, own))
        .map(|entry| (entry.line, entry.last_line))
        .collect();
    let gone = |number: usize| dropped.iter().any(|&(from, to)| (from..=to).contains(&number));
    let mut out = Vec::with_capacity(zoo_cfg.len() + dynamic.len() + 32);
    for (i, line) in lines(zoo_cfg).enumerate() {
        if !gone(i + 1) {
            out.extend_from_slice(line);
        }
    }
    if !matches!(out.last(), None | Some(b'\n' | b'\r')) {
        out.push(b'\n');
    }
    out.extend_from_slice(format!("dynamicConfigFile={}\n", dynamic.replace('\\', "\\\\")).as_bytes());
    Ok(out)
}

/// Returns whether `key` is removed when zoo.cfg is rewritten. Like ZooKeeper, this matches by prefix.
fn is_removed(key: &str, own: Option<&ConfiguredMember>) -> bool {
    // `server.realm` shares the prefix of the server lines, but it is a Kerberos setting and must stay.
    key != "server.realm"
        && (["server.", "group", "weight", "dynamicConfigFile", "peerType"]
            .iter()
            .any(|p| key.starts_with(p))
            || (own.is_some_and(|line| line.client.is_some()) && key.starts_with("clientPort"))
            || (own.is_some_and(|line| line.secure_client.is_some()) && key.starts_with("secureClientPort")))
}

/// Splits `bytes` into lines that include their terminators. As in a properties file, a line ends with LF, CR
/// or CRLF.
fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = bytes;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let end = rest.iter().position(|b| matches!(b, b'\n' | b'\r'));
        let end = match end {
            Some(at) if rest.get(at) == Some(&b'\r') && rest.get(at + 1) == Some(&b'\n') => at + 2,
            Some(at) => at + 1,
            None => rest.len(),
        };
        let (line, after) = rest.split_at(end);
        rest = after;
        Some(line)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edited(text: &str, own_client_port: bool) -> String {
        let own = crate::config::quorum::parse_member(if own_client_port { "h:1:2;3" } else { "h:1:2" }).ok();
        let bytes = static_text(text.as_bytes(), "/c/zoo.cfg.dynamic.5", own.as_ref()).expect("edited");
        String::from_utf8(bytes).expect("text")
    }

    #[test]
    fn file_names_match_zookeeper() {
        let cfg = Path::new("/c/zoo.cfg");
        assert_eq!(dynamic_path(cfg, 0x1_0000_0000), Path::new("/c/zoo.cfg.dynamic.100000000"));
        assert_eq!(next_path(cfg), Path::new("/c/zoo.cfg.dynamic.next"));
        assert_eq!(backup_path(cfg), Path::new("/c/zoo.cfg.bak"));
    }

    #[test]
    fn lines_of_the_dynamic_file_are_sorted_as_texts() {
        let text = "server.2=b:1:2\nserver.10=c:1:2:observer;2181\nserver.1=a:1:2\nversion=5";
        let ensemble = Ensemble::parse(text, false).expect("a configuration");
        let expected = "server.10=c:1:2:observer;0.0.0.0:2181\nserver.1=a:1:2:participant\n\
                        server.2=b:1:2:participant";
        assert_eq!(dynamic_text(&ensemble, false), expected);
        assert_eq!(dynamic_text(&ensemble, true), format!("{expected}\nversion=5"));
    }

    #[test]
    fn members_leave_zoo_cfg_and_the_rest_stays_as_it_was() {
        let text = "# mine\nclientPort=2181\r\nserver.1=a:1:2\n  server.2 = b:\\\n   1:2\npeerType=observer\n\
                    dataDir=/d\\\\e\nclientPortAddress=h\ngroup.1=1:2\nweight.1=2\n\nserver.realm=R\n\
                    dynamicConfigFile=/old";
        let kept = "# mine\nclientPort=2181\r\ndataDir=/d\\\\e\nclientPortAddress=h\n\nserver.realm=R\n\
                    dynamicConfigFile=/c/zoo.cfg.dynamic.5\n";
        assert_eq!(edited(text, false), kept);
        let without = kept.replace("clientPort=2181\r\n", "").replace("clientPortAddress=h\n", "");
        assert_eq!(edited(text, true), without);
    }

    #[test]
    fn a_last_line_without_an_end_gets_one() {
        assert_eq!(edited("a=1", false), "a=1\ndynamicConfigFile=/c/zoo.cfg.dynamic.5\n");
        assert_eq!(edited("", false), "dynamicConfigFile=/c/zoo.cfg.dynamic.5\n");
        assert_eq!(edited("server.1=a:1:2", false), "dynamicConfigFile=/c/zoo.cfg.dynamic.5\n");
    }

    #[test]
    fn a_broken_text_is_not_edited() {
        assert!(static_text(b"a=\\u12", "/d", None).is_err());
    }
}
