//! Reads the environment variables that tests/README.md describes.

use std::env;
use std::num::NonZeroUsize;

use crate::action::Sequence;
use crate::draw::Family;
use crate::{Result, draw, named};

/// The selection of `make test-extended`.
const QUICK: &str = "emptied-majority,copy-from-peer,live-backup,growing-back,tested-servers,seed-2-4";

#[derive(Clone, Copy, PartialEq)]
pub enum Controls {
    /// ZooKeeper runs only if it could do better than Oxkeeper did, and the sequence does not prescribe its result.
    Needed,
    All,
}

pub struct Settings {
    pub sequences: Vec<Sequence>,
    pub controls: Controls,
    /// Whether sequences that pass are also printed and kept.
    pub keeps_all: bool,
    pub repeats: u32,
    pub jobs: NonZeroUsize,
}

impl Settings {
    pub fn from_env() -> Result<Self> {
        let get = |name, default: &str| env::var(name).unwrap_or_else(|_| default.to_owned());
        let controls = match get("OXKEEPER_RUNBOOKS_CONTROLS", "needed").as_str() {
            "needed" => Controls::Needed,
            "all" => Controls::All,
            other => return Err(format!("OXKEEPER_RUNBOOKS_CONTROLS is {other}; use needed or all").into()),
        };
        Ok(Self {
            sequences: get("OXKEEPER_RUNBOOKS", QUICK)
                .split(',')
                .map(select)
                .collect::<Result<Vec<_>>>()?
                .concat(),
            controls,
            keeps_all: env::var_os("OXKEEPER_KEEP").is_some(),
            repeats: get("OXKEEPER_RUNBOOKS_REPEATS", "2").parse()?,
            jobs: get("OXKEEPER_RUNBOOKS_JOBS", "12").parse()?,
        })
    }
}

fn select(selector: &str) -> Result<Vec<Sequence>> {
    let drawn =
        Family::ALL.into_iter().find_map(|family| Some((family, selector.strip_prefix(family.prefix())?)));
    let sequences: Vec<_> = if let Some((family, seeds)) = drawn {
        let (first, last) = seeds.split_once('-').unwrap_or((seeds, seeds));
        (first.parse()?..=last.parse()?).map(|seed| draw::sequence(family, seed)).collect()
    } else {
        named::sequences().into_iter().filter(|case| selector == "named" || selector == case.name).collect()
    };
    if sequences.is_empty() {
        return Err(format!("{selector} in OXKEEPER_RUNBOOKS selects no sequence").into());
    }
    Ok(sequences)
}
