//! Runs the oracle's random scripts, reduced to the requests that a client library could send to the release.
//!
//! A request that only one of the servers accepts would make their trees or watches diverge, and hide every
//! later difference. Such requests are left out here, and `cases.rs` has an example of each.

use oxkeeper_core::jute::Reader;
use oxkeeper_core::proto::{AddWatchMode, CreateKind, OpCode, Request};
use oxkeeper_core::types::{Acl, perms};

use super::super::make::{self, Profile};
use super::super::pilot::ScriptRunner;
use super::super::script::{Connect, Frame, Script, Step};
use super::survey::Observations;
use crate::support::{Kind, Server};

/// The number of requests that are generated for each script. About half of them remain.
const GENERATED_PER_SCRIPT: usize = 250;
const SEQUENTIAL: i32 = 2;

/// What a script concentrates on. Old releases send events for unreadable znodes and keep one kind of watch
/// per path, so a script has either restrictive ACLs or one kind of watch.
#[derive(Clone, Copy, PartialEq)]
enum Focus {
    Acls,
    OneShotWatches,
    PersistentWatches(AddWatchMode),
}

const FOCUSES: [Focus; 6] = [
    Focus::Acls,
    Focus::OneShotWatches,
    Focus::PersistentWatches(AddWatchMode::Persistent),
    Focus::Acls,
    Focus::OneShotWatches,
    Focus::PersistentWatches(AddWatchMode::PersistentRecursive),
];

struct Filter {
    release: Kind,
    focus: Focus,
}

pub fn observe(release: Kind, server: &Server, seen: &mut Observations) -> Result<(), String> {
    let mut runner = ScriptRunner::new(server.port())?;
    let scripts = super::super::requests(6000).div_ceil(GENERATED_PER_SCRIPT);
    for (seed, focus) in (1..).zip(FOCUSES.into_iter().cycle()).take(scripts) {
        let script = Filter { release, focus }.apply(make::script(Profile::Full, seed, GENERATED_PER_SCRIPT));
        let trace = runner.run(&script)?;
        for lines in trace.lines.chunk_by(|a, b| a.0 == b.0) {
            for (at, (step, frame, line)) in lines.iter().enumerate() {
                let subject = match (script.steps.get(*step), frame) {
                    (Some(Step::Burst { frames, .. }), Some(frame)) => {
                        format!("{at} {}", frames[*frame].text)
                    }
                    (Some(_), _) => at.to_string(),
                    // A dump of the tree has one line for each znode, which starts with its path.
                    (None, _) => line.splitn(3, ' ').take(2).collect::<Vec<_>>().join(" "),
                };
                seen.insert(format!("seed {seed:04}, step {step:03}: {subject}"), line.clone());
            }
        }
    }
    // The runner's superuser leaves the built-in znodes open for the cases that follow.
    runner.run(&Script { seed: 0, steps: Vec::new(), finale: None }).map(drop)
}

impl Filter {
    fn apply(&self, mut script: Script) -> Script {
        script.finale = None;
        script.steps.retain_mut(|step| match step {
            Step::Burst { frames, .. } => {
                frames.iter_mut().for_each(|frame| self.downgrade(frame));
                frames.retain(|frame| self.allows_frame(frame));
                // The events of a closing burst are sorted as text, which starts with a zxid only in 3.9.
                if let Some(close) = frames.pop_if(|frame| frame.op == OpCode::CloseSession.number()) {
                    *frames = vec![close];
                }
                !frames.is_empty()
            }
            Step::Connect { how, .. } => !matches!(how, Connect::Garbage(_)),
            // This step resumes the session with a shorter timeout, which no client does and 3.4 ignores.
            Step::Expire { .. } => self.release != Kind::Java3414,
            Step::Drop { .. } => true,
        });
        script
    }

    /// Replaces a `create2` with a `create` for 3.4, so that the later requests find their znodes.
    fn downgrade(&self, frame: &mut Frame) {
        if frame.op == OpCode::Create2.number() && !self.supports(OpCode::Create2) {
            frame.op = OpCode::Create.number();
        }
    }

    fn supports(&self, op: OpCode) -> bool {
        match op.number() {
            -11 | 1..=9 | 11..=14 | 100 | 101 => true,
            15 | 17..=19 | 21 | 22 | 103..=106 => self.release != Kind::Java3414,
            107 => self.release == Kind::Java381,
            _ => false,
        }
    }

    fn allows_frame(&self, frame: &Frame) -> bool {
        if frame.ends_connection() || frame.text.starts_with("broken") {
            return false;
        }
        let Some(op) = OpCode::from_number(frame.op).filter(|op| self.supports(*op)) else { return false };
        let bytes = frame.bytes(0);
        // The length, the xid and the op code precede the record.
        let record = &bytes[12..];
        let Ok(request) = Request::decode(op, &mut Reader::new(record)) else { return false };
        let is_usual = match op {
            // The record ends with the type of the watch: 1 is children, 2 is data, and 3 is any.
            OpCode::CheckWatches | OpCode::RemoveWatches => {
                let first = if self.focus == Focus::OneShotWatches { 1 } else { 3 };
                (first..=3).contains(&record[record.len() - 1])
            }
            // Decoding hides a part whose op code does not fit its flags.
            OpCode::Multi => {
                let mut encoded = Vec::new();
                request.encode_record(&mut encoded);
                encoded == record
            }
            _ => true,
        };
        is_usual && self.allows(&request)
    }

    fn allows(&self, request: &Request<'_>) -> bool {
        let one_shot = self.focus == Focus::OneShotWatches;
        match request {
            Request::Create { kind, path, acl, flags, .. } => {
                let name =
                    if flags & SEQUENTIAL != 0 && *flags < 4 { format!("{path}0") } else { path.to_string() };
                is_ordinary(&name) && flags_fit(*kind, *flags) && self.allows_acl(acl)
            }
            Request::SetAcl { path, acl, .. } => is_ordinary(path) && self.allows_acl(acl),
            Request::Exists { path, watch }
            | Request::GetData { path, watch }
            | Request::GetChildren { path, watch, .. } => is_ordinary(path) && (one_shot || !watch),
            Request::Delete { path, .. }
            | Request::SetData { path, .. }
            | Request::GetAcl { path }
            | Request::Sync { path }
            | Request::Check { path, .. }
            | Request::CheckWatches { path, .. }
            | Request::RemoveWatches { path, .. }
            | Request::GetEphemerals { prefix: path }
            | Request::GetAllChildrenNumber { path } => is_ordinary(path),
            Request::AddWatch { path, mode } => {
                is_ordinary(path) && self.focus == Focus::PersistentWatches(*mode)
            }
            Request::SetWatches(watches) => {
                let mut paths = watches.data.iter().chain(&watches.exist).chain(&watches.child);
                let only_one_shot = watches.persistent.is_empty() && watches.recursive.is_empty();
                one_shot && only_one_shot && paths.all(|path| is_ordinary(path))
            }
            Request::Multi(parts) => parts.iter().all(|part| {
                matches!(part.op, OpCode::Create | OpCode::Delete | OpCode::SetData | OpCode::Check)
                    && self.allows(&part.request)
            }),
            Request::MultiRead(parts) => parts.iter().all(|part| match &part.request {
                Request::GetData { path, .. } | Request::GetChildren { path, with_stat: false, .. } => {
                    one_shot && is_ordinary(path)
                }
                _ => false,
            }),
            Request::WhoAmI | Request::Ping | Request::CloseSession | Request::Auth { .. } => true,
            Request::DeleteContainer { .. } | Request::Reconfig { .. } | Request::Sasl { .. } => false,
        }
    }

    fn allows_acl(&self, acl: &[Acl]) -> bool {
        let is_later_address = |entry: &Acl| entry.id.scheme == "ip" && entry.id.id.contains([':', '/']);
        let is_readable =
            acl.iter().any(|entry| entry.id == Acl::open().id && entry.perms & perms::READ != 0);
        !acl.is_empty() && !acl.iter().any(is_later_address) && (is_readable || self.focus == Focus::Acls)
    }
}

/// Returns whether a path is valid and outside `/zookeeper`, given the names that the generator uses.
fn is_ordinary(path: &str) -> bool {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| matches!(c, 'a'..='d' | '0'..='9' | 'é'));
    path == "/" || path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_name))
}

fn flags_fit(kind: CreateKind, flags: i32) -> bool {
    match kind {
        CreateKind::Create | CreateKind::Create2 => (0..=3).contains(&flags),
        CreateKind::Container => flags == 4,
        CreateKind::Ttl(ttl) => (5..=6).contains(&flags) && (1..1 << 40).contains(&ttl),
    }
}
