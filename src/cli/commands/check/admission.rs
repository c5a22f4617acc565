//! Predicts from a member's own files whether the other members will admit it, for the verdict of `oxkeeper check`.

use std::time::Duration;

use rustls::pki_types::UnixTime;
use rustls::{CertificateError, Error};
use serde::Serialize;

use crate::config::Settings;
use crate::config::settings::{ClientAuth, TlsSide};
use crate::kerberos::quorum::config_warning;
use crate::os::clock;
use crate::tls::material::Material;
use crate::tls::members::certificate_warnings;
use crate::tls::purpose::Purpose;
use crate::tls::trust::Trust;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Admission {
    Expected,
    /// Members with the same settings and trust store would refuse this one, but theirs may differ.
    Doubtful,
    /// The certificate has a defect that does not depend on which CAs are trusted.
    Refused,
}

impl Admission {
    /// Returns `None` if there is no other member.
    pub(super) fn predict(settings: &Settings) -> Option<Admission> {
        let quorum = &settings.quorum;
        let side = &settings.tls.quorum;
        let has_tls_warning = quorum.ssl_quorum
            && certificate_warnings(&quorum.ensemble, quorum.my_id, side)
                .is_ok_and(|warnings| !warnings.is_empty());
        if quorum.ensemble.members.len() < 2 {
            None
        } else if has_tls_warning && is_certificate_invalid(side) {
            Some(Admission::Refused)
        } else if has_tls_warning || matches!(config_warning(settings), Ok(Some(_))) {
            Some(Admission::Doubtful)
        } else {
            Some(Admission::Expected)
        }
    }
}

fn is_certificate_invalid(side: &TlsSide) -> bool {
    let Ok(material) = Material::load(side, "ssl.quorum.") else { return false };
    let Ok(trust) = Trust::new(&material) else { return false };
    let now = UnixTime::since_unix_epoch(Duration::from_millis(clock::wall_ms().unsigned_abs()));
    let is_invalid_for = |purpose| {
        let Some((own, issuers)) = material.chain_for(purpose).split_first() else { return false };
        match trust.verify(own, issuers, now, purpose) {
            // A wrong signature can mean that only another CA with the issuer's name is trusted here.
            Ok(())
            | Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            )) => false,
            Err(_) => true,
        }
    };
    // An observer, or the voter with the highest id, can join without accepting a connection.
    is_invalid_for(if side.client_auth == ClientAuth::None { Purpose::SERVER } else { Purpose::CLIENT })
}
