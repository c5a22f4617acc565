//! `oxkeeper status` for a single server, compatible with `zkServer.sh status`.
//!
//! # Invariants
//!
//! * The output lines, the streams they go to, and the exit code (0 if the server is serving, 1 if not) match
//!   the script, because monitoring tools parse them. Problems are printed first, on standard error.
//! * The command does not create or change anything.

use super::problems;
use crate::client::{ClientError, ConnectString, HostPort};
use crate::common::exit::ExitStatus;
use crate::common::input::read_config_file;
use crate::config::flags::{JvmFlag, parse_flags};
use crate::config::myid::parse_myid;
use crate::config::properties::parse_properties;
use crate::control::problem::Impact;
use crate::ensemble::connection::probe::{ProbeFailure, Prober};
use crate::ensemble::connection::{ConnectionArgs, ConnectionConfig, Transport, read_settings};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// The address at which a server listens for clients.
#[derive(Clone, PartialEq, Eq, Debug)]
struct MemberEndpoint {
    address: String,
    port: u16,
    tls: bool,
}

#[derive(Debug, thiserror::Error)]
enum QueryError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("pass a single server to --server, or add --ensemble")]
    SeveralServers,
    #[error("However, {server} {}; {}", ProbeFailure::NotServing, next_step(*has_cause))]
    NotServing { server: HostPort, has_cause: bool },
    #[error("{0} {1}")]
    Probe(HostPort, ProbeFailure),
}

fn next_step(has_cause: bool) -> &'static str {
    if has_cause {
        "see the lines above that begin with \"problem:\""
    } else {
        "it may have no leader; see its log"
    }
}

/// How much of the output of `zkServer.sh status` is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutputStyle {
    Script,
    /// Without the lines about JMX and about the places that have no client port.
    Brief,
}

/// Queries the server given by `--server`, or otherwise the one at the client port in `config`. Returns the
/// exit code.
pub(crate) fn run(
    config: Option<&Path>,
    style: OutputStyle,
    args: &ConnectionArgs,
    properties: &[String],
    timeout: Duration,
) -> ExitStatus {
    let mode = match config.filter(|_| args.server.is_none()) {
        Some(config) => {
            let Some((target, keys)) = print_config_lookup(config, style, args) else {
                return ExitStatus::Failure;
            };
            query_configured_server(&target, config, &keys, args, properties, timeout)
        }
        None => args.resolve(config, properties).map_err(QueryError::Client).and_then(|connection| {
            let servers = connection.named_servers()?;
            match servers.as_slice() {
                [server] => query_mode(&connection, connection.transport(&servers), server, timeout),
                _ => Err(QueryError::SeveralServers),
            }
        }),
    };
    match mode {
        Ok(mode) => {
            println!("Mode: {mode}");
            ExitStatus::Success
        }
        Err(why) => {
            println!("Error contacting service. It is probably not running.");
            eprintln!("{why}");
            ExitStatus::Failure
        }
    }
}

/// Prints the lines that `zkServer.sh` prints about the configuration. Returns the client endpoint and the
/// keys of the file, or `None` if no client port was found.
fn print_config_lookup(
    config: &Path,
    style: OutputStyle,
    args: &ConnectionArgs,
) -> Option<(MemberEndpoint, BTreeMap<String, String>)> {
    match std::env::var("JMXDISABLE") {
        _ if style == OutputStyle::Brief => {}
        Ok(v) if !v.is_empty() && v != "false" => eprintln!("JMX disabled by user request"),
        _ => eprintln!("ZooKeeper JMX enabled by default"),
    }
    eprintln!("Using config: {}", config.display());
    let keys = read_properties(config);
    let mut progress = Vec::new();
    let target = find_client_endpoint(&keys, &read_properties, &mut |line| progress.push(line.to_owned()));
    if style == OutputStyle::Script || target.is_none() {
        progress.iter().for_each(|line| println!("{line}"));
    }
    let mut target = target?;
    target.tls &= !args.disables_tls();
    println!(
        "Client port found: {}. Client address: {}. Client SSL: {}.",
        target.port, target.address, target.tls
    );
    Some((target, keys))
}

/// Reads a properties file. If that fails, prints the reason on standard error and returns an empty map.
fn read_properties(path: &Path) -> BTreeMap<String, String> {
    let complain =
        |why: String| eprintln!("{}: {why}; pass a readable zoo.cfg with --config", path.display());
    let bytes = match read_config_file(path) {
        Ok(bytes) => bytes,
        Err(e) => {
            complain(e.to_string());
            return BTreeMap::new();
        }
    };
    match parse_properties(&bytes) {
        Ok(entries) => entries.into_iter().map(|e| (e.key, e.value)).collect(),
        Err(e) => {
            complain(e.to_string());
            BTreeMap::new()
        }
    }
}

/// Finds the client endpoint in the same order as `zkServer.sh`: `clientPort`, then this server's
/// `server.<myid>` line, then `secureClientPort`. The script's progress messages are passed to `say`.
fn find_client_endpoint(
    config: &BTreeMap<String, String>,
    read: &dyn Fn(&Path) -> BTreeMap<String, String>,
    say: &mut dyn FnMut(&str),
) -> Option<MemberEndpoint> {
    let text = |key: &str| config.get(key).map(String::as_str).filter(|v| !v.is_empty());
    let port = |key: &str| text(key).and_then(|v| v.parse::<u16>().ok());
    let address = |key: &str| text(key).unwrap_or("localhost").to_owned();
    if let Some(port) = port("clientPort") {
        // The script would ask localhost, although the server binds only the address in its own line.
        let is_specific =
            |own: &MemberEndpoint| !own.address.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        let own =
            text("clientPortAddress").is_none().then(|| endpoint_from_server_line(config, read, &mut |_| ()));
        let address =
            own.flatten().filter(is_specific).map_or_else(|| address("clientPortAddress"), |own| own.address);
        return Some(MemberEndpoint { address, port, tls: false });
    }
    if let Some(target) = endpoint_from_server_line(config, read, say) {
        return Some(target);
    }
    say("Client port not found. Looking for secureClientPort in the static config.");
    if let Some(port) = port("secureClientPort") {
        return Some(MemberEndpoint { address: address("secureClientPortAddress"), port, tls: true });
    }
    say("Unable to find either secure or unsecure client port in any configs. Terminating.");
    None
}

/// Returns the client endpoint from the line `server.<myid>=...;[address:]port`, which is either in the
/// static or in the dynamic configuration file.
fn endpoint_from_server_line(
    config: &BTreeMap<String, String>,
    read: &dyn Fn(&Path) -> BTreeMap<String, String>,
    say: &mut dyn FnMut(&str),
) -> Option<MemberEndpoint> {
    let file = config.get("dataDir").map(|d| Path::new(d).join("myid"));
    let id = file.and_then(|f| read_config_file(f).ok()).and_then(|bytes| parse_myid(&bytes).ok());
    let Some(id) = id else {
        say("myid could not be determined, will not able to locate clientPort in the server configs.");
        return None;
    };
    let key = format!("server.{id}");
    let client = |map: &BTreeMap<String, String>| {
        map.get(&key).and_then(|v| v.rsplit_once(';')).map(|(_, client)| client.trim().to_owned())
    };
    let mut found = client(config);
    if found.is_none() {
        say("Client port not found in static config file. Looking in dynamic config file.");
        found = config.get("dynamicConfigFile").and_then(|file| client(&read(Path::new(file))));
    }
    let Some(found) = found else {
        say("Client port not found in the server configs");
        return None;
    };
    let (address, port) = match found.rsplit_once(':') {
        Some((address, port)) => (address.trim_start_matches('[').trim_end_matches(']').to_owned(), port),
        None => {
            (config.get("clientPortAddress").map_or("localhost", String::as_str).to_owned(), found.as_str())
        }
    };
    Some(MemberEndpoint { address, port: port.parse().ok()?, tls: false })
}

/// Queries the mode of the server at `target`.
///
/// Like the script, this works even if the configuration cannot be loaded completely, for example because the
/// user is not allowed to read its JAAS file.
fn query_configured_server(
    target: &MemberEndpoint,
    config: &Path,
    keys: &BTreeMap<String, String>,
    args: &ConnectionArgs,
    properties: &[String],
    timeout: Duration,
) -> Result<String, QueryError> {
    let settings = read_settings(config).ok();
    let mut properties = [properties_of_environment(), properties.to_vec()].concat();
    // If the settings could not be loaded and the user gave no TLS properties, fall back to the raw `ssl.*`
    // keys of the file.
    if settings.is_none() && !properties.iter().any(|property| property.starts_with("zookeeper.ssl.")) {
        let of_tls = keys.iter().filter(|(key, _)| key.starts_with("ssl."));
        properties.extend(of_tls.map(|(key, value)| format!("zookeeper.{key}={value}")));
    }
    let connection = args.with_settings(settings, &properties);
    let server = HostPort { host: target.address.clone(), port: target.port };
    if !target.tls && !args.requests_tls() {
        return query_mode(&connection, Transport::Plain, &server, timeout);
    }
    // The script connects to localhost, but a member's certificate is usually valid only for the host name in
    // its `server.N` line. If the first attempt fails, retry with that name.
    let by_name = connection.settings().and_then(|_| ConnectString::parse(&connection.connect_string()).ok());
    let by_name = by_name.and_then(|list| list.servers.into_iter().next()).filter(|own| *own != server);
    query_mode(&connection, Transport::Tls, &server, timeout)
        .or_else(|why| by_name.map_or(Err(why), |own| query_mode(&connection, Transport::Tls, &own, timeout)))
}

/// Returns the `-D` properties in the environment variables from which `zkServer.sh` takes its TLS stores.
fn properties_of_environment() -> Vec<String> {
    let flags = ["CLIENT_JVMFLAGS", "JVMFLAGS"].map(|name| std::env::var(name).unwrap_or_default());
    let property = |flag| match flag {
        JvmFlag::Property { name, value } => Some(format!("{name}={value}")),
        _ => None,
    };
    flags.iter().flat_map(|text| parse_flags(text)).filter_map(property).collect()
}

/// Returns the mode that the server reports in response to `srvr`, or an error that explains why there is
/// none. Also prints the problems that make the server unhealthy.
fn query_mode(
    connection: &ConnectionConfig,
    transport: Transport,
    server: &HostPort,
    timeout: Duration,
) -> Result<String, QueryError> {
    let connector = connection.connector(transport)?;
    let prober = Prober::new(connector, timeout);
    let probe = prober.roles(std::slice::from_ref(server)).remove(0);
    let problems = problems::query(&prober, &[(server, &probe)], None).remove(0).problems;
    for problem in problems.iter().filter(|problem| problem.impact != Impact::Advisory) {
        eprintln!("problem: {}", problem.text);
    }
    match probe.trouble {
        // This follows ZooKeeper's "It is probably not running", which is wrong in this case.
        Some(ProbeFailure::NotServing) => {
            let has_cause = problems.iter().any(|problem| problem.impact != Impact::Advisory);
            Err(QueryError::NotServing { server: server.clone(), has_cause })
        }
        Some(trouble) => Err(QueryError::Probe(server.clone(), trouble)),
        None => Ok(probe.mode().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(config: &str, dynamic: &str) -> (Option<MemberEndpoint>, Vec<String>) {
        let map = |text: &str| {
            text.lines()
                .filter_map(|l| l.split_once('='))
                .map(|(k, v)| (k.to_owned(), v.to_owned()))
                .collect()
        };
        let mut said = Vec::new();
        let target =
            find_client_endpoint(&map(config), &|_| map(dynamic), &mut |line| said.push(line.to_owned()));
        (target, said)
    }

    #[test]
    fn the_client_port_is_found_where_the_script_finds_it() {
        let at = |address: &str, port, tls| Some(MemberEndpoint { address: address.into(), port, tls });
        assert_eq!(found("clientPort=2181", "").0, at("localhost", 2181, false));
        assert_eq!(found("clientPort=2181\nclientPortAddress=10.0.0.1", "").0, at("10.0.0.1", 2181, false));
        assert_eq!(found("secureClientPort=2281", "").0, at("localhost", 2281, true));
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("myid"), "2\n").unwrap();
        let data = format!("dataDir={}", dir.path().display());
        assert_eq!(
            found(&format!("{data}\nserver.2=a:1:2;10.0.0.2:2182"), "").0,
            at("10.0.0.2", 2182, false)
        );
        for (bound, asked) in [("10.0.0.2", "10.0.0.2"), ("0.0.0.0", "localhost")] {
            let config = format!("{data}\nclientPort=2182\nserver.2=a:1:2;{bound}:2182");
            assert_eq!(found(&config, "").0, at(asked, 2182, false));
        }
        let (target, said) = found(&format!("{data}\ndynamicConfigFile=x"), "server.2=a:1:2:observer;2183");
        assert_eq!(target, at("localhost", 2183, false));
        assert_eq!(said, ["Client port not found in static config file. Looking in dynamic config file."]);
    }

    #[test]
    fn a_missing_client_port_prints_the_messages_of_the_script() {
        let (target, said) = found("", "");
        assert_eq!(target, None);
        assert_eq!(said.len(), 3);
        assert!(said[2].starts_with("Unable to find either"));
    }
}
