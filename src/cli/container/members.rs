//! The members of the ensemble, and which of them this container is.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::layout::Image;
use super::report::{SetupError, Warning};
use super::variables::Variables;
use crate::config::finding::clip;

/// The lines of zoo.cfg for the client port and the servers.
///
/// The official image copies each word of `ZOO_SERVERS` into zoo.cfg, whatever its key is. Bitnami's takes a list of
/// `host:port:port[:role][::id]`, and runs a list of one as a standalone server.
pub fn server_lines(variables: &Variables, image: Image) -> Result<Vec<String>, SetupError> {
    let list = variables.list("ZOO_SERVERS")?;
    if list.contains('=') || list.starts_with("server.") {
        return Ok(list.split_whitespace().map(str::to_owned).collect());
    }
    let port = variables.text("ZOO_PORT_NUMBER")?.unwrap_or_else(|| "2181".to_owned());
    let is_separator = |c: char| c == ';' || c == ',' || c.is_whitespace();
    let entries: Vec<&str> = list.split(is_separator).filter(|entry| !entry.is_empty()).collect();
    if entries.len() < 2 {
        return Ok(match image {
            Image::Official => vec![format!("server.1=localhost:2888:3888;{port}")],
            Image::Bitnami => vec![format!("clientPort={port}")],
        });
    }
    let mut servers = BTreeMap::new();
    for (position, entry) in (1..).zip(entries) {
        // An IPv6 address has double colons too, but they are never followed by a number alone.
        let with_id = entry.rsplit_once("::").and_then(|(address, id)| Some((address, id.parse().ok()?)));
        let (address, id) = with_id.unwrap_or((entry, position));
        if address.matches(':').count() < 2 {
            return Err(SetupError::BadServer { entry: clip(entry) });
        }
        if servers.insert(id, address).is_some() {
            return Err(SetupError::DuplicateServer { id });
        }
    }
    Ok(servers.iter().map(|(id, address)| format!("server.{id}={address};{port}")).collect())
}

/// The hosts of the `server.N` keys of a configuration.
pub struct Members(Vec<(u64, String)>);

impl Members {
    pub fn of(config: &BTreeMap<String, String>) -> Self {
        let member = |(key, address): (&String, &String)| {
            let id = key.strip_prefix("server.")?.parse().ok()?;
            let host = match address.strip_prefix('[') {
                Some(ipv6) => ipv6.split(']').next()?,
                None => address.split(':').next()?,
            };
            Some((id, normalize(host)))
        };
        Members(config.iter().filter_map(member).collect())
    }

    /// The id that the variables give this container: explicitly, or by its host name.
    pub fn own_id(&self, variables: &Variables) -> Result<Option<u64>, SetupError> {
        for variable in ["ZOO_MY_ID", "ZOO_SERVER_ID"] {
            let Some(value) = variables.text(variable)? else { continue };
            match value.parse() {
                Ok(id) => return Ok(Some(id)),
                Err(_) if self.is_ensemble() => {
                    return Err(SetupError::BadServerId { variable, value: clip(&value) });
                }
                // A standalone server does not use its id.
                Err(_) => {}
            }
        }
        Ok(self.find(&normalize(&variables.text("HOSTNAME")?.unwrap_or_default())))
    }

    /// The id for a new `myid` file. Both images default to 1, and the first member may rely on that.
    pub fn own_id_or_default(&self, variables: &Variables) -> Result<u64, SetupError> {
        let id = self.own_id(variables)?;
        if id.is_none() && self.is_ensemble() {
            variables.warn(Warning::DefaultServerId);
        }
        Ok(id.unwrap_or(1))
    }

    fn is_ensemble(&self) -> bool {
        self.0.len() > 1
    }

    /// The member that the strictest matching rule identifies. Either name may be short or fully qualified.
    fn find(&self, own: &str) -> Option<u64> {
        let extends =
            |long: &str, short: &str| long.strip_prefix(short).is_some_and(|rest| rest.starts_with('.'));
        let is_name = |host: &str| host.parse::<IpAddr>().is_err();
        let rules: [&dyn Fn(&str) -> bool; 4] = [
            &|host| host == own,
            &|host| is_name(host) && (extends(host, own) || extends(own, host)),
            &|host| is_name(host) && host.split('.').next() == own.split('.').next(),
            // Compose files often write the wildcard address in the container's own line.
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
