//! Translates the errors of failed handshakes into refusals with stable reason codes.
//!
//! An error that has no specific [`Reason`] is reported as [`Reason::TlsHandshake`].

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, OtherError};

use super::certificate::Certificate;
use super::weak::WeakCertificate;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;

/// A problem with a certificate for which rustls has no error of its own.
#[derive(Debug, thiserror::Error)]
#[error("the certificate {name} is not acceptable: {problem}")]
pub(super) struct Rejection {
    name: String,
    problem: &'static str,
}

impl Rejection {
    pub(super) fn new(certificate: &Certificate<'_>, problem: &'static str) -> Rejection {
        Rejection { name: certificate.display_name(), problem }
    }
}

impl From<Rejection> for CertificateError {
    fn from(rejection: Rejection) -> CertificateError {
        CertificateError::Other(OtherError(Arc::new(rejection)))
    }
}

/// Converts the I/O error from a failed handshake into a refusal.
pub(crate) fn from_io_error(error: &io::Error) -> AuthRefusal {
    // tokio-rustls wraps TLS errors in an `io::Error`.
    if let Some(tls) = error.get_ref().and_then(|e| e.downcast_ref::<Error>()) {
        return from_tls_error(tls);
    }
    match error.kind() {
        io::ErrorKind::TimedOut => AuthRefusal::new(Reason::TlsHandshake, "timed out waiting for the peer"),
        io::ErrorKind::UnexpectedEof => {
            AuthRefusal::new(Reason::TlsHandshake, "the peer closed the connection during the handshake")
        }
        _ => AuthRefusal::new(Reason::TlsHandshake, error.to_string()),
    }
}

pub(crate) fn handshake_timeout(limit: Duration) -> AuthRefusal {
    let detail = format!("the handshake did not complete within {} ms", limit.as_millis());
    AuthRefusal::new(Reason::TlsHandshake, detail)
}

/// Converts a rustls error into a refusal.
pub fn from_tls_error(error: &Error) -> AuthRefusal {
    if let Error::InvalidCertificate(CertificateError::Other(other)) = error
        && let Some(weak) = other.0.downcast_ref::<WeakCertificate>()
    {
        return AuthRefusal::new(Reason::TlsWeak, weak.to_string());
    }
    let reason = match error {
        Error::InvalidCertificate(certificate) => certificate_error_reason(certificate),
        Error::NoCertificatesPresented => Reason::TlsNoCertificate,
        // The first byte from the peer is not a TLS record type, so the peer is probably using plaintext.
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => Reason::TlsPlaintext,
        Error::PeerIncompatible(_) | Error::InvalidMessage(InvalidMessage::UnknownProtocolVersion) => {
            Reason::TlsProtocol
        }
        Error::AlertReceived(alert) => alert_reason(*alert),
        _ => Reason::TlsHandshake,
    };
    AuthRefusal::new(reason, describe(error))
}

/// Describes an error for an operator. For most errors, rustls prints only the name of an enum variant.
fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => describe_certificate_error(error),
        Error::AlertReceived(alert) => format!("the peer refused the connection: {}", in_words(alert)),
        Error::PeerIncompatible(why) => format!("the peer is incompatible: {}", in_words(why)),
        Error::PeerMisbehaved(why) => format!("the peer violated the protocol: {}", in_words(why)),
        Error::InvalidMessage(why) => format!("the peer sent an invalid message: {}", in_words(why)),
        _ => error.to_string(),
    }
}

fn describe_certificate_error(error: &CertificateError) -> String {
    use CertificateError as E;
    let date =
        |seconds: u64| jiff::Timestamp::from_second(seconds.cast_signed()).unwrap_or(jiff::Timestamp::MAX);
    let problem = match error {
        E::Other(other) => return other.0.to_string(),
        E::NotValidForNameContext { .. } => return error.to_string(),
        E::UnknownIssuer => return "the certificate chain leads to no CA in the trust store".to_owned(),
        E::ExpiredContext { not_after, .. } => &format!("expired at {}", date(not_after.as_secs())),
        E::NotValidYetContext { not_before, .. } => {
            &format!("is not valid before {}", date(not_before.as_secs()))
        }
        E::BadEncoding => "is malformed",
        E::BadSignature => "has a wrong signature, or does not belong to the peer's key",
        E::InvalidPurpose => "lacks the extended key usage for this role (serverAuth or clientAuth)",
        E::Revoked => "has been revoked",
        E::UnknownRevocationStatus => "is not covered by any revocation list",
        E::ExpiredRevocationList => "is covered only by an expired revocation list",
        other => &format!("is invalid: {}", in_words(other)),
    };
    format!("a certificate in the chain {problem}")
}

/// Spells the name of an enum variant as lower-case words, without its fields.
fn in_words(variant: &dyn fmt::Debug) -> String {
    let mut words = String::new();
    let mut previous = 'A';
    for letter in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && !previous.is_ascii_uppercase() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
        previous = letter;
    }
    words
}

fn certificate_error_reason(error: &CertificateError) -> Reason {
    use CertificateError as E;
    match error {
        E::Expired | E::ExpiredContext { .. } | E::NotValidYet | E::NotValidYetContext { .. } => {
            Reason::TlsExpired
        }
        E::Revoked
        | E::UnknownRevocationStatus
        | E::ExpiredRevocationList
        | E::ExpiredRevocationListContext { .. } => Reason::TlsRevoked,
        E::UnknownIssuer | E::BadSignature => Reason::TlsUnknownCa,
        E::NotValidForName | E::NotValidForNameContext { .. } => Reason::TlsHost,
        _ => Reason::TlsHandshake,
    }
}

/// Returns the reason for an alert from the peer. In this case it is the peer that rejected the handshake.
fn alert_reason(alert: AlertDescription) -> Reason {
    match alert {
        AlertDescription::CertificateRequired | AlertDescription::NoCertificate => Reason::TlsNoCertificate,
        AlertDescription::UnknownCA => Reason::TlsUnknownCa,
        AlertDescription::CertificateExpired => Reason::TlsExpired,
        AlertDescription::CertificateRevoked => Reason::TlsRevoked,
        AlertDescription::ProtocolVersion | AlertDescription::InsufficientSecurity => Reason::TlsProtocol,
        _ => Reason::TlsHandshake,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_their_reasons() {
        let of = |e: Error| from_io_error(&io::Error::new(io::ErrorKind::InvalidData, e)).reason;
        assert_eq!(of(Error::NoCertificatesPresented), Reason::TlsNoCertificate);
        assert_eq!(of(CertificateError::UnknownIssuer.into()), Reason::TlsUnknownCa);
        assert_eq!(of(CertificateError::Expired.into()), Reason::TlsExpired);
        assert_eq!(of(CertificateError::Revoked.into()), Reason::TlsRevoked);
        assert_eq!(of(CertificateError::NotValidForName.into()), Reason::TlsHost);
        assert_eq!(of(InvalidMessage::InvalidContentType.into()), Reason::TlsPlaintext);
        assert_eq!(of(Error::AlertReceived(AlertDescription::UnknownCA)), Reason::TlsUnknownCa);
        assert_eq!(of(Error::DecryptError), Reason::TlsHandshake);
        assert_eq!(from_io_error(&io::ErrorKind::UnexpectedEof.into()).reason, Reason::TlsHandshake);
    }
}
