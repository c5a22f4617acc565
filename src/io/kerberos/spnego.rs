//! Kerberos authentication for HTTP requests, using SPNEGO (RFC 4559 and RFC 4178).
//!
//! Only a single round trip is supported, so the client's first token must contain a Kerberos ticket. A
//! client that prefers another mechanism or needs further negotiation is refused. This module parses and
//! builds the SPNEGO messages itself, and passes only the Kerberos token to GSSAPI.
//!
//! Tickets are verified by the same code as on the client port (`acceptor`), so the same rules apply to
//! service names, client names, realms and replays.

use std::sync::Arc;

use super::acceptor::{Acceptor, GssapiExchange};
use super::acceptor_config::{GssapiConfig, KerberosMetrics, NameMapper};
use super::auth_error::AuthError;
use super::der::{DerReader, element, tag};
use super::errors::KerberosError;
use super::token;
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, SaslLogin};
use crate::limits::SASL_TOKEN;

/// The object identifier of SPNEGO, 1.3.6.1.5.5.2.
const SPNEGO: &[u8] = b"\x2b\x06\x01\x05\x05\x02";
/// Microsoft's legacy object identifier for Kerberos, 1.2.840.48018.1.2.2. Some clients list it first.
const MS_LEGACY_KERBEROS: &[u8] = b"\x2a\x86\x48\x82\xf7\x12\x01\x02\x02";

/// Authenticates HTTP requests for one Kerberos service.
#[derive(Clone)]
pub struct Spnego(Arc<Acceptor>);

impl std::fmt::Debug for Spnego {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Spnego")
    }
}

impl Spnego {
    /// Opens the keytab. No KDC is contacted.
    ///
    /// # Errors
    ///
    /// Fails if the keytab is unreadable or has no key for the configured principal, or if the replay cache
    /// cannot be written.
    pub(crate) fn open(
        config: &GssapiConfig,
        names: NameMapper,
        meters: Arc<dyn KerberosMetrics>,
    ) -> Result<Spnego, KerberosError> {
        Ok(Spnego(Arc::new(Acceptor::open(config, names, meters)?)))
    }

    /// Verifies the token of an HTTP request. Returns the client's identity and the token to send back, if
    /// there is one.
    ///
    /// This reads the keytab and is CPU-intensive, so it must not run on a thread of the async runtime.
    ///
    /// # Errors
    ///
    /// Returns the reason why the client is refused.
    pub(crate) fn accept(&self, token: &[u8]) -> Result<(SaslLogin, Option<Vec<u8>>), AuthRefusal> {
        if token.len() > SASL_TOKEN {
            return Err(AuthRefusal::new(Reason::SaslTooLong, format!("{} bytes", token.len())));
        }
        let bad = |what: &str| AuthRefusal::new(Reason::KrbBadToken, what);
        let (ticket, mechanism) = mechanism_token(token).map_err(bad)?;
        let request = token::ap_req(ticket).map_err(bad)?;
        let mut exchange = GssapiExchange::new(Arc::clone(&self.0));
        let (login, reply) = exchange.accept_ticket(&request, ticket).map_err(|no| match no {
            AuthError::Refused(refusal) | AuthError::Broken(refusal) => refusal,
        })?;
        // Reply in the format that the client used: SPNEGO, or a bare Kerberos token.
        let reply = match mechanism {
            Some(mechanism) => Some(encode_neg_token_resp(mechanism, reply.as_deref())),
            None => reply,
        };
        Ok((login, reply))
    }
}

/// Extracts the Kerberos token from a client's token.
///
/// For a SPNEGO message, the second value is the mechanism identifier that the reply must repeat. Any other
/// GSSAPI token is returned unchanged, with `None`.
fn mechanism_token(token: &[u8]) -> Result<(&[u8], Option<&[u8]>), &'static str> {
    let mut framed =
        DerReader(token).expect(token::FRAMED).ok_or("no GSSAPI framing (NTLM is not supported)")?;
    let mechanism = framed.expect(tag::OID).ok_or("no mechanism in the GSSAPI framing")?.0;
    if mechanism != SPNEGO {
        return Ok((token, None));
    }
    parse_neg_token_init(framed).ok_or("a malformed SPNEGO token")?
}

/// A Kerberos token and its mechanism identifier, or the reason why the message has none.
type MechanismToken<'a> = Result<(&'a [u8], Option<&'a [u8]>), &'static str>;

/// Parses a `NegTokenInit`. It contains the client's mechanisms in order of preference, optional flags, and a
/// token for the first mechanism. Returns `None` if the message is malformed.
fn parse_neg_token_init(mut der: DerReader<'_>) -> Option<MechanismToken<'_>> {
    let mut fields = der.expect(tag::context(0))?.expect(tag::SEQUENCE)?;
    let mut mechanisms = fields.expect(tag::context(0))?.expect(tag::SEQUENCE)?;
    let first = mechanisms.expect(tag::OID)?.0;
    if first != token::KERBEROS && first != MS_LEGACY_KERBEROS {
        return Some(Err("the client prefers a mechanism other than Kerberos"));
    }
    fields.optional(tag::context(1));
    match fields.optional(tag::context(2)) {
        Some(mut token) => Some(Ok((token.octets()?, Some(first)))),
        None => Some(Err("a SPNEGO token without a ticket")),
    }
}

/// Builds the `NegTokenResp` that accepts the client, including the AP-REP in `token` if there is one. It
/// needs no `mechListMIC`, because the server selected the client's preferred mechanism.
fn encode_neg_token_resp(mechanism: &[u8], token: Option<&[u8]>) -> Vec<u8> {
    /// The `negState` value `accept-completed`, as a DER ENUMERATED.
    const ACCEPTED: [u8; 3] = [0x0a, 1, 0];
    let mut fields = element(tag::context(0), &ACCEPTED);
    fields.extend(element(tag::context(1), &element(tag::OID, mechanism)));
    if let Some(token) = token {
        fields.extend(element(tag::context(2), &element(tag::OCTETS, token)));
    }
    element(tag::context(1), &element(tag::SEQUENCE, &fields))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn init(mechanism: &[u8], token: Option<&[u8]>) -> Vec<u8> {
        let mechanisms = element(0xa0, &element(0x30, &element(6, mechanism)));
        let token = token.map(|t| element(0xa2, &element(4, t))).unwrap_or_default();
        let inner = element(0xa0, &element(0x30, &[mechanisms, token].concat()));
        element(0x60, &[element(6, SPNEGO), inner].concat())
    }

    #[test]
    fn the_ticket_is_found_within_spnego_or_bare() {
        let inner = b"ticket";
        for mechanism in [token::KERBEROS, MS_LEGACY_KERBEROS] {
            let message = init(mechanism, Some(inner));
            assert_eq!(mechanism_token(&message), Ok((&inner[..], Some(mechanism))));
        }
        let bare = element(0x60, &element(6, token::KERBEROS));
        assert_eq!(mechanism_token(&bare), Ok((&bare[..], None)));
    }

    #[test]
    fn the_answer_is_what_rfc_4178_says() {
        let answer = encode_neg_token_resp(b"\x2a", Some(&[7; 200]));
        let mut fields =
            DerReader(&answer).expect(0xa1).and_then(|mut d| d.expect(0x30)).expect("a sequence");
        assert_eq!(fields.expect(0xa0).map(|d| d.0), Some(&[0x0a, 1, 0][..]));
        assert_eq!(fields.expect(0xa1).and_then(|mut d| d.expect(6)).map(|d| d.0), Some(&b"\x2a"[..]));
        assert_eq!(fields.expect(0xa2).and_then(|mut d| d.octets()), Some(&[7; 200][..]));
        assert!(fields.0.is_empty());
    }

    #[test]
    fn other_mechanisms_and_tokens_without_a_ticket_are_refused() {
        let ntlm = b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a";
        assert!(mechanism_token(&init(ntlm, Some(b"x"))).is_err());
        assert!(mechanism_token(&init(token::KERBEROS, None)).is_err());
        assert!(mechanism_token(b"NTLMSSP\0").is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_tokens_do_not_panic_and_truncated_ones_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..80), cut in 0usize..40) {
            let _ = mechanism_token(&bytes);
            let good = init(token::KERBEROS, Some(b"ticket"));
            prop_assert!(cut >= good.len() || mechanism_token(&good[..cut]).is_err());
        }
    }
}
