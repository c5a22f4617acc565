//! Applies the [access policies](crate::auth::policy) to a connection's requests and notifications.
//!
//! A request is checked once, when it arrives and before it can be forwarded. The parts of a multi-read fail
//! individually, so they are checked when they are answered.

use super::Conn;
use super::withheld::{Awaited, EventDecision};
use crate::auth::policy::{Client, Grants, GroupLookup, Objection, Verdict};
use crate::auth::reason::Reason;
use crate::auth::rules::{AccessRule, event_bits, rule};
use crate::auth::sasl::{AuthRefusal, SaslLogin};
use crate::auth::{AclCaller, AclChecks};
use crate::error::Code;
use crate::jute::Reader;
use crate::proto::{AddWatchMode, MultiCursor, OpCode, Request};
use crate::replica::observe::Event;
use crate::replica::refusal::Refusal;
use crate::replica::shared::Shared;
use crate::tree::NodeChange;
use crate::types::path::split;
use crate::types::{CreateMode, Id, mutant, perms};
use std::sync::Arc;
use std::sync::atomic::Ordering;

const CONFIG_ZNODE: &str = "/zookeeper/config";

impl Conn {
    #[inline]
    pub(super) fn with_grants<R>(&self, shared: &Shared, decide: impl FnOnce(&Arc<Grants>) -> R) -> R {
        loop {
            let generation = shared.config.access.generation();
            if let Some(grants) =
                self.grants.read().as_ref().filter(|grants| grants.generation() >= generation)
            {
                return decide(grants);
            }
            self.renew_grants(shared);
        }
    }

    #[cold]
    fn renew_grants(&self, shared: &Shared) {
        // The identities are read under this lock, so a concurrent change is either seen or discards the result.
        let mut grants = self.grants.write();
        *grants = Some(Arc::new(evaluate(shared, &self.identities(), self.login().as_deref())));
    }

    /// Fails unless the rules let a request proceed. A denied client may not even ping.
    #[inline]
    pub(super) fn check_policies(&self, shared: &Shared, op: OpCode, record: &[u8]) -> Result<(), Refusal> {
        if !shared.config.access.is_active() {
            return Ok(());
        }
        // The record of every operation that needs READ begins with its path.
        let is_known = |grants: &Arc<Grants>| matches!(Reader::new(record).buffer(), Ok(Some(path)) if grants.is_known_readable(path));
        if rule(op).bits() & perms::READ == 0 || !self.with_grants(shared, is_known) {
            self.check_record(shared, op, record)?;
        }
        self.release_events(shared);
        Ok(())
    }

    /// A request that cannot be decoded may proceed, because it fails as a whole with `MarshallingError`.
    #[inline(never)]
    fn check_record(&self, shared: &Shared, op: OpCode, record: &[u8]) -> Result<(), Refusal> {
        let check = RequestCheck::new(shared, self);
        let grants = &check.grants;
        let mut cursor = MultiCursor::default();
        let is_permitted = match rule(op) {
            _ if grants.denied_by().is_some() => false,
            _ if op == OpCode::CloseSession => {
                !grants.lacks_authentication || self.login.new_session.load(Ordering::Relaxed)
            }
            _ if op == OpCode::AddWatch => {
                if let Some(Request::AddWatch { path, mode }) = Request::of_record(op, record) {
                    let is_recursive = matches!(mode, AddWatchMode::PersistentRecursive);
                    self.charge_acl_work(grants.record_watch(&path, is_recursive, self.peer.ip()));
                }
                true
            }
            AccessRule::Open | AccessRule::ServerOnly => true,
            AccessRule::Config(bits) => check.conclude(grants.check(CONFIG_ZNODE, bits), op, CONFIG_ZNODE),
            AccessRule::Node(_) | AccessRule::NodeIfExists(_) | AccessRule::Parent(_) => {
                Request::of_record(op, record).is_none_or(|request| check.permits(op, &request))
            }
            AccessRule::PerPart if op == OpCode::MultiRead || mutant::on("policy-ignores-multi") => true,
            AccessRule::PerPart => {
                let mut parts = std::iter::from_fn(|| cursor.next(record).ok().flatten());
                parts.all(|part| check.permits(part.op, &part.request))
            }
        };
        self.charge_acl_work(cursor.count() as u64 + check.acls.cost());
        // The check of a multi stops at the part that is refused.
        if is_permitted {
            Ok(())
        } else {
            Err(Refusal::of_operation(cursor.count().saturating_sub(1), Code::NoAuth))
        }
    }

    /// Returns whether the rules let the client read `path` in a multi-read.
    pub(in crate::replica) fn policy_permits_read(
        &self,
        shared: &Shared,
        path: &str,
        acl_refuses: bool,
    ) -> bool {
        !shared.config.access.is_active()
            || self.with_grants(shared, |grants| match grants.check(path, perms::READ) {
                Verdict::Reported(_) if acl_refuses => true,
                verdict => {
                    self.report_refusal(shared, verdict, path, perms::READ, || !acl_refuses);
                    grants.record(verdict, path, perms::READ, self.peer.ip())
                }
            })
    }

    /// Reports a refusal by a policy or by `access.anonymous.*`. A denied client is reported when it is disconnected.
    #[inline]
    fn report_refusal(
        &self,
        shared: &Shared,
        verdict: Verdict,
        path: &str,
        bits: i32,
        acl_allows: impl FnOnce() -> bool,
    ) {
        if verdict.is_refusal() && verdict != Verdict::Refused(Objection::Denied) {
            shared.note(&Event::RefusedByRule { conn: self, path, bits, is_allowed_by_acl: acl_allows() });
        }
    }

    /// Returns whether the rules leave the client one of the permission `bits`, without recording a violation.
    pub(in crate::replica) fn policy_leaves(&self, shared: &Shared, path: &str, bits: i32) -> bool {
        !shared.config.access.is_active()
            || !self.with_grants(shared, |grants| grants.check(path, bits)).is_refusal()
    }

    /// Decides on the event for a change, given the result of its ACL check, and records a violation of the rules.
    pub(super) fn decide_event(
        &self,
        shared: &Shared,
        event: &NodeChange<'_>,
        acl_allows: bool,
        is_reconnecting: bool,
    ) -> EventDecision {
        if !acl_allows {
            return refuse_event(GroupLookup::Complete, is_reconnecting);
        }
        if !shared.config.access.is_active() || mutant::on("policy-ignores-events") {
            return EventDecision::Send;
        }
        let bits = event_bits(event.kind);
        self.with_grants(shared, |grants| {
            let verdict = grants.check(&event.path, bits);
            // A client that restores its watches before it authenticates is not an anonymous reader.
            if verdict != Verdict::Permitted && (!is_reconnecting || self.login().is_some()) {
                self.report_refusal(shared, verdict, &event.path, bits, || true);
                grants.record(verdict, &event.path, bits, self.peer.ip());
            }
            decision_of(grants, verdict, bits, is_reconnecting)
        })
    }

    /// Decides again on an event that its ACL allows and whose violation is already recorded.
    pub(super) fn reconsider_event(
        &self,
        shared: &Shared,
        event: &NodeChange<'_>,
        is_reconnecting: bool,
    ) -> EventDecision {
        let bits = event_bits(event.kind);
        self.with_grants(shared, |grants| {
            decision_of(grants, grants.check(&event.path, bits), bits, is_reconnecting)
        })
    }

    /// Returns whether `group:<name>` means this client.
    pub fn is_in_group(&self, shared: &Shared, name: &str) -> bool {
        let identities = self.identities();
        let login = self.login();
        let caller = AclCaller { providers: &shared.config.providers, identities: &identities };
        let client = Client::new(caller, login.as_ref().map(|login| login.principal.as_str()));
        shared.config.access.is_member(&client, name)
    }

    /// Returns a refusal if an `access.deny` key lists the client.
    pub fn denial(&self, shared: &Shared) -> Option<AuthRefusal> {
        let refusal =
            shared.config.access.is_active().then(|| self.with_grants(shared, |grants| denial(grants)))??;
        Some(AuthRefusal { who: self.login().map(|login| login.principal.clone()), ..refusal })
    }

    /// Returns a refusal if an `access.deny` key would list the client after this authentication.
    pub(super) fn denial_after(&self, shared: &Shared, login: &SaslLogin) -> Option<AuthRefusal> {
        let identities = [&self.identities()[..], &[Id::new("sasl", login.id.as_str())]].concat();
        denial(&evaluate(shared, &identities, Some(login)))
            .map(|refusal| refusal.with_peer_name(&login.principal))
    }
}

/// The check of one request that the fast path has not decided.
struct RequestCheck<'a> {
    shared: &'a Shared,
    conn: &'a Conn,
    /// Not borrowed from the connection, because the store must not be locked after the connection's grants.
    grants: Arc<Grants>,
    acls: AclChecks,
}

impl<'a> RequestCheck<'a> {
    fn new(shared: &'a Shared, conn: &'a Conn) -> Self {
        RequestCheck {
            shared,
            conn,
            grants: conn.with_grants(shared, Arc::clone),
            acls: AclChecks::default(),
        }
    }

    fn permits(&self, op: OpCode, request: &Request<'_>) -> bool {
        let Some(path) = request.path() else { return false };
        let verdict = match request {
            Request::Create { flags, .. }
                if CreateMode::from_flags(*flags).is_some_and(|mode| mode.is_sequential()) =>
            {
                self.grants.check_sequential(path)
            }
            _ => self.grants.check(path, rule(op).bits()),
        };
        self.conclude(verdict, op, path)
    }

    /// Records a violation, and returns whether the request may proceed.
    fn conclude(&self, verdict: Verdict, op: OpCode, path: &str) -> bool {
        self.conn.report_refusal(self.shared, verdict, path, rule(op).bits(), || {
            !self.acl_refuses(rule(op), path)
        });
        match verdict {
            // The request fails anyway, and its client must not be proposed as an owner.
            Verdict::Reported(_) if self.acl_refuses(rule(op), path) => true,
            _ => self.grants.record(verdict, path, rule(op).bits(), self.conn.peer.ip()),
        }
    }

    fn acl_refuses(&self, needed: AccessRule, path: &str) -> bool {
        let path = match needed {
            AccessRule::Parent(_) => split(path).map_or(path, |(parent, _)| parent),
            _ => path,
        };
        let acl = self.shared.store().tree.get(path).map(|node| node.acl().clone());
        let identities = self.conn.identities();
        let caller = AclCaller { providers: &self.shared.config.providers, identities: &identities };
        acl.is_some_and(|acl| !self.acls.any_of(&acl, needed.bits(), caller))
    }
}

fn decision_of(grants: &Grants, verdict: Verdict, bits: i32, is_reconnecting: bool) -> EventDecision {
    match verdict {
        Verdict::Permitted | Verdict::Reported(_) => EventDecision::Send,
        Verdict::Refused(objection) => refuse_event(grants.lookup_for(objection, bits), is_reconnecting),
    }
}

/// Decides whether an event that the client may not see now is worth saving.
fn refuse_event(lookup: GroupLookup, is_reconnecting: bool) -> EventDecision {
    match (lookup, is_reconnecting) {
        (GroupLookup::Complete, false) => EventDecision::Discard,
        (GroupLookup::Complete, true) => EventDecision::Wait(Awaited::Authentication),
        (GroupLookup::NotFound, false) => EventDecision::Wait(Awaited::GroupsIndefinitely),
        (GroupLookup::NotFound, true) | (GroupLookup::Overdue, _) => EventDecision::Wait(Awaited::Groups),
    }
}

fn evaluate(shared: &Shared, identities: &[Id], login: Option<&SaslLogin>) -> Grants {
    shared.config.access.grants(&Client {
        caller: AclCaller { providers: &shared.config.providers, identities },
        principal: login.map(|login| login.principal.as_str()),
        required_schemes: shared.config.enforcement.schemes.as_deref(),
    })
}

fn denial(grants: &Grants) -> Option<AuthRefusal> {
    grants.denied_by().map(|name| AuthRefusal::new(Reason::AccessDenied, format!("access.deny.{name}")))
}
