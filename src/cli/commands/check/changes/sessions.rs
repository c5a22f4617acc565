//! Names the sessions that a finding concerns.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::config::finding::clip;
use crate::control::client_facts::{ConnectedClient, SessionGroup};
use crate::types::text::counted;
use crate::types::{Id, SessionId};

/// Returns the principal, or else the most specific identity without its hash.
pub(super) fn name_of(client: &ConnectedClient) -> String {
    if let Some(login) = &client.login {
        return clip(&login.principal);
    }
    let of_scheme = |wanted: &str| client.identities.iter().find(|(scheme, _)| scheme == wanted);
    match (of_scheme("x509"), of_scheme("digest")) {
        (Some((scheme, id)), _) => clip(&Id::new(scheme.as_str(), id.as_str()).to_string()),
        // If a client has sent only a password, that is the name in its id.
        (None, Some(_)) => "a client with a digest password".to_owned(),
        (None, None) => "an anonymous client".to_owned(),
    }
}

pub(super) fn total(groups: &[&SessionGroup]) -> u32 {
    groups.iter().map(|group| group.count).sum()
}

/// Sorts `groups` into lists with the same `key`. The list with the most sessions comes first.
pub(super) fn grouped_by<'a, K: Ord>(
    groups: impl IntoIterator<Item = &'a SessionGroup>,
    key: impl Fn(&ConnectedClient) -> K,
) -> Vec<Vec<&'a SessionGroup>> {
    let mut lists: BTreeMap<K, Vec<&SessionGroup>> = BTreeMap::new();
    for group in groups {
        lists.entry(key(&group.client)).or_default().push(group);
    }
    let mut lists: Vec<_> = lists.into_values().collect();
    lists.sort_by_cached_key(|list| Reverse(total(list)));
    lists
}

/// Sorts `groups` by the address and the name of their clients.
pub(super) fn by_client<'a>(
    groups: impl IntoIterator<Item = &'a SessionGroup>,
) -> Vec<Vec<&'a SessionGroup>> {
    grouped_by(groups, |client| (client.address, name_of(client)))
}

/// Describes a list that [`by_client`] has returned.
pub(super) fn describe(groups: &[&SessionGroup]) -> String {
    let SessionGroup { client, example, .. } = groups[0];
    let owner = format!("{} at {}", name_of(client), client.address);
    match total(groups) {
        1 => format!("the session {} of {owner}", SessionId(*example)),
        count => format!("{} of {owner}, such as {}", counted(count, "session"), SessionId(*example)),
    }
}

/// Returns one line for each client in `groups`.
pub(super) fn describe_each<'a>(groups: impl IntoIterator<Item = &'a SessionGroup>) -> Vec<String> {
    by_client(groups).iter().map(|list| describe(list)).collect()
}
