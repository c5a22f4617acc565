//! The control, in `make mixed` alone: the same cell with Java's servers alone. It proves the harness: what is asked of
//! ours holds there.

use crate::harness::{Plan, Security};
use crate::mixed::cell;
use crate::mixed::matrix::{kinds, knows};
use crate::need;
use crate::support::{Kind, java};

fn control(kind: Kind, security: Security) {
    let _turn = crate::mixed::turn();
    need!(&format!("mixed: control on {kind:?}"), java::classpath(kind));
    let plan = Plan::of(&[kind; 3]).secured(security);
    if security.sasl == crate::harness::Sasl::Kerberos {
        need!("mixed: control with Kerberos", crate::harness::site::available());
    }
    // Followers of 3.6 to 3.9.1 may hold in memory alone what they were sent when they joined (ZOOKEEPER-4785). Their
    // files then lack it, one run in many.
    let tries = if kind == Kind::Java396 { 1 } else { 3 };
    for left in (0..tries).rev() {
        match cell::run(&plan, kind, 2) {
            Ok(shown) => return println!("{kind:?} {security:?}: {shown}"),
            Err(why) if left == 0 => panic!("{kind:?} {security:?}: {why}"),
            Err(why) => {
                println!("{kind:?} {security:?}: once more: {}", why.lines().next().unwrap_or_default())
            }
        }
    }
}

#[test]
fn every_line_of_java_alone_loses_nothing() {
    if !crate::mixed::full() {
        return;
    }
    // As for the cells, a part of the name picks some.
    let part = std::env::var("OXKEEPER_CELL").unwrap_or_default();
    for kind in kinds().into_iter().filter(|kind| format!("{kind:?}").contains(&part)) {
        for security in [Security::PLAIN, Security::DIGEST, Security::KERBEROS, Security::TLS] {
            if knows(kind, security) {
                control(kind, security);
            }
        }
    }
    control(Kind::Java396, Security { clients: false, ..Security::FULL });
}
