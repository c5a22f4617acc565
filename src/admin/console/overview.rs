//! The first page: what is wrong, server, the last hour, ensemble, expiries.
//!
//! # Invariants
//!
//! * What is not known is not shown, instead of being shown as zero.

use super::action::Action;
use super::chart::chart;
use super::html::{Cell, facts, heading, note, span, table};
use crate::admin::facts::MemberFacts;
use crate::admin::status::ServerStatus;
use crate::config::quorum::MemberKind;
use crate::metrics::Gauges;
use crate::metrics::history::Point;
use crate::types::java::java_double;
use crate::types::version::FULL_VERSION;
use crate::types::{ServerId, Zxid};
use std::collections::BTreeMap;

/// How far a learner of this leader is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follows {
    /// Who.
    pub server: ServerId,
    /// The last transaction that it has acknowledged.
    pub acked: Zxid,
}

/// What another member answers to `srvr`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Told {
    /// `leader`, `follower` or `observer`.
    pub role: String,
    /// The last transaction that it shows.
    pub zxid: Zxid,
    /// Its client connections.
    pub connections: String,
    /// Its latency, in milliseconds.
    pub latency: String,
    pub version: String,
}

impl Told {
    /// Out of the answer's lines; `None` if the server serves nobody.
    pub fn read(answer: &BTreeMap<String, String>) -> Option<Told> {
        let text = |key: &str| answer.get(key).map_or("", String::as_str);
        let zxid = u64::from_str_radix(text("Zxid").strip_prefix("0x")?, 16).ok()?;
        Some(Told {
            role: text("Mode").to_owned(),
            zxid: Zxid(zxid.cast_signed()),
            connections: text("Connections").to_owned(),
            latency: text("Latency min/avg/max").replace('/', " / "),
            version: without_date(text("Zookeeper version")).to_owned(),
        })
    }
}

/// A version without the date of its build.
fn without_date(version: &str) -> &str {
    version.split([',', ' ']).next().unwrap_or_default()
}

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub what: String,
    /// What to do about it.
    pub cure: String,
}

/// Something that ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expiry {
    pub what: String,
    /// When, milliseconds from now.
    pub left_ms: i64,
}

/// Everything on the page.
#[derive(Debug)]
pub struct Overview {
    /// What is wrong.
    pub problems: Vec<Problem>,
    /// The last hour.
    pub history: Vec<Point>,
    /// Is anybody served?
    pub serving: bool,
    pub server: ServerStatus,
    pub gauges: Gauges,
    /// The member of an ensemble.
    pub member: Option<MemberFacts>,
    /// Learners of this leader that serve.
    pub followers: Vec<Follows>,
    /// What the other members say.
    pub told: BTreeMap<ServerId, Told>,
    /// What ends.
    pub expiries: Vec<Expiry>,
    /// May whoever looks hand the leadership over?
    pub operates: bool,
}

impl Overview {
    /// The page's body.
    pub fn html(&self) -> String {
        let mut body = self.of_problems();
        body.push_str(&self.of_server());
        body.push_str(&heading("The last hour"));
        body.push_str(&self.charts());
        if let Some(member) = &self.member {
            body.push_str(&heading("Ensemble"));
            body.push_str(&self.of_ensemble(member));
        }
        body.push_str(&heading("Expiries"));
        let rows: Vec<Vec<Cell>> =
            self.expiries.iter().map(|e| vec![Cell::text(&*e.what), Cell::Left(e.left_ms)]).collect();
        body.push_str(&table(&["What", "Expires"], &rows));
        body
    }

    fn of_problems(&self) -> String {
        if self.problems.is_empty() {
            return String::new();
        }
        let rows = self
            .problems
            .iter()
            .map(|problem| vec![Cell::State(false, problem.what.clone()), Cell::text(&*problem.cure)]);
        table(&["What is wrong", "What to do"], &rows.collect::<Vec<_>>())
    }

    fn charts(&self) -> String {
        let of = |value: fn(&Point) -> f64| self.history.iter().map(value).collect::<Vec<_>>();
        let charts = [
            chart("Requests", "a second", &of(|point| point.requests)),
            chart("Mean latency", "ms", &of(|point| point.latency_ms)),
            chart("Mean sync of the log", "ms", &of(|point| point.fsync_ms)),
        ];
        format!("<div class=\"charts\">\n{}</div>\n", charts.concat())
    }

    fn of_server(&self) -> String {
        let (server, gauges) = (&self.server, &self.gauges);
        let latency = format!("{} ms", self.latency());
        facts(&[
            ("Serves", Cell::State(self.serving, if self.serving { "yes" } else { "no" }.to_owned())),
            ("Role", Cell::text(server.mode.as_str())),
            ("Version", Cell::text(FULL_VERSION)),
            ("Last transaction", Cell::text(server.zxid.to_string())),
            ("Up for", Cell::text(span(gauges.uptime))),
            ("Connections", Cell::text(server.connections.to_string())),
            ("Requests under way", Cell::text(server.outstanding.to_string())),
            ("Latency min / avg / max", Cell::text(latency)),
            ("Packets received / sent", Cell::text(format!("{} / {}", server.received, server.sent))),
            ("Znodes", Cell::text(format!("{} ({} ephemeral)", server.node_count, gauges.ephemerals_count))),
            ("Data", Cell::text(format!("{} bytes", gauges.approximate_data_size))),
            ("Sessions", Cell::text(gauges.global_sessions.to_string())),
            ("Watches", Cell::text(gauges.watch_count.to_string())),
        ])
    }

    fn latency(&self) -> String {
        let server = &self.server;
        format!("{} / {} / {}", server.min_latency, java_double(server.avg_latency), server.max_latency)
    }

    fn of_ensemble(&self, member: &MemberFacts) -> String {
        let ensemble = &member.ensemble;
        let own = Told {
            role: String::new(),
            zxid: self.server.zxid,
            connections: self.server.connections.to_string(),
            latency: self.latency(),
            version: without_date(FULL_VERSION).to_owned(),
        };
        let rows = ensemble.members.iter().map(|(id, line)| {
            let server = ServerId(i64::try_from(*id).unwrap_or(i64::MAX));
            let said = if server == member.me { Some(&own) } else { self.told.get(&server) };
            let text = |of: fn(&Told) -> &str| Cell::text(said.map_or("", of));
            let addresses: Vec<String> = line
                .addresses
                .iter()
                .map(|a| format!("{}:{}:{}", a.host, a.quorum_port, a.election_port))
                .collect();
            vec![
                Cell::text(server.0.to_string()),
                Cell::text(if line.role == MemberKind::Participant { "participant" } else { "observer" }),
                Cell::text(addresses.join(" | ")),
                self.state(member, server),
                Cell::text(self.lag(member, server, said.map(|told| told.zxid))),
                text(|told| &told.connections),
                text(|told| &told.latency),
                text(|told| &told.version),
                self.transfer(server, line.role),
            ]
        });
        let rows: Vec<Vec<Cell>> = rows.collect();
        let columns =
            ["Server", "Role", "Addresses", "State", "Lag", "Connections", "Latency, ms", "Version", ""];
        let mut html = table(&columns, &rows);
        let leader = member.leader.map_or_else(|| "nobody".to_owned(), |leader| leader.0.to_string());
        html.push_str(&note(&format!(
            "This is server {}; leader is {leader}; phase {}; configuration version {:x}. \
             What others say comes from their plain client ports.",
            member.me.0, member.phase, ensemble.version
        )));
        html
    }

    /// Only a leader has followers, so only its page offers this.
    fn transfer(&self, to: ServerId, role: MemberKind) -> Cell {
        let able = role == MemberKind::Participant && self.followers.iter().any(|f| f.server == to);
        if self.operates && able { Action::Transfer(to).link() } else { Cell::text("") }
    }

    fn state(&self, member: &MemberFacts, server: ServerId) -> Cell {
        let follows = self.followers.iter().any(|f| f.server == server);
        match () {
            () if member.leader == Some(server) => Cell::State(true, "leads".to_owned()),
            () if server == member.me => Cell::State(self.serving, "this server".to_owned()),
            () if member.leads() => Cell::State(follows, if follows { "in step" } else { "away" }.to_owned()),
            () => match self.told.get(&server) {
                Some(told) => Cell::State(true, told.role.clone()),
                None => Cell::text("no answer"),
            },
        }
    }

    /// How far a member that shows this transaction is behind the one that has most.
    fn lag(&self, member: &MemberFacts, server: ServerId, shown: Option<Zxid>) -> String {
        // Members answer at different moments: one may show more than the leader did.
        if member.leader == Some(server) {
            return "none".to_owned();
        }
        // What a follower has acknowledged counts, if it is more than it shows by now.
        let acked = self.followers.iter().find(|f| f.server == server).map(|f| f.acked);
        let Some(at) = acked.max(shown) else { return String::new() };
        let newest = self.told.values().map(|told| told.zxid).max().max(Some(self.server.zxid)).unwrap_or(at);
        match newest.0.saturating_sub(at.0) {
            ..=0 => "none".to_owned(),
            // Of an earlier epoch.
            _ if at.0 >> 32 != newest.0 >> 32 => format!("at {at}"),
            n => format!("{n} transactions"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_read() {
        let told = |lines: &[(&str, &str)]| {
            let lines = lines.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            Told::read(&lines.collect())
        };
        let java = [
            ("Zookeeper version", "3.9.5-3e3f9d1, built on 2026-01-01 00:00 UTC"),
            ("Latency min/avg/max", "0/0.5/12"),
            ("Connections", "3"),
            ("Zxid", "0x100000002"),
            ("Mode", "follower"),
        ];
        let expected = Told {
            role: "follower".to_owned(),
            zxid: Zxid(0x1_0000_0002),
            connections: "3".to_owned(),
            latency: "0 / 0.5 / 12".to_owned(),
            version: "3.9.5-3e3f9d1".to_owned(),
        };
        assert_eq!(told(&java), Some(expected));
        assert_eq!(told(&[]), None, "it serves nobody");
        assert_eq!(told(&[("Zxid", "0xzz"), ("Mode", "<b>")]), None);
    }
}
