//! The test matrix. A cell specifies a ZooKeeper version, the composition of the ensemble, the kind of
//! leader, and the security between the servers.
//!
//! ZooKeeper 3.9.6, 3.9.7 and 3.10.0 are tested in all 18 combinations. Each older release line, down to 3.4, is tested with and
//! without security, under both kinds of leader.
//!
//! A cell that cannot run is reported, and makes `make mixed` fail. `OXKEEPER_CELL` selects cells by a
//! substring of their name, for example `OXKEEPER_CELL=TLS`.

use crate::mixed::cell;
use crate::support::ensemble::{Plan, Sasl, Security};
use crate::support::size::is_full;
use crate::support::skip::Missing;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, java, skip};

/// An ensemble of Oxkeeper servers and ZooKeeper servers of one version.
#[derive(Clone, Debug)]
pub struct Cell {
    java: Kind,
    composition: Composition,
    led_by_us: bool,
    security: Security,
}

/// How many servers of each kind the ensemble has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Composition {
    /// One Oxkeeper server and two ZooKeeper servers.
    OneOfUs,
    /// Two Oxkeeper servers and one ZooKeeper server.
    TwoOfUs,
    /// Three voters of the leader's kind, and one observer of the other kind.
    Observer,
}

/// How often the leader is killed in each cell, which makes 160 kills in the full matrix.
const KILLS: usize = 2;
/// The number of cells that CI runs.
pub const FEW: usize = 3;

/// The releases that are tested in all combinations.
pub const CURRENT: [Kind; 3] = [Kind::Java396, Kind::Java397, Kind::Java3100];

/// Returns one version from each ZooKeeper release line that can form an ensemble with Oxkeeper.
pub fn kinds() -> [Kind; 7] {
    [
        Kind::Java3100,
        Kind::Java396,
        Kind::Java386,
        Kind::Java372,
        Kind::Java364,
        Kind::Java3510,
        Kind::Java3414,
    ]
}

/// Returns whether this version supports `security` between servers. ZooKeeper 3.4 has no quorum TLS.
pub fn supports(kind: Kind, security: Security) -> bool {
    kind != Kind::Java3414 || !security.tls
}

impl Cell {
    fn name(&self) -> String {
        let leader = if self.led_by_us { "Oxkeeper" } else { "Java" };
        let security = match (self.security.sasl, self.security.tls) {
            (Sasl::None, false) => "plain",
            (Sasl::None, true) => "TLS",
            (Sasl::Digest, true) => "DIGEST-MD5 and TLS",
            (Sasl::Digest, false) => "DIGEST-MD5",
            (Sasl::Kerberos, true) => "Kerberos and TLS",
            (Sasl::Kerberos, false) => "Kerberos",
        };
        format!("{:?}, {:?}, led by {leader}, {security}", self.java, self.composition)
    }

    fn leader(&self) -> Kind {
        if self.led_by_us { Kind::Oxkeeper } else { self.java }
    }

    fn plan(&self) -> Plan {
        let (leader, other) = match self.led_by_us {
            true => (Kind::Oxkeeper, self.java),
            false => (self.java, Kind::Oxkeeper),
        };
        let ours = match self.composition {
            Composition::OneOfUs => 1,
            Composition::TwoOfUs => 2,
            Composition::Observer => {
                let observers = vec![other];
                return Plan { observers, ..Plan::of(&[leader; 3]).secured(self.security) };
            }
        };
        let leaders = if self.led_by_us { ours } else { 3 - ours };
        // Servers of the leader's kind get the highest ids, as `Group::start_led_by` expects.
        let voters = [vec![other; 3 - leaders], vec![leader; leaders]].concat();
        Plan::of(&voters).secured(self.security)
    }

    /// Checks that this machine has the software that the cell needs.
    fn check_prerequisites(&self) -> Result<(), Missing> {
        java::classpath(self.java)?;
        if self.security.sasl == Sasl::Kerberos {
            crate::support::ensemble::site::available()
        } else {
            Ok(())
        }
    }
}

fn cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for made in [Composition::OneOfUs, Composition::TwoOfUs, Composition::Observer] {
        for led_by_us in [false, true] {
            for security in [Security::PLAIN, Security::KERBEROS, Security::TLS] {
                let cell = |java| Cell { java, composition: made, led_by_us, security };
                cells.extend(CURRENT.map(cell));
            }
        }
    }
    for java in kinds().into_iter().filter(|kind| !CURRENT.contains(kind)) {
        for led_by_us in [false, true] {
            if java == Kind::Java3414 {
                // Version 3.4 differs most from Oxkeeper, so it is tested in every composition. It is also
                // tested with Kerberos, which the clusters that still run it use.
                for made in [Composition::TwoOfUs, Composition::Observer] {
                    cells.push(Cell { java, composition: made, led_by_us, security: Security::PLAIN });
                }
                cells.push(Cell {
                    java,
                    composition: Composition::OneOfUs,
                    led_by_us,
                    security: Security::KERBEROS,
                });
            }
            for security in
                [Security::PLAIN, Security { tls: supports(java, Security::TLS), ..Security::DIGEST }]
            {
                cells.push(Cell { java, composition: Composition::OneOfUs, led_by_us, security });
            }
        }
    }
    cells
}

/// Returns the cells that CI runs. They cover every composition, both kinds of leader, plaintext,
/// Kerberos, TLS, and two ZooKeeper versions.
fn few() -> [Cell; FEW] {
    let cell = |java, made, led_by_us, security| Cell { java, composition: made, led_by_us, security };
    [
        cell(Kind::Java396, Composition::OneOfUs, false, Security::KERBEROS),
        cell(Kind::Java396, Composition::TwoOfUs, true, Security::TLS),
        cell(Kind::Java3100, Composition::Observer, false, Security::PLAIN),
    ]
}

#[test]
fn there_are_80_cells_and_more_than_60_kills() {
    assert_eq!(cells().len(), 3 * 18 + 5 * 4 + 6);
    assert!(cells().len() * KILLS >= 60);
    let names: std::collections::BTreeSet<String> = cells().iter().map(Cell::name).collect();
    assert_eq!(names.len(), cells().len());
    assert!(few().iter().all(|cell| names.contains(&cell.name())));
}

#[test]
fn mixed_ensembles_survive_leader_kills() {
    let _turn = run_beside_others();
    let mut chosen = if is_full() { cells() } else { few().to_vec() };
    if let Ok(part) = std::env::var("OXKEEPER_CELL") {
        chosen.retain(|cell| cell.name().contains(&part));
    }
    let mut table = Vec::new();
    let mut failed = Vec::new();
    let mut absent = Vec::new();
    for cell in &chosen {
        let name = cell.name();
        if let Err(why) = cell.check_prerequisites() {
            skip::not_run(&format!("mixed ensemble: {name}"), &why);
            absent.push(name);
            continue;
        }
        match cell::run(&cell.plan(), cell.leader(), KILLS) {
            Ok(shown) => table.push(format!("ok      {name}: {shown}")),
            Err(why) => {
                println!("{name}: {why}");
                table.push(format!("FAILED  {name}"));
                failed.push(format!("{name}: {why}"));
            }
        }
        println!("{}", table.last().map_or("", String::as_str));
    }
    println!("\n{} of {} cells:\n{}", table.len(), chosen.len(), table.join("\n"));
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
    assert!(!is_full() || absent.is_empty(), "not run: {}", absent.join("; "));
    if !is_full() {
        let rest = cells().len() - FEW;
        skip::not_run(&format!("mixed ensembles: {rest} more cells"), "make mixed runs them");
    }
}
