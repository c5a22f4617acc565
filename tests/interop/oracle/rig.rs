//! Runs scripts against two servers side by side and compares their traces.

use super::coverage::Coverage;
use super::differences::{Intended, explain};
use super::make::Profile;
use super::pilot::{ScriptRunner, Trace};
use super::script::Script;
use super::support::{Kind, Server, Spec};
use std::collections::BTreeMap;

/// Returns the value of the `superDigest` setting for the credentials `super:oracle`.
fn super_digest() -> String {
    super::values::digest("super:oracle")
}

/// Returns the server settings for a profile.
pub fn spec(profile: Profile) -> Spec {
    let spec = Spec::new()
        .cfg("tickTime=200")
        .cfg("minSessionTimeout=200")
        .cfg("maxSessionTimeout=600000")
        .flag("-Dznode.container.checkIntervalMs=3600000")
        .flag("-Dzookeeper.forceSync=no")
        .flag(&format!("-Dzookeeper.DigestAuthenticationProvider.superDigest={}", super_digest()));
    match profile {
        Profile::Full => spec.flag("-Dzookeeper.extendedTypesEnabled=true"),
        Profile::Quota => {
            spec.flag("-Dzookeeper.extendedTypesEnabled=true").flag("-Dzookeeper.enforceQuota=true")
        }
        Profile::Open => spec.cfg("reconfigEnabled=true").flag("-Dzookeeper.skipACL=yes"),
        Profile::Enforced => {
            spec.flag("-Dzookeeper.enforce.auth.enabled=true").flag("-Dzookeeper.enforce.auth.schemes=digest")
        }
    }
}

/// A pair of trace lines that differ.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The index of the step in the script.
    pub step: usize,
    /// The line from the reference, or an empty string if it has none.
    pub java: String,
    /// The line from the server under test.
    pub ours: String,
    /// The name of the intended difference that accounts for this pair, if any.
    pub intended: Option<&'static str>,
}

/// Two servers, each with its script runner.
pub struct Rig {
    /// The reference and the server under test.
    pub servers: [Server; 2],
    runners: [ScriptRunner; 2],
    profile: Profile,
    /// The op codes and error codes of the reference's replies.
    pub coverage: Coverage,
    /// How often each intended difference occurred.
    pub intended: BTreeMap<&'static str, usize>,
}

impl Rig {
    /// Starts the reference and the server under test, both with the settings of the profile.
    pub fn start(profile: Profile, kinds: [Kind; 2]) -> Result<Rig, String> {
        Rig::with(profile, kinds, &spec(profile))
    }

    /// Starts the reference with the settings of the profile, and a server of kind `other` with the settings
    /// `ours`.
    pub fn with(profile: Profile, [reference, other]: [Kind; 2], ours: &Spec) -> Result<Rig, String> {
        let java = Server::start(reference, &spec(profile))?;
        let ours = Server::start(other, ours)?;
        let pilots = [ScriptRunner::new(java.port())?, ScriptRunner::new(ours.port())?];
        Ok(Rig {
            servers: [java, ours],
            runners: pilots,
            profile,
            coverage: Coverage::default(),
            intended: BTreeMap::new(),
        })
    }

    /// Runs a script on both servers, and returns all differences, including intended ones.
    pub fn run(&mut self, script: &Script) -> Result<Vec<Difference>, String> {
        let [java, ours] = &mut self.runners;
        let (a, b) = std::thread::scope(|scope| {
            let other = scope.spawn(|| ours.run(script));
            let a = java.run(script);
            (a, other.join().map_err(|_| "the script runner of the second server panicked".to_owned()))
        });
        let a = a.map_err(|e| format!("reference: {e}"))?;
        let b = b?.map_err(|e| format!("under test: {e}"))?;
        self.coverage.add(&std::mem::take(&mut self.runners[0].coverage));
        let found = compare(script, &a, &b);
        for name in found.iter().filter_map(|d| d.intended) {
            *self.intended.entry(name).or_default() += 1;
        }
        Ok(found)
    }

    /// Replaces both servers if they still differ on an empty script, so that an earlier difference does not
    /// show up in the next run.
    pub fn restart_if_diverged(&mut self) -> Result<(), String> {
        let nothing = Script { seed: 0, steps: Vec::new(), finale: None };
        if self.run(&nothing).is_ok_and(|found| found.is_empty()) {
            return Ok(());
        }
        let fresh = Rig::start(self.profile, self.servers.each_ref().map(Server::kind))?;
        self.servers = fresh.servers;
        self.runners = fresh.runners;
        Ok(())
    }
}

/// Compares two traces line by line within each step.
fn compare(script: &Script, a: &Trace, b: &Trace) -> Vec<Difference> {
    let mut found = Vec::new();
    let last = script.steps.len() + 2;
    for step in 0..=last {
        let of = |t: &Trace| -> Vec<(Option<usize>, String)> {
            t.lines.iter().filter(|l| l.0 == step).map(|l| (l.1, l.2.clone())).collect()
        };
        let x = of(a);
        let y = of(b);
        if x == y {
            continue;
        }
        let longest = x.len().max(y.len());
        for at in 0..longest {
            let p = x.get(at);
            let q = y.get(at);
            if p == q {
                continue;
            }
            let frame = p.and_then(|l| l.0).or_else(|| q.and_then(|l| l.0));
            let line = |l: Option<&(Option<usize>, String)>| l.map(|l| l.1.clone()).unwrap_or_default();
            let java = line(p);
            let ours = line(q);
            let intended: Option<&'static Intended> = explain(script, step, frame, &java, &ours);
            found.push(Difference { step, java, ours, intended: intended.map(|i| i.name) });
        }
    }
    found
}
