//! Stores the result of each run next to its logs, so that one server can be measured again without the other.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::Result;
use crate::cases::Case;
use crate::outcome::Outcome;
use crate::support::Kind;

const RESULT: &str = "result.json";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Server {
    Oxkeeper,
    ZooKeeper,
}

impl Server {
    pub const BOTH: [Server; 2] = [Server::Oxkeeper, Server::ZooKeeper];

    pub fn name(self) -> &'static str {
        match self {
            Server::Oxkeeper => "oxkeeper",
            Server::ZooKeeper => "zookeeper",
        }
    }

    pub fn kind(self) -> Kind {
        match self {
            Server::Oxkeeper => Kind::Oxkeeper,
            Server::ZooKeeper => Kind::Java396,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Record {
    definition: String,
    outcome: Outcome,
}

fn definition(case: &Case) -> String {
    format!("{:?} {:?}", case.scenario.setup, case.scenario.steps)
}

pub fn root() -> PathBuf {
    std::env::var_os("OXKEEPER_FAULTS_DIR")
        .map_or_else(|| Path::new(env!("CARGO_TARGET_TMPDIR")).join("faults"), PathBuf::from)
}

pub fn dir(case: &Case, server: Server) -> PathBuf {
    root().join(server.name()).join(case.name())
}

pub fn save(case: &Case, server: Server, outcome: Outcome) -> Result<()> {
    let record = Record { definition: definition(case), outcome };
    Ok(fs::write(dir(case, server).join(RESULT), serde_json::to_string_pretty(&record)?)?)
}

/// Returns the stored outcome, unless the scenario has changed since it was measured.
pub fn load(case: &Case, server: Server) -> Option<Outcome> {
    let record: Record = serde_json::from_slice(&fs::read(dir(case, server).join(RESULT)).ok()?).ok()?;
    (record.definition == definition(case)).then_some(record.outcome)
}
