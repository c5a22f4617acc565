//! Runs each group of rows on the servers that still need it.

use std::io;
use std::time::Instant;

use tempfile::TempPath;

use crate::kind::Kind;
use crate::options::Options;
use crate::results::Results;
use crate::rows::Group;
use crate::secure::SecureEnv;
use crate::servers::Programs;
use crate::{fresh, greedy, round_trips, secure, standalone, tree, trio};

/// What all groups and runs share.
pub struct Runner<'a> {
    options: &'a Options,
    programs: &'a Programs,
    secure_env: SecureEnv,
    /// The snapshot of the large tree, once a row has needed it.
    seed: Option<TempPath>,
    begun: Instant,
}

impl<'a> Runner<'a> {
    pub fn new(options: &'a Options, programs: &'a Programs) -> io::Result<Self> {
        Ok(Self { options, programs, secure_env: SecureEnv::new()?, seed: None, begun: Instant::now() })
    }

    pub fn minutes(&self) -> f64 {
        self.begun.elapsed().as_secs_f64() / 60.0
    }

    /// Attempts every pending measurement once.
    pub fn pass(&mut self, results: &mut Results) {
        for group in Group::ALL {
            let together = if group.is_side_by_side() { Kind::ALL.len() } else { 1 };
            for servers in Kind::ALL.chunks(together) {
                results.run_group(group, servers, |results| {
                    println!("{group:?}, at minute {:.1}", self.minutes());
                    self.run(group, servers[0], results)
                });
            }
        }
    }

    fn run(&mut self, group: Group, kind: Kind, results: &mut Results) -> io::Result<()> {
        let programs = self.programs;
        let scale = &self.options.scale();
        let quick = self.options.quick;
        let env = &self.secure_env;
        let mut seed = || {
            let seed = match self.seed.take() {
                Some(seed) => seed,
                None => TempPath::try_from_path(tree::write_seed(&programs.base, scale.leaves)?)?,
            };
            io::Result::Ok(self.seed.insert(seed).to_path_buf())
        };
        match group {
            Group::Setup => secure::setup::run(programs, kind, env, scale.times, results),
            Group::Trio => trio::run(programs, kind, scale.times, results),
            Group::FixedRate => trio::run_fixed_rate(programs, scale, results),
            Group::HardDisk => trio::hard_disks::run(programs, scale, results),
            Group::Metrics => trio::run_metrics(programs, kind, scale.times, results),
            Group::Rejoin => trio::run_rejoin(programs, kind, &seed()?, scale.times, results),
            Group::Standalone => standalone::run(programs, scale, results),
            Group::Fresh => fresh::run(programs, kind, scale, results),
            Group::Commands => round_trips::run(programs, kind, results),
            Group::Tree => tree::run(programs, &seed()?, scale, results),
            Group::Backup => tree::run_backup(programs, kind, &seed()?, scale, results),
            Group::Secure => secure::run(programs, kind, env, scale.times, results),
            Group::Flood => {
                results.measure("flood", kind, || secure::flood(programs, kind, env, scale.times, quick))
            }
            Group::Greedy => greedy::run(programs, kind, env, quick, results),
        }
    }
}
