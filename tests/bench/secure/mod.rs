//! The security rows: Kerberos authentication, TLS handshakes, reads over TLS, and a flood of unauthenticated
//! clients.
//!
//! # Invariants
//!
//! * Both servers get the same realm, keytab, certificate (2048-bit RSA) and `zoo.cfg` settings. Java uses
//!   Netty, which it requires for TLS.
//! * A refused authentication fails the row.
//! * On Oxkeeper, a handshake that should have resumed a TLS session but did not also fails the row. The Java
//!   server has not been observed to resume sessions for this client, so its result covers whichever
//!   handshake it performs.

mod crowd;
mod environment;
mod flood;
mod java_client;
mod login;
pub mod setup;
mod tls;

use std::io;
use std::net::SocketAddr;

use crate::load;
use crate::rows::{Group, Measurement, ROWS};
use crate::scenes::{self, Scale};
use crate::servers::{self, Kind, Programs};
use crate::support::ports;
use crate::tree::Measurements;
use crate::warm::Times;

pub use crowd::crowd;
pub use environment::SecureEnv;
pub use flood::flood;
pub use login::Clients;

/// Number of client threads, each of which performs one operation at a time.
const THREADS: usize = 4;

/// Starts a server of `kind` with Kerberos and TLS, and runs the rows that `wanted` selects.
pub fn run(
    programs: &Programs,
    kind: Kind,
    secure_env: &SecureEnv,
    pace: &Scale,
    wanted: &dyn Fn(&str) -> bool,
    results: &mut Measurements,
) -> io::Result<()> {
    let port = ports::free();
    let server = servers::start_with(programs, kind, &secure_env.zoo_cfg(port), &secure_env.java_flags())?;
    let secure = SocketAddr::from((server.addr.ip(), port));
    scenes::prepare(server.addr)?;
    for row in ROWS.iter().filter(|r| r.group == Group::Secure && wanted(r.id)) {
        let pid = server.pid();
        let seen = match row.id {
            "krb-login" => {
                let clients = login::Clients::new(secure_env);
                repeat(&[pid], pace.times, || clients.log_in(server.addr))
            }
            "tls-full" => {
                let client = tls::Client::new(&secure_env.certificate, false)?;
                repeat(&[pid], pace.times, || client.handshake(secure, true))
            }
            "tls-resumed" => {
                let client = tls::Client::new(&secure_env.certificate, true)?;
                client.prime(secure)?;
                repeat(&[pid], pace.times, || client.handshake(secure, kind != Kind::Java))
            }
            "tls-get" => {
                tls::gets(&tls::Client::new(&secure_env.certificate, false)?, secure, pid, pace.times)
            }
            other => Err(io::Error::other(format!("no row {other} in this group"))),
        };
        results.push((row.id, seen?));
    }
    Ok(())
}

/// Calls `once` in a loop on several threads, and measures the servers' CPU time per call.
fn repeat(pids: &[u32], times: Times, once: impl Fn() -> io::Result<()> + Sync) -> io::Result<Measurement> {
    load::repeat(pids, THREADS, 1, times, once).map(Measurement::from)
}
