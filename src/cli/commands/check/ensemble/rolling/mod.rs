//! `oxkeeper check --rolling-to DIR`, which tests whether a rolling restart with new files would split the quorum.
//!
//! During such a restart, members with the installed files and members with the new ones connect to each other in
//! both directions. The outgoing direction is tried with the running members. They cannot be made to connect to this
//! process, so the local member's installed files stand in for them in the incoming direction. The check is therefore
//! complete only when it has passed on every member.
//!
//! # Invariants
//!
//! * A connection counts against the new files only if it works with the installed ones, so a repair is not refused.
//! * If the settings for connections between members stay the same, neither a member nor the KDC is contacted.
//!   Renewed keys alone prove nothing here: after a rotation, members reject new tickets until they have their keytabs.

mod handshake;
mod principals;

use std::collections::BTreeSet;
use std::path::Path;

use super::PROBE_TIMEOUT;
use super::judge::{ComparisonOutcome, EnsembleFinding};
use crate::client::{ClientError, ConnectString};
use crate::commands::check::draft::{self, Draft, DraftError};
use crate::common::exit::ExitStatus;
use crate::config::quorum::{ConfiguredMember, Ensemble};
use crate::config::{LoadRequest, Settings, load};
use crate::ensemble::connection::probe::Prober;
use crate::ensemble::connection::{ConnectionArgs, with_own_name};
use crate::ensemble::stage::{self, StageConflict};
use crate::host::configuration::OnDisk;
use crate::host::service::paths::{self, Need};
use crate::kerberos::configure_library;
use crate::net::peering::auth::PeerAuthError;
use handshake::Endpoint;

const REFUSAL: &str = "a rolling restart with the new files would split the quorum; all members must first complete the \
     previous stage, with working certificates and keytabs (see securing.md)";

/// Checks the files below `root` against the configuration of `request`. This selects krb5.conf, so it must precede the
/// start of any thread.
pub(crate) fn run(request: &LoadRequest, root: &Path) -> ExitStatus {
    draft::print_verdict(examine(request, root), REFUSAL)
}

fn examine(request: &LoadRequest, root: &Path) -> Result<Vec<EnsembleFinding>, DraftError> {
    let draft = Draft::open(root)?;
    let (mut new, mut findings) = draft.load(request)?;
    let used = paths::needed(&new);
    match load(request, &OnDisk).settings {
        None => findings.push(unchecked("the installed configuration has errors")),
        Some(installed) if peer_settings(&installed) == peer_settings(&new) => {
            findings
                .push(EnsembleFinding::agrees("TLS and SASL between the members stay the same".to_owned()));
            let renewed =
                used.iter().filter(|(path, need)| *need == Need::Credentials && draft.changes(path));
            let names: BTreeSet<_> =
                renewed.map(|(path, _)| format!("the new contents of {}", path.display())).collect();
            findings.extend(names.into_iter().map(EnsembleFinding::unchecked));
        }
        Some(installed) => {
            draft.redirect(&mut new);
            findings.extend(compare(&with_own_name(installed), new)?);
        }
    }
    Ok(findings)
}

fn unchecked(why: &str) -> EnsembleFinding {
    EnsembleFinding::unchecked(format!("connections between members: {why}"))
}

/// Returns the settings that are in effect for handshakes between members.
fn peer_settings(settings: &Settings) -> impl PartialEq {
    let quorum = &settings.quorum;
    let login = |section: &String| {
        let module = settings.jaas.as_ref()?.section(section)?.login_module()?;
        Some((&module.class, &module.options))
    };
    let logins = [&quorum.sasl.server_login_context, &quorum.sasl.learner_login_context].map(login);
    let tls = (quorum.ssl_quorum || quorum.port_unification).then_some(&settings.tls.quorum);
    (quorum.ssl_quorum, quorum.port_unification, tls, quorum.sasl.enable.then_some((&quorum.sasl, logins)))
}

fn compare(installed: &Settings, mut new: Settings) -> Result<Vec<EnsembleFinding>, DraftError> {
    let ensemble = &installed.quorum.ensemble;
    let is_member = |id: &u64| installed.quorum.is_distributed() && ensemble.members.contains_key(id);
    let Some(id) = installed.quorum.my_id.filter(is_member) else {
        return Ok(vec![unchecked("this server is not a member of an ensemble")]);
    };
    let of_list = principals::judge_list(installed, &new);
    // A change of the members is a matter for `--against`.
    new.quorum.ensemble = ensemble.clone();
    configure_library(&new.auth).map_err(PeerAuthError::from)?;
    let endpoint = Endpoint::new(id, new.clone())?;
    // ZooKeeper answers no inquiry, but a member that serves is connected to the others.
    let serves = StageConflict::between(installed, &new).is_some() && is_serving(installed).unwrap_or(false);
    let trial = match Endpoint::new(id, installed.clone()) {
        Ok(installed) => Trial { id, ensemble, installed, new: endpoint, serves },
        Err(error) => return Ok(vec![unchecked(&format!("the installed files are unusable: {error}"))]),
    };
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(DraftError::Runtime)?;
    let mut findings = runtime.block_on(trial.run(installed, &new));
    findings.extend(of_list);
    findings.extend(principals::predict_second_stage(&new));
    // A thread may still be waiting for DNS or the KDC.
    runtime.shutdown_background();
    Ok(findings)
}

fn is_serving(settings: &Settings) -> Result<bool, ClientError> {
    let connection = ConnectionArgs::default().with_settings(Some(settings.clone()), &[]);
    let mut own = ConnectString::parse(&connection.connect_string())?.servers;
    own.truncate(1);
    let prober = Prober::new(connection.connector(connection.transport(&own))?, PROBE_TIMEOUT);
    Ok(prober.roles(&own).iter().any(|probe| matches!(probe.mode(), "leader" | "follower" | "observer")))
}

/// The local member before and after the change.
struct Trial<'a> {
    id: u64,
    ensemble: &'a Ensemble,
    installed: Endpoint,
    new: Endpoint,
    /// Whether the member is known to serve clients.
    serves: bool,
}

impl Trial<'_> {
    /// Stops at the first refusal, because repeated attempts with a wrong key can lock its account.
    async fn run(&self, installed: &Settings, new: &Settings) -> Vec<EnsembleFinding> {
        let is_connected = self.serves || self.is_connected().await;
        if is_connected && let Some(text) = self.skipped_stage(installed, new).await {
            return vec![EnsembleFinding::differs(text)];
        }
        let mut findings = Vec::new();
        for (id, member) in self.others() {
            let finding = self.try_outgoing(*id, member).await;
            if finding.weight == ComparisonOutcome::Differs {
                return vec![finding];
            }
            findings.push(finding);
        }
        findings.push(if is_connected {
            self.try_incoming().await
        } else {
            EnsembleFinding::unchecked(
                "incoming connections: this member is down, or reaches no other".to_owned(),
            )
        });
        findings
    }

    async fn skipped_stage(&self, installed: &Settings, new: &Settings) -> Option<String> {
        let pending = self.installed.pending_keys(&self.ensemble.members[&self.id]).await;
        let running = stage::in_effect(installed, &pending);
        let conflict =
            StageConflict::between(installed, new).or_else(|| StageConflict::between(&running, new))?;
        let hint = if pending.is_empty() {
            ""
        } else {
            "; this member has yet to be restarted with its installed files"
        };
        Some(format!("the present and the new settings are more than one stage apart: {conflict}{hint}"))
    }

    fn others(&self) -> impl Iterator<Item = (&u64, &ConfiguredMember)> {
        self.ensemble.members.iter().filter(|(id, _)| **id != self.id)
    }

    /// Returns whether the local member runs, and reaches another. If not, it may have missed a stage, and its
    /// installed files say nothing about the others.
    async fn is_connected(&self) -> bool {
        let own = self.installed.reach(&self.ensemble.members[&self.id]).await;
        if own.is_err_and(|error| error.is_unreachable()) {
            return false;
        }
        for (_, member) in self.others() {
            if self.installed.reach(member).await.is_ok() {
                return true;
            }
        }
        false
    }

    async fn try_outgoing(&self, id: u64, member: &ConfiguredMember) -> EnsembleFinding {
        match self.new.reach(member).await {
            Ok(()) => EnsembleFinding::agrees(format!("server.{id} accepts this member with the new files")),
            Err(error) if !error.is_unreachable() && self.installed.reach(member).await.is_ok() => {
                EnsembleFinding::differs(format!(
                    "this member could no longer connect to server.{id}: {error}"
                ))
            }
            Err(error) => {
                EnsembleFinding::unchecked(format!("server.{id}, which does not answer now either: {error}"))
            }
        }
    }

    async fn try_incoming(&self) -> EnsembleFinding {
        let mut finding = EnsembleFinding::agrees("the new files accept incoming connections".to_owned());
        for host in self.ensemble.members[&self.id].addresses.iter().map(|address| &address.host) {
            for (dialer, files) in [(&self.installed, "installed"), (&self.new, "new")] {
                let Err(error) = dialer.rehearse(&self.new, host).await else { continue };
                if dialer.rehearse(&self.installed, host).await.is_ok() {
                    return EnsembleFinding::differs(format!(
                        "members with the {files} files could no longer connect to this one: {error}"
                    ));
                }
                finding = EnsembleFinding::unchecked(format!("incoming connections: {error}"));
            }
        }
        finding
    }
}
