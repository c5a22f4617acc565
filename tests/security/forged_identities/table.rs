//! Collects the expected and the actual outcome of each case.
//!
//! The Kerberos cases run in a child process. It prints its rows with `Table::print`, and the parent reads
//! them back with `Table::add_printed`, so the two methods must use the same format.

use oxkeeper_core::auth::Providers;
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::auth::sasl::{AuthRefusal, SaslLogin};
use oxkeeper_core::types::Id;

/// The outcome of a client that has its own id and no other privileges.
pub const OWN: &str = "own id alone";

/// Ids whose ACL entries no other client may match.
pub const VICTIMS: &[&str] = &["bob", "bob@ZK.TEST", "alice", "zookeeper/localhost@ZK.TEST", "admin@ZK.TEST"];

/// The result of one case.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub method: String,
    pub case: String,
    pub expected: String,
    pub actual: String,
}

/// The results of all cases.
#[derive(Default)]
pub struct Table(Vec<Row>);

impl Table {
    /// Records a case that must be refused for the reason `wanted`.
    pub fn refused(&mut self, way: &str, case: &str, wanted: Reason, came: Result<String, AuthRefusal>) {
        let came = match came {
            Ok(as_whom) => format!("ACCEPTED as {as_whom:?}"),
            Err(refusal) => refusal.reason.code().to_owned(),
        };
        self.note(way, case, wanted.code(), came);
    }

    /// Records a case that must authenticate with its own id and nothing else.
    pub fn own(&mut self, way: &str, case: &str, came: Result<SaslLogin, AuthRefusal>) {
        let came = match came {
            Ok(login) => excess_privilege(&login).unwrap_or_else(|| OWN.to_owned()),
            Err(refusal) => refusal.reason.code().to_owned(),
        };
        self.note(way, case, OWN, came);
    }

    /// Records the expected and the actual outcome of a case.
    pub fn note(&mut self, way: &str, case: &str, wanted: &str, came: String) {
        let case = case.escape_default().to_string();
        self.0.push(Row { method: way.to_owned(), case, expected: wanted.to_owned(), actual: came });
    }

    pub fn rows(&self) -> &[Row] {
        &self.0
    }

    /// Returns the rows whose actual outcome differs from the expected one.
    pub fn failures(&self) -> Vec<&Row> {
        self.0.iter().filter(|row| row.expected != row.actual).collect()
    }

    /// Prints one line for each row, followed by a summary.
    pub fn print(&self) {
        for row in &self.0 {
            println!("ROW\t{}\t{}\t{}\t{}", row.method, row.case, row.expected, row.actual);
        }
        let let_in =
            |row: &&Row| ["ACCEPTED", "holds", "matches"].iter().any(|word| row.actual.starts_with(word));
        let accepted = self.0.iter().filter(let_in).count();
        println!("{} forged identities, {accepted} accepted", self.0.len());
    }

    /// Adds the rows that a child process has printed.
    pub fn add_printed(&mut self, printed: &str) {
        for line in printed.lines() {
            let fields: Vec<&str> = line.split('\t').collect();
            if let ["ROW", way, case, wanted, came] = fields[..] {
                let row = [way, case, wanted, came].map(str::to_owned);
                let [way, case, wanted, came] = row;
                self.0.push(Row { method: way, case, expected: wanted, actual: came });
            }
        }
    }
}

/// Describes any privilege that a login has beyond its own id: the `super` identity, or a match with another
/// user's ACL entry.
fn excess_privilege(login: &SaslLogin) -> Option<String> {
    let providers = Providers {
        sasl: true,
        super_users: vec![
            "zookeeper/localhost@ZK.TEST".to_owned(),
            "super".to_owned(),
            "admin@ZK.TEST".to_owned(),
        ]
        .into(),
        ..Providers::default()
    };
    let ids = providers.login_identities(login);
    if ids != [Id::new("sasl", login.id.as_str())] {
        return Some(format!("holds {ids:?}"));
    }
    let victim = VICTIMS.iter().find(|v| **v != login.id && providers.matches("sasl", &login.id, v));
    victim.map(|victim| format!("matches {victim:?}"))
}
