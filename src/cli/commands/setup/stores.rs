//! Builds a member's key store and trust store for `install.sh`, on the member's own host.
//!
//! The operator may have saved the certificates in the host's directory by hand, in any format. They are
//! converted and verified here, before a running server can see them.

use std::path::Path;

use openssl::x509::X509;

use super::chain::{self, Chain};
use super::directory::{
    CERTIFICATE, Directory, File, KEY, NEXT_KEY, TRUST_STORE, read_file, read_if_present,
};
use super::error::SetupError;
use super::names::Host;
use super::report::Warnings;

pub(super) const KEY_STORE: &str = "server.pem";

/// Puts the stores for the files in `source` into `stage`. `installed` holds the stores that they replace.
pub(super) fn assemble(
    stage: &mut Directory,
    host: &Host,
    source: &Path,
    installed: &Path,
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    stage.require_empty()?;
    let authorities = chain::read(&source.join(TRUST_STORE))?;
    let certificates = chain::read(&source.join(CERTIFICATE))?;
    for path in [source.join(NEXT_KEY), source.join(KEY)] {
        let Some(pem) = read_if_present(&path)? else { continue };
        let key = chain::parse_key(&path, &pem)?;
        let Some(chain) = Chain::for_key(&key, &certificates) else { continue };
        if let Some(rejection) = chain.rejection(host, &authorities)? {
            warnings.refuse(rejection)?;
        }
        if let Some((old_chain, old_authorities)) = read_installed(installed) {
            match (chain.is_from(&old_authorities)?, old_chain.is_from(&authorities)?) {
                (true, true) => {}
                (false, false) => warnings.refuse(SetupError::UnrelatedAuthority)?,
                // Refusing would keep a member that has missed a step from catching up with the others.
                _ => warnings.push(
                    "this member has missed a step of a CA rotation; install the current files on all members \
                     and clients now, because those that missed it too may be unable to connect to this member"
                        .to_owned(),
                ),
            }
        }
        let store = [key.private_key_to_pem_pkcs8()?, chain::to_pem(chain.certificates())?].concat();
        stage.put(File::private(KEY_STORE, store));
        stage.put(File::public(TRUST_STORE, chain::to_pem(&authorities)?));
        return Ok(());
    }
    Err(SetupError::NotRequested(source.join(CERTIFICATE)))
}

/// Returns the installed chain and authorities, unless they are missing or do not work together.
fn read_installed(folder: &Path) -> Option<(Chain, Vec<X509>)> {
    let path = folder.join(KEY_STORE);
    let pem = read_file(&path).ok()?;
    let chain = Chain::for_key(&chain::parse_key(&path, &pem).ok()?, &X509::stack_from_pem(&pem).ok()?)?;
    let authorities = chain::read(&folder.join(TRUST_STORE)).ok()?;
    chain.is_from(&authorities).ok()?.then_some((chain, authorities))
}
