//! Tests that a TLS 1.2 connection outlives the number of records at which the TLS library would close it.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_core::proto::OpCode;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{
    CipherSuiteCommon, ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedCipherSuite,
    Tls12CipherSuite,
};

use crate::support::pki::Pki;
use crate::support::raw_client::Wire;
use crate::support::size::is_full;
use crate::support::{Kind, Server};

/// A socket that counts the TLS records that it receives.
struct Counting {
    socket: TcpStream,
    records: u64,
    header: Vec<u8>,
    /// The number of bytes that the current record still has after its header.
    left: usize,
}

impl Read for Counting {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.socket.read(buffer)?;
        let mut rest = &buffer[..read];
        while let [first, after @ ..] = rest {
            if self.left > 0 {
                let skipped = self.left.min(rest.len());
                self.left -= skipped;
                rest = &rest[skipped..];
                continue;
            }
            self.header.push(*first);
            rest = after;
            if let [_, _, _, high, low] = self.header[..] {
                self.left = u16::from_be_bytes([high, low]).into();
                self.records += 1;
                self.header.clear();
            }
        }
        Ok(read)
    }
}

impl Write for Counting {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Returns a client with only TLS 1.2 and AES-GCM. Like Java's, it has no limit of its own.
fn client(pki: &Pki) -> ClientConnection {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    provider.cipher_suites.retain(|suite| format!("{suite:?}").contains("_GCM_"));
    for suite in &mut provider.cipher_suites {
        if let SupportedCipherSuite::Tls12(own) = suite {
            let common = CipherSuiteCommon { confidentiality_limit: u64::MAX, ..own.common };
            *own = Box::leak(Box::new(Tls12CipherSuite { common, ..**own }));
        }
    }
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(pki.path("ca.pem")).unwrap()).unwrap();
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS12]).unwrap();
    let config = builder.with_root_certificates(roots).with_no_client_auth();
    ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap()
}

/// The short form only checks the means. Each ping is answered before the next is sent, so each reply is a record.
#[test]
fn a_tls_1_2_connection_carries_more_than_2_to_the_24_records() {
    let pings: u64 = if is_full() { (1 << 24) + 1000 } else { 20_000 };
    let pki = Pki::new();
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let server = Server::start(Kind::Oxkeeper, &spec.cfg("ssl.clientAuth=none")).unwrap();
    let socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.set_nodelay(true).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let counting = Counting { socket, records: 0, header: Vec::new(), left: 0 };
    let mut wire = Wire::handshake(StreamOwned::new(client(&pki), counting), 40_000, 0, [0; 16]).unwrap();
    for ping in 0..pings {
        wire.ask(OpCode::Ping, |_| ()).unwrap_or_else(|why| panic!("ping {ping}: {why}\n{}", server.log()));
    }
    let records = wire.stream().sock.records;
    println!("the server has sent {records} records on one connection");
    assert!(records > pings, "{records}");
}
