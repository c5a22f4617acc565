//! Deals with stores whose encryption OpenSSL does not offer by default.
//!
//! Old stores use RC2 or DES, which need OpenSSL's legacy provider. On a host in FIPS mode, OpenSSL also lacks
//! the key derivation of PKCS#12. Neither case must be reported as a wrong password.

use std::sync::OnceLock;

use openssl::error::ErrorStack;
use openssl::provider::Provider;

use super::super::fips::FIPS;
use super::BadStore;

/// Runs `decrypt`, and runs it again with the legacy provider if it lacked an algorithm. `classify` converts
/// any other failure.
///
/// # Errors
///
/// Returns [`BadStore::Unsupported`] if the algorithm remains unavailable.
pub(super) fn decrypt<T>(
    decrypt: impl Fn() -> Result<T, ErrorStack>,
    classify: impl FnOnce(&ErrorStack) -> BadStore,
) -> Result<T, BadStore> {
    // Earlier calls on this thread may have left errors in OpenSSL's queue.
    drop(ErrorStack::get());
    let result = match decrypt() {
        Err(errors) if lacks_algorithm(&errors) && !FIPS && load_legacy_provider() => decrypt(),
        result => result,
    };
    result.map_err(|errors| match lacks_algorithm(&errors) {
        false => classify(&errors),
        true if FIPS => BadStore::Unsupported(
            "is encrypted with legacy algorithms, which the FIPS build does not support",
            CONVERT,
        ),
        true => BadStore::Unsupported(
            "is protected with an algorithm that OpenSSL does not offer here, because its configuration \
             (OPENSSL_CONF) selects FIPS mode or its legacy provider (legacy.so) is not installed",
            CONVERT,
        ),
    })
}

const CONVERT: &str = "on a host without this restriction, convert it to PEM with AES encryption: use \
     `openssl pkcs12 -legacy -aes256 -in FILE` for a PKCS#12 store, or `openssl pkey -aes256 -in FILE` for a key";

fn lacks_algorithm(errors: &ErrorStack) -> bool {
    errors.errors().iter().any(|error| {
        error.library() == Some("digital envelope routines")
            && matches!(
                error.reason(),
                Some("unsupported" | "fetch failed" | "unknown cipher" | "unknown digest")
            )
    })
}

/// Loads OpenSSL's legacy provider on the first call, and returns whether it is available. It stays loaded
/// until the process exits.
fn load_legacy_provider() -> bool {
    static LEGACY: OnceLock<Option<Provider>> = OnceLock::new();
    LEGACY.get_or_init(|| Provider::try_load(None, "legacy", true).ok()).is_some()
}
