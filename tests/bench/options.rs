//! The command line of the benchmark.

use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::kind::Kind;
use crate::results::Plan;
use crate::rows;
use crate::scenes::Scale;
use crate::support::ox;
use crate::warm::Times;

pub const HELP: &str = "\
usage: make bench ARGS='[options] [rows]'
       make bench ARGS='big --help'    what crowds do to three servers

Without arguments, this continues or begins the full run, and publishes it once it is complete.

  --restart       discard the stored measurements of this binary first
  --oxkeeper FILE the server under test (default: OXKEEPER_TEST_BINARY)
  --dir D         where data directories are made (default: below target/)
  --note TEXT     a further line for the published conditions

With any of these, the results are only printed:

  rows            names of rows
  --quick         short windows and one run, to check that a row works
  --only a,b      servers: java (3.9), java-3.10, oxkeeper, floor
  --before FILE   compare with an earlier build, such as the previous release
  --runs N        runs of each server (default 2; 1 with --quick, 6 with --before)
  --perf          profile the plaintext CPU rows, and print the hot spots
  --leaves N      size of the large tree (default 1000000)

These measure nothing:

  --list          list the rows with their goals
  --report        generate the page again from tests/bench/results.json

Exit status: 0 passed, 1 incomplete, 2 complete but not passed (see tests/bench/README.md).
";

const LEAVES: u64 = 1_000_000;
const CARGO_BINARY: &str = env!("CARGO_BIN_EXE_oxkeeper");

pub struct Options {
    pub plan: Plan,
    pub quick: bool,
    pub restart: bool,
    pub perf: bool,
    pub notes: Vec<String>,
    pub dir: PathBuf,
    pub oxkeeper: PathBuf,
    /// The earlier build, if two are compared.
    pub before: Option<PathBuf>,
    leaves: u64,
}

impl Default for Options {
    fn default() -> Self {
        let target = Path::new(CARGO_BINARY).ancestors().nth(2).unwrap_or(Path::new("target"));
        Self {
            plan: Plan::PUBLISHED,
            quick: false,
            restart: false,
            perf: false,
            notes: Vec::new(),
            dir: target.join("bench-data"),
            oxkeeper: ox::binary().to_path_buf(),
            before: None,
            leaves: LEAVES,
        }
    }
}

impl Options {
    pub fn parse(args: &[&str]) -> io::Result<Self> {
        let mut options = Self::default();
        let mut runs = None;
        let bad = |what: &str| io::Error::other(format!("{what}\n\n{HELP}"));
        let mut args = args.iter().filter(|arg| **arg != "--bench");
        while let Some(arg) = args.next() {
            let mut value = || args.next().copied().ok_or_else(|| bad("an option lacks its value"));
            match *arg {
                "--quick" => options.quick = true,
                "--restart" => options.restart = true,
                "--perf" => options.perf = true,
                "--note" => options.notes.push(value()?.to_owned()),
                "--runs" => runs = Some(value()?.parse().map_err(|_| bad("--runs: a positive number"))?),
                "--leaves" => options.leaves = value()?.parse().map_err(|_| bad("--leaves: a number"))?,
                "--oxkeeper" => options.oxkeeper = value()?.into(),
                "--before" => options.before = Some(value()?.into()),
                "--dir" => options.dir = value()?.into(),
                "--only" => {
                    options.plan.servers = Kind::parse_list(value()?).ok_or_else(|| bad("--only: servers"))?
                }
                id => {
                    let row = rows::find(id).ok_or_else(|| bad(&format!("unknown row or option {id}")))?;
                    options.plan.rows.push(row.id);
                }
            }
        }
        if options.before.is_some() {
            options.plan.servers.extend([Kind::Previous, Kind::Oxkeeper]);
            // Two builds may differ by only a few percent, which takes many runs to distinguish from noise.
            options.plan.runs = 6;
        }
        options.plan.runs = runs.map_or(if options.quick { 1 } else { options.plan.runs }, NonZeroUsize::get);
        if options.is_full_run() && options.oxkeeper == Path::new(CARGO_BINARY) {
            return Err(bad("the full run measures the packaged binary: use `make bench`"));
        }
        Ok(options)
    }

    pub fn is_full_run(&self) -> bool {
        self.plan == Plan::PUBLISHED && self.is_judged()
    }

    /// Returns whether the rows run under the conditions for which their goals were set.
    pub fn is_judged(&self) -> bool {
        !self.quick && !self.perf && self.leaves == LEAVES && self.plan.servers.is_empty()
    }

    pub fn scale(&self) -> Scale {
        let seconds = |full, quick| Duration::from_secs(if self.quick { quick } else { full });
        Scale {
            times: if self.quick { Times::QUICK } else { Times::FULL },
            get_open: seconds(12, 3),
            set_open: seconds(21, 3),
            snapshot: seconds(30, 20),
            hard_disk: seconds(30, 3),
            idle_disk: seconds(60, 6),
            idle: if self.quick { 2000 } else { 10_000 },
            leaves: self.leaves,
        }
    }
}
