//! Backs up a three-member ensemble under load, destroys all its disks, and restores it to a point in time by
//! following the steps in `docs/guide/backup.md`.
//!
//! The restored tree, including stats and ACLs, must equal the tree that a client read at that point. A
//! second test covers a snapshot that was put in place by another restore tool.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig, MultiOperation};
use oxkeeper_cli::ensemble::walking::{Walk, WalkOptions};
use oxkeeper_core::proto::ConnectRequest;
use oxkeeper_core::types::{Acl, CreateMode, Id, Stat};

use super::second_site::wait_until;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::state::State;
use crate::support::ensemble::{Group, Plan};
use crate::support::turns::run_beside_others;
use crate::support::{Kind, fourlw, ox, process};

/// The data, ACL and stat of each znode, by path.
type TreeContents = BTreeMap<String, (Option<Vec<u8>>, Vec<Acl>, Stat)>;

/// Runs `oxkeeper`, asserts that it succeeds, and returns its output.
fn run_ok(args: &[&str]) -> String {
    let (status, said) = process::run(ox::command(args), None, Duration::from_secs(120)).expect("it runs");
    assert!(status.success(), "{args:?}: {said}");
    said
}

fn path_str(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

fn connect(address: &str) -> Blocking {
    // Use a long timeout, so that sessions with ephemeral znodes survive until the restore is complete.
    let config = ClientConfig::new(address).expect("an address").timeout(Duration::from_secs(110));
    Blocking::connect(config).expect("a session").0
}

/// Reads every znode outside `/zookeeper` through a client of the member at `address`.
fn read_tree(address: &str) -> TreeContents {
    let zk = connect(address);
    zk.wait(zk.client().sync("/")).expect("the member is in sync with the leader");
    let mut walk = Walk::new(&zk, "/", WalkOptions { data: true });
    let mut seen = TreeContents::new();
    while let Some(z) = walk.step().expect("a znode") {
        if !z.path.starts_with("/zookeeper") {
            seen.insert(z.path, (z.data.map(|d| d.to_vec()), z.acl, z.stat));
        }
    }
    zk.close();
    seen
}

/// Writes a mix of creates, sets, deletes, ACL changes, multis, and sequential and ephemeral znodes.
fn write_mixed_load(zk: &Blocking, range: std::ops::Range<u32>) {
    let c = zk.client();
    for i in range {
        let path = format!("/app/n{i}");
        zk.wait(c.create(&path, Some(&[b'a'; 40]), &[Acl::open()], CreateMode::Persistent)).expect("created");
        match i % 6 {
            0 => drop(zk.wait(c.set(&path, Some(b"set"), -1)).expect("set")),
            1 => zk.wait(c.delete(&path, -1)).expect("deleted"),
            2 => {
                let acl = [Acl { perms: 31, id: Id::new("ip", "127.0.0.1") }, Acl::read_only()];
                zk.wait(c.set_acl(&path, &acl, -1)).expect("set");
            }
            3 => {
                let path = format!("{path}/e");
                let how = CreateMode::Ephemeral;
                drop(zk.wait(c.create(&path, None, &[Acl::open()], how)).expect("created"));
            }
            4 => {
                let set = MultiOperation::Set(path.clone(), Some("multi".into()), -1);
                drop(zk.wait(c.multi(&[set, MultiOperation::Delete("/app/last".into(), -1)])).map(drop));
                drop(zk.wait(c.create("/app/last", None, &[Acl::open()], CreateMode::Persistent)).map(drop));
            }
            _ => {
                let how = CreateMode::PersistentSequential;
                drop(zk.wait(c.create("/app/s-", Some(b"s"), &[Acl::open()], how)).expect("created"));
            }
        }
    }
}

/// Parses the number that follows `words` in a command's output.
fn number_after(said: &str, words: &str) -> u32 {
    let rest = said.split_once(words).map(|(_, rest)| rest).unwrap_or_else(|| panic!("{words}: {said}"));
    let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().unwrap_or_else(|_| panic!("{words}: {said}"))
}

/// The restore point, and what the test recorded about the ensemble before destroying its disks.
struct LostEnsemble {
    point: String,
    tree: TreeContents,
    epoch: i64,
    /// The last zxid that clients saw before the disks were destroyed.
    last_zxid: i64,
}

/// Takes online backups under load, chooses a restore point, and writes more data after it. Then kills all
/// members, deletes the data directories of members 1 and 2, and moves that of member 3 to `kept`.
fn back_up_and_destroy(group: &mut Group, backup: &Path, kept: &Path) -> LostEnsemble {
    let source = group.follower().unwrap_or_else(|why| panic!("{why}"));
    let config = group.member(source).config();
    let take = || run_ok(&["backup", "--config", path_str(&config), "--to", path_str(backup)]);
    let addresses = group.addresses();
    let zk = connect(&addresses[0]);
    zk.wait(zk.client().create("/app", None, &[Acl::open()], CreateMode::Persistent)).expect("created");
    write_mixed_load(&zk, 0..60);
    take();
    std::thread::scope(|s| {
        let loading = s.spawn(|| write_mixed_load(&zk, 60..200));
        while !loading.is_finished() {
            take();
        }
    });
    // Reading the tree opens and closes a session, which logs transactions. The restore point is therefore
    // the zxid that all members have reached after the read.
    let seen = read_tree(&addresses[1]);
    let zxid = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    write_mixed_load(&zk, 200..260);
    let last = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    take();
    for id in group.ids() {
        group.member(id).kill();
    }
    std::fs::rename(group.member(3).data_dir(), kept).expect("kept");
    for id in [1, 2] {
        std::fs::remove_dir_all(group.member(id).data_dir()).expect("destroyed");
    }
    LostEnsemble { point: format!("0x{zxid:x}"), tree: seen, epoch: zxid >> 32, last_zxid: last }
}

/// Performs steps 2 and 3 of the restore procedure in `docs/guide/backup.md`.
fn restore(group: &mut Group, backup: &Path, lost: &LostEnsemble) {
    let mut epoch = None;
    for id in group.ids() {
        let config = group.member(id).config();
        let number_of = id.to_string();
        let from =
            ["restore", "--from", path_str(backup), "--at", &lost.point, "--config", path_str(&config)];
        let given = epoch.map(|epoch: u32| epoch.to_string());
        let above = given.iter().flat_map(|epoch| ["--epoch", epoch.as_str()]);
        let args: Vec<&str> =
            from.into_iter().chain(["--myid", &number_of, "--force"]).chain(above).collect();
        let dry = run_ok(&[&args[..], &["--dry-run"]].concat());
        assert!(dry.contains(&format!("restore point: {}", lost.point)), "{dry}");
        assert!(!group.member(id).data_dir().join("version-2").exists(), "a dry run writes nothing");
        let said = run_ok(&args);
        assert_eq!(
            epoch.unwrap_or(number_after(&said, "with --epoch ")),
            number_after(&said, "with --epoch "),
            "{said}"
        );
        epoch = Some(number_after(&said, "with --epoch "));
        let data = group.member(id).data_dir().to_path_buf();
        assert_eq!(std::fs::read_to_string(data.join("myid")).expect("myid").trim(), number_of);
        run_ok(&["fsck", path_str(&data)]);
        assert_eq!(format!("0x{:x}", State::read(&data).expect("readable").zxid), lost.point);
    }
}

/// Returns whether a member answers the connect request of a client that has seen `zxid`. The request names
/// an unknown session, so it logs no transaction.
fn answers_connect_request(address: &str, zxid: i64) -> bool {
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: zxid,
        timeout: 10_000,
        session_id: 1,
        password: vec![0; 16],
        read_only: None,
    };
    let mut frame = Vec::new();
    request.encode(&mut frame);
    let mut stream = TcpStream::connect(address).expect("connected");
    stream.set_read_timeout(Some(SETTLE)).expect("set");
    stream.write_all(&frame).expect("sent");
    stream.read_exact(&mut [0; 4]).is_ok()
}

/// Asserts that every member answers clients that saw a zxid of the discarded history, and still refuses
/// clients that are ahead of it in the current history.
fn assert_old_clients_get_an_answer(group: &mut Group, seen: i64) {
    let leader = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    let ahead = group.member(leader).zxid().expect("a zxid") + 1_000_000;
    for address in group.addresses() {
        assert!(answers_connect_request(&address, seen), "{address}");
        assert!(!answers_connect_request(&address, ahead), "{address}");
    }
}

/// Replaces the contents of a stopped member's `version-2` with one snapshot, as restore tools for ZooKeeper
/// do.
fn replace_data_with_snapshot(data: &Path, snapshot: &Path) {
    let folder = data.join("version-2");
    std::fs::remove_dir_all(&folder).expect("removed");
    std::fs::create_dir(&folder).expect("made");
    std::fs::copy(snapshot, folder.join(snapshot.file_name().expect("a name"))).expect("copied");
}

#[test]
fn ensemble_accepts_a_snapshot_that_another_tool_has_put_into_version_2() {
    let _turn = run_beside_others();
    let lines = vec!["preAllocSize=64".to_owned(), "snapCount=20".to_owned()];
    let mut group =
        Group::start(&Plan { lines, ..Plan::of(&[Kind::Oxkeeper; 3]) }).unwrap_or_else(|why| panic!("{why}"));
    let zk = connect(&group.addresses()[0]);
    let create = |path: &str| {
        zk.wait(zk.client().create(path, None, &[Acl::open()], CreateMode::Persistent)).expect("created");
    };
    create("/kept");
    let home = Dir::new("planted");
    let snapshot = copy_of_next_snapshot(&mut group, home.path(), &zk);
    create("/given-up");
    let seen = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    let accept = |group: &mut Group, id: u64, more: &[&str]| {
        run_ok(
            &[&["restore", "--accept-older", "--config", path_str(&group.member(id).config())], more]
                .concat(),
        )
    };
    for id in group.ids() {
        group.member(id).stop();
        assert!(
            accept(&mut group, id, &[]).contains("nothing was changed"),
            "an intact member is left alone"
        );
        replace_data_with_snapshot(group.member(id).data_dir(), &snapshot);
        assert!(accept(&mut group, id, &["--dry-run"]).contains("would accept"));
        let plan: serde_json::Value =
            serde_json::from_str(&accept(&mut group, id, &["--dry-run", "--json"])).unwrap();
        assert!(plan["older"] == true && plan["epoch"].is_u64(), "{plan}");
    }

    (1..=2).for_each(|id| group.launch(id).unwrap_or_else(|why| panic!("{why}")));
    for id in 1..=2 {
        wait_until(&mut group, "the cause and the remedy are logged", |group| {
            let log = group.member(id).log();
            log.contains("history was durable up to") && log.contains("it waits for server.3")
        });
        assert_eq!(group.member(id).mode(), None);
    }
    (1..=2).for_each(|id| _ = group.member(id).stop());
    for id in group.ids() {
        assert!(accept(&mut group, id, &[]).contains("accepted the state"));
    }

    group.ids().into_iter().for_each(|id| group.launch(id).unwrap_or_else(|why| panic!("{why}")));
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    assert_old_clients_get_an_answer(&mut group, seen);
    for address in group.addresses() {
        assert_eq!(read_tree(&address).into_keys().collect::<Vec<_>>(), ["/", "/kept"], "{address}");
    }
    let level = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    assert!(level >> 32 > seen >> 32, "no zxid is used twice: 0x{level:x}");
}

/// Writes to `/kept` until the first member has a snapshot with that znode, and copies the snapshot into
/// `to`.
fn copy_of_next_snapshot(group: &mut Group, to: &Path, zk: &Blocking) -> std::path::PathBuf {
    let created = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    let folder = group.member(1).data_dir().join("version-2");
    let newest = || {
        let snapshots =
            oxkeeper_core::storage::names::snapshots(&oxkeeper::os::disk::RealDisk::new(), &folder);
        snapshots.expect("listed").into_iter().find(|snapshot| snapshot.zxid.0 >= created)
    };
    wait_until(group, "a snapshot", |_| {
        for _ in 0..10 {
            zk.wait(zk.client().set("/kept", None, -1)).expect("set");
        }
        newest().is_some()
    });
    let snapshot = newest().expect("a snapshot").path;
    let copy = to.join(snapshot.file_name().expect("a name"));
    std::fs::copy(&snapshot, &copy).expect("copied");
    copy
}

#[test]
fn ensemble_is_restored_from_a_backup_after_all_disks_were_lost() {
    let _turn = run_beside_others();
    let lines = vec!["preAllocSize=64".to_owned(), "snapCount=100".to_owned()];
    let plan = Plan { lines, ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = Group::start(&plan).unwrap_or_else(|why| panic!("{why}"));
    let home = Dir::new("restored");
    let backup = home.path().join("backup");
    let kept = home.path().join("kept");
    let lost = back_up_and_destroy(&mut group, &backup, &kept);
    run_ok(&["backup", "verify", path_str(&backup)]);
    restore(&mut group, &backup, &lost);

    for id in group.ids() {
        group.launch(id).unwrap_or_else(|why| panic!("{why}"));
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    assert_old_clients_get_an_answer(&mut group, lost.last_zxid);
    for address in group.addresses() {
        assert_eq!(read_tree(&address), lost.tree, "{address}");
    }
    // The restored ensemble accepts writes, in an epoch later than any that clients have seen.
    let zk = connect(&group.addresses()[0]);
    zk.wait(zk.client().create("/after", None, &[Acl::open()], CreateMode::Persistent)).expect("created");
    let level = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    assert!(level >> 32 > lost.epoch, "0x{level:x}");

    // Member 3 restarts with its original disk, which was presumed lost. It must discard the history on that
    // disk instead of bringing it back into the ensemble.
    group.member(3).stop();
    let data = group.member(3).data_dir().to_path_buf();
    std::fs::rename(&data, home.path().join("aside")).expect("moved");
    std::fs::rename(&kept, &data).expect("moved");
    group.join(3).unwrap_or_else(|why| panic!("{why}"));
    let mut wanted = read_tree(&group.addresses()[0]);
    assert_eq!(read_tree(&group.addresses()[2]), wanted);
    assert!(wanted.remove("/after").is_some());
    assert_eq!(wanted.keys().collect::<Vec<_>>(), lost.tree.keys().collect::<Vec<_>>());
    // Compare the running members pairwise, znode by znode, including zxids, timestamps and versions.
    let addresses = group.addresses();
    for pair in [[0, 1], [1, 2]].map(|pair| pair.map(|at: usize| addresses[at].as_str())) {
        run_ok(&["diff", pair[0], pair[1], "--numbers"]);
    }
    for id in group.ids() {
        let words = group.member(id).ask("mntr").expect("mntr");
        assert_eq!(fourlw::value(&words, "zk_digest_mismatches_count"), Some("0"), "server {id}");
    }
}
