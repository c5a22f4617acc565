//! The programs that members run, and the ensembles that are compared.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{env, fs};

use crate::support::{Kind, Spec, ox};
use crate::{Result, output_of, zookeeper};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Release {
    ZooKeeper,
    Previous,
    /// The binary under test.
    Tested,
}

impl Release {
    pub fn letter(self) -> char {
        match self {
            Release::ZooKeeper => 'Z',
            Release::Previous => 'P',
            Release::Tested => 'T',
        }
    }

    pub fn kind(self) -> Kind {
        if self == Release::ZooKeeper { Kind::Java396 } else { Kind::Oxkeeper }
    }

    fn program(self) -> Result<PathBuf> {
        match self {
            Release::ZooKeeper => zookeeper::server_jar(),
            Release::Tested => Ok(ox::binary().to_owned()),
            Release::Previous => {
                let path = env::var_os("OXKEEPER_PREVIOUS_BINARY");
                Ok(path.ok_or("OXKEEPER_PREVIOUS_BINARY is not set; use `make faults`")?.into())
            }
        }
    }

    /// Returns the version and the commit that an Oxkeeper binary reports, such as `0.7.0-0123456789`.
    pub fn version(self) -> String {
        let printed = self.program().and_then(|program| output_of(Command::new(program).arg("--version")));
        let printed = printed.unwrap_or_default();
        let version = printed.split_once("-oxkeeper-").and_then(|(_, rest)| rest.split_whitespace().next());
        version.unwrap_or("of an unknown version").to_owned()
    }

    /// Identifies the program by its content, so that its results remain valid when it becomes a control.
    pub fn checksum(self) -> Result<u32> {
        static KNOWN: Mutex<BTreeMap<Release, u32>> = Mutex::new(BTreeMap::new());
        match KNOWN.lock().expect("no thread panics with the lock").entry(self) {
            Entry::Occupied(entry) => Ok(*entry.get()),
            Entry::Vacant(entry) => {
                let path = self.program()?;
                let content = fs::read(&path).map_err(|e| format!("{}: {e}", path.display()))?;
                Ok(*entry.insert(crc32fast::hash(&content)))
            }
        }
    }

    pub fn serve_command(self, spec: &Spec, config: &Path) -> Result<Command> {
        match self {
            Release::ZooKeeper => zookeeper::serve_command(spec, config),
            Release::Previous => Ok(ox::serve_command_of(&self.program()?, spec, config)),
            Release::Tested => Ok(ox::serve_command(spec, config)),
        }
    }
}

/// One of the ensembles that face the faults of a case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Variant {
    /// The mix of releases that the case describes.
    Tested,
    /// The control in which all members run ZooKeeper.
    ZooKeeper,
    /// The control in which the previous release replaces the binary under test.
    Previous,
}

impl Variant {
    pub const ALL: [Variant; 3] = [Variant::Tested, Variant::ZooKeeper, Variant::Previous];
    pub const CONTROLS: [Variant; 2] = [Variant::ZooKeeper, Variant::Previous];

    pub fn name(self) -> &'static str {
        match self {
            Variant::Tested => "tested",
            Variant::ZooKeeper => "zookeeper",
            Variant::Previous => "previous",
        }
    }

    pub fn substitute(self, release: Release) -> Release {
        match (self, release) {
            (Variant::ZooKeeper, _) => Release::ZooKeeper,
            (Variant::Previous, Release::Tested) => Release::Previous,
            _ => release,
        }
    }
}
