//! Builds and verifies certification paths with OpenSSL, for the chains that rustls-webpki rejects.
//!
//! OpenSSL checks signatures and their strength, CA flags, path lengths, name constraints and critical
//! extensions. None of this depends on the time, so valid paths are cached: OpenSSL 3 takes longer to parse a
//! chain than rustls takes for a whole handshake. Dates, purposes and revocation are left to the caller.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use openssl::error::ErrorStack;
use openssl::stack::Stack;
use openssl::x509::store::{X509Store, X509StoreBuilder};
use openssl::x509::verify::{X509VerifyFlags, X509VerifyParam};
use openssl::x509::{X509, X509StoreContext, X509StoreContextRef};
use parking_lot::Mutex;
use rustls::CertificateError;

use super::certificate::Certificate;
use super::refusal::Rejection;
use super::weak::{self, WeakCertificate};

/// Maximum number of chains whose verification by OpenSSL is cached. A full cache is cleared, after which each
/// chain is verified once more. An entry typically takes 6 KiB.
const TLS_CACHED_CHAINS: usize = 2048;

/// Maximum size of a cached chain, in bytes. A larger chain is verified in every handshake.
const TLS_CACHED_CHAIN_BYTES: usize = 8 << 10;

/// OpenSSL's security level for 112 bits, which excludes SHA-1 and RSA keys shorter than 2048 bits.
const SECURITY_LEVEL: i32 = 2;

/// OpenSSL's `X509_V_ERR_*` codes for a chain that leads to no trusted certificate.
const UNTRUSTED: [i32; 6] = [2, 18, 19, 20, 21, 27];
/// `X509_V_ERR_CERT_SIGNATURE_FAILURE`.
const BAD_SIGNATURE: i32 = 7;
/// The codes for keys and hash functions below the security level.
const WEAK: [i32; 3] = [66, 67, 68];

/// DER-encoded certificates, from a peer's own to one in the trust store.
pub(super) type CertificationPath = Arc<[Vec<u8>]>;

/// Finds paths to the CAs of one trust store.
pub(super) struct PathBuilder {
    trusted: Arc<Vec<Vec<u8>>>,
    /// Created on first use, because most sites never need it.
    store: OnceLock<Result<X509Store, ErrorStack>>,
    cache: Mutex<HashMap<Vec<Vec<u8>>, CertificationPath>>,
}

impl PathBuilder {
    pub(super) fn new(trusted: Arc<Vec<Vec<u8>>>) -> PathBuilder {
        PathBuilder { trusted, store: OnceLock::new(), cache: Mutex::default() }
    }

    /// Returns a path for the first certificate of `chain`. The others are candidates for its issuers, in
    /// order of preference.
    ///
    /// # Errors
    ///
    /// Returns the reason why there is no valid path.
    pub(super) fn build(&self, chain: Vec<Vec<u8>>) -> Result<CertificationPath, CertificateError> {
        if let Some(path) = self.cache.lock().get(&chain) {
            return Ok(Arc::clone(path));
        }
        let verdict = self.verify(&chain).unwrap_or(Err(CertificateError::BadEncoding));
        // A failed verification leaves errors in the thread's queue.
        drop(ErrorStack::get());
        let path = verdict?;
        // OpenSSL also accepts a trusted certificate without any issuer. `Trust` decides about those.
        if !matches!(&*path, [_, .., anchor] if self.trusted.contains(anchor)) {
            return Err(CertificateError::UnknownIssuer);
        }
        if chain.iter().map(Vec::len).sum::<usize>() <= TLS_CACHED_CHAIN_BYTES {
            let mut cache = self.cache.lock();
            if cache.len() >= TLS_CACHED_CHAINS {
                cache.clear();
            }
            cache.insert(chain, Arc::clone(&path));
        }
        Ok(path)
    }

    fn verify(&self, chain: &[Vec<u8>]) -> Result<Result<CertificationPath, CertificateError>, ErrorStack> {
        let store = self.store.get_or_init(|| new_store(&self.trusted)).as_ref().map_err(Clone::clone)?;
        let [own, others @ ..] = chain else { return Ok(Err(CertificateError::BadEncoding)) };
        let own = X509::from_der(own)?;
        let mut issuers = Stack::new()?;
        for der in others {
            issuers.push(X509::from_der(der)?)?;
        }
        X509StoreContext::new()?.init(store, &own, &issuers, |context| {
            if !context.verify_cert()? {
                return Ok(Err(failure(context)));
            }
            let path = context.chain().into_iter().flatten().map(|certificate| certificate.to_der());
            Ok(Ok(path.collect::<Result<CertificationPath, _>>()?))
        })
    }
}

fn new_store(trusted: &[Vec<u8>]) -> Result<X509Store, ErrorStack> {
    let mut parameters = X509VerifyParam::new()?;
    // As in Java, any CA in the trust store ends a path, even if it is not a root.
    parameters.set_flags(X509VerifyFlags::PARTIAL_CHAIN | X509VerifyFlags::NO_CHECK_TIME)?;
    parameters.set_auth_level(SECURITY_LEVEL);
    let mut store = X509StoreBuilder::new()?;
    store.set_param(&parameters)?;
    for certificate in trusted.iter().filter_map(|der| X509::from_der(der).ok()) {
        store.add_cert(certificate)?;
    }
    Ok(store.build())
}

/// Converts OpenSSL's verdict into an error that names the certificate at fault.
fn failure(context: &X509StoreContextRef) -> CertificateError {
    let der = context.current_cert().and_then(|certificate| certificate.to_der().ok()).unwrap_or_default();
    let problem = context.error().error_string();
    match (context.error().as_raw(), Certificate::read(&der)) {
        (code, _) if UNTRUSTED.contains(&code) => CertificateError::UnknownIssuer,
        (BAD_SIGNATURE, _) => CertificateError::BadSignature,
        (code, Ok(certificate)) if WEAK.contains(&code) => weak::check_key(&certificate)
            .or_else(|| weak::check_signature(&certificate))
            .unwrap_or_else(|| WeakCertificate(Rejection::new(&certificate, problem).to_string()))
            .into(),
        (_, Ok(certificate)) => Rejection::new(&certificate, problem).into(),
        (_, Err(_)) => CertificateError::BadEncoding,
    }
}
