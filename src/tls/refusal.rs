//! Translates the errors of failed handshakes into refusals with stable reason codes.
//!
//! An error that has no specific [`Reason`] is reported as [`Reason::TlsHandshake`], with the message from
//! rustls as the detail.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use super::weak::WeakCertificate;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;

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

/// Converts a rustls error into a refusal.
pub(crate) fn from_tls_error(error: &Error) -> AuthRefusal {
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
    AuthRefusal::new(reason, error.to_string())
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
