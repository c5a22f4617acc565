//! Predicts whether the members of an ensemble will accept each other's certificates, so that the operator is
//! warned before the first connection fails.
//!
//! Certificates are checked with the same functions as in a handshake. Only this server's files are
//! available, and the other members may be configured differently, so a finding is a warning and never
//! prevents startup.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::certificate::Certificate;
use super::error::TlsError;
use super::hosts::{self, describe_hosts, server_name};
use super::material::Material;
use super::notice::{TlsNotice, TlsWarning};
use super::purpose::Purpose;
use super::refusal;
use super::trust::Trust;
use crate::config::quorum::Ensemble;
use crate::config::settings::{ClientAuth, TlsSide, TlsStoreSettings};
use crate::os::clock;

/// Returns warnings about certificates that ensemble members are likely to reject, one line each. `me` is
/// this server's ID.
///
/// # Errors
///
/// Returns an error if a setting is invalid or a file cannot be used.
pub fn certificate_warnings(
    ensemble: &Ensemble,
    me: Option<u64>,
    side: &TlsSide,
) -> Result<Vec<TlsWarning>, TlsError> {
    let material = Material::load(side, "ssl.quorum.")?;
    let Some(own) = material.certified_key.as_ref().filter(|_| !material.roots.is_empty()) else {
        return Ok(Vec::new());
    };
    let trust = Trust::new(&material)?;
    let now = clock::wall_ms() / 1000;
    if let Some(why) = rejection_reason(&material, &trust, purposes(side), now) {
        let file =
            store_at_fault(&material, &side.key_store, &side.client_key_store, now).unwrap_or_default();
        let text = format!(
            "{why}: members that use the same trust store will reject this server's certificate, so no quorum \
             can form"
        );
        return Ok(vec![TlsWarning::about_file(&file, text)]);
    }
    if !side.hostname_verification {
        return Ok(Vec::new());
    }
    let allowed = hosts::parse_server_names(&side.allowed_names, "ssl.quorum.allowedNames")?;
    let members = HostCheck { ensemble, me, allowed, trust: &trust };
    let mismatch = members.mismatch_warning(&own.cert, &material);
    Ok(mismatch.into_iter().map(|text| TlsWarning::about_setting("ssl.quorum", text)).collect())
}

/// Turns the notice of a dropped root into an error if the members need that root.
///
/// Unless the other members are trusted individually, this member's certificate stands in for theirs, so it must not
/// vouch for itself. One store does not show whether all members share its key, and a wrong pass would end the quorum.
pub(super) fn check_dropped_roots(
    notices: &mut [TlsNotice],
    ensemble: &Ensemble,
    me: Option<u64>,
    side: &TlsSide,
) -> Result<(), TlsError> {
    for notice in notices {
        let TlsNotice::DroppedRoot(root) = notice else { continue };
        let mut material = Material::load(side, "ssl.quorum.")?;
        let own = purposes(side).iter().filter_map(|purpose| material.chain_for(*purpose).first());
        let own: Vec<_> = own.map(|der| der.to_vec()).collect();
        Arc::make_mut(&mut material.trusted).retain(|der| !own.contains(der));
        let trust = Trust::new(&material)?;
        let hosts = HostCheck { ensemble, me, allowed: Vec::new(), trust: &trust };
        let is_listed = |id: u64| {
            material.trusted.iter().any(|der| hosts.matches_member(&der.as_slice().into(), &[], Some(id)))
        };
        if !ensemble.members.keys().all(|id| Some(*id) == me || is_listed(*id))
            && rejection_reason(&material, &trust, purposes(side), clock::wall_ms() / 1000).is_some()
        {
            *notice = TlsNotice::MembersNeedRoot(root.clone());
        }
    }
    Ok(())
}

/// Returns the purposes for which members verify a certificate. A member both accepts and opens connections.
pub(super) fn purposes(side: &TlsSide) -> &'static [Purpose] {
    if side.client_auth == ClientAuth::None {
        &[Purpose::SERVER]
    } else {
        &[Purpose::SERVER, Purpose::CLIENT]
    }
}

/// Notices that a certificate that used to pass no longer does, for example because its issuer or a revocation
/// list has expired. One that has never passed may be trusted by the other members all the same, unless only
/// its key usage is at fault.
pub(super) struct LapseDetector {
    purposes: &'static [Purpose],
    /// An observer needs no certificate for the server's role, because it never leads.
    is_voter: bool,
    has_passed: bool,
    /// The verifier for the stores that were last checked, because revocation lists are expensive to parse.
    verifier: Option<(Arc<Material>, Arc<Trust>)>,
}

impl std::fmt::Debug for LapseDetector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LapseDetector")
    }
}

impl LapseDetector {
    pub(super) fn new(purposes: &'static [Purpose], is_voter: bool) -> LapseDetector {
        LapseDetector { purposes, is_voter, has_passed: false, verifier: None }
    }

    pub(super) fn check(&mut self, material: Arc<Material>) -> Option<String> {
        let trust = match self.verifier.take() {
            Some((checked, trust)) if Arc::ptr_eq(&checked, &material) => trust,
            _ => Trust::new(&material).ok()?,
        };
        let now = clock::wall_ms() / 1000;
        let reason = rejection_reason(&material, &trust, self.purposes, now);
        self.has_passed |= reason.is_none();
        let reason =
            reason.filter(|_| self.has_passed || self.is_voter && is_client_only(&material, &trust, now));
        self.verifier = Some((material, trust));
        reason
    }
}

/// A voter with such a certificate can follow and be elected, but no member can then connect to it.
fn is_client_only(material: &Material, trust: &Trust, now: i64) -> bool {
    let wrong_purpose = rustls::CertificateError::InvalidPurpose.into();
    own_chain_error(material, trust, Purpose::CLIENT, now).is_none()
        && own_chain_error(material, trust, Purpose::SERVER, now) == Some(wrong_purpose)
}

fn own_chain_error(material: &Material, trust: &Trust, purpose: Purpose, now: i64) -> Option<rustls::Error> {
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now.unsigned_abs()));
    let (own, issuers) = material.chain_for(purpose).split_first()?;
    trust.verify(own, issuers, now, purpose).err()
}

/// Returns why a peer with the same trust store would reject the certificate of `material` at `now`, which is
/// in seconds since the Unix epoch.
pub(super) fn chain_defect(material: &Material, purposes: &[Purpose], now: i64) -> Option<String> {
    match Trust::new(material) {
        Ok(trust) => rejection_reason(material, &trust, purposes, now),
        Err(error) => Some(error.problem),
    }
}

/// Returns the file to blame for a rejected certificate: a common store, or the separate one that replaces it when
/// this server has the client's role.
pub(super) fn store_at_fault(
    material: &Material,
    common: &TlsStoreSettings,
    separate: &TlsStoreSettings,
    now: i64,
) -> Option<PathBuf> {
    let is_separate =
        separate.location.is_some() && chain_defect(material, &[Purpose::SERVER], now).is_none();
    if is_separate { separate.location.clone() } else { common.location.clone() }
}

fn rejection_reason(material: &Material, trust: &Trust, purposes: &[Purpose], now: i64) -> Option<String> {
    purposes.iter().find_map(|purpose| own_chain_error(material, trust, *purpose, now)).map(|error| {
        let refusal = refusal::from_tls_error(&error);
        let detail = match error {
            rustls::Error::InvalidCertificate(rustls::CertificateError::InvalidPurpose) => {
                "the certificate must be valid for both server and client authentication, so its extended \
                 key usage must include serverAuth and clientAuth"
            }
            _ => &refusal.detail,
        };
        format!("{detail} ({})", refusal.reason)
    })
}

/// Checks certificates against the hosts of the `server.N` lines and `ssl.quorum.allowedNames`.
struct HostCheck<'a> {
    ensemble: &'a Ensemble,
    me: Option<u64>,
    allowed: Vec<ServerName<'static>>,
    trust: &'a Trust,
}

impl HostCheck<'_> {
    /// Returns a warning if the certificate of this server or of another member matches no expected host.
    /// Where possible, the warning ends with an `ssl.quorum.allowedNames` line that would fix the problem.
    fn mismatch_warning(&self, own: &[CertificateDer<'_>], material: &Material) -> Option<String> {
        let [shown_own, issuers @ ..] = own else { return None };
        let only_ours = material.trusted.iter().all(|der| der.as_slice() == shown_own.as_ref());
        if only_ours {
            return None; // All members share this certificate, so its host names are not checked.
        }
        let own_fits = self.matches_member(shown_own, issuers, self.me);
        let others = self.other_member_certificates(shown_own, material);
        let mut wrong: Vec<&CertificateDer<'_>> = (!own_fits).then_some(shown_own).into_iter().collect();
        wrong.extend(others.iter().filter(|der| !self.matches_member(der, &[], None)));
        let first = wrong.first()?;
        let host =
            self.hosts(self.me).next().filter(|_| !own_fits).unwrap_or("any host in the server.N lines");
        let names: Vec<String> = wrong.iter().flat_map(|der| listable_name(der)).collect();
        let what = format!(
            "the certificate of {} is for {}, not for {host}, so members that do not share its key will reject it",
            Certificate::read(first)
                .map_or_else(|_| "a member".to_owned(), |certificate| certificate.display_name()),
            describe_hosts(first),
        );
        if names.is_empty() {
            return Some(format!("{what}; reissue it with a subject alternative name for {host}"));
        }
        // The suggested line replaces the current setting, so it must keep the names that are already
        // allowed.
        let mut listed: Vec<String> = Vec::new();
        for name in self.allowed.iter().map(|name| name.to_str().into_owned()).chain(names) {
            if !listed.contains(&name) {
                listed.push(name);
            }
        }
        let unseen =
            if others.is_empty() { ", and add the names in the other members' certificates" } else { "" };
        Some(format!(
            "{what}; set this on every server{unseen}: ssl.quorum.allowedNames={}",
            listed.join(",")
        ))
    }

    /// Returns the other members' certificates if the trust store contains exactly one non-CA certificate per
    /// member, as in ZooKeeper's administrator's guide.
    ///
    /// Otherwise returns an empty list. A larger trust store may contain client certificates, and the warning
    /// must not suggest allowing those as members.
    fn other_member_certificates<'a>(
        &self,
        own: &CertificateDer<'_>,
        material: &'a Material,
    ) -> Vec<CertificateDer<'a>> {
        let is_single = |der: &Vec<u8>| Certificate::read(der).is_ok_and(|certificate| !certificate.is_ca());
        if material.trusted.len() != self.ensemble.members.len() || !material.trusted.iter().all(is_single) {
            return Vec::new();
        }
        let trusted = material.trusted.iter().map(|der| CertificateDer::from(der.as_slice()));
        trusted.filter(|der| der != own).collect()
    }

    /// Returns whether the certificate is valid for an allowed name or for all addresses of `member`. If
    /// `member` is `None`, one address of any member is enough.
    fn matches_member(
        &self,
        der: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        member: Option<u64>,
    ) -> bool {
        let is_for = |name: &ServerName<'_>| self.trust.is_valid_for_host(der, issuers, name);
        let mut hosts = self.hosts(member).filter_map(server_name);
        let by_host = match member {
            Some(_) => hosts.all(|host| is_for(&host)),
            None => hosts.any(|host| is_for(&host)),
        };
        by_host || self.allowed.iter().any(is_for)
    }

    /// Returns the hosts of `member`, or of all members if it is `None`.
    fn hosts(&self, member: Option<u64>) -> impl Iterator<Item = &str> {
        let members = self.ensemble.members.iter().filter(move |(id, _)| member.is_none_or(|m| m == **id));
        let addresses = members.flat_map(|(_, member)| &member.addresses);
        addresses.filter(|address| !address.is_wildcard()).map(|address| address.host.as_str())
    }
}

/// Returns the first host in the certificate that would be valid in `ssl.quorum.allowedNames`. The result has
/// at most one element.
fn listable_name(der: &CertificateDer<'_>) -> Vec<String> {
    let hosts = Certificate::read(der).and_then(|certificate| certificate.hosts()).unwrap_or_default();
    hosts.into_iter().filter(|host| server_name(host).is_some()).take(1).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;
    use crate::config::quorum::{ConfiguredMember, MemberAddress, MemberKind};
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    };

    /// Returns the warnings for server 1 of a three-member ensemble. `host` is the host in its `server.N`
    /// line, `change` customizes its CA-signed certificate, and `allowed` is `ssl.quorum.allowedNames`.
    fn warnings_for(host: &str, change: impl Fn(&mut CertificateParams), allowed: &[&str]) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let mut authority = CertificateParams::new(Vec::new()).unwrap();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        std::fs::write(dir.path().join("ca.pem"), authority.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(authority, key);
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let own = params.signed_by(&key, &issuer).unwrap().pem() + &key.serialize_pem();
        std::fs::write(dir.path().join("own.pem"), own).unwrap();
        let mut side = Settings::default().tls.quorum;
        side.key_store.location = Some(dir.path().join("own.pem"));
        side.trust_store.location = Some(dir.path().join("ca.pem"));
        side.allowed_names = allowed.iter().map(|name| (*name).to_owned()).collect();
        warning_texts(&[host, "zk2.example", "zk3.example"], 1, &side)
    }

    fn warning_texts(hosts: &[&str], me: u64, side: &TlsSide) -> Vec<String> {
        let warnings = certificate_warnings(&ensemble(hosts), Some(me), side).unwrap();
        warnings.iter().map(ToString::to_string).collect()
    }

    fn ensemble(hosts: &[&str]) -> Ensemble {
        let mut ensemble = Settings::default().quorum.ensemble;
        for (id, host) in (1..).zip(hosts) {
            let address = MemberAddress { host: (*host).to_owned(), quorum_port: 1, election_port: 2 };
            let member = ConfiguredMember {
                addresses: vec![address],
                role: MemberKind::Participant,
                client: None,
                secure_client: None,
            };
            ensemble.members.insert(id, member);
        }
        ensemble
    }

    fn named(name: &'static str) -> impl Fn(&mut CertificateParams) {
        move |params| params.distinguished_name.push(DnType::CommonName, name)
    }

    #[test]
    fn a_host_mismatch_warning_suggests_an_allowed_names_line() {
        assert_eq!(warnings_for("zk1.example", named("zk1.example"), &[]), Vec::<String>::new());
        assert_eq!(warnings_for("zk1", named("cluster"), &["cluster"]), Vec::<String>::new());
        let warned = warnings_for("10.0.0.1", named("zk1.example"), &["zk9"]);
        assert!(warned[0].contains("not for 10.0.0.1"), "{warned:?}");
        assert!(warned[0].ends_with("ssl.quorum.allowedNames=zk9,zk1.example"), "{warned:?}");
        let warned = warnings_for("zk1.example", named("The ZooKeeper"), &[]);
        assert!(warned[0].ends_with("subject alternative name for zk1.example"), "{warned:?}");
    }

    #[test]
    fn a_certificate_that_members_would_reject_is_reported_with_the_reason() {
        let server_only = |params: &mut CertificateParams| {
            named("zk1.example")(params);
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        };
        let warned = warnings_for("zk1.example", server_only, &[]);
        assert!(warned.len() == 1 && warned[0].contains("no quorum can form"), "{warned:?}");
        let past = |params: &mut CertificateParams| {
            named("zk1.example")(params);
            params.not_after = rcgen::date_time_ymd(2024, 1, 1);
        };
        assert!(warnings_for("zk1.example", past, &[])[0].contains("TLS_EXPIRED"));
    }

    #[test]
    fn individually_trusted_certificates_of_other_members_are_checked() {
        let dir = tempfile::tempdir().unwrap();
        let mut trusted = String::new();
        let mut own = String::new();
        for name in ["zk1.example", "zk2.example", "zk3.example"] {
            let mut params = CertificateParams::new(Vec::new()).unwrap();
            named(name)(&mut params);
            let key = KeyPair::generate().unwrap();
            let pem = params.self_signed(&key).unwrap().pem();
            trusted += &pem;
            own = pem + &key.serialize_pem();
        }
        std::fs::write(dir.path().join("all.pem"), trusted).unwrap();
        std::fs::write(dir.path().join("own.pem"), own).unwrap();
        let mut side = Settings::default().tls.quorum;
        side.key_store.location = Some(dir.path().join("own.pem"));
        side.trust_store.location = Some(dir.path().join("all.pem"));
        let warnings_for = |hosts: &[&str]| warning_texts(hosts, 3, &side);
        assert_eq!(warnings_for(&["zk1.example", "zk2.example", "zk3.example"]), Vec::<String>::new());
        let warned = warnings_for(&["zk1", "zk2", "zk3"]);
        let line = "ssl.quorum.allowedNames=zk3.example,zk1.example,zk2.example";
        assert!(warned.len() == 1 && warned[0].ends_with(line), "{warned:?}");
    }
}
