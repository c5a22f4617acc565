//! Writes a snapshot of a large tree in ZooKeeper's format, from which both servers start.
//!
//! # Invariants
//!
//! * The file matches what ZooKeeper 3.9.5 writes: three sections that each end in an Adler-32 checksum, a
//!   tree digest of version 2, and parents before their children.
//! * The same arguments always produce the same bytes.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use simd_adler32::Adler32;

/// Number of children of `/tree`, over which the leaves are spread.
pub const PARENTS: u64 = 1000;
/// Creation time of every node. The value is arbitrary.
const TIME_MS: i64 = 1_700_000_000_000;
/// The ACL id of nodes that clients created. The server's built-in nodes use `ACL_NONE`.
const ACL_OPEN: i64 = 1;
const ACL_NONE: i64 = -1;
/// The zxid of the snapshot that [`write()`] creates, which also belongs in its file name.
pub const ZXID: i64 = 0x20_0000;

/// Returns the path of a leaf. Its last component is 30 bytes long.
pub fn leaf(parent: u64, child: u64) -> String {
    format!("/tree/p{parent:04}/{}", leaf_name(parent, child))
}

fn leaf_name(parent: u64, child: u64) -> String {
    format!("znode-{parent:06}-{child:06}-abcdefghij")
}

struct Writer {
    out: BufWriter<File>,
    sum: Adler32,
    digest: u64,
    block: Vec<u8>,
}

/// A node's fields in a snapshot, except for its times and versions.
struct Node<'a> {
    path: &'a str,
    data: &'a [u8],
    acl: i64,
    zxid: i64,
    children: i32,
    pzxid: i64,
}

/// Writes a snapshot to `file` with `leaves` leaf nodes that each hold `data`, spread over [`PARENTS`]
/// parents. Returns the total number of nodes written.
pub fn write(file: &Path, leaves: u64, data: &[u8]) -> io::Result<u64> {
    let mut w = Writer {
        out: BufWriter::with_capacity(1 << 20, File::create(file)?),
        sum: Adler32::new(),
        digest: 0,
        block: Vec::new(),
    };
    w.head()?;
    let parents = PARENTS.min(leaves.max(1));
    let per_parent = (leaves / parents) as i64;
    w.node(&Node { path: "", data: b"", acl: ACL_NONE, zxid: 0, children: 0, pzxid: 1 })?;
    let mut nodes = 1;
    for path in ["/zookeeper", "/zookeeper/config", "/zookeeper/quota"] {
        w.node(&Node { path, data: b"", acl: ACL_NONE, zxid: 0, children: 0, pzxid: 0 })?;
        nodes += 1;
    }
    let count = parents as i32;
    w.node(&Node {
        path: "/tree",
        data: b"",
        acl: ACL_OPEN,
        zxid: 1,
        children: count,
        pzxid: i64::from(count) + 1,
    })?;
    nodes += 1;
    for p in 0..parents {
        let first = parents as i64 + 2 + p as i64 * per_parent;
        w.node(&Node {
            path: &format!("/tree/p{p:04}"),
            data: b"",
            acl: ACL_OPEN,
            zxid: p as i64 + 2,
            children: per_parent as i32,
            pzxid: first + per_parent - 1,
        })?;
        for c in 0..per_parent {
            let zxid = first + c;
            let path = leaf(p, c as u64);
            w.node(&Node { path: &path, data, acl: ACL_OPEN, zxid, children: 0, pzxid: zxid })?;
        }
        nodes += 1 + per_parent as u64;
    }
    w.tail()?;
    Ok(nodes)
}

impl Writer {
    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sum.write(bytes);
        self.out.write_all(bytes)
    }

    fn buf(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.put(&(bytes.len() as i32).to_be_bytes())?;
        self.put(bytes)
    }

    fn head(&mut self) -> io::Result<()> {
        self.put(b"ZKSN")?;
        self.put(&2i32.to_be_bytes())?;
        self.put(&(-1i64).to_be_bytes())?;
        self.put(&0i32.to_be_bytes())?; // sessions
        self.put(&1i32.to_be_bytes())?; // ACLs
        self.put(&ACL_OPEN.to_be_bytes())?;
        self.put(&1i32.to_be_bytes())?;
        self.put(&31i32.to_be_bytes())?;
        self.buf(b"world")?;
        self.buf(b"anyone")
    }

    fn node(&mut self, n: &Node<'_>) -> io::Result<()> {
        // After the path, the data and the ACL id come czxid, mzxid, ctime, mtime, version, cversion,
        // aversion, owner and pzxid.
        let cversion = n.children;
        self.buf(n.path.as_bytes())?;
        self.buf(n.data)?;
        self.block.clear();
        for v in [n.acl, n.zxid, n.zxid, TIME_MS, TIME_MS] {
            self.block.extend_from_slice(&v.to_be_bytes());
        }
        for v in [0, cversion, 0] {
            self.block.extend_from_slice(&v.to_be_bytes());
        }
        for v in [0, n.pzxid] {
            self.block.extend_from_slice(&i64::to_be_bytes(v));
        }
        let block = std::mem::take(&mut self.block);
        self.put(&block)?;
        self.block = block;
        if !n.path.starts_with("/zookeeper/") {
            self.digest = self.digest.wrapping_add(node_digest(n));
        }
        Ok(())
    }

    fn seal(&mut self) -> io::Result<()> {
        let sum = u64::from(self.sum.finish());
        self.put(&sum.to_be_bytes())?;
        self.buf(b"/")
    }

    fn tail(&mut self) -> io::Result<()> {
        self.buf(b"/")?;
        self.seal()?;
        self.put(&ZXID.to_be_bytes())?;
        self.put(&2i32.to_be_bytes())?;
        let digest = self.digest;
        self.put(&digest.to_be_bytes())?;
        self.seal()?;
        self.put(&ZXID.to_be_bytes())?;
        self.seal()?;
        self.out.flush()?;
        self.out.get_ref().sync_all()
    }
}

/// Returns the digest of one node, which is a CRC-32 over its path, its data and 60 bytes of its stat.
fn node_digest(n: &Node<'_>) -> u64 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(n.path.as_bytes());
    crc.update(n.data);
    for v in [n.zxid, n.zxid, n.pzxid, TIME_MS, TIME_MS] {
        crc.update(&v.to_be_bytes());
    }
    for v in [0, n.children, 0] {
        crc.update(&v.to_be_bytes());
    }
    crc.update(&0i64.to_be_bytes());
    u64::from(crc.finalize())
}
