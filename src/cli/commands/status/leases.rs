//! Compares `peerSilenceMs` and `sessionLeases` of the members. A member may do without leases only if no member
//! replaces a silent leader early.

use std::collections::BTreeMap;

use crate::control::problem::{Impact, LEASES_LABEL, REPORT_HEADING};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailoverTiming {
    /// The default. It is also assumed for releases up to 0.3.0, which report neither setting.
    Fast,
    /// `peerSilenceMs=0`.
    WithLeases,
    /// `peerSilenceMs=0` and `sessionLeases=false`.
    WithoutLeases,
}

/// Reads a reply to `hlth`. Returns `None` if the server does not know that word.
pub(super) fn parse(report: &str) -> Option<FailoverTiming> {
    let mut lines = report.strip_prefix(REPORT_HEADING)?.lines();
    Some(match lines.find_map(|line| line.strip_prefix(LEASES_LABEL)) {
        None => FailoverTiming::Fast,
        Some("false") => FailoverTiming::WithoutLeases,
        Some(_) => FailoverTiming::WithLeases,
    })
}

/// If any member has `sessionLeases=false`, returns a problem for each member whose settings differ.
pub(super) fn deviations(members: &BTreeMap<usize, FailoverTiming>) -> Vec<(usize, Impact, &'static str)> {
    if !members.values().any(|timing| *timing == FailoverTiming::WithoutLeases) {
        return Vec::new();
    }
    let judge = |(index, timing): (&usize, &FailoverTiming)| match timing {
        FailoverTiming::Fast => {
            let text = "it does not report peerSilenceMs=0, but another member has sessionLeases=false, so two clients \
                can hold the same lock after a failover; set peerSilenceMs=0 and restart it, and upgrade it if it runs \
                an earlier release";
            Some((*index, Impact::Degraded, text))
        }
        FailoverTiming::WithLeases => {
            let text =
                "it uses leases, but another member has sessionLeases=false; give all members the same value";
            Some((*index, Impact::Advisory, text))
        }
        FailoverTiming::WithoutLeases => None,
    };
    members.iter().filter_map(judge).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn impacts(leases: &[Option<bool>]) -> Vec<(usize, Impact)> {
        let timing = |leases: &Option<bool>| {
            let line = leases.map(|on| format!("{LEASES_LABEL}{on}\n")).unwrap_or_default();
            parse(&format!("{REPORT_HEADING}{line}")).unwrap()
        };
        let members = leases.iter().map(timing).enumerate().collect();
        deviations(&members).into_iter().map(|(index, impact, _)| (index, impact)).collect()
    }

    #[test]
    fn only_fast_failover_beside_a_member_without_leases_is_unhealthy() {
        assert_eq!(impacts(&[None, Some(true)]), []);
        assert_eq!(impacts(&[Some(false), Some(false)]), []);
        assert_eq!(impacts(&[Some(false), Some(true), None]), [(1, Impact::Advisory), (2, Impact::Degraded)]);
        assert_eq!(parse(""), None);
    }
}
