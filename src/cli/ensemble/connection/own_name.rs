//! Finds the name of a member whose own server line has `0.0.0.0`, for which there is no certificate or principal.

use super::credentials::{host_of_principal, requires_sasl};
use super::full_names::is_local;
use crate::config::Settings;
use crate::config::quorum::MemberAddress;

/// Replaces the wildcard by the host in the server's principal, provided that this name leads to the local machine.
pub(crate) fn with_own_name(mut settings: Settings) -> Settings {
    let quorum = &settings.quorum;
    let needs_name =
        requires_sasl(&settings) || settings.client.secure_client_port.is_some() || quorum.sasl.enable;
    let own = quorum.my_id.and_then(|id| quorum.ensemble.members.get(&id));
    if needs_name
        && let Some(index) = own.and_then(|own| own.addresses.iter().position(MemberAddress::is_wildcard))
        // Every machine is `localhost`, so such a principal is a shared one.
        && let Some(name) = host_of_principal(&settings).filter(|name| name != "localhost" && is_local(name))
        && let Some(own) = settings.quorum.my_id.and_then(|id| settings.quorum.ensemble.members.get_mut(&id))
    {
        own.addresses[index].host = name;
    }
    settings
}
