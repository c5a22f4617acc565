//! A member as the operator names it: by its ID or by its host.

use std::net::IpAddr;

use crate::config::quorum::Ensemble;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum MemberNameError {
    #[error("no server line of the ensemble names the host {0}; pass the member's ID")]
    UnknownHost(String),
    #[error("the members {1:?} all match the host {0}; pass the ID of one")]
    SharedHost(String, Vec<u64>),
}

/// Returns the ID that `name` stands for. A name without a domain also matches the first label of a full name.
pub(super) fn member_id(name: &str, ensemble: &Ensemble) -> Result<u64, MemberNameError> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let is_short_for = |short: &str, full: &str| {
        full.parse::<IpAddr>().is_err()
            && full.split('.').next().is_some_and(|label| label.eq_ignore_ascii_case(short))
    };
    let members_with = |is_named: &dyn Fn(&str) -> bool| -> Vec<u64> {
        let members = ensemble.members.iter();
        let named =
            members.filter(|(_, member)| member.addresses.iter().any(|address| is_named(&address.host)));
        named.map(|(id, _)| *id).collect()
    };
    let mut ids = members_with(&|host| host.eq_ignore_ascii_case(name));
    if ids.is_empty() {
        ids = members_with(&|host| is_short_for(name, host) || is_short_for(host, name));
    }
    match ids.as_slice() {
        [] => Err(MemberNameError::UnknownHost(name.to_owned())),
        [id] => Ok(*id),
        _ => Err(MemberNameError::SharedHost(name.to_owned(), ids)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::connection::probe::parse_members;

    #[test]
    fn a_host_must_name_exactly_one_member() {
        let hosts = ["zk1.a.example", "zk1.b.example", "zk3.a.example", "zk4", "192.0.2.5"];
        let lines: Vec<String> =
            (1..).zip(hosts).map(|(id, host)| format!("server.{id}={host}:2888:3888")).collect();
        let ensemble = parse_members(&lines.join("\n")).unwrap();
        let id = |name| member_id(name, &ensemble);
        assert_eq!(
            ["1", "ZK1.b.example", "zk3", "zk4.a.example", "192.0.2.5"].map(id),
            [1, 2, 3, 4, 5].map(Ok)
        );
        assert_eq!(id("zk1"), Err(MemberNameError::SharedHost("zk1".to_owned(), vec![1, 2])));
        assert!(id("zk3.b.example").is_err() && id("192.0.2.6").is_err());
    }
}
