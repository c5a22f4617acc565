//! Reports the ways of starting a member that work with ZooKeeper, and for which Oxkeeper needs an operator's decision.

use super::action::{Readiness, Urgency};
use crate::config::Settings;
use crate::member::EmptyVote;
use crate::types::ServerId;

pub(super) fn check(settings: &Settings, report: &mut Readiness) {
    let quorum = &settings.quorum;
    let Some(me) = quorum.my_id.filter(|_| quorum.ensemble.voters() > 1) else { return };
    // The remedy is no line to add, because a migration does not need it and it gives up the protection.
    if EmptyVote::of(settings, ServerId(me.cast_signed())) != EmptyVote::Immediate
        && quorum.empty_member_wait.is_none()
    {
        report.add(
            "first-start",
            Urgency::Advised,
            "members without data will form a new ensemble only when all voters are running; this does not affect the \
             migration",
            "if a script installs new ensembles, let it start all voters before it waits, or set emptyMemberWait=20000",
        );
    }
    report.add(
        "standalone-start",
        Urgency::Advised,
        "this member will refuse to start as a standalone server",
        "if a script removes its server lines, let it run oxkeeper resolve --standalone first",
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::quorum::Ensemble;

    fn advice(voters: u64, adjust: fn(&mut Settings)) -> Vec<&'static str> {
        let lines: String = (1..=voters).map(|id| format!("server.{id}=zk{id}:2888:3888\n")).collect();
        let mut settings = Settings::default();
        settings.quorum.ensemble = Ensemble::parse(&format!("{lines}version=0"), false).unwrap();
        settings.quorum.my_id = Some(1);
        adjust(&mut settings);
        let mut report = Readiness::default();
        check(&settings, &mut report);
        assert!(report.ready && report.actions.iter().all(|action| action.add.is_empty()));
        report.actions.iter().map(|action| action.id).collect()
    }

    #[test]
    fn each_rule_is_named_only_where_it_applies() {
        assert_eq!(advice(3, |_| {}), ["first-start", "standalone-start"]);
        assert_eq!(
            advice(3, |settings| settings.storage.self_repair = false),
            ["first-start", "standalone-start"]
        );
        assert_eq!(advice(3, |settings| settings.quorum.empty_member_wait = Some(0)), ["standalone-start"]);
        assert_eq!(advice(2, |_| {}), ["standalone-start"]);
        assert!(advice(1, |_| {}).is_empty());
    }
}
