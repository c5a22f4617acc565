//! Unwraps a GSSAPI message token.
//!
//! MIT Kerberos may modify a token in place while unwrapping it, so it must not be given a shared slice. This
//! module makes a private copy and passes it to `gss_unwrap_iov`, whose buffers are declared as mutable.

use libgssapi::context::SecurityContext;
use libgssapi::error::Error;
use libgssapi::util::{GssIov, GssIovType};

/// Verifies a wrapped token from the peer and returns its payload.
///
/// # Errors
///
/// Fails if the token is malformed, was modified, or is out of sequence.
pub(super) fn unwrap(context: &mut impl SecurityContext, token: &[u8]) -> Result<Vec<u8>, Error> {
    let mut copy = token.to_vec();
    let mut nothing = [];
    let mut parts = [GssIov::new(GssIovType::Stream, &mut copy), GssIov::new(GssIovType::Data, &mut nothing)];
    context.unwrap_iov(&mut parts)?;
    // The library has pointed the data buffer at the payload inside `copy`.
    let [_, plain] = &parts;
    Ok(plain.to_vec())
}
