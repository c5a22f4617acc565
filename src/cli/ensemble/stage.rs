//! Decides from their switches for TLS and SASL whether two members can connect to each other.

use crate::config::{Settings, keys};

/// Why one member would refuse the connections of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StageConflict {
    #[error("sslQuorum differs, which works only while both have portUnification=true")]
    Tls,
    #[error("one has quorum.auth.learnerRequireSasl=true, and the other lacks quorum.auth.enableSasl=true")]
    SaslNotAccepted,
    #[error(
        "one has quorum.auth.serverRequireSasl=true, and the other lacks quorum.auth.learnerRequireSasl=true"
    )]
    SaslNotUsed,
}

impl StageConflict {
    /// Returns the first conflict in either direction, because either member may become the leader.
    pub(crate) fn between(one: &Settings, other: &Settings) -> Option<StageConflict> {
        Self::of_connection(one, other).or_else(|| Self::of_connection(other, one))
    }

    fn of_connection(dialer: &Settings, acceptor: &Settings) -> Option<StageConflict> {
        let dialer = &dialer.quorum;
        let acceptor = &acceptor.quorum;
        if dialer.ssl_quorum != acceptor.ssl_quorum && !acceptor.port_unification {
            Some(StageConflict::Tls)
        } else if dialer.sasl.learner_require && !acceptor.sasl.enable {
            Some(StageConflict::SaslNotAccepted)
        } else if !dialer.sasl.learner_require && acceptor.sasl.server_require {
            Some(StageConflict::SaslNotUsed)
        } else {
            None
        }
    }
}

/// Returns the switches that a member still runs with, if the keys `pending` have changed since its start.
pub(crate) fn in_effect(installed: &Settings, pending: &[String]) -> Settings {
    let running = with_previous_values(installed, pending, |is_on| !is_on);
    if StageConflict::between(&running, installed).is_none() {
        return running;
    }
    // A key also counts as changed if its default, `false`, has only been spelled out or removed.
    with_previous_values(installed, pending, |_| false)
}

fn with_previous_values(installed: &Settings, pending: &[String], previous: fn(bool) -> bool) -> Settings {
    let mut running = installed.clone();
    let quorum = &mut running.quorum;
    for (key, switch) in [
        (keys::SSL_QUORUM, &mut quorum.ssl_quorum),
        (keys::QUORUM_PORT_UNIFICATION, &mut quorum.port_unification),
        (keys::QUORUM_AUTH_ENABLE_SASL, &mut quorum.sasl.enable),
        (keys::QUORUM_AUTH_LEARNER_REQUIRE_SASL, &mut quorum.sasl.learner_require),
        (keys::QUORUM_AUTH_SERVER_REQUIRE_SASL, &mut quorum.sasl.server_require),
    ] {
        if pending.iter().any(|name| name == key.id()) {
            *switch = previous(*switch);
        }
    }
    running
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_stages(tls: u8, sasl: u8) -> Settings {
        let mut settings = Settings::default();
        settings.quorum.port_unification = matches!(tls, 1 | 2);
        settings.quorum.ssl_quorum = tls >= 2;
        settings.quorum.sasl.enable = sasl >= 1;
        settings.quorum.sasl.learner_require = sasl >= 2;
        settings.quorum.sasl.server_require = sasl == 3;
        settings
    }

    #[test]
    fn a_reloaded_stage_is_not_in_effect_but_a_spelled_out_default_is_no_stage() {
        let conflicts = |installed, new| {
            let running = in_effect(&at_stages(installed, 0), &[keys::SSL_QUORUM.id().to_owned()]);
            StageConflict::between(&running, &at_stages(new, 0)).is_some()
        };
        assert!(conflicts(2, 3) && conflicts(1, 0) && conflicts(3, 3));
        assert!(!conflicts(0, 0) && !conflicts(0, 1));
    }

    #[test]
    fn members_may_be_one_stage_apart_for_tls_and_for_sasl() {
        let all = || (0..=3).flat_map(|tls| (0..=3).map(move |sasl| (tls, sasl)));
        for (tls, sasl) in all() {
            for (other_tls, other_sasl) in all() {
                let conflict =
                    StageConflict::between(&at_stages(tls, sasl), &at_stages(other_tls, other_sasl));
                let is_near = tls.abs_diff(other_tls) <= 1 && sasl.abs_diff(other_sasl) <= 1;
                assert_eq!(conflict.is_none(), is_near, "{tls}, {sasl} and {other_tls}, {other_sasl}");
            }
        }
    }
}
