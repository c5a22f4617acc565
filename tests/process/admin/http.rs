//! A minimal HTTP client, and helpers that start a server with an admin port.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{Kind, Server, Spec, ports};

/// Timeout for a response, and for the admin port to open.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub struct Response {
    pub status: u16,
    /// The status line and the headers, in lower case.
    pub head: String,
    pub body: Vec<u8>,
}

impl Response {
    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|e| panic!("{e}: {}", self.text()))
    }

    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Returns the names of the top-level JSON fields, in order.
    pub fn fields(&self) -> Vec<String> {
        let text = self.text();
        let outer = text.lines().filter_map(|line| line.strip_prefix("  \""));
        outer.filter_map(|line| Some(line.split_once("\" : ")?.0.to_owned())).collect()
    }
}

/// Sends raw bytes and returns everything that the server sends before it closes the connection.
pub fn send_raw(port: u16, request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("connected");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a bound");
    // A server that rejects the request early may close the connection before everything is sent.
    let _ = stream.write_all(request);
    let mut all = Vec::new();
    let _ = stream.read_to_end(&mut all);
    all
}

/// Parses an HTTP response. The status is 0 if there is no valid status line.
pub fn parse_response(bytes: &[u8]) -> Response {
    let at = bytes.windows(4).position(|w| w == b"\r\n\r\n");
    let (head, body) = at.map_or((bytes, &[][..]), |at| (&bytes[..at], &bytes[at + 4..]));
    let head = String::from_utf8_lossy(head).to_ascii_lowercase();
    let status = head.split(' ').nth(1).and_then(|s| s.parse().ok()).unwrap_or(0);
    Response { status, head: head.replace("\r\n", "\n"), body: body.to_vec() }
}

/// Sends a request on a new connection and returns the response.
pub fn request(port: u16, method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Response {
    let mut text = format!("{method} {target} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n");
    for (name, value) in headers {
        text.push_str(&format!("{name}: {value}\r\n"));
    }
    if !body.is_empty() || method == "POST" {
        text.push_str(&format!("content-length: {}\r\n", body.len()));
    }
    text.push_str("\r\n");
    parse_response(&send_raw(port, &[text.as_bytes(), body].concat()))
}

/// Sends a GET request without extra headers.
pub fn get(port: u16, target: &str) -> Response {
    request(port, "GET", target, &[], &[])
}

/// Enables the admin server on the given loopback port.
pub fn with_admin(spec: Spec, port: u16) -> Spec {
    spec.cfg("admin.enableServer=true")
        .cfg("admin.serverAddress=127.0.0.1")
        .cfg(&format!("admin.serverPort={port}"))
}

/// Starts a server with an admin port on loopback, and waits until that port accepts connections.
pub fn start(kind: Kind, spec: Spec) -> Result<(Server, u16), String> {
    let port = ports::free();
    let server = Server::start(kind, &with_admin(spec, port))?;
    let deadline = Instant::now() + TIMEOUT;
    while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
        if Instant::now() > deadline {
            return Err(format!("no admin server:\n{}", server.log()));
        }
        std::thread::sleep(Duration::from_millis(30));
    }
    Ok((server, port))
}
