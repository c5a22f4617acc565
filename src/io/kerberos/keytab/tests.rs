//! Tests the parser with keytabs that are built byte by byte, following MIT's documentation of the format.

use super::*;
use crate::kerberos::store::KeytabFile;

fn counted(bytes: &[u8]) -> Vec<u8> {
    [&u16::try_from(bytes.len()).unwrap().to_be_bytes()[..], bytes].concat()
}

fn key_of(name: &[&str], kvno: u8, enctype: u16, long: Option<u32>) -> Vec<u8> {
    let mut entry = u16::try_from(name.len()).unwrap().to_be_bytes().to_vec();
    entry.extend(counted(b"ZK.TEST"));
    name.iter().for_each(|part| entry.extend(counted(part.as_bytes())));
    entry.extend([0, 0, 0, 1]);
    entry.extend(1_700_000_000_u32.to_be_bytes());
    entry.push(kvno);
    entry.extend(enctype.to_be_bytes());
    entry.extend(counted(&[7; 32]));
    entry.extend(long.into_iter().flat_map(u32::to_be_bytes));
    [&u32::try_from(entry.len()).unwrap().to_be_bytes()[..], &entry].concat()
}

#[test]
fn keys_holes_and_long_numbers_are_read() {
    let hole = [&(-6_i32).to_be_bytes()[..], &[0; 6]].concat();
    let file = [
        &VERSION[..],
        &key_of(&["zookeeper", "zk1"], 3, 18, None),
        &hole,
        &key_of(&["zookeeper"], 1, 17, Some(257)),
        &key_of(&["a/b", "c"], 9, 20, Some(0)),
        &[0; 4],
        b"rest behind the end",
    ];
    let keytab = parse(&file.concat()).unwrap();
    let seen: Vec<_> = keytab.entries.iter().map(|e| (e.principal(), e.kvno, e.enctype)).collect();
    let wanted =
        [("zookeeper/zk1@ZK.TEST", 3, 18), ("zookeeper@ZK.TEST", 257, 17), ("a\\/b/c@ZK.TEST", 9, 20)];
    assert_eq!(seen, wanted.map(|(name, kvno, enctype)| (name.to_owned(), kvno, enctype)));
    assert_eq!(
        (keytab.holes, keytab.entries[0].key_length(), keytab.entries[0].written),
        (1, 32, 1_700_000_000)
    );
    assert_eq!(keytab.of_service("zookeeper").count(), 2);
    assert_eq!(keytab.of_type(20).count(), 1);
    assert_eq!(keytab.principals().len(), 3);
    assert!(!format!("{keytab:?}").contains('7'.to_string().repeat(3).as_str()), "keys are not printed");
}

#[test]
fn names_that_differ_in_case_are_found() {
    let file = [
        &VERSION[..],
        &key_of(&["ZK1$"], 3, 18, None),
        &key_of(&["zookeeper", "zk1"], 3, 18, None),
        &key_of(&["ZOOKEEPER", "zk1"], 3, 17, None),
    ];
    let keytab = parse(&file.concat()).unwrap();
    let named = |name: &str| keytab.find_principal(name).map(KeytabEntry::principal);
    assert_eq!(named("ZOOKEEPER/zk1").as_deref(), Some("ZOOKEEPER/zk1@ZK.TEST"), "as it is written");
    assert_eq!(named("zookeeper/ZK1@zk.test").as_deref(), Some("zookeeper/zk1@ZK.TEST"));
    assert_eq!(named("zookeeper"), None);
}

#[test]
fn invalid_keytabs_are_reported_with_the_offset() {
    let good = [&VERSION[..], &key_of(&["zookeeper", "zk1"], 3, 18, None)].concat();
    for end in 3..good.len() {
        assert_eq!(parse(&good[..end]).unwrap_err().at, 2, "cut at {end}");
    }
    assert_eq!(parse(b"").unwrap_err().what, "no keytab header");
    assert_eq!(parse(b"\x05\x01rest").unwrap_err().what, "unsupported format version 1");
    assert_eq!(parse(b"-----BEGIN").unwrap_err().what, "no keytab header");
    assert_eq!(parse(&VERSION).unwrap(), Keytab::default());
    let mut wrong = good;
    wrong[7] = 200; // the low byte of the component count
    assert_eq!(parse(&wrong).unwrap_err().what, "a malformed entry");
}

#[test]
fn only_a_recent_ticket_retires_a_key_with_a_higher_version() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("keytab");
    let install = |key: Vec<u8>| std::fs::write(&path, [&VERSION[..], &key].concat()).unwrap();
    install(key_of(&["zookeeper"], 4, 18, None));
    let file = KeytabFile::open_for_login(&path, "zookeeper").unwrap();
    install(key_of(&["zookeeper"], 2, 18, Some(2)));
    file.refresh().unwrap();
    let now = crate::os::clock::unix_seconds();
    for (issued, keys_in_use) in [(now - 60, 2), (now + 1, 1)] {
        file.record_accepted_ticket(issued, |keys| keys.entries.iter().any(|entry| entry.kvno == 2));
        assert_eq!(file.current().entries.len(), keys_in_use);
    }
}

/// Encodes keys that are each written as a host and a key version, such as `a1`.
fn encode(keys: &str) -> Vec<u8> {
    let entry = |key: &str| {
        let mut entry = key_of(&["zookeeper", &key[..1]], key[1..].parse().unwrap(), 18, None);
        entry.splice(entry.len() - 2.., key.bytes());
        entry
    };
    VERSION.into_iter().chain(keys.split(' ').flat_map(entry)).collect()
}

#[test]
fn a_ticket_for_any_key_retires_the_keys_that_are_no_longer_needed() {
    // The server's own host is `a`.
    for (case, before, after, tickets, accepted) in [
        ("clients use another principal", "a1 b1", "a2 b2", "b2", "a2 b2"),
        ("old keys are removed in a second step", "a1 b1 a2 b2", "a2 b2", "b2", "a2 b2"),
        ("the file has a future key", "a1", "a2 a9", "a2", "a2 a9"),
        ("a principal is removed", "a1 b1", "a1", "", "a1"),
        ("an unchanged key says nothing about a changed one", "a1 b1", "a2 b1", "b1", "a2 b1 a1"),
        ("the server's own key is known to be wrong", "a1 b1", "a2 b2", "a1 b2", "a2 b2 a1 b1"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keytab");
        std::fs::write(&path, encode(before)).unwrap();
        let file = KeytabFile::open_for_login(&path, "zookeeper/a").unwrap();
        // A new inode shows the change even if the size and the time are the same.
        std::fs::write(dir.path().join("new"), encode(after)).unwrap();
        std::fs::rename(dir.path().join("new"), &path).unwrap();
        file.refresh().unwrap();
        for ticket in tickets.split_whitespace() {
            let decrypts =
                |keys: &Keytab| keys.entries.iter().any(|entry| entry.key.ends_with(ticket.as_bytes()));
            file.record_accepted_ticket(crate::os::clock::unix_seconds() + 1, decrypts);
        }
        assert_eq!(*file.current(), parse(&encode(accepted)).unwrap(), "{case}");
    }
}

#[test]
fn previous_keys_stay_only_if_the_server_logs_in_with_the_file_or_cannot_use_it() {
    for (case, after, without_login, with_login) in [
        ("all keys are replaced", "a2 b2", "a2 b2", "a2 b2 a1 b1"),
        ("one key is replaced", "a2 b1", "a2 b1", "a2 b1 a1"),
        ("a key is added", "a1 b1 a2", "a1 b1 a2", "a1 b1 a2"),
        ("another principal is removed", "a1", "a1", "a1"),
        ("the server's principal is removed", "b2", "a1 b1", "a1 b1"),
    ] {
        for (login_keytab, accepted) in [("other", without_login), ("keytab", with_login)] {
            let dir = tempfile::tempdir().unwrap();
            let path = |name| dir.path().join(name);
            for (name, keys) in [("keytab", "a1 b1"), ("other", "a1 b1"), ("new", after)] {
                std::fs::write(path(name), encode(keys)).unwrap();
            }
            let file = KeytabFile::open(&path("keytab"), "zookeeper/a").unwrap();
            let _login = KeytabFile::open_for_login(&path(login_keytab), "zookeeper/a@ZK.TEST").unwrap();
            std::fs::rename(path("new"), path("keytab")).unwrap();
            assert_eq!(*file.current(), parse(&encode(accepted)).unwrap(), "{case}, {login_keytab}");
        }
    }
}

#[test]
fn a_login_uses_the_last_key_with_the_highest_version() {
    for (keys, used) in [("a1 a1", 1), ("a1 a2", 1), ("a2 a1 a1", 0), ("a1 b1 b1", 0)] {
        let mut keytab = parse(&encode(keys)).unwrap();
        keytab.entries.last_mut().unwrap().key.fill(8);
        assert!(keytab.newest_keys("zookeeper/a@ZK.TEST").eq([&keytab.entries[used]]), "{keys}");
    }
}
