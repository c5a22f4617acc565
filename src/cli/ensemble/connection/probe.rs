//! Queries the state of running servers with four-letter words.
//!
//! Only `srvr` is required, because ZooKeeper and Oxkeeper always allow it. `conf` and `mntr` add detail if
//! they are in the server's whitelist.
//!
//! # Invariants
//!
//! * All servers are queried in parallel, so the total time does not grow with the number of unresponsive
//!   servers.
//! * Text received from a server is escaped and truncated.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use serde::{Serialize, Serializer};

use super::ConnectionConfig;
use crate::client::{ClientError, Connector, HostPort, four_letter_word_via, parse_pairs, sanitize};
use crate::config::quorum::Ensemble;
use crate::config::{ConfigLocation, Findings};
use crate::error::Code;
use crate::types::Zxid;

/// The errors of a connection that the server has accepted and then closed.
pub(crate) const CLOSED: [ErrorKind; 3] =
    [ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof, ErrorKind::BrokenPipe];

/// How long a silent connection is watched. A server that refuses it does so as soon as it has accepted it.
const REFUSAL_WAIT: Duration = Duration::from_millis(300);

/// The reason why a server did not report its role.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProbeFailure {
    #[error("does not answer: {0}")]
    Unreachable(String),
    /// The server is running, but has closed the connection without a reply.
    #[error(
        "does not answer: {0}; it closes this host's connections, probably because the host has reached \
         maxClientCnxns; ask from another host"
    )]
    Closed(String),
    #[error("is running but not serving requests")]
    NotServing,
}

impl Serialize for ProbeFailure {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// One server's replies to the four-letter words.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ProbeResult {
    /// The address that was queried.
    pub server: String,
    /// The fields of the `srvr` reply by name. Empty if the server is not serving requests.
    pub srvr: BTreeMap<String, String>,
    /// The fields of the `conf` reply. Empty if the command is not in the whitelist.
    pub conf: BTreeMap<String, String>,
    /// The fields of the `mntr` reply. Empty if the command is not in the whitelist.
    pub mntr: BTreeMap<String, String>,
    /// Set if the server is unreachable or is not serving requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trouble: Option<ProbeFailure>,
    /// Whether the host refused the connection, so that nothing listens on this port.
    #[serde(skip)]
    pub is_port_closed: bool,
}

impl ProbeResult {
    /// Returns whether the server replied, even if it is not serving requests.
    pub(crate) fn has_answered(&self) -> bool {
        !matches!(self.trouble, Some(ProbeFailure::Unreachable(_) | ProbeFailure::Closed(_)))
    }

    /// Returns the `Mode` field of `srvr`, or an empty string if the server is not serving requests.
    pub(crate) fn mode(&self) -> &str {
        self.srvr.get("Mode").map_or("", String::as_str)
    }

    /// Returns the zxid of the last transaction that the server has applied.
    pub(crate) fn zxid(&self) -> Option<Zxid> {
        let digits = self.srvr.get("Zxid")?.strip_prefix("0x")?;
        i64::from_str_radix(digits, 16).ok().map(Zxid)
    }

    /// Returns the server id reported by `conf`.
    pub(crate) fn server_id(&self) -> Option<u64> {
        self.conf.get("serverId")?.parse().ok()
    }

    /// Returns a `mntr` metric, given its name without the `zk_` prefix. Any fractional part is dropped,
    /// because with the Prometheus provider even integer values are printed with one.
    pub(crate) fn metric(&self, name: &str) -> Option<u64> {
        self.mntr.get(&format!("zk_{name}"))?.split('.').next()?.parse().ok()
    }

    /// Returns the member list reported by `conf`.
    pub(crate) fn membership(&self) -> Option<Ensemble> {
        let entries = self.conf.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        read_ensemble(entries).ok().filter(|ensemble| !ensemble.members.is_empty())
    }
}

/// Sends four-letter words to several servers in parallel.
#[derive(Clone)]
pub(crate) struct Prober {
    connector: Arc<dyn Connector>,
    timeout: Duration,
}

impl Prober {
    /// Creates a prober that gives each server `timeout` to answer one four-letter word.
    pub(crate) fn new(connector: Arc<dyn Connector>, timeout: Duration) -> Prober {
        Prober { connector, timeout }
    }

    /// Sends `srvr` to each server. The results are in the same order as `servers`.
    pub(crate) fn roles(&self, servers: &[HostPort]) -> Vec<ProbeResult> {
        let answers = self.in_parallel(servers, Prober::ask_role);
        servers.iter().zip(answers).map(|(server, answer)| parse_srvr_reply(server, answer)).collect()
    }

    /// Like [`Prober::roles`], but also sends `conf` and `mntr` to the servers that are reachable.
    pub(crate) fn details(&self, servers: &[HostPort]) -> Vec<ProbeResult> {
        let mut probes = self.roles(servers);
        let (running, addresses): (Vec<&mut ProbeResult>, Vec<HostPort>) =
            probes.iter_mut().zip(servers.iter().cloned()).filter(|(probe, _)| probe.has_answered()).unzip();
        let answers = self.ask_all(&addresses, "conf").into_iter().zip(self.ask_all(&addresses, "mntr"));
        for (probe, (conf, mntr)) in running.into_iter().zip(answers) {
            // If a command is not in the whitelist, the server replies with a plain sentence, which parses as
            // an empty map.
            probe.conf = parse_pairs(&conf.unwrap_or_default(), "=");
            probe.mntr = parse_pairs(&mntr.unwrap_or_default(), "\t");
        }
        probes
    }

    /// Sends `word` to all servers in parallel. A server that has not replied by the deadline gets a
    /// `TimedOut` error.
    pub(crate) fn ask_all(&self, servers: &[HostPort], word: &'static str) -> Vec<io::Result<String>> {
        self.in_parallel(servers, move |prober, server| prober.ask(server, word))
    }

    fn ask(&self, server: &HostPort, word: &str) -> io::Result<String> {
        four_letter_word_via(&*self.connector, server, word, self.timeout)
    }

    /// Sends `srvr`. A limit on connections looks like a failed TLS handshake, or like plaintext on a TLS port,
    /// except that the server does not wait for the client's first bytes.
    fn ask_role(&self, server: &HostPort) -> io::Result<String> {
        let answer = self.ask(server, "srvr");
        let is_unclear =
            answer.as_ref().map_or_else(|error| error.kind() == ErrorKind::Other, String::is_empty);
        if is_unclear && closes_silent_connection(server) {
            Err(ErrorKind::ConnectionReset.into())
        } else {
            answer
        }
    }

    fn in_parallel(
        &self,
        servers: &[HostPort],
        ask: impl Fn(&Prober, &HostPort) -> io::Result<String> + Copy + Send + 'static,
    ) -> Vec<io::Result<String>> {
        let mut answers: Vec<io::Result<String>> =
            servers.iter().map(|_| Err(ErrorKind::TimedOut.into())).collect();
        let (sender, receiver) = mpsc::channel();
        for (index, server) in servers.iter().cloned().enumerate() {
            let prober = self.clone();
            let sender = sender.clone();
            // The thread is not joined, because it may be blocked in a DNS lookup that cannot be interrupted
            // at the deadline.
            let spawned = thread::Builder::new().name("probe".to_owned()).spawn(move || {
                let _ = sender.send((index, ask(&prober, &server)));
            });
            if let Err(error) = spawned {
                answers[index] = Err(error);
            }
        }
        // Drop the last local sender, so that the loop below ends as soon as all threads have finished.
        drop(sender);
        let deadline = Instant::now() + self.timeout;
        while let Ok((index, answer)) =
            receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            answers[index] = answer;
        }
        answers
    }
}

fn closes_silent_connection(server: &HostPort) -> bool {
    let read = |address| {
        let mut stream = TcpStream::connect_timeout(&address, REFUSAL_WAIT)?;
        stream.set_read_timeout(Some(REFUSAL_WAIT))?;
        stream.read(&mut [0])
    };
    let mut addresses = (server.host.as_str(), server.port).to_socket_addrs().into_iter().flatten();
    addresses
        .any(|address| read(address).map_or_else(|error| CLOSED.contains(&error.kind()), |bytes| bytes == 0))
}

fn parse_srvr_reply(server: &HostPort, answer: io::Result<String>) -> ProbeResult {
    let is_port_closed = answer.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused);
    let mut probe = ProbeResult { server: server.to_string(), is_port_closed, ..ProbeResult::default() };
    let unreachable = |why: &str| Some(ProbeFailure::Unreachable(why.to_owned()));
    probe.trouble = match answer {
        Err(error) if CLOSED.contains(&error.kind()) => Some(ProbeFailure::Closed(error.to_string())),
        Err(error) => unreachable(&error.to_string()),
        Ok(text) if text.contains("not currently serving") => Some(ProbeFailure::NotServing),
        Ok(text) if text.contains("Mode: ") => {
            probe.srvr = parse_pairs(&text, ": ");
            None
        }
        Ok(_) => unreachable("no reply to srvr; if this port uses TLS, pass --tls"),
    };
    probe
}

/// Reads the member list from the znode `/zookeeper/config`. Returns `None` if the znode does not exist,
/// which is the case before ZooKeeper 3.5.
///
/// # Errors
///
/// Returns a message that says why the znode could not be read or parsed.
pub(super) fn read_members(connection: &ConnectionConfig, servers: &str) -> Result<Option<Ensemble>, String> {
    let read = || -> Result<Vec<u8>, ClientError> {
        let session = connection.open_in_order(servers)?;
        let answer = session.wait(session.client().config(false));
        session.close();
        Ok(answer?.0.unwrap_or_default().to_vec())
    };
    match read() {
        Ok(bytes) => parse_members(&String::from_utf8_lossy(&bytes)).map(Some),
        Err(ClientError::Refused { code: Code::NoNode, .. }) => Ok(None),
        Err(error) => Err(format!("cannot read /zookeeper/config: {error}")),
    }
}

/// Parses the member list from the contents of `/zookeeper/config`.
///
/// # Errors
///
/// Returns a message about the first invalid line.
pub(crate) fn parse_members(text: &str) -> Result<Ensemble, String> {
    read_ensemble(text.lines().filter_map(|line| line.split_once('=')))
}

fn read_ensemble<'a>(entries: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Ensemble, String> {
    let location = ConfigLocation::whole("znode /zookeeper/config");
    let entries: Vec<(&str, &str)> = entries.collect();
    let mut findings = Findings::default();
    let ensemble =
        Ensemble::read(entries.iter().map(|(key, value)| (*key, *value, &location)), true, &mut findings);
    match findings.iter().next() {
        Some(finding) => Err(sanitize(&finding.to_string())),
        None => Ok(ensemble),
    }
}
