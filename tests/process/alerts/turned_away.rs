//! Clients that a member turns away.

use std::net::Ipv4Addr;

use super::lab::{Lab, Recording};
use crate::turned_away::log_in_from;

fn oversized_requests_from(hosts: u8) -> Recording {
    let mut lab = Lab::plain(1, &[]);
    let port = lab.group.member(1).port();
    for host in 1..=hosts {
        let mut client = log_in_from(Ipv4Addr::new(127, 0, 0, host), port, "yarn", 120_000).unwrap();
        assert!(client.create("/large", &vec![0; 2 << 20], 0).is_err());
    }
    lab.wait(1, "oxkeeper_turned_away{cause=\"request_size\"}", f64::from(hosts));
    lab.record_repeating(15);
    // The restart saves waiting for five minutes. A unit test shows that a running server forgets the refusals too.
    lab.restart(1);
    lab.clears_within(0)
}

pub fn one_client_keeps_sending_too_much() -> Recording {
    oversized_requests_from(1)
}

pub fn clients_on_two_hosts_send_too_much() -> Recording {
    oversized_requests_from(2)
}
