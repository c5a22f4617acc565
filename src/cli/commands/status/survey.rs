//! Extends the survey of the members with their lag and the problems that they report.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::problems::{self, SelfReport};
use crate::client::HostPort;
use crate::config::Settings;
use crate::config::quorum::Ensemble;
use crate::ensemble::connection::ConnectionConfig;
use crate::ensemble::connection::probe::{ProbeResult, Prober};
pub(crate) use crate::ensemble::connection::survey::SurveyOptions;
use crate::ensemble::connection::survey::{self, MemberSource, MemberSurvey, SurveyError};
use crate::types::Zxid;

/// How long a member may take to reach the zxid that the leader reported. A member that takes longer is
/// lagging.
pub(crate) const CATCH_UP: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(100);

/// The members of the two sites, according to `zoo.cfg`.
#[derive(Debug, Clone)]
pub(crate) struct SiteMembers {
    pub first: BTreeSet<u64>,
    pub second: BTreeSet<u64>,
}

/// Where the ensemble may depend on Kerberos. Without a `zoo.cfg`, nothing can be ruled out.
#[derive(Debug, Clone, Copy)]
pub(super) struct KerberosUse {
    pub for_clients: bool,
    pub between_members: bool,
}

impl KerberosUse {
    pub(super) fn of(settings: Option<&Settings>) -> KerberosUse {
        // Another member may be one stage ahead, and already log in while the local one only accepts logins.
        let accepts_members = |settings: &Settings| {
            let sasl = &settings.quorum.sasl;
            let section = settings.jaas.as_ref().and_then(|jaas| jaas.section(&sasl.server_login_context));
            sasl.enable && section.is_none_or(|section| section.kerberos().is_some())
        };
        KerberosUse {
            for_clients: settings.is_none_or(Settings::accepts_kerberos),
            between_members: settings.is_none_or(accepts_members),
        }
    }
}

/// The membership of an ensemble and the responses of its members.
#[derive(Debug, Clone)]
pub(crate) struct EnsembleSurvey {
    /// The membership. It is empty for a standalone server, whose response is stored under ID 0.
    pub ensemble: Ensemble,
    pub source: MemberSource,
    /// The two sites, or `None` if there is no second site or no `zoo.cfg` was loaded.
    pub sites: Option<SiteMembers>,
    /// The responses by member ID. Members whose address is not known have no entry.
    pub probes: BTreeMap<u64, ProbeResult>,
    /// What each member reports about itself.
    pub(super) reported: BTreeMap<u64, SelfReport>,
    /// Why the session that exposes cut-off followers could not be opened, if one was needed.
    pub failed_session: Option<String>,
    pub(super) kerberos: KerberosUse,
}

/// Determines the members of the ensemble, queries each of them, and measures their lag.
pub(crate) fn run(
    connection: &ConnectionConfig,
    request: &SurveyOptions,
) -> Result<EnsembleSurvey, SurveyError> {
    let MemberSurvey { prober, ensemble, source, addresses, mut probes, failed_session, .. } =
        survey::run(connection, request)?;
    let settings = connection.settings();
    let quorum = settings.map(|settings| &settings.quorum).filter(|quorum| !quorum.second_site.is_empty());
    let sites = quorum.map(|quorum| SiteMembers {
        first: quorum.ensemble.participants().collect(),
        second: quorum.second_site.clone(),
    });
    let rules = settings.and_then(|settings| settings.access.checksum());
    measure_lag(&prober, &addresses, &mut probes);
    let servers: Vec<_> = probes.iter().map(|(id, probe)| (&addresses[id], probe)).collect();
    let reported = probes.keys().copied().zip(problems::query(&prober, &servers, rules)).collect();
    Ok(EnsembleSurvey {
        ensemble,
        source,
        sites,
        probes,
        reported,
        failed_session,
        kerberos: KerberosUse::of(settings),
    })
}

/// Returns the number of transactions by which `member` is behind `leader`. If their epochs differ, the
/// result is a lower bound.
pub(crate) fn lag(leader: Zxid, member: Zxid) -> u64 {
    // Until its first transaction, a new leader reports the start of its epoch, while its followers still
    // report the last zxid of an older epoch. That must count as no lag.
    let applied = if member.epoch() < leader.epoch() { 0 } else { member.counter() };
    if member >= leader { 0 } else { leader.counter().saturating_sub(applied).into() }
}

/// Reads the leader's current zxid, then polls the members that are behind it until they have reached it or
/// [`CATCH_UP`] has elapsed. A single sample would show every member of a busy ensemble as lagging.
fn measure_lag(
    prober: &Prober,
    addresses: &BTreeMap<u64, HostPort>,
    probes: &mut BTreeMap<u64, ProbeResult>,
) {
    let refresh = |ids: &[u64], probes: &mut BTreeMap<u64, ProbeResult>| {
        let servers: Vec<HostPort> = ids.iter().map(|id| addresses[id].clone()).collect();
        for (id, fresh) in ids.iter().zip(prober.roles(&servers)) {
            probes.entry(*id).and_modify(|probe| {
                probe.srvr = fresh.srvr;
                probe.trouble = fresh.trouble;
            });
        }
    };
    let Some((&leader, _)) = probes.iter().find(|(_, probe)| probe.mode() == "leader") else { return };
    refresh(&[leader], probes);
    let Some(target) = probes[&leader].zxid() else { return };
    let deadline = Instant::now() + CATCH_UP;
    loop {
        let is_behind = |probe: &ProbeResult| probe.zxid().is_some_and(|zxid| lag(target, zxid) > 0);
        let behind: Vec<u64> =
            probes.iter().filter(|(_, probe)| is_behind(probe)).map(|(id, _)| *id).collect();
        // Check the deadline before polling, so that the last sample is taken after the full waiting time.
        let is_last = Instant::now() >= deadline;
        refresh(&behind, probes);
        if is_last || !probes.values().any(is_behind) {
            return;
        }
        sleep(POLL);
    }
}
