//! Parses the container's member list and determines which member the container is.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::layout::ImageFlavor;
use super::report::{ContainerError, ContainerWarning};
use super::variables::ContainerEnv;
use crate::config::finding::clip;
use crate::config::sources::FLAG_VARIABLES;

const DEFAULT_CLIENT_PORT: &str = "2181";

/// Returns the `zoo.cfg` lines for the members and the client port.
///
/// `ZOO_SERVERS` has two formats. The official image copies each word into `zoo.cfg` as a line, whatever its
/// key. The Bitnami image expects a list of `host:port:port[:role][::id]`, and runs a standalone server if
/// the list has only one entry.
pub(crate) fn server_lines(
    variables: &ContainerEnv,
    image: ImageFlavor,
) -> Result<Vec<String>, ContainerError> {
    let list = variables.list("ZOO_SERVERS")?;
    if list.contains('=') || list.starts_with("server.") {
        return Ok(list.split_whitespace().map(str::to_owned).collect());
    }
    let port = variables.text("ZOO_PORT_NUMBER")?.unwrap_or_else(|| DEFAULT_CLIENT_PORT.to_owned());
    // The images after 3.4 ignore this variable, and nothing here shows which image the container replaces.
    if port_of_3_4(variables).is_some_and(|other| other != port) {
        variables.warn(ContainerWarning::PortNotApplied);
    }
    let is_separator = |c: char| c == ';' || c == ',' || c.is_whitespace();
    let entries: Vec<&str> = list.split(is_separator).filter(|entry| !entry.is_empty()).collect();
    if entries.len() < 2 {
        return Ok(match image {
            ImageFlavor::Official => vec![format!("server.1=localhost:2888:3888;{port}")],
            ImageFlavor::Bitnami => vec![format!("clientPort={port}")],
        });
    }
    let mut servers = BTreeMap::new();
    for (position, entry) in (1..).zip(entries) {
        // A `::` inside an IPv6 address is not mistaken for `::id`, because it is followed by the ports and
        // never by just a number.
        let with_id = entry.rsplit_once("::").and_then(|(address, id)| Some((address, id.parse().ok()?)));
        let (address, id) = with_id.unwrap_or((entry, position));
        if address.matches(':').count() < 2 {
            return Err(ContainerError::BadServer { entry: clip(entry) });
        }
        if servers.insert(id, address).is_some() {
            return Err(ContainerError::DuplicateServer { id });
        }
    }
    Ok(servers.iter().map(|(id, address)| format!("server.{id}={address};{port}")).collect())
}

/// Returns a `clientPort` line if nothing configures a port for clients, as with the variables for the official image
/// of ZooKeeper 3.4. A server with only a TLS port must not get a plain one.
pub(crate) fn missing_client_port(
    lines: &[String],
    variables: &ContainerEnv,
) -> Result<Option<String>, ContainerError> {
    const PORT_KEYS: [&str; 3] = ["clientPort", "secureClientPort", "dynamicConfigFile"];
    let sets_port = |line: &String| {
        let (key, value) = line.split_once(['=', ':']).unwrap_or_default();
        PORT_KEYS.contains(&key) || (key.starts_with("server.") && value.trim_end_matches(';').contains(';'))
    };
    // The server ignores this flag, but an operator who has set it does not expect a plain port.
    let has_port_flag = |name| variables.list(name).is_ok_and(|flags| flags.contains("secureClientPort="));
    if lines.iter().any(sets_port) || FLAG_VARIABLES.into_iter().any(has_port_flag) {
        return Ok(None);
    }
    let port = port_of_3_4(variables).or(variables.text("ZOO_PORT_NUMBER")?);
    Ok(Some(format!("clientPort={}", port.as_deref().unwrap_or(DEFAULT_CLIENT_PORT))))
}

/// Returns `ZOO_PORT`, unless it is the URL that Kubernetes and Docker's links set for a service named `zoo`.
fn port_of_3_4(variables: &ContainerEnv) -> Option<String> {
    variables.text("ZOO_PORT").ok()?.filter(|port| port.parse::<u16>().is_ok())
}

/// The id and host of each `server.N` line in a configuration.
pub(crate) struct MemberHosts(Vec<(u64, String)>);

impl MemberHosts {
    pub(crate) fn from_config(config: &BTreeMap<String, String>) -> Self {
        let member = |(key, address): (&String, &String)| {
            let id = key.strip_prefix("server.")?.parse().ok()?;
            let host = match address.strip_prefix('[') {
                Some(ipv6) => ipv6.split(']').next()?,
                None => address.split(':').next()?,
            };
            Some((id, normalize(host)))
        };
        MemberHosts(config.iter().filter_map(member).collect())
    }

    /// Returns this container's server id, from `ZOO_MY_ID` or `ZOO_SERVER_ID`, or else by matching
    /// `HOSTNAME` against the server lines.
    pub(crate) fn own_id(&self, variables: &ContainerEnv) -> Result<Option<u64>, ContainerError> {
        for variable in ["ZOO_MY_ID", "ZOO_SERVER_ID"] {
            let Some(value) = variables.text(variable)? else { continue };
            match value.parse() {
                Ok(id) => return Ok(Some(id)),
                Err(_) if self.is_ensemble() => {
                    return Err(ContainerError::BadServerId { variable, value: clip(&value) });
                }
                // A standalone server does not use its id, so an invalid one is ignored.
                Err(_) => {}
            }
        }
        Ok(self.find(&normalize(&variables.text("HOSTNAME")?.unwrap_or_default())))
    }

    /// Returns the id to write to a new `myid` file. Both images default to 1, and the first member of an
    /// existing deployment may rely on that.
    pub(crate) fn own_id_or_default(&self, variables: &ContainerEnv) -> Result<u64, ContainerError> {
        let id = self.own_id(variables)?;
        if id.is_none() && self.is_ensemble() {
            variables.warn(ContainerWarning::DefaultServerId);
        }
        Ok(id.unwrap_or(1))
    }

    pub(crate) fn ids(&self) -> Vec<u64> {
        self.0.iter().map(|(id, _)| *id).collect()
    }

    fn is_ensemble(&self) -> bool {
        self.0.len() > 1
    }

    /// Finds the member whose host is `own`. Either name may be short or fully qualified.
    ///
    /// The rules are tried from strictest to loosest, and the first rule with a match decides. If that rule
    /// matches several members, the result is `None`.
    fn find(&self, own: &str) -> Option<u64> {
        let extends =
            |long: &str, short: &str| long.strip_prefix(short).is_some_and(|rest| rest.starts_with('.'));
        let is_name = |host: &str| host.parse::<IpAddr>().is_err();
        let rules: [&dyn Fn(&str) -> bool; 4] = [
            &|host| host == own,
            &|host| is_name(host) && (extends(host, own) || extends(own, host)),
            &|host| is_name(host) && host.split('.').next() == own.split('.').next(),
            // Compose files often use the wildcard address in the container's own server line.
            &|host| host.parse().is_ok_and(|address: IpAddr| address.is_unspecified()),
        ];
        for rule in rules {
            let mut matching = self.0.iter().filter(|(_, host)| rule(host));
            if let Some((id, _)) = matching.next() {
                return matching.next().is_none().then_some(*id);
            }
        }
        None
    }
}

fn normalize(host: &str) -> String {
    host.trim_end_matches('.').to_ascii_lowercase()
}
