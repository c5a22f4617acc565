//! The servers that the benchmark compares.

use serde::{Deserialize, Serialize};

/// A kind of server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Apache ZooKeeper 3.9.
    Java,
    /// Apache ZooKeeper 3.10.
    Java310,
    /// The server under test.
    Oxkeeper,
    /// An earlier build of Oxkeeper, usually the previous release.
    Previous,
    /// A lower bound on the cost: the echo server, or the plain file writer in the snapshot rows.
    Floor,
}

impl Kind {
    pub const ALL: [Self; 5] = [Self::Java, Self::Java310, Self::Oxkeeper, Self::Previous, Self::Floor];
    pub const JAVA: [Self; 2] = [Self::Java, Self::Java310];

    pub fn is_java(self) -> bool {
        Self::JAVA.contains(&self)
    }

    /// Parses names that are separated by commas. An earlier build is selected by its file instead.
    pub fn parse_list(list: &str) -> Option<Vec<Self>> {
        let find = |name| Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name));
        list.split(',').map(|name| find(name).filter(|kind| *kind != Self::Previous)).collect()
    }

    /// The name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Java => "Java",
            Self::Java310 => "Java-3.10",
            Self::Oxkeeper => "Oxkeeper",
            Self::Previous => "previous",
            Self::Floor => "floor",
        }
    }
}
