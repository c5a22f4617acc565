//! Jute records that several formats share: ACLs, `Stat` and `StatPersisted`.
//!
//! The order of the fields is defined by ZooKeeper's `zookeeper.jute`.

use std::borrow::Cow;

use super::{JuteError, Reader, Sink, Writer};
use crate::types::{Acl, Id, Stat, StatPersisted};

/// Reads an ACL. A null list is read as an empty list, and a null scheme or id as an empty string. ACL
/// validation later rejects them with `InvalidACL`, as in ZooKeeper.
pub fn read_acls(r: &mut Reader<'_>) -> Result<Vec<Acl>, JuteError> {
    read_entries(r, |scheme, id| Id { scheme, id: id.unwrap_or_default() })
}

/// Reads the ACL in a client's request.
///
/// An entry with a null id must be rejected with `InvalidACL`. Some schemes accept an empty id, so the scheme
/// of such an entry is cleared as well, which makes validation fail. The exception is the scheme `auth`,
/// which does not need an id.
pub(crate) fn read_requested_acls(r: &mut Reader<'_>) -> Result<Vec<Acl>, JuteError> {
    read_entries(r, |scheme, id| match id {
        Some(id) => Id { scheme, id },
        None if scheme == "auth" => Id { scheme, id: String::new() },
        None => Id::default(),
    })
}

fn read_entries(
    r: &mut Reader<'_>,
    whom: impl Fn(String, Option<String>) -> Id,
) -> Result<Vec<Acl>, JuteError> {
    let list = r.vector(|r| {
        let perms = r.i32()?;
        let scheme = r.string()?.unwrap_or_default().into_owned();
        let id = r.string()?.map(Cow::into_owned);
        Ok(Acl { perms, id: whom(scheme, id) })
    })?;
    Ok(list.unwrap_or_default())
}

/// Writes an ACL.
pub fn write_acls<S: Sink + ?Sized>(w: &mut Writer<'_, S>, acls: &[Acl]) {
    w.vector(acls, |w, a| {
        w.i32(a.perms);
        w.string(Some(&a.id.scheme));
        w.string(Some(&a.id.id));
    });
}

/// Reads a `Stat`.
pub fn read_stat(r: &mut Reader<'_>) -> Result<Stat, JuteError> {
    Ok(Stat {
        czxid: r.i64()?,
        mzxid: r.i64()?,
        ctime: r.i64()?,
        mtime: r.i64()?,
        version: r.i32()?,
        cversion: r.i32()?,
        aversion: r.i32()?,
        ephemeral_owner: r.i64()?,
        data_length: r.i32()?,
        num_children: r.i32()?,
        pzxid: r.i64()?,
    })
}

/// Writes a `Stat`. Most replies to reads contain one, so its 68 bytes are assembled first and appended in
/// one call.
pub fn write_stat<S: Sink + ?Sized>(w: &mut Writer<'_, S>, s: &Stat) {
    let mut b = [0u8; 68];
    b[0..8].copy_from_slice(&s.czxid.to_be_bytes());
    b[8..16].copy_from_slice(&s.mzxid.to_be_bytes());
    b[16..24].copy_from_slice(&s.ctime.to_be_bytes());
    b[24..32].copy_from_slice(&s.mtime.to_be_bytes());
    b[32..36].copy_from_slice(&s.version.to_be_bytes());
    b[36..40].copy_from_slice(&s.cversion.to_be_bytes());
    b[40..44].copy_from_slice(&s.aversion.to_be_bytes());
    b[44..52].copy_from_slice(&s.ephemeral_owner.to_be_bytes());
    b[52..56].copy_from_slice(&s.data_length.to_be_bytes());
    b[56..60].copy_from_slice(&s.num_children.to_be_bytes());
    b[60..68].copy_from_slice(&s.pzxid.to_be_bytes());
    w.raw(&b);
}

/// Reads a `StatPersisted`.
pub(crate) fn read_stat_persisted(r: &mut Reader<'_>) -> Result<StatPersisted, JuteError> {
    Ok(StatPersisted {
        czxid: r.i64()?,
        mzxid: r.i64()?,
        ctime: r.i64()?,
        mtime: r.i64()?,
        version: r.i32()?,
        cversion: r.i32()?,
        aversion: r.i32()?,
        ephemeral_owner: r.i64()?,
        pzxid: r.i64()?,
    })
}

/// Returns the 60 bytes of a `StatPersisted` as they appear in a snapshot. The node digest uses a different
/// field order.
pub(crate) fn stat_persisted_bytes(s: &StatPersisted) -> [u8; 60] {
    let mut b = [0u8; 60];
    b[0..8].copy_from_slice(&s.czxid.to_be_bytes());
    b[8..16].copy_from_slice(&s.mzxid.to_be_bytes());
    b[16..24].copy_from_slice(&s.ctime.to_be_bytes());
    b[24..32].copy_from_slice(&s.mtime.to_be_bytes());
    b[32..36].copy_from_slice(&s.version.to_be_bytes());
    b[36..40].copy_from_slice(&s.cversion.to_be_bytes());
    b[40..44].copy_from_slice(&s.aversion.to_be_bytes());
    b[44..52].copy_from_slice(&s.ephemeral_owner.to_be_bytes());
    b[52..60].copy_from_slice(&s.pzxid.to_be_bytes());
    b
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_round_trip() {
        let s = Stat {
            czxid: 1,
            mzxid: 2,
            ctime: 3,
            mtime: 4,
            version: 5,
            cversion: 6,
            aversion: 7,
            ephemeral_owner: 8,
            data_length: 9,
            num_children: 10,
            pzxid: 11,
        };
        let mut out = Vec::new();
        write_stat(&mut Writer::new(&mut out), &s);
        assert_eq!(out.len(), 68);
        assert_eq!(read_stat(&mut Reader::new(&out)), Ok(s));
        let p = StatPersisted {
            czxid: 1,
            mzxid: 2,
            ctime: 3,
            mtime: 4,
            version: 5,
            cversion: 6,
            aversion: 7,
            ephemeral_owner: 8,
            pzxid: 9,
        };
        assert_eq!(read_stat_persisted(&mut Reader::new(&stat_persisted_bytes(&p))), Ok(p));
    }

    #[test]
    fn a_null_acl_list_is_empty() {
        assert_eq!(read_acls(&mut Reader::new(&[0xff; 4])), Ok(vec![]));
        let mut out = Vec::new();
        write_acls(&mut Writer::new(&mut out), &[Acl::open()]);
        assert_eq!(read_acls(&mut Reader::new(&out)), Ok(vec![Acl::open()]));
    }
    #[test]
    fn an_entry_with_a_null_id_loses_its_scheme() {
        let entry = |scheme: &str, id: Option<&str>| {
            let mut out = Vec::new();
            let mut w = Writer::new(&mut out);
            w.i32(1);
            w.i32(31);
            w.string(Some(scheme));
            w.string(id);
            read_requested_acls(&mut Reader::new(&out)).unwrap().remove(0).id
        };
        for scheme in ["sasl", "x509", "digest", "ip", "world"] {
            assert_eq!(entry(scheme, None), Id::default(), "{scheme}");
        }
        assert_eq!(entry("sasl", Some("")), Id::new("sasl", ""), "as in ZooKeeper");
        assert_eq!(entry("auth", None), Id::new("auth", ""), "its id has no meaning");
    }
}
