//! A name server for the members' forward and reverse lookups, which can be made to fail.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::Result;

const HEADER_LENGTH: usize = 12;
const TYPE_A: u8 = 1;
const TYPE_PTR: u8 = 12;
const NO_ERROR: u8 = 0;
const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;

/// The type and data of the only record of each name. Names are in wire format.
type Zone = BTreeMap<Vec<u8>, (u8, Vec<u8>)>;

pub struct NameServer {
    is_failing: Arc<AtomicBool>,
}

impl NameServer {
    /// Starts a thread that serves `hosts` until the process exits.
    pub fn start(address: Ipv4Addr, hosts: &[(IpAddr, String)]) -> Result<NameServer> {
        let socket = UdpSocket::bind((address, 53))?;
        let zone = zone(hosts);
        let is_failing = Arc::new(AtomicBool::new(false));
        let server = NameServer { is_failing: Arc::clone(&is_failing) };
        std::thread::spawn(move || {
            let mut query = [0; 512];
            while let Ok((length, sender)) = socket.recv_from(&mut query) {
                if let Some(reply) = reply(&zone, &query[..length], is_failing.load(Ordering::Relaxed)) {
                    // The sender may have lost power in the meantime.
                    let _ = socket.send_to(&reply, sender);
                }
            }
        });
        Ok(server)
    }

    pub fn set_failing(&self, is_failing: bool) {
        self.is_failing.store(is_failing, Ordering::Relaxed);
    }
}

fn zone(hosts: &[(IpAddr, String)]) -> Zone {
    let mut zone = Zone::new();
    for (address, name) in hosts {
        let IpAddr::V4(address) = address else { unreachable!("members have IPv4 addresses") };
        let [a, b, c, d] = address.octets();
        zone.insert(encode(name), (TYPE_A, vec![a, b, c, d]));
        zone.insert(encode(&format!("{d}.{c}.{b}.{a}.in-addr.arpa")), (TYPE_PTR, encode(name)));
    }
    zone
}

fn encode(name: &str) -> Vec<u8> {
    let labels = name.split('.').chain([""]);
    labels.flat_map(|label| std::iter::once(label.len() as u8).chain(label.bytes())).collect()
}

fn reply(zone: &Zone, query: &[u8], is_failing: bool) -> Option<Vec<u8>> {
    let body = query.get(HEADER_LENGTH..)?;
    let name = body.split_inclusive(|byte| *byte == 0).next()?;
    let type_and_class = body.get(name.len()..name.len() + 4)?;
    let (code, data) = match zone.get(name) {
        _ if is_failing => (SERVFAIL, None),
        Some((kind, data)) => (NO_ERROR, type_and_class.starts_with(&[0, *kind]).then_some(data)),
        None => (NXDOMAIN, None),
    };
    // The query's id, the flags of a recursive reply, and the sizes of the four sections.
    let header = [query[0], query[1], 0x81, 0x80 | code, 0, 1, 0, u8::from(data.is_some()), 0, 0, 0, 0];
    let mut reply = [&header, name, type_and_class].concat();
    if let Some(data) = data {
        let time_to_live = 30_u32.to_be_bytes();
        let length = (data.len() as u16).to_be_bytes();
        reply.extend([name, type_and_class, &time_to_live, &length, data].concat());
    }
    Some(reply)
}
