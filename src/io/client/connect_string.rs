//! Parses connect strings of the form `host:port,host:port/chroot`, and translates paths for the chroot.
//!
//! A *client path* is a path as the application uses it, relative to the chroot. A *server path* includes the
//! chroot.
//!
//! # Invariants
//!
//! * A parsed connect string has at least one server, and its chroot is either empty or a valid znode path.

use super::error::ClientError;
use crate::types::path;
use std::fmt;

/// The port used for a server that is listed without one.
pub const DEFAULT_PORT: u16 = 2181;

/// The address of one server in a connect string.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HostPort {
    /// The host name or IP address. An IPv6 address is stored without brackets.
    pub host: String,
    /// The server's client port.
    pub port: u16,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A parsed connect string: the servers, and the chroot that is prepended to every path of the session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConnectString {
    /// The servers, in the order in which they were listed.
    pub servers: Vec<HostPort>,
    /// The chroot, without a trailing slash. Empty if there is none.
    pub chroot: String,
}

impl ConnectString {
    /// Parses a connect string in the format that all ZooKeeper clients accept.
    pub fn parse(text: &str) -> Result<ConnectString, ClientError> {
        let (hosts, chroot) = match text.find('/') {
            Some(at) => text.split_at(at),
            None => (text, ""),
        };
        // A chroot of `/` is the same as no chroot.
        let chroot = if chroot == "/" { "" } else { chroot };
        if !chroot.is_empty() {
            path::validate(chroot)
                .map_err(|problem| ClientError::Path { path: chroot.to_owned(), problem })?;
        }
        let servers = hosts
            .split(',')
            .map(str::trim)
            .filter(|h| !h.is_empty())
            .map(parse_host_port)
            .collect::<Result<Vec<_>, _>>()?;
        if servers.is_empty() {
            return Err(invalid_connect_string(text, "does not list any server"));
        }
        Ok(ConnectString { servers, chroot: chroot.to_owned() })
    }

    /// Converts a client path to a server path by prepending the chroot.
    pub fn prepend(&self, path: &str) -> String {
        if self.chroot.is_empty() {
            return path.to_owned();
        }
        if path == "/" { self.chroot.clone() } else { format!("{}{path}", self.chroot) }
    }

    /// Converts a server path to a client path by removing the chroot. A path outside the chroot is returned
    /// unchanged.
    pub fn strip<'a>(&self, path: &'a str) -> &'a str {
        match path.strip_prefix(self.chroot.as_str()) {
            Some("") => "/",
            // The chroot must match whole components: `/apple` is not inside `/app`.
            Some(rest) if rest.starts_with('/') => rest,
            _ => path,
        }
    }
}

/// Parses one entry of the server list: `host`, `host:port`, `[ipv6]` or `[ipv6]:port`.
fn parse_host_port(text: &str) -> Result<HostPort, ClientError> {
    let (host, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, "")) => (host, None),
        Some((host, rest)) => match rest.strip_prefix(':') {
            Some(port) => (host, Some(port)),
            None => return Err(invalid_connect_string(text, "has unexpected text after ']'")),
        },
        None => match text.rsplit_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let port = match port {
        None | Some("") => DEFAULT_PORT,
        Some(p) => p.parse().map_err(|_| {
            invalid_connect_string(text, "does not have a valid port (0 to 65535) after its last ':'")
        })?,
    };
    if host.is_empty() {
        return Err(invalid_connect_string(text, "has an empty host name"));
    }
    if host.contains(|c: char| matches!(c, '[' | ']') || c.is_whitespace()) {
        return Err(invalid_connect_string(text, "has whitespace or brackets in a host name"));
    }
    Ok(HostPort { host: host.to_owned(), port })
}

/// Builds the error for an invalid connect string. `why` completes a sentence whose subject is the connect
/// string.
fn invalid_connect_string(text: &str, why: &str) -> ClientError {
    ClientError::Config(format!(
        "connect string {text:?} {why}; the expected format is host:port[,host:port...][/chroot]"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(text: &str) -> Vec<String> {
        ConnectString::parse(text).unwrap().servers.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn hosts_ports_and_chroot_are_parsed() {
        assert_eq!(servers("a"), ["a:2181"]);
        assert_eq!(servers("a:1,b, c:3"), ["a:1", "b:2181", "c:3"]);
        assert_eq!(servers("[::1]:5,[fe80::1]"), ["[::1]:5", "[fe80::1]:2181"]);
        assert_eq!(ConnectString::parse("a:1/x/y").unwrap().chroot, "/x/y");
        assert_eq!(ConnectString::parse("a:1/").unwrap().chroot, "");
        for wrong in
            ["", ",", "/x", "a:b", "a:70000", ":5", "[::1]x", "a:1/x/", "a:1/x//y", "::[a]:1", "[ h ]"]
        {
            assert!(ConnectString::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn chroot_is_prepended_and_stripped() {
        let c = ConnectString::parse("a/app").unwrap();
        for (mine, theirs) in [("/", "/app"), ("/x", "/app/x")] {
            assert_eq!(c.prepend(mine), theirs);
            assert_eq!(c.strip(theirs), mine);
        }
        assert_eq!(c.strip("/apple"), "/apple");
        let none = ConnectString::parse("a").unwrap();
        assert_eq!((none.prepend("/x").as_str(), none.strip("/x"), none.strip("/")), ("/x", "/x", "/"));
    }
}
