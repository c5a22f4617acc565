//! Tests which certificates are served after a CA has published new lists, with or without a new key.

use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::*;
use crate::tls::trust::is_revoked;
use List::{Expired, Missing, Present};
use Published::{ListForEachKey, OneList, UnchangedKey};

const OLD_REVOKED: u64 = 11;
const NEW_REVOKED: u64 = 21;

#[derive(Clone, Copy, Debug)]
enum List {
    Present,
    Missing,
    Expired,
}

#[derive(Clone, Copy, Debug)]
enum Published {
    UnchangedKey(List),
    /// The new key signs the list for both.
    OneList(List),
    /// The lists of the old and of the new key.
    ListForEachKey(List, List),
}

/// How the server knows the CA.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Position {
    Root,
    TrustedIntermediate,
    /// The trust store has only the root, and the server's own certificate is from the CA's newest key.
    IntermediateInOwnChain,
}

/// The keys whose good certificates are served before and after a restart. Before it, the old key's previous list
/// remains in use unless it has a current replacement. For `old*`, that requires the old key to be in the trust store.
const TABLE: [(Published, &str, &str); 15] = [
    (UnchangedKey(Present), "old", "old"),
    (UnchangedKey(Missing), "old", ""),
    (UnchangedKey(Expired), "old", ""),
    (OneList(Present), "old* new", "new"),
    (OneList(Missing), "old*", ""),
    (OneList(Expired), "old", ""),
    (ListForEachKey(Present, Present), "old new", "old new"),
    (ListForEachKey(Present, Missing), "old", "old"),
    (ListForEachKey(Present, Expired), "old", "old"),
    (ListForEachKey(Missing, Present), "old* new", "new"),
    (ListForEachKey(Missing, Missing), "old*", ""),
    (ListForEachKey(Missing, Expired), "old", ""),
    (ListForEachKey(Expired, Present), "old* new", "new"),
    (ListForEachKey(Expired, Missing), "old", ""),
    (ListForEachKey(Expired, Expired), "old", ""),
];

fn chain(ca: &Ca, serial: u64) -> Vec<CertificateDer<'static>> {
    let pem = ca.issue(serial, |_| ()) + &ca.pem;
    CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap).collect()
}

fn is_served(material: &Material, ca: &Ca, serial: u64) -> bool {
    let seconds = date_time_ymd(2100, 6, 1).unix_timestamp().unsigned_abs();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
    let chain = chain(ca, serial);
    Trust::new(material).unwrap().verify(&chain[0], &chain[1..], now, Purpose::CLIENT).is_ok()
}

/// Returns the contents of the file of lists, and the serial numbers in it.
fn publish(published: Published, old: &Ca, new: &Ca) -> (String, Vec<u64>) {
    let lists: &[(&Ca, &[u64], List)] = match published {
        UnchangedKey(list) => &[(old, &[OLD_REVOKED], list)],
        OneList(list) => &[(new, &[OLD_REVOKED, NEW_REVOKED], list)],
        ListForEachKey(of_old, of_new) => &[(old, &[OLD_REVOKED], of_old), (new, &[NEW_REVOKED], of_new)],
    };
    let mut file = String::new();
    let mut revoked = Vec::new();
    for (ca, serials, list) in lists {
        match list {
            Present => file += &ca.revoke_all_until(serials, 2999),
            Expired => file += &ca.revoke_all_until(serials, 2026),
            Missing => continue,
        }
        revoked.extend(*serials);
    }
    (file, revoked)
}

/// Checks the revoked certificates, and returns the keys whose good ones are served before and after a restart.
fn run(position: Position, published: Published) -> [String; 2] {
    let root = Ca::new("root", None);
    let parent = (position != Position::Root).then_some(&root);
    let old = Ca::new("ca", parent);
    let new = Ca::new("ca", parent);
    let trust =
        |cas: &str| root.pem.clone() + if position == Position::IntermediateInOwnChain { "" } else { cas };
    let mut port = Port::new(Audience::Clients, &(old.issue(1, |_| ()) + &old.pem), &trust(&old.pem));
    port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
    port.replace("crl.pem", &(root.revoke(9) + &old.revoke(9)));
    assert!(is_served(port.renewal.in_use(), &old, OLD_REVOKED));
    if !matches!(published, UnchangedKey(_)) {
        port.replace("ca.pem", &trust(&(old.pem.clone() + &new.pem)));
        if position == Position::IntermediateInOwnChain {
            assert_eq!(port.replace("key.pem", &(new.issue(2, |_| ()) + &new.pem)).0, 2);
        }
    }
    let (lists, revoked) = publish(published, &old, &new);
    port.replace("crl.pem", &(root.revoke(9) + &lists));
    let restarted = Material::load(&port.renewal.side, "ssl.").unwrap();
    [port.renewal.in_use(), &restarted].map(|material| {
        for &serial in &revoked {
            let ca = if serial == OLD_REVOKED { &old } else { &new };
            assert!(!is_served(material, ca, serial), "{position:?}, {published:?}: {serial} is served");
            let is_closed = is_revoked(&[Trust::new(material).unwrap()], &chain(ca, serial));
            assert!(is_closed, "{position:?}, {published:?}: {serial} keeps its connections");
        }
        let served = [("old", &old), ("new", &new)].into_iter().filter(|(_, ca)| is_served(material, ca, 30));
        served.map(|(name, _)| name).collect::<Vec<_>>().join(" ")
    })
}

#[test]
fn no_certificate_that_a_loaded_list_revokes_is_served() {
    for position in [Position::Root, Position::TrustedIntermediate, Position::IntermediateInOwnChain] {
        for (published, before, after) in TABLE {
            let before =
                before.replace("old*", if position == Position::IntermediateInOwnChain { "" } else { "old" });
            assert_eq!(run(position, published), [before.trim(), after], "{position:?}, {published:?}");
        }
    }
}

#[test]
fn a_signer_that_only_has_the_name_of_the_ca_revokes_nothing() {
    let ca = Ca::new("ca", None);
    let pinned = Ca::with("ca", None, |own| own.is_ca = IsCa::ExplicitNoCa);
    let in_unverified_chain = Ca::new("ca", Some(&Ca::new("untrusted", None)));
    let key = in_unverified_chain.issue(1, |_| ()) + &in_unverified_chain.pem;
    let mut port = Port::new(Audience::Clients, &key, &(ca.pem.clone() + &pinned.pem));
    port.renewal.side.crl_path = vec![port.home.path().join("crl.pem")];
    for signer in [&pinned, &in_unverified_chain, &Ca::new("ca", None)] {
        port.replace("crl.pem", &(ca.revoke(9) + &signer.revoke(5)));
        assert!(is_served(port.renewal.in_use(), &ca, 5));
        assert!(!is_served(port.renewal.in_use(), &ca, 9));
    }
}
