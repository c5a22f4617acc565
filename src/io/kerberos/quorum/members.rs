//! Decides which Kerberos principals may join the ensemble.
//!
//! Service names and realms are compared exactly. Hosts from the `server.N` lines are compared without regard
//! to case, as in DNS. A principal from an explicit list must match exactly, including its host.

use std::collections::BTreeSet;

use super::HostNaming;

/// The principals that may join the ensemble.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum AllowedPrincipals {
    /// Exactly the full principals listed in `quorum.auth.allowedPrincipals`. This variant is needed if the
    /// members share one principal.
    Listed(BTreeSet<String>),
    /// Any principal `name/host@REALM` that has this member's service name and realm, and the host of an
    /// ensemble member.
    EnsembleHosts {
        /// The first component of this member's principal.
        name: String,
        /// The realm of this member's principal.
        realm: String,
        /// The hosts in the `server.N` lines, in lower case.
        hosts: BTreeSet<String>,
        naming: HostNaming,
    },
}

impl AllowedPrincipals {
    /// Allows the given hosts, with the service name and realm of this member's principal `own`.
    ///
    /// # Errors
    ///
    /// Fails if `own` does not have the form `name/host@REALM` or `name@REALM`.
    pub(crate) fn for_hosts<'a>(
        own: &str,
        hosts: impl IntoIterator<Item = &'a str>,
    ) -> Result<AllowedPrincipals, String> {
        let wrong =
            || format!("{own:?} is not a valid server principal; the expected form is name/host@REALM");
        let (name, realm) = own.rsplit_once('@').filter(|(_, realm)| !realm.is_empty()).ok_or_else(wrong)?;
        let name = name.split('/').next().filter(|n| !n.is_empty()).ok_or_else(wrong)?;
        let hosts = hosts.into_iter().map(str::to_lowercase).collect();
        Ok(AllowedPrincipals::EnsembleHosts {
            name: name.to_owned(),
            realm: realm.to_owned(),
            hosts,
            naming: HostNaming::AsConfigured,
        })
    }

    #[must_use]
    pub(super) fn with_naming(mut self, new: HostNaming) -> AllowedPrincipals {
        if let AllowedPrincipals::EnsembleHosts { naming, .. } = &mut self {
            *naming = new;
        }
        self
    }

    /// Returns whether `name`, the host in a principal, stands for `host` from a `server.N` line.
    pub(crate) fn is_name_of(&self, host: &str, name: &str) -> bool {
        matches!(self, AllowedPrincipals::EnsembleHosts { naming, .. } if naming.is_name_of(host, name))
    }

    /// Returns the host component of a principal, if principals are authorized by their host. Returns `None`
    /// if they are listed explicitly.
    pub(crate) fn host_of<'a>(&self, principal: &'a str) -> Option<&'a str> {
        match self {
            AllowedPrincipals::Listed(_) => None,
            AllowedPrincipals::EnsembleHosts { realm, .. } => split(principal, realm).map(|(_, host)| host),
        }
    }

    /// Returns a copy with the hosts replaced, for use after a reconfiguration. An explicit list is
    /// unchanged.
    #[must_use]
    pub(crate) fn with_hosts<'a>(&self, hosts: impl IntoIterator<Item = &'a str>) -> AllowedPrincipals {
        match self {
            AllowedPrincipals::Listed(list) => AllowedPrincipals::Listed(list.clone()),
            AllowedPrincipals::EnsembleHosts { name, realm, naming, .. } => {
                AllowedPrincipals::EnsembleHosts {
                    naming: *naming,
                    name: name.clone(),
                    realm: realm.clone(),
                    hosts: hosts.into_iter().map(str::to_lowercase).collect(),
                }
            }
        }
    }

    /// Returns whether this full principal may join. With canonical host names, this may block on DNS if
    /// the principal has the right service name and realm, but an unknown host.
    pub(crate) fn allows(&self, principal: &str) -> bool {
        match self {
            AllowedPrincipals::Listed(list) => list.contains(principal),
            AllowedPrincipals::EnsembleHosts { name, realm, hosts, naming } => {
                let Some((_, host)) = split(principal, realm).filter(|(theirs, _)| theirs == name) else {
                    return false;
                };
                let is_known = || hosts.iter().any(|configured| naming.is_name_of(configured, host));
                if !is_known() {
                    naming.search(hosts, host);
                }
                is_known()
            }
        }
    }
}

/// Splits `name/host@REALM` into the name and the host. Returns `None` if the principal has another form or
/// is not in `realm`.
fn split<'a>(principal: &'a str, realm: &str) -> Option<(&'a str, &'a str)> {
    // An escaped `/` or `@` would be mistaken for a separator below. No member has such a name.
    if principal.contains('\\') {
        return None;
    }
    let (name, theirs) = principal.split_once('@')?;
    let (name, host) = name.split_once('/')?;
    (theirs == realm && !host.is_empty() && !host.contains('/')).then_some((name, host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_host_and_realm_must_all_match() {
        let servers = AllowedPrincipals::for_hosts(
            "zkquorum/zk1.example.com@R",
            ["zk1.example.com", "ZK2.example.com"],
        )
        .unwrap();
        for good in ["zkquorum/zk1.example.com@R", "zkquorum/zk2.example.com@R", "zkquorum/ZK1.Example.com@R"]
        {
            assert!(servers.allows(good), "{good}");
        }
        for bad in [
            "zkquorum@R",
            "zkquorum/zk3.example.com@R",
            "zkquorum/zk1.example.com@S",
            "zkquorum/zk1.example.com",
            "HTTP/zk1.example.com@R",
            "eve/zk1.example.com@R",
            "zkquorum/zk1.example.com/x@R",
            "zkquorum/zk1.example.com@R@R",
            "zkquorum/zk1.example.com@S\\@R",
            "ZKQUORUM/zk1.example.com@R",
            "zkquorum/@R",
            "",
            "@",
            "/@R",
        ] {
            assert!(!servers.allows(bad), "{bad}");
        }
    }

    #[test]
    fn a_list_is_exact() {
        let list =
            AllowedPrincipals::Listed(BTreeSet::from(["zookeeper/hadoop.hadoop.com@HADOOP.COM".to_owned()]));
        assert!(list.allows("zookeeper/hadoop.hadoop.com@HADOOP.COM"));
        assert!(!list.allows("zookeeper/hadoop.HADOOP.com@HADOOP.COM"));
        assert!(!list.allows("zookeeper/hadoop.hadoop.com@hadoop.com"));
    }

    #[test]
    fn hosts_change_with_the_ensemble() {
        let before = AllowedPrincipals::for_hosts("zk/a@R", ["a", "b"]).unwrap();
        let after = before.with_hosts(["B", "c"]);
        assert!(before.allows("zk/a@R") && !after.allows("zk/a@R") && after.allows("zk/c@R"));
        assert_eq!((after.host_of("zk/B@R"), after.host_of("zk@R")), (Some("B"), None));
        let listed = AllowedPrincipals::Listed(BTreeSet::from(["zk/a@R".to_owned()]));
        assert_eq!((listed.host_of("zk/a@R"), listed.with_hosts([])), (None, listed.clone()));
    }

    #[test]
    fn own_principal_must_be_well_formed() {
        for wrong in ["", "a/b", "@R", "/h@R", "a@"] {
            assert!(AllowedPrincipals::for_hosts(wrong, []).is_err(), "{wrong}");
        }
        assert!(AllowedPrincipals::for_hosts("zk@R", ["h"]).unwrap().allows("zk/h@R"));
    }
}
