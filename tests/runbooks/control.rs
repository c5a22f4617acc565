//! Runs a sequence on ZooKeeper, and stores the observations so that it has to run only once.

use std::fs;

use sha2::{Digest, Sha256};

use crate::action::{ALL, Action, Layout, Sequence};
use crate::outcome::Observation;
use crate::run::Run;
use crate::site::{self, Product};
use crate::{Result, store_dir, zookeeper};

/// Increment this after changing how actions are executed or observed.
const VERSION: u32 = 4;

pub fn prepare() -> Result<()> {
    fs::create_dir_all(store_dir())?;
    zookeeper::jvm()?.prepare(|| {
        let actions = [Action::Start(&[1, 2]), Action::Write, Action::Stop(&[1, 2])];
        let sequence = Sequence::new("training", Layout::DataDirOnly, ALL, &actions);
        let mut run = Run::new(&sequence, Product::Java, 2)?;
        run.execute(&sequence.actions)?;
        // A ZooKeeper that cannot run here would make every comparison pass.
        if run.latest().leaders_data().is_empty() {
            return Err(format!("ZooKeeper does not serve; see {}", run.site.keep().display()).into());
        }
        // A JVM that is killed may leave its list of classes incomplete.
        run.execute(&[Action::Stop(&[1, 2, 3])])
    })
}

/// Each attempt has a control of its own, because ZooKeeper's outcome can depend on timing too.
pub fn observations(sequence: &Sequence, attempt: u32) -> Result<Vec<Observation>> {
    let key = Sha256::digest(format!("{VERSION}{}{sequence}", site::SETTINGS));
    let path = store_dir().join(format!("{}.{}.{attempt}.json", sequence.name, hex::encode(&key[..8])));
    if let Some(stored) = fs::read(&path).ok().and_then(|json| serde_json::from_slice(&json).ok()) {
        return Ok(stored);
    }
    let mut run = Run::new(sequence, Product::Java, attempt)?;
    run.execute(&sequence.actions)?;
    if !run.observations[0].refusing().is_empty() {
        return Err("ZooKeeper did not serve at the beginning of the sequence".into());
    }
    fs::write(path, serde_json::to_vec(&run.observations)?)?;
    Ok(run.observations)
}
