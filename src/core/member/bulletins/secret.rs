//! Makes, spreads and retires the [automatic session secret](AutomaticSecret). See `design.md` for the stages.
//!
//! # Invariants
//!
//! * A leader puts a secret into use only when it has the proof that its own disk has it, and every listed member
//!   has reported the same.
//! * A member takes a secret from its master only together with that master's history.

use super::state::{Position, SecretProgress};
use crate::member::context::MemberContext;
use crate::member::io::MemberOutput;
use crate::peer_proto::Bulletin;
use crate::replica::DiskOp;
use crate::types::session_secret::{AutomaticSecret, SecretKey, SecretStage, SecretSupport};
use crate::types::{Instant, ServerId, mutant};
use std::collections::BTreeMap;
use std::time::Duration;

/// The pause before a write of the secret is repeated, for example because the disk was full.
const STORE_RETRY: Duration = Duration::from_secs(10);

impl MemberContext {
    fn secret(&self) -> Option<AutomaticSecret> {
        self.config.replica.passwords.automatic()
    }

    pub(crate) fn retire_secret(&mut self, now: Instant) {
        match self.secret() {
            Some(secret) => self.set_secret(Some(secret.advanced_to(SecretStage::Retired)), now),
            None => self.secret_keeper.is_leaving = true,
        }
        self.bulletins.review_soon();
    }

    pub(super) fn review_secret(&mut self, position: Position, now: Instant) {
        let mut secret = self.with_learners_secrets(self.secret());
        if matches!(position, Position::Learner { .. }) && self.bulletins.has_adopted_history {
            secret = following(secret, self.bulletins.master.as_ref().and_then(|master| master.secret));
        }
        if let Position::Leader { is_serving } = position {
            secret = self.advance(secret, is_serving, now);
        }
        self.set_secret(secret, now);
        let members = self.support(secret);
        let having =
            |wanted| members.iter().filter(move |(_, support)| **support == wanted).map(|(id, _)| *id);
        let mut unsettled: Vec<ServerId> = having(SecretSupport::Pending).collect();
        let unsupported = having(SecretSupport::Unsupported).filter(|id| *id != self.config.me).collect();
        if let (Position::Learner { uplink }, Some(master)) = (position, &mut self.bulletins.master) {
            unsettled
                .extend(master.unsettled.iter().chain((master.secret != secret).then_some(&self.config.me)));
            unsettled.sort_unstable();
            unsettled.dedup();
            let report = Bulletin::Support { secret, members: members.into_iter().collect() };
            if master.sent_support.as_ref() != Some(&report) {
                self.outbox.packet(uplink, &master.sent_support.insert(report).to_packet());
            }
        }
        for (link, learner) in self.bulletins.learners.iter_mut().filter(|(_, learner)| learner.has_token) {
            let is_trusted = learner.is_verified || mutant::on("secret-sent-to-any-learner");
            let notice =
                Bulletin::Secret { secret: secret.filter(|_| is_trusted), unsettled: unsettled.clone() };
            if learner.sent_secret.as_ref() != Some(&notice) {
                self.outbox.packet(*link, &learner.sent_secret.insert(notice).to_packet());
            }
        }
        self.secret_keeper.progress = SecretProgress { unsettled, unsupported };
    }

    /// Takes a learner's secret if this member has none, its other keys, and its word that the secret is retired.
    fn with_learners_secrets(&self, own: Option<AutomaticSecret>) -> Option<AutomaticSecret> {
        let verified = self.bulletins.learners.values().filter(|learner| learner.is_verified);
        verified.filter_map(|learner| learner.secret).fold(own, |own, theirs| match own {
            None => Some(theirs.advanced_to(SecretStage::Held)),
            Some(own) if own.key == theirs.key && theirs.is_retired() => Some(theirs.accepting(own.keys())),
            Some(own) => Some(own.accepting(theirs.keys())),
        })
    }

    /// Returns how far this member, its learners and their observers are with `secret`.
    fn support(&self, secret: Option<AutomaticSecret>) -> BTreeMap<ServerId, SecretSupport> {
        let mut members = BTreeMap::new();
        for learner in self.bulletins.learners.values() {
            let Some(server) = learner.server else { continue };
            // A learner that gets no secret could not serve the protected sessions.
            let is_current = learner.secret == secret && learner.is_verified;
            members.insert(
                server,
                if learner.has_token { SecretSupport::Pending } else { SecretSupport::Unsupported },
            );
            let reported = learner.members.iter().copied();
            members.extend(reported.filter(|_| learner.is_verified).map(|(server, support)| match support {
                SecretSupport::Settled if !is_current => (server, SecretSupport::Pending),
                support => (server, support),
            }));
        }
        let keeper = &self.secret_keeper;
        let own = match keeper.stored == secret && !self.config.replica.passwords.has_outdated() {
            _ if keeper.is_leaving && secret.is_none() => SecretSupport::Unsupported,
            true => SecretSupport::Settled,
            false => SecretSupport::Pending,
        };
        members.insert(self.config.me, own);
        members
    }

    /// Makes a leader's decisions.
    fn advance(
        &mut self,
        secret: Option<AutomaticSecret>,
        is_serving: bool,
        now: Instant,
    ) -> Option<AutomaticSecret> {
        let members = self.support(secret);
        let keeper = &mut self.secret_keeper;
        let has_older_member = members.values().any(|support| *support == SecretSupport::Unsupported);
        if has_older_member && !mutant::on("secret-ignores-older-member") {
            keeper.begin_term(false);
            return secret.map(|secret| secret.advanced_to(SecretStage::Held));
        }
        // Learners that are not listed must not make the table grow.
        let listed =
            || self.membership.active().ensemble().members.keys().map(|id| ServerId(id.cast_signed()));
        for server in listed().filter(|server| members.contains_key(server)) {
            keeper.supported_since.entry(server).or_insert(now);
        }
        let wait = if keeper.is_founder { Duration::ZERO } else { self.config.secret_delay };
        let has_waited =
            |server| keeper.supported_since.get(&server).is_some_and(|since| now.since(*since) >= wait);
        let is_ready = is_serving
            && listed()
                .all(|server| members.get(&server) == Some(&SecretSupport::Settled) && has_waited(server))
            && !self.config.replica.passwords.has_file();
        match (secret, self.config.entropy) {
            (None, Some(entropy)) if is_ready => {
                Some(AutomaticSecret::held(SecretKey(entropy.derive("secret", 0))))
            }
            (Some(secret), _) if is_ready => Some(secret.advanced_to(SecretStage::InUse)),
            _ => secret,
        }
    }

    /// Puts `secret` into effect, and has it written unless the disk has it or is about to.
    fn set_secret(&mut self, secret: Option<AutomaticSecret>, now: Instant) {
        let Some(secret) = secret else { return };
        if self.config.replica.passwords.set_automatic(secret) {
            self.outbox.push(MemberOutput::SecretChanged(secret.stage));
        }
        let keeper = &mut self.secret_keeper;
        let is_due = match keeper.requested {
            Some((requested, at)) => {
                requested != secret || (keeper.stored != Some(secret) && now >= at + STORE_RETRY)
            }
            None => keeper.stored != Some(secret),
        };
        if is_due {
            keeper.requested = Some((secret, now));
            self.outbox.disk(DiskOp::StoreSecret(Box::new(secret)));
        }
    }
}

/// Returns the secret of a learner whose master has offered `offered`.
fn following(own: Option<AutomaticSecret>, offered: Option<AutomaticSecret>) -> Option<AutomaticSecret> {
    match (own, offered) {
        (Some(own), Some(offered)) if own.key == offered.key => {
            Some(own.advanced_to(offered.stage).accepting(offered.keys()))
        }
        (Some(own), Some(offered)) => Some(offered.accepting(own.keys())),
        (None, Some(offered)) => Some(offered),
        (own, None) => own.map(|own| own.advanced_to(SecretStage::Held)),
    }
}
