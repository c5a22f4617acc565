//! Checks that no authentication method lets a client assume another identity.
//!
//! The Kerberos cases use real KDCs: a foreign realm with and without a trust, and a second KDC that uses the
//! same realm name as the server's. They also cover authorization ids and unusual principal names.
//! DIGEST-MD5, `addauth` and certificate names are each tested twice: by calling the functions that make the
//! decision, and as a client of a running server.
//!
//! Most cases pass if they are refused for the expected reason. A case with valid credentials and a name that
//! merely looks privileged passes if the client gets its own id and nothing else.
//!
//! Every case runs the same code as a real connection. The results are printed as a table, and the test
//! checks the number of rows so that no group of cases is skipped unnoticed.

use crate::kerberos::inside;
use crate::support;

mod addauth;
mod certificates;
mod digest;
mod realms;
mod served;
mod table;

use inside::is_child;
use support::kdc::Realm;
use support::skip::not_run;
use table::Table;

/// Minimum number of cases across all authentication methods.
const CASES: usize = 120;

#[test]
fn forged_identities_are_refused_each_for_its_reason() {
    if is_child() {
        return realms::cases();
    }
    let mut table = Table::default();
    addauth::cases(&mut table);
    certificates::cases(&mut table);
    digest::cases(&mut table);
    served::cases(&mut table);
    let home = Realm::start("ZK.TEST");
    let kerberos = home.is_ok();
    match home {
        Ok(home) => realms::run_cases_in_child(home, &mut table),
        Err(why) => not_run("forged Kerberos identities", &why),
    }
    table.print();
    assert!(
        !kerberos || table.rows().len() >= CASES,
        "{} cases, at least {CASES} wanted",
        table.rows().len()
    );
    assert!(table.failures().is_empty(), "{:#?}", table.failures());
}
