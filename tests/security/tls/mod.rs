//! Tests TLS against real peers: ZooKeeper's Java clients and server, keytool, openssl, kazoo, and Oxkeeper's
//! shell.
//!
//! Each test creates its own certificates, and keytool and openssl write the stores. A test that claims the
//! same behaviour as ZooKeeper first presents the same certificates to a Java server.

mod clients;
mod http;
mod identities;
mod key_root;
mod long_connection;
mod quorum;
mod refused;
mod rotate;
mod shapes;
