//! The security rows: Kerberos authentication, TLS handshakes, and a flood of unauthenticated clients.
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
use crate::results::Results;
use crate::rows::Measurement;
use crate::servers::{self, Kind, Programs};
use crate::support::ports;
use crate::warm::Times;

pub use crowd::crowd;
pub use environment::SecureEnv;
pub use flood::flood;
pub use login::Clients;

/// Number of client threads, each of which performs one operation at a time.
const THREADS: usize = 4;

/// Starts a server of `kind` with Kerberos and TLS, and runs the pending rows.
pub fn run(
    programs: &Programs,
    kind: Kind,
    secure_env: &SecureEnv,
    times: Times,
    results: &mut Results,
) -> io::Result<()> {
    let port = ports::free();
    let server = servers::start_with(programs, kind, &secure_env.zoo_cfg(port), &secure_env.java_flags())?;
    let plain = server.addr;
    let secure = SocketAddr::from((server.addr.ip(), port));
    let pids = [server.pid()];
    results.measure_all(["krb-calls", "krb-login"], kind, || {
        let clients = Clients::new(secure_env);
        let cpu = repeat(&pids, times, || clients.log_in(plain))?;
        Ok([cpu.derive(cpu.system_calls), cpu])
    })?;
    results.measure("tls-full", kind, || {
        let client = tls::Client::new(&secure_env.certificate, false)?;
        repeat(&pids, times, || client.handshake(secure, true))
    })?;
    results.measure("tls-resumed", kind, || {
        let client = tls::Client::new(&secure_env.certificate, true)?;
        client.prime(secure)?;
        repeat(&pids, times, || client.handshake(secure, !kind.is_java()))
    })
}

/// Calls `once` in a loop on several threads, and measures the servers' CPU time per call.
fn repeat(pids: &[u32], times: Times, once: impl Fn() -> io::Result<()> + Sync) -> io::Result<Measurement> {
    load::repeat(pids, THREADS, 1, times, once).map(Measurement::from)
}
