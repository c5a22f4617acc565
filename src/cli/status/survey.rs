//! Determines the members of an ensemble and queries the state of each one.
//!
//! # Invariants
//!
//! * A response is attributed to at most one member, so no server is counted twice towards a quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::problems::{self, MemberProblem};
use crate::cli::connection::probe::{ProbeResult, Prober, read_members};
use crate::cli::connection::{ConnectionConfig, Transport, identify, join, member_addresses};
use crate::client::{ClientError, ConnectString, HostPort};
use crate::config::quorum::Ensemble;
use crate::types::Zxid;

/// How long a member may take to reach the zxid that the leader reported. A member that takes longer is
/// lagging.
pub(crate) const CATCH_UP: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(100);

/// The options of a survey, from the command line.
pub(crate) struct SurveyOptions {
    /// The client addresses given with `--member`.
    pub addresses: BTreeMap<u64, HostPort>,
    pub timeout: Duration,
    /// Whether to read the member list from the ensemble even if `zoo.cfg` contains one.
    pub confirms_members: bool,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SurveyError {
    #[error(transparent)]
    Connection(#[from] ClientError),
    #[error("cannot determine the members of the ensemble: {0}; pass the zoo.cfg of a member with --config")]
    MembersUnknown(String),
    #[error("members {0} and {1} have the same client address, {2}; give the correct address with --member")]
    SameAddress(u64, u64, HostPort),
    #[error("the ensemble has no member with ID {0}; correct --member")]
    UnknownMember(u64),
}

/// The source of the member list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MemberSource {
    /// The running ensemble, through the `conf` command or the configuration znode.
    Ensemble,
    /// `zoo.cfg`, because the ensemble was not queried or cannot have been reconfigured.
    Config,
    /// `zoo.cfg`, although the ensemble may have been reconfigured. The string explains why the ensemble did
    /// not provide a list.
    Unconfirmed(String),
}

/// The members of the two sites, according to `zoo.cfg`.
#[derive(Debug, Clone)]
pub(crate) struct SiteMembers {
    pub first: BTreeSet<u64>,
    pub second: BTreeSet<u64>,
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
    /// The problems that each member reports about itself.
    pub(super) reported: BTreeMap<u64, Vec<MemberProblem>>,
    /// Why the session that exposes cut-off followers could not be opened, if one was needed.
    pub failed_session: Option<String>,
}

/// Determines the members of the ensemble, queries each of them, and measures their lag.
pub(crate) fn run(
    connection: &ConnectionConfig,
    request: &SurveyOptions,
) -> Result<EnsembleSurvey, SurveyError> {
    let named = connection.named_servers()?;
    let given: Vec<HostPort> = named.iter().chain(request.addresses.values()).cloned().collect();
    let transport = connection.transport(&given);
    let prober = Prober::new(connection.connector(transport)?, request.timeout);
    let mut surveyor = Surveyor { connection, request, transport, named, prober, answers: Vec::new() };

    let settings = connection.settings();
    let configured = settings.map(|settings| settings.quorum.ensemble.clone()).unwrap_or_default();
    // First query every server whose address is already known. Their responses may reveal the actual member
    // list. Any further members in that list are queried below.
    let mut first = given;
    first.extend(surveyor.addresses(&configured).into_values());
    if first.is_empty() {
        first = ConnectString::parse(&connection.connect_string())?.servers;
    }
    surveyor.query(first);

    let second = settings.map(|settings| settings.quorum.second_site.clone()).filter(|site| !site.is_empty());
    let sites = second.map(|second| SiteMembers { first: configured.participants().collect(), second });
    let rules = settings.and_then(|settings| settings.access.checksum());
    if let Some((address, probe)) = surveyor.standalone() {
        let reported = problems::query(&surveyor.prober, &[(address, probe)], rules).concat();
        let probes = BTreeMap::from([(0, probe.clone())]);
        return Ok(EnsembleSurvey {
            ensemble: Ensemble::default(),
            source: MemberSource::Config,
            sites,
            probes,
            reported: BTreeMap::from([(0, reported)]),
            failed_session: None,
        });
    }
    let failed_session = request.confirms_members.then(|| surveyor.cause_write().err()).flatten();
    let (ensemble, source) = surveyor.members(configured, failed_session.clone())?;
    if let Some(id) = request.addresses.keys().copied().find(|id| !ensemble.members.contains_key(id)) {
        return Err(SurveyError::UnknownMember(id));
    }
    let addresses = surveyor.addresses(&ensemble);
    ensure_distinct(&addresses)?;
    surveyor.query(addresses.values().cloned());
    let answer = |(id, address): (&u64, &HostPort)| Some((*id, surveyor.answer(address)?.clone()));
    let mut probes: BTreeMap<u64, ProbeResult> = addresses.iter().filter_map(answer).collect();
    measure_lag(&surveyor.prober, &addresses, &mut probes);
    let servers: Vec<_> = probes.iter().map(|(id, probe)| (&addresses[id], probe)).collect();
    let reported = probes.keys().copied().zip(problems::query(&surveyor.prober, &servers, rules)).collect();
    Ok(EnsembleSurvey { ensemble, source, sites, probes, reported, failed_session })
}

struct Surveyor<'a> {
    connection: &'a ConnectionConfig,
    request: &'a SurveyOptions,
    transport: Transport,
    /// The servers of `--server`.
    named: Vec<HostPort>,
    prober: Prober,
    answers: Vec<(HostPort, ProbeResult)>,
}

impl Surveyor<'_> {
    fn answer(&self, address: &HostPort) -> Option<&ProbeResult> {
        self.answers.iter().find(|(asked, _)| asked == address).map(|(_, probe)| probe)
    }

    /// Queries those of `addresses` that have not been queried yet.
    fn query(&mut self, addresses: impl IntoIterator<Item = HostPort>) {
        let mut new = Vec::new();
        for address in addresses {
            if self.answer(&address).is_none() && !new.contains(&address) {
                new.push(address);
            }
        }
        let probes = self.prober.details(&new);
        self.answers.extend(new.into_iter().zip(probes));
    }

    /// Returns the client address of each member. `--member` takes precedence over `--server`, which takes
    /// precedence over the `server.N` lines.
    fn addresses(&self, ensemble: &Ensemble) -> BTreeMap<u64, HostPort> {
        let settings = self.connection.settings();
        let usual_port = self.named.first().map(|server| server.port).filter(|_| settings.is_none());
        let mut addresses = member_addresses(ensemble, settings, self.transport, usual_port);
        for address in &self.named {
            let id =
                self.answer(address).and_then(ProbeResult::server_id).or_else(|| identify(ensemble, address));
            addresses.extend(id.map(|id| (id, address.clone())));
        }
        addresses.extend(self.request.addresses.clone());
        addresses.retain(|id, _| ensemble.members.contains_key(id));
        addresses
    }

    /// Returns the response of the first server if that server is standalone.
    fn standalone(&self) -> Option<(&HostPort, &ProbeResult)> {
        let (address, probe) = self.answers.first()?;
        let is_standalone = match self.connection.settings() {
            Some(settings) => !settings.quorum.is_distributed(),
            None => probe.mode() == "standalone",
        };
        is_standalone.then_some((address, probe))
    }

    /// Determines the member list. The configuration znode is preferred, then the output of `conf` (the
    /// leader's, if available), and finally `zoo.cfg`.
    fn members(
        &self,
        configured: Ensemble,
        failed_session: Option<String>,
    ) -> Result<(Ensemble, MemberSource), SurveyError> {
        let leader = self.answers.iter().find(|(_, probe)| probe.mode() == "leader");
        let of_conf = leader.into_iter().chain(&self.answers).find_map(|(_, probe)| probe.membership());
        let settings = self.connection.settings();
        let may_be_outdated = settings.is_none_or(|settings| settings.quorum.reconfig_enabled);
        let opens_session = self.request.confirms_members || (may_be_outdated && of_conf.is_none());
        let of_znode = opens_session.then(|| failed_session.map_or_else(|| self.read_znode(), Err));
        match (of_znode, of_conf) {
            (Some(Ok(ensemble)), _) | (_, Some(ensemble)) => Ok((ensemble, MemberSource::Ensemble)),
            (Some(Err(why)), None) if settings.is_none() => Err(SurveyError::MembersUnknown(why)),
            (Some(Err(why)), None) if may_be_outdated => Ok((configured, MemberSource::Unconfirmed(why))),
            _ => Ok((configured, MemberSource::Config)),
        }
    }

    /// Returns the connect string of the members that are serving.
    fn serving(&self) -> Result<String, String> {
        let serving = self.answers.iter().filter(|(_, probe)| probe.trouble.is_none());
        let serving: Vec<HostPort> = serving.map(|(address, _)| address.clone()).collect();
        if serving.is_empty() {
            let describe =
                |probe: &ProbeResult| Some(format!("{} {}", probe.server, probe.trouble.as_ref()?));
            return Err(self.answers.iter().find_map(|(_, probe)| describe(probe)).unwrap_or_default());
        }
        Ok(join(&serving))
    }

    /// Opens and closes a session, which is a write. In an idle ensemble, only a write exposes a follower that
    /// has lost contact with the leader, because the follower then falls behind.
    fn cause_write(&self) -> Result<(), String> {
        self.connection.open(&self.serving()?).map_err(|error| error.to_string())?.close();
        Ok(())
    }

    /// Reads the member list from the configuration znode.
    fn read_znode(&self) -> Result<Ensemble, String> {
        let ensemble = read_members(self.connection, &self.serving()?)?;
        ensemble
            .filter(|ensemble| !ensemble.members.is_empty())
            .ok_or_else(|| "the servers did not return a member list".to_owned())
    }
}

fn ensure_distinct(addresses: &BTreeMap<u64, HostPort>) -> Result<(), SurveyError> {
    for (id, address) in addresses {
        if let Some((other, _)) = addresses.range(..id).find(|(_, other)| *other == address) {
            return Err(SurveyError::SameAddress(*other, *id, address.clone()));
        }
    }
    Ok(())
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
