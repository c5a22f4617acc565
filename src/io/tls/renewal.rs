//! Decides whether changed key stores and trust stores may replace the ones in use.
//!
//! Open connections hide a bad certificate until the next election, by which time every member may have loaded
//! it. New files are therefore verified as the peers will verify them. The key store and the trust store are
//! adopted separately, so that the steps of a CA rotation may arrive in any order.
//!
//! # Invariants
//!
//! * A readable store is refused only in favor of a combination that passes the test that it fails. Once the
//!   previous certificate has expired or is revoked, nothing holds the new one back.
//! * New revocation lists apply even if a store is refused or cannot be loaded.
//! * A current revocation list stays in use until it has a replacement that works.
//! * A refusal is reconsidered regularly, because validity depends on the time.

mod lists;
pub mod preview;

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::pki_types::ServerName;

use super::certificate::Certificate;
use super::crl;
use super::error::TlsError;
use super::hosts::{describe_hosts, is_valid_for_host, server_name};
use super::material::{Material, files};
use super::members::{chain_defect, store_at_fault};
use super::purpose::Purpose;
use super::trust::Trust;
use crate::config::settings::TlsSide;
use lists::keep_needed_lists;

/// How often refused files are tried again although they have not changed.
const RETRY_SECONDS: u64 = 10;

/// The peers that verify a certificate.
#[derive(Debug, Clone)]
pub(crate) enum Audience {
    /// Clients, whose trust stores are unknown.
    Clients,
    /// The other members, which are assumed to have the same trust store.
    Members {
        purposes: &'static [Purpose],
        /// The hosts in this member's server line. Empty if host names are not verified.
        hosts: Vec<String>,
    },
}

/// The outcome of checking the TLS files for changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReloadOutcome {
    /// There is nothing new to report.
    Unchanged,
    /// The changed files were loaded and are now in use. Contains warnings for the operator.
    Reloaded(Vec<String>),
    /// A changed file was refused. Its previous contents remain in use.
    Failed(TlsError),
}

/// The stores whose previous contents stay in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kept {
    Neither,
    KeyStore,
    TrustStore,
    Both,
}

impl Kept {
    /// In the order of preference.
    const ALL: [Kept; 4] = [Kept::Neither, Kept::KeyStore, Kept::TrustStore, Kept::Both];

    fn combine(self, old: &Material, new: &Material) -> Material {
        let keys = if matches!(self, Kept::KeyStore | Kept::Both) { old } else { new };
        let trust = if matches!(self, Kept::TrustStore | Kept::Both) { old } else { new };
        Material {
            roots: Arc::clone(&trust.roots),
            trusted: Arc::clone(&trust.trusted),
            incoming: trust.incoming.clone(),
            crls: new.crls.clone(),
            ..keys.clone()
        }
    }
}

struct RefusedFiles {
    error: TlsError,
    /// `None` if the files could not be loaded at all.
    kept: Option<Kept>,
    /// The time of the last attempt, in seconds since the Unix epoch.
    tried_at: i64,
}

/// The stores that one port uses, and the state of their files.
pub(super) struct Renewal {
    side: TlsSide,
    prefix: &'static str,
    in_use: Arc<Material>,
    /// The latest stores that raised no [doubt](Renewal::doubt).
    undoubted: Arc<Material>,
    /// The state of the files at the last attempt to load them.
    stamps: FileStamps,
    refused: Option<RefusedFiles>,
}

impl Renewal {
    /// Loads the files for the first time. They are not verified, because there is nothing to fall back on.
    pub(super) fn load(side: &TlsSide, prefix: &'static str) -> Result<Renewal, TlsError> {
        // The stamps come first, so that the next poll notices a change made while the files are being read.
        let stamps = FileStamps::read(&files(side));
        let in_use = Arc::new(Material::load(side, prefix)?);
        Ok(Renewal {
            side: side.clone(),
            prefix,
            undoubted: Arc::clone(&in_use),
            in_use,
            stamps,
            refused: None,
        })
    }

    pub(super) fn in_use(&self) -> &Arc<Material> {
        &self.in_use
    }

    /// Returns why the current files are not in use, if that is the case.
    pub(super) fn refusal(&self) -> Option<&TlsError> {
        self.refused.as_ref().map(|refused| &refused.error)
    }

    /// Returns why clients may reject the certificate in use. It was loaded all the same, because a move to
    /// another CA or another host name looks no different.
    pub(super) fn doubt(&self) -> Option<String> {
        missing_issuer(&self.undoubted, &self.in_use).or_else(|| other_hosts(&self.undoubted, &self.in_use))
    }

    /// Calls `install` if other stores are to be used from now on. `now` is in seconds since the Unix epoch.
    pub(super) fn poll(
        &mut self,
        audience: &Audience,
        now: i64,
        install: impl Fn(&Material) -> Result<(), TlsError>,
    ) -> ReloadOutcome {
        let stamps = FileStamps::read(&files(&self.side));
        let previous = match &self.refused {
            _ if stamps != self.stamps => None,
            Some(refused) if now.abs_diff(refused.tried_at) >= RETRY_SECONDS => Some(refused.kept),
            _ => return ReloadOutcome::Unchanged,
        };
        self.stamps = stamps;
        let attempt = Material::load(&self.side, self.prefix).and_then(|mut new| {
            let lacking = keep_needed_lists(&self.in_use, &mut new, now);
            let (kept, error) = self.choose(&new, audience, now);
            let error = error.or_else(|| lacking.map(|ca| self.missing_list_error(&ca)));
            // Installing discards the resumable TLS sessions, which a mere retry must not do.
            if previous != Some(Some(kept)) {
                let chosen = kept.combine(&self.in_use, &new);
                install(&chosen)?;
                self.in_use = Arc::new(chosen);
            }
            Ok((Some(kept), error))
        });
        let (kept, error) = attempt.unwrap_or_else(|error| (None, Some(error)));
        if kept.is_none() {
            self.adopt_lists(now, install);
        }
        if matches!(audience, Audience::Members { .. }) || self.doubt().is_none() {
            self.undoubted = Arc::clone(&self.in_use);
        }
        self.refused = error.clone().map(|error| RefusedFiles { error, kept, tried_at: now });
        match error {
            None => {
                let doubt = self.doubt().map(|why| format!("clients may reject the new certificate: {why}"));
                ReloadOutcome::Reloaded(self.in_use.notice_texts().into_iter().chain(doubt).collect())
            }
            Some(_) if previous == Some(kept) => ReloadOutcome::Unchanged,
            Some(error) => ReloadOutcome::Failed(error),
        }
    }

    /// Combines changed revocation lists, if they are usable, with the stores in use.
    fn adopt_lists(&mut self, now: i64, install: impl Fn(&Material) -> Result<(), TlsError>) {
        let Ok(crls) = crl::load(&self.side.crl_path) else { return };
        let mut material = Material { crls, ..Material::clone(&self.in_use) };
        keep_needed_lists(&self.in_use, &mut material, now);
        if material.crls != self.in_use.crls && install(&material).is_ok() {
            self.in_use = Arc::new(material);
        }
    }

    fn missing_list_error(&self, ca: &str) -> TlsError {
        TlsError::config(
            format!("{}crlPath has no current revocation list with a valid signature of {ca}", self.prefix),
            "install the CA's current list, or remove a retired CA from the trust store (the previous list \
             applies until it expires)",
        )
    }

    fn choose(&self, new: &Material, audience: &Audience, now: i64) -> (Kept, Option<TlsError>) {
        let Some(why) = self.defect(new, audience, now) else { return (Kept::Neither, None) };
        let passes = |kept: &Kept| self.defect(&kept.combine(&self.in_use, new), audience, now).is_none();
        let Some(kept) = Kept::ALL.into_iter().find(passes) else { return (Kept::Neither, None) };
        let (common, separate) = match kept {
            Kept::TrustStore => (&self.side.trust_store, &self.side.server_trust_store),
            _ => (&self.side.key_store, &self.side.client_key_store),
        };
        let error = TlsError {
            file: store_at_fault(new, common, separate, now),
            problem: format!("with this file, peers would reject this server's certificate: {why}"),
            remedy: "install a valid certificate with its intermediate certificates, and have its CA in the \
                     trust store (a restart loads the files as they are)"
                .to_owned(),
        };
        (kept, Some(error))
    }

    /// Returns why `audience` would reject the certificate of `candidate`.
    fn defect(&self, candidate: &Material, audience: &Audience, now: i64) -> Option<String> {
        match audience {
            Audience::Clients => self.defect_for_clients(candidate, now),
            Audience::Members { purposes, hosts } => {
                chain_defect(candidate, purposes, now).or_else(|| self.lost_host(candidate, hosts))
            }
        }
    }

    /// The trust store of a client port lists the CAs of the clients, so it says nothing about another CA for
    /// the server. It does expose an incomplete chain from the same issuer as before.
    fn defect_for_clients(&self, candidate: &Material, now: i64) -> Option<String> {
        let own = own_certificate(candidate)?;
        if !own.is_valid_at(now) {
            return Some(
                if now < own.not_before { "it is not valid yet" } else { "it has expired" }.to_owned(),
            );
        }
        if !Purpose::SERVER.is_allowed_by(&own) {
            return Some("its extended key usage does not include serverAuth".to_owned());
        }
        // If the chain in use has expired too, this must not disable the tests above by failing every combination.
        if let Some(issuer) = candidate.limiting_issuer().filter(|issuer| issuer.not_after < now)
            && self.in_use.first_to_expire().is_some_and(|first| first.not_after >= now)
        {
            return Some(format!("its intermediate certificate {} has expired", issuer.display_name()));
        }
        let length = |material: &Material| material.chain_for(Purpose::SERVER).len();
        let is_cut_short =
            own.issuer == own_certificate(&self.in_use)?.issuer && length(candidate) < length(&self.in_use);
        let verify = |material: &Material| chain_defect(material, &[Purpose::SERVER], now);
        let with_old_chain = Kept::KeyStore.combine(&self.in_use, candidate);
        verify(candidate).filter(|_| is_cut_short && verify(&with_old_chain).is_none())
    }

    /// Reports a host that the certificate in use is accepted for, but that of `candidate` is not. Members
    /// that share one key need no host names.
    fn lost_host(&self, candidate: &Material, hosts: &[String]) -> Option<String> {
        let allowed: Vec<_> = self.side.allowed_names.iter().filter_map(|name| server_name(name)).collect();
        let covers = |material: &Material, host: &ServerName<'static>| {
            let ([own, issuers @ ..], Ok(trust)) =
                (material.chain_for(Purpose::SERVER), Trust::new(material))
            else {
                return false;
            };
            allowed.iter().chain([host]).any(|name| trust.is_valid_for_host(own, issuers, name))
        };
        let mut hosts = hosts.iter().filter_map(|host| server_name(host));
        let lost = hosts.find(|host| covers(&self.in_use, host) && !covers(candidate, host))?;
        let named = describe_hosts(candidate.chain_for(Purpose::SERVER).first()?);
        Some(format!("it is for {named}, not for {}", lost.to_str()))
    }
}

/// Reports that the issuer of `new` is in neither store, unless the same was true of `old`.
fn missing_issuer(old: &Material, new: &Material) -> Option<String> {
    let stands_alone = |material: &Material| {
        material.chain_for(Purpose::SERVER).len() == 1
            && own_certificate(material)
                .is_some_and(|own| !own.is_self_issued() && !material.trusts_name(own.issuer))
    };
    let is_renewed = old.chain_for(Purpose::SERVER) != new.chain_for(Purpose::SERVER);
    (is_renewed && stands_alone(new) && !stands_alone(old))
        .then(|| "its issuer is in neither store, so an intermediate certificate may be missing".to_owned())
}

/// Reports that the certificates of `old` and `new` have no host in common.
fn other_hosts(old: &Material, new: &Material) -> Option<String> {
    let before = own_certificate(old)?.hosts().ok()?;
    let after = own_certificate(new)?.hosts().ok()?;
    let old = old.chain_for(Purpose::SERVER).first()?;
    let new = new.chain_for(Purpose::SERVER).first()?;
    // Either certificate may have a wildcard for the other's hosts.
    let overlaps = before.iter().any(|host| after.contains(host))
        || [(&before, new), (&after, old)].into_iter().any(|(hosts, other)| {
            hosts.iter().filter_map(|host| server_name(host)).any(|host| is_valid_for_host(other, &host))
        });
    (!before.is_empty() && !overlaps)
        .then(|| format!("it is for {}, not for {}", describe_hosts(new), describe_hosts(old)))
}

/// Returns the certificate that is presented on incoming connections.
pub fn own_certificate(material: &Material) -> Option<Certificate<'_>> {
    Certificate::read(material.chain_for(Purpose::SERVER).first()?).ok()
}

/// The device, inode, size and timestamps of a set of files at one moment. Two values differ if a file
/// changed between them.
///
/// Detects changes to the TLS files by polling their metadata. Unlike change notifications, this works on
/// every file system.
///
/// Each poll costs one `stat` call per configured file. A file that was replaced has a different inode, and
/// one that was rewritten in place has different timestamps.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct FileStamps(Vec<Option<[i64; 7]>>);

impl FileStamps {
    /// Reads the metadata of `files`. A file whose metadata cannot be read is recorded as missing.
    fn read(files: &[PathBuf]) -> FileStamps {
        let one = |file: &PathBuf| {
            let meta = std::fs::metadata(file).ok()?;
            let device = meta.dev().cast_signed();
            let inode = meta.ino().cast_signed();
            let size = meta.size().cast_signed();
            Some([device, inode, size, meta.mtime(), meta.mtime_nsec(), meta.ctime(), meta.ctime_nsec()])
        };
        FileStamps(files.iter().map(one).collect())
    }
}

#[cfg(test)]
mod tests;
