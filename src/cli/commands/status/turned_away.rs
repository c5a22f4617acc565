//! Words the warnings about the clients that members turn away, and asks the local member who they are.

use std::path::Path;
use std::time::Duration;

use crate::common::output::counted;
use crate::control::client_facts::FactsQuery;
use crate::control::turned_away::{Cause, NamedCount, RECENT_MINUTES, RecentCount, RefusalSummary};
use crate::ensemble::connection::read_settings;
use crate::host::local_server::{self, ServerProcess};
use crate::types::text::escape;

pub(super) fn warning(cause: Cause, recent: RecentCount) -> String {
    let (noun, why, remedy) = match cause {
        Cause::ConnectionLimit => (
            "connection",
            "from hosts that have reached maxClientCnxns",
            "restart the client that holds too many, or raise that limit",
        ),
        Cause::RequestSize => (
            "request",
            "larger than jute.maxbuffer",
            "its log names the znodes; store less, or raise that limit, on the clients first",
        ),
        Cause::Keytab => (
            "Kerberos ticket",
            "that its keytab cannot decrypt",
            "its log compares the keys; if new tickets fail too, as oxkeeper doctor client shows, renew the keytab",
        ),
        Cause::Handshake => (
            "TLS connection",
            "whose handshake has failed",
            "its log gives the reasons; unless they come from a scanner, compare the certificates and the TLS settings",
        ),
        Cause::Policy => (
            "request",
            "because of a policy or access.anonymous",
            "oxkeeper acl report lists them; unless that is intended, extend the rule",
        ),
    };
    format!(
        "in the last {RECENT_MINUTES} minutes, it has refused {} {why}, most recently {} s ago; {remedy}",
        counted(recent.count, noun),
        recent.seconds_since_last
    )
}

/// The clients that the member on this host has turned away.
#[derive(Debug, Clone)]
pub(crate) struct LocalRefusals {
    pub member: u64,
    pub summary: RefusalSummary,
}

impl LocalRefusals {
    /// Asks the server that runs with `config`, which needs no client connection. Returns `None` if there is no such
    /// server, or if it does not answer this user.
    pub(super) fn fetch(config: &Path, timeout: Duration) -> Option<LocalRefusals> {
        let quorum = read_settings(config).ok()?.quorum;
        let member = if quorum.is_distributed() { quorum.my_id? } else { 0 };
        let facts = local_server::facts(ServerProcess::find(config)?.pid(), &FactsQuery::default(), timeout);
        Some(LocalRefusals { member, summary: facts.ok()?.refusals })
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for cause in Cause::ALL {
            let Some(clients) = self.summary.causes.get(cause.name()) else { continue };
            let reason = match cause {
                Cause::ConnectionLimit => "maxClientCnxns",
                Cause::RequestSize => "jute.maxbuffer",
                Cause::Keytab => "its keytab",
                Cause::Handshake => "the TLS handshake",
                Cause::Policy => "an access rule",
            };
            let lists = [
                (format!("addresses refused because of {reason}"), &clients.addresses),
                (format!("principals refused because of {reason}"), &clients.principals),
                ("open connections of these addresses".to_owned(), &clients.holders),
            ];
            for (title, list) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
                let names: Vec<String> = list.iter().map(describe).collect();
                lines.push(format!("{title}: {}", names.join(", ")));
            }
        }
        lines
    }
}

/// A client may have chosen the name, and the playbooks search this output for codes in parentheses.
fn describe(entry: &NamedCount) -> String {
    format!("{} ({})", escape(&entry.name).replace('(', "\\u0028"), entry.count)
}
