//! Applies the [access policies](crate::auth::policy) to a connection's requests and notifications.
//!
//! A request is checked once, when it arrives and before it can be forwarded. The parts of a multi-read fail
//! individually, so they are checked when they are answered.

use super::Conn;
use crate::auth::AclCaller;
use crate::auth::policy::{Client, Grants, Verdict};
use crate::auth::reason::Reason;
use crate::auth::rules::{AccessRule, event_bits, rule};
use crate::auth::sasl::{AuthRefusal, SaslLogin};
use crate::jute::Reader;
use crate::proto::{MultiCursor, OpCode, Request};
use crate::replica::shared::Shared;
use crate::tree::NodeChange;
use crate::types::{CreateMode, Id, mutant, perms};
use std::sync::atomic::Ordering;

const CONFIG_ZNODE: &str = "/zookeeper/config";

impl Conn {
    #[inline]
    pub(super) fn with_grants<R>(&self, shared: &Shared, decide: impl FnOnce(&Grants) -> R) -> R {
        loop {
            let generation = shared.config.access.generation();
            if let Some(grants) =
                self.grants.read().as_deref().filter(|grants| grants.generation() >= generation)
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
        *grants = Some(Box::new(evaluate(shared, &self.identities(), self.login().as_deref())));
    }

    /// Returns whether the rules let a request proceed. A denied client may not even ping.
    #[inline]
    pub(super) fn policy_permits(&self, shared: &Shared, op: OpCode, record: &[u8]) -> bool {
        !shared.config.access.is_active() || self.with_grants(shared, |grants| {
            // The record of every operation that needs READ begins with its path.
            let is_known = rule(op).bits() & perms::READ != 0
                && matches!(Reader::new(record).buffer(), Ok(Some(path)) if grants.is_known_readable(path));
            is_known || self.permits_record(grants, op, record)
        })
    }

    /// A request that cannot be decoded may proceed, because it fails as a whole with `MarshallingError`.
    #[inline(never)]
    fn permits_record(&self, grants: &Grants, op: OpCode, record: &[u8]) -> bool {
        match rule(op) {
            _ if grants.denied_by().is_some() => false,
            AccessRule::Open | AccessRule::ServerOnly => true,
            AccessRule::Config(bits) => self.permits_path(grants, CONFIG_ZNODE, bits),
            AccessRule::Node(_) | AccessRule::NodeIfExists(_) | AccessRule::Parent(_) => {
                Request::of_record(op, record)
                    .is_none_or(|request| self.permits_operation(grants, op, &request))
            }
            AccessRule::PerPart if op == OpCode::MultiRead || mutant::on("policy-ignores-multi") => true,
            AccessRule::PerPart => {
                let mut cursor = MultiCursor::default();
                let mut parts = std::iter::from_fn(|| cursor.next(record).ok().flatten());
                let is_permitted = parts.all(|part| self.permits_operation(grants, part.op, &part.request));
                self.charge_acl_work(cursor.count() as u64);
                is_permitted
            }
        }
    }

    fn permits_operation(&self, grants: &Grants, op: OpCode, request: &Request<'_>) -> bool {
        match request {
            Request::Create { path, flags, .. }
                if CreateMode::from_flags(*flags).is_some_and(|mode| mode.is_sequential()) =>
            {
                grants.record(grants.check_sequential(path), path, perms::CREATE, self.peer.ip())
            }
            _ => request.path().is_some_and(|path| self.permits_path(grants, path, rule(op).bits())),
        }
    }

    fn permits_path(&self, grants: &Grants, path: &str, bits: i32) -> bool {
        grants.record(grants.check(path, bits), path, bits, self.peer.ip())
    }

    /// Returns whether the rules let the client read `path` in a multi-read.
    pub(in crate::replica) fn policy_permits_read(&self, shared: &Shared, path: &str) -> bool {
        !shared.config.access.is_active()
            || self.with_grants(shared, |grants| self.permits_path(grants, path, perms::READ))
    }

    /// Returns whether the rules leave the client one of the permission `bits`, without recording a violation.
    pub(in crate::replica) fn policy_leaves(&self, shared: &Shared, path: &str, bits: i32) -> bool {
        !shared.config.access.is_active()
            || !self.with_grants(shared, |grants| grants.check(path, bits)).is_refusal()
    }

    /// Returns whether the rules let the client be notified of a change.
    pub(super) fn policy_permits_event(&self, shared: &Shared, event: &NodeChange<'_>) -> bool {
        if !shared.config.access.is_active() || mutant::on("policy-ignores-events") {
            return true;
        }
        let bits = event_bits(event.kind);
        self.with_grants(shared, |grants| match grants.check(&event.path, bits) {
            Verdict::Permitted => true,
            // A client that restores its watches before it authenticates is not an anonymous reader.
            verdict if self.is_reconnecting.load(Ordering::Acquire) && self.login().is_none() => {
                !verdict.is_refusal()
            }
            verdict => grants.record(verdict, &event.path, bits, self.peer.ip()),
        })
    }

    /// Returns whether `group:<name>` means this client.
    pub(crate) fn is_in_group(&self, shared: &Shared, name: &str) -> bool {
        let identities = self.identities();
        let login = self.login();
        let caller = AclCaller { providers: &shared.config.providers, identities: &identities };
        let client = Client::new(caller, login.as_ref().map(|login| login.principal.as_str()));
        shared.config.access.is_member(&client, name)
    }

    /// Returns a refusal if an `access.deny` key lists the client.
    pub(crate) fn denial(&self, shared: &Shared) -> Option<AuthRefusal> {
        let refusal = shared.config.access.is_active().then(|| self.with_grants(shared, denial))??;
        Some(AuthRefusal { who: self.login().map(|login| login.principal.clone()), ..refusal })
    }

    /// Returns a refusal if an `access.deny` key would list the client after this authentication.
    pub(super) fn denial_after(&self, shared: &Shared, login: &SaslLogin) -> Option<AuthRefusal> {
        let identities = [&self.identities()[..], &[Id::new("sasl", login.id.as_str())]].concat();
        denial(&evaluate(shared, &identities, Some(login)))
            .map(|refusal| refusal.with_peer_name(&login.principal))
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
