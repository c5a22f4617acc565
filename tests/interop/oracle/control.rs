//! A superuser session that clears the tree before a script runs, and dumps it afterwards.

use super::decode::{self, Mask};
use super::pilot::{LONG_TIMEOUT, SOCKET_TIMEOUT};
use crate::support::raw_client::{Connection, Received, Reply, auth_frame, connect_frame, request_frame};

/// ZooKeeper's built-in znodes, which a script cannot delete.
const BUILT_IN: [&str; 4] = ["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"];

/// A session that is authenticated as the superuser.
pub struct Control {
    connection: Connection,
    xid: i32,
}

impl Control {
    /// Opens the session.
    pub fn open(port: u16) -> Result<Control, String> {
        let mut connection = Connection::open(port, SOCKET_TIMEOUT)
            .map_err(|e| format!("no connection to port {port}: {e}"))?;
        connection.send_unchecked(&connect_frame(0, LONG_TIMEOUT, 0, &[0; 16], Some(false)));
        let Received::Frame(_) = connection.receive() else {
            return Err(format!("port {port} gives no session"));
        };
        connection.send_unchecked(&Control::auth_frame());
        match connection.receive() {
            Received::Frame(frame) if Reply::parse(&frame).is_some_and(|reply| reply.err == 0) => {
                Ok(Control { connection, xid: 0 })
            }
            other => Err(format!("port {port} does not take the superuser: {other:?}")),
        }
    }

    /// Returns the auth frame that authenticates a connection as the superuser.
    pub fn auth_frame() -> Vec<u8> {
        auth_frame("digest", b"super:oracle")
    }

    /// Sends one request, and returns the zxid, the error code and the body of its reply.
    pub fn ask(&mut self, op: i32, record: &[u8]) -> Result<(i64, i32, Vec<u8>), String> {
        self.xid += 1;
        self.connection.send_unchecked(&request_frame(self.xid, op, record));
        loop {
            match self.connection.receive() {
                Received::Frame(frame) => match Reply::parse(&frame) {
                    Some(Reply { xid, zxid, err, body }) if xid == self.xid => return Ok((zxid, err, body)),
                    _ => {}
                },
                other => return Err(format!("the superuser's session got {other:?} for op {op}")),
            }
        }
    }

    /// Returns the last zxid that the server has processed.
    pub fn last_zxid(&mut self) -> Result<i64, String> {
        let mut record = Vec::new();
        put(&mut record, Some(b"/"));
        record.push(0);
        Ok(self.ask(3, &record)?.0)
    }

    fn children(&mut self, path: &[u8]) -> Result<Vec<Vec<u8>>, String> {
        let mut record = Vec::new();
        put(&mut record, Some(path));
        record.push(0);
        let (_, err, body) = self.ask(8, &record)?;
        if err != 0 {
            return Ok(Vec::new());
        }
        let mut names = decode::children(&body).ok_or("an undecodable list of children")?;
        names.sort();
        Ok(names)
    }

    /// Lists all paths breadth first, with siblings sorted bytewise.
    fn walk(&mut self) -> Result<Vec<Vec<u8>>, String> {
        let mut paths = vec![b"/".to_vec()];
        let mut at = 0;
        while let Some(path) = paths.get(at).cloned() {
            for name in self.children(&path)? {
                let mut child = if path == b"/" { Vec::new() } else { path.clone() };
                child.push(b'/');
                child.extend_from_slice(&name);
                paths.push(child);
            }
            at += 1;
        }
        Ok(paths)
    }

    /// Deletes all other znodes, and resets the ACLs of the built-in ones. Returns the base zxid for the next
    /// script.
    pub fn clear(&mut self) -> Result<i64, String> {
        for path in self.walk()?.iter().rev() {
            if !BUILT_IN.iter().any(|k| k.as_bytes() == path) {
                let mut record = Vec::new();
                put(&mut record, Some(path));
                record.extend_from_slice(&(-1i32).to_be_bytes());
                let (_, err, _) = self.ask(2, &record)?;
                if err != 0 {
                    return Err(format!("deleting {} gave {err}", path.escape_ascii()));
                }
            }
        }
        for path in BUILT_IN {
            let perms = if path.ends_with("config") { 1i32 } else { 31 };
            let mut record = Vec::new();
            put(&mut record, Some(path.as_bytes()));
            record.extend_from_slice(&1i32.to_be_bytes());
            record.extend_from_slice(&perms.to_be_bytes());
            put(&mut record, Some(b"world"));
            put(&mut record, Some(b"anyone"));
            record.extend_from_slice(&(-1i32).to_be_bytes());
            self.ask(7, &record)?;
        }
        self.last_zxid()
    }

    /// Returns one line for each znode, with its data, stat and ACL.
    pub fn dump(&mut self, mask: &Mask) -> Result<Vec<String>, String> {
        let mut lines = Vec::new();
        for path in self.walk()? {
            let mut record = Vec::new();
            put(&mut record, Some(&path));
            let (_, acl_err, acl) = self.ask(6, &record)?;
            record.push(0);
            let (_, data_err, data) = self.ask(4, &record)?;
            lines.push(format!(
                "tree {} {data_err} {} {acl_err} {}",
                path.escape_ascii(),
                decode::body(4, &data, mask),
                decode::body(6, &acl, mask)
            ));
        }
        Ok(lines)
    }
}

/// Appends a length-prefixed string or buffer. `None` is encoded as null.
pub fn put(record: &mut Vec<u8>, value: Option<&[u8]>) {
    match value {
        None => record.extend_from_slice(&(-1i32).to_be_bytes()),
        Some(bytes) => {
            record.extend_from_slice(&(bytes.len() as i32).to_be_bytes());
            record.extend_from_slice(bytes);
        }
    }
}
