//! Asks running servers about themselves. Only `srvr` is required, which ZooKeeper and Oxkeeper always answer; `conf`
//! and `mntr` add detail where the whitelist has them.
//!
//! # Invariants
//!
//! * All servers are asked at once, so the time taken does not grow with the number of silent ones.
//! * Text from a server is escaped and shortened.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use serde::{Serialize, Serializer};

use super::Connection;
use crate::client::{ClientError, Connector, HostPort, four_letter_word_by, pairs, plain};
use crate::config::quorum::Ensemble;
use crate::config::{Findings, Place};
use crate::error::Code;
use crate::types::Zxid;

/// Why a server reports no role.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Trouble {
    #[error("does not answer: {0}")]
    Unreachable(String),
    #[error("runs and does not serve")]
    NotServing,
}

impl Serialize for Trouble {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The answers of one server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Probe {
    /// The address that was asked.
    pub server: String,
    /// The lines of `srvr` by name; empty if the server does not serve.
    pub srvr: BTreeMap<String, String>,
    /// The lines of `conf`; empty if the word is not allowed.
    pub conf: BTreeMap<String, String>,
    /// The lines of `mntr`; empty if the word is not allowed.
    pub mntr: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Trouble>,
}

impl Probe {
    /// The `Mode` of `srvr`; empty if the server does not serve.
    pub fn mode(&self) -> &str {
        self.srvr.get("Mode").map_or("", String::as_str)
    }

    /// The last transaction that the server has applied.
    pub fn zxid(&self) -> Option<Zxid> {
        let digits = self.srvr.get("Zxid")?.strip_prefix("0x")?;
        i64::from_str_radix(digits, 16).ok().map(Zxid)
    }

    /// The server's id according to `conf`.
    pub fn server_id(&self) -> Option<u64> {
        self.conf.get("serverId")?.parse().ok()
    }

    /// A metric of `mntr`, named without the prefix `zk_`. With the Prometheus provider all values have a fraction.
    pub fn metric(&self, name: &str) -> Option<u64> {
        self.mntr.get(&format!("zk_{name}"))?.split('.').next()?.parse().ok()
    }

    /// The members according to `conf`.
    pub fn membership(&self) -> Option<Ensemble> {
        let entries = self.conf.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        read_ensemble(entries).ok().filter(|ensemble| !ensemble.members.is_empty())
    }
}

/// Sends four-letter words.
#[derive(Clone)]
pub struct Prober {
    connector: Arc<dyn Connector>,
    timeout: Duration,
}

impl Prober {
    /// `timeout` is the time that a server has for one word.
    pub fn new(connector: Arc<dyn Connector>, timeout: Duration) -> Prober {
        Prober { connector, timeout }
    }

    /// Asks each server `srvr`. The results are in the order of `servers`.
    pub fn roles(&self, servers: &[HostPort]) -> Vec<Probe> {
        let answers = self.ask_all(servers, "srvr");
        servers.iter().zip(answers).map(|(server, answer)| of_srvr(server, answer)).collect()
    }

    /// Like [`Prober::roles`], and asks the servers that answer for `conf` and `mntr` as well.
    pub fn details(&self, servers: &[HostPort]) -> Vec<Probe> {
        let mut probes = self.roles(servers);
        let (running, addresses): (Vec<&mut Probe>, Vec<HostPort>) = probes
            .iter_mut()
            .zip(servers.iter().cloned())
            .filter(|(probe, _)| !matches!(probe.trouble, Some(Trouble::Unreachable(_))))
            .unzip();
        let answers = self.ask_all(&addresses, "conf").into_iter().zip(self.ask_all(&addresses, "mntr"));
        for (probe, (conf, mntr)) in running.into_iter().zip(answers) {
            // A word that is not in the whitelist is answered with a sentence, which yields no pairs.
            probe.conf = pairs(&conf.unwrap_or_default(), "=");
            probe.mntr = pairs(&mntr.unwrap_or_default(), "\t");
        }
        probes
    }

    fn ask_all(&self, servers: &[HostPort], word: &'static str) -> Vec<io::Result<String>> {
        let mut answers: Vec<io::Result<String>> =
            servers.iter().map(|_| Err(io::ErrorKind::TimedOut.into())).collect();
        let (sender, receiver) = mpsc::channel();
        for (index, server) in servers.iter().cloned().enumerate() {
            let prober = self.clone();
            let sender = sender.clone();
            // The thread is not joined, because a name lookup cannot be interrupted at the deadline.
            let spawned = thread::Builder::new().name("probe".to_owned()).spawn(move || {
                let answer = four_letter_word_by(&*prober.connector, &server, word, prober.timeout);
                let _ = sender.send((index, answer));
            });
            if let Err(error) = spawned {
                answers[index] = Err(error);
            }
        }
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

fn of_srvr(server: &HostPort, answer: io::Result<String>) -> Probe {
    let mut probe = Probe { server: server.to_string(), ..Probe::default() };
    let unreachable = |why: &str| Some(Trouble::Unreachable(why.to_owned()));
    probe.trouble = match answer {
        Err(error) => unreachable(&error.to_string()),
        Ok(text) if text.contains("not currently serving") => Some(Trouble::NotServing),
        Ok(text) if text.contains("Mode: ") => {
            probe.srvr = pairs(&text, ": ");
            None
        }
        Ok(_) => unreachable("no reply to srvr; if this port uses TLS, pass --tls"),
    };
    probe
}

/// The members according to the znode `/zookeeper/config`; `None` before ZooKeeper 3.5, which has no such znode.
///
/// # Errors
///
/// Why the znode cannot be read.
pub fn read_members(connection: &Connection, servers: &str) -> Result<Option<Ensemble>, String> {
    let read = || -> Result<Vec<u8>, ClientError> {
        let session = connection.open(servers)?;
        let answer = session.wait(session.client().config(false));
        session.close();
        Ok(answer?.0.unwrap_or_default().to_vec())
    };
    match read() {
        Ok(bytes) => parse_members(&String::from_utf8_lossy(&bytes)).map(Some),
        Err(ClientError::Refused { code: Code::NoNode, .. }) => Ok(None),
        Err(error) => Err(format!("the configuration node cannot be read: {error}")),
    }
}

/// The members in the text of `/zookeeper/config`.
///
/// # Errors
///
/// The first line that is not valid.
pub fn parse_members(text: &str) -> Result<Ensemble, String> {
    read_ensemble(text.lines().filter_map(|line| line.split_once('=')))
}

fn read_ensemble<'a>(entries: impl Iterator<Item = (&'a str, &'a str)>) -> Result<Ensemble, String> {
    let place = Place::whole("the configuration node");
    let entries: Vec<(&str, &str)> = entries.collect();
    let mut findings = Findings::default();
    let ensemble =
        Ensemble::read(entries.iter().map(|(key, value)| (*key, *value, &place)), true, &mut findings);
    match findings.iter().next() {
        Some(finding) => Err(plain(&finding.to_string())),
        None => Ok(ensemble),
    }
}
