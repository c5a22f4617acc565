//! Derives a client's credentials from a JAAS login module.

use super::InitiatorCredentials;
use crate::config::jaas::{KerberosLoginOptions, LoginModule, LoginModuleKind};
use crate::kerberos::keytab_of;

/// Returns the credentials that a login module configures.
///
/// # Errors
///
/// Fails if the module is unsupported or incomplete. The message says what to change.
pub(crate) fn of_module(module: &LoginModule) -> Result<InitiatorCredentials, String> {
    match module.kind() {
        LoginModuleKind::Digest => {
            let (user, password) =
                module.digest_login().ok_or("DigestLoginModule needs the options username and password")?;
            Ok(InitiatorCredentials::Password { user: user.to_owned(), password: password.clone() })
        }
        LoginModuleKind::Kerberos | LoginModuleKind::IbmKerberos => {
            let kerberos = module.kerberos().ok_or("the module is not a Kerberos login module")?;
            of_kerberos(kerberos)
        }
        LoginModuleKind::Other => Err(format!(
            "the login module {} is not supported; use Krb5LoginModule or DigestLoginModule",
            module.class
        )),
    }
}

fn of_kerberos(kerberos: KerberosLoginOptions) -> Result<InitiatorCredentials, String> {
    if !kerberos.initiates {
        return Err(
            "the module has isInitiator=false, so it cannot authenticate to a server; remove that option"
                .to_owned(),
        );
    }
    // If the module enables the ticket cache and also sets `useKeyTab=true` without `keyTab`, prefer the
    // ticket cache to the default keytab.
    let keytab = keytab_of(&kerberos).filter(|_| !(kerberos.default_keytab && kerberos.use_ticket_cache));
    match (keytab, kerberos.principal, kerberos.use_ticket_cache) {
        (Some(path), Some(principal), _) => Ok(InitiatorCredentials::Keytab { path, principal }),
        (None, principal, true) => {
            let name = kerberos.ticket_cache.map(|file| format!("FILE:{}", file.display()));
            Ok(InitiatorCredentials::TicketCache { name, principal })
        }
        (Some(_), None, _) => Err("a keytab needs a principal: add principal=\"...\"".to_owned()),
        (None, _, false) => {
            Err("the module has no credentials, and prompting for a password is not supported; add \
                 useKeyTab=true keyTab=... or useTicketCache=true"
                .to_owned())
        }
    }
}
