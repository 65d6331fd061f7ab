//! Opens a folder of a killed ZooKeeper 3.9.6, and folders with damage.

use bytes::Bytes;
use serde_json::Value;
use tempfile::TempDir;

use super::*;
use crate::acl::{self, Acl};
use crate::jute::Writer;
use crate::path;
use crate::transaction::{Create, Lifetime};

fn settings(dir: &Path) -> DataSettings {
    DataSettings { data_dir: dir.to_owned(), log_dir: dir.to_owned(), snap_count: 1000, retained: None }
}

/// Two transactions that follow after this zxid.
fn two_transactions(last: i64) -> Vec<(Header, Transaction)> {
    let create = |zxid: i64| {
        let (path, acl) = (format!("/n{zxid}"), [Acl::world(acl::ALL)].into());
        let create =
            Create { path, data: None, acl, lifetime: Lifetime::Persistent, parent_creates: zxid as i32 };
        (Header { session: 1, xid: 1, zxid, time: 5 }, Transaction::Create(create))
    };
    vec![create(last + 1), create(last + 2)]
}

/// Opens the folder, writes two transactions to a log of their own, and closes it.
fn write_two(dir: &Path) -> Database {
    let (mut data, mut database) = DataDir::open(settings(dir)).unwrap();
    let transactions = two_transactions(database.last_zxid);
    data.append(&transactions).unwrap();
    transactions.iter().for_each(|(header, transaction)| drop(database.apply(header, transaction)));
    database
}

fn opened(dir: &Path) -> Result<Database, String> {
    DataDir::open(settings(dir)).map(|(_, database)| database).map_err(|e| e.to_string())
}

#[test]
fn data_directory_of_apache_zookeeper_is_loaded() {
    let dir = TempDir::new().unwrap();
    let archive = flate2::read::GzDecoder::new(&include_bytes!("../../testdata/3.9.6-data.tar.gz")[..]);
    tar::Archive::new(archive).unpack(dir.path()).unwrap();
    let database = opened(&dir.path().join("data")).unwrap();
    let recorded: Value = serde_json::from_str(include_str!("../../testdata/3.9.6-data.json")).unwrap();
    let nodes = recorded["tree"].as_array().unwrap();
    assert_eq!(database.tree.nodes().len(), nodes.len());
    for expected in nodes {
        let path = expected["path"].as_str().unwrap();
        let node = database.tree.get(path).unwrap();
        let stat = node.stat();
        let mut acl = Writer::new();
        acl::write_all(&node.acl, &mut acl);
        let acl: String = acl.bytes().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(acl, expected["acl"].as_str().unwrap(), "{path}");
        assert_eq!(node.data.as_deref(), expected["data"].as_str().map(str::as_bytes), "{path}");
        let found = [
            ("czxid", stat.czxid),
            ("mzxid", stat.mzxid),
            ("ctime", stat.ctime),
            ("mtime", stat.mtime),
            ("version", stat.version.into()),
            ("cversion", stat.cversion.into()),
            ("aversion", stat.aversion.into()),
            ("ephemeralOwner", stat.ephemeral_owner),
            ("dataLength", stat.data_length.into()),
            ("numChildren", stat.num_children.into()),
            ("pzxid", stat.pzxid),
        ];
        for (field, value) in found {
            assert_eq!(Some(value), expected[field].as_i64(), "{field} of {path}");
        }
    }
    let session = i64::from_str_radix(&recorded["session"].as_str().unwrap()[2..], 16).unwrap();
    assert!(database.sessions.contains_key(&session));
}

#[test]
fn torn_write_at_the_end_of_the_log_is_truncated_at_startup() {
    let dir = TempDir::new().unwrap();
    let before = write_two(dir.path());
    let log = dir.path().join("version-2/log.1");
    let whole = fs::read(&log).unwrap();
    let second = log_file::encode(&two_transactions(0)[1].0, &two_transactions(0)[1].1).len();
    for intact_bytes in (whole.len() - second)..whole.len() {
        fs::write(&log, &whole[..intact_bytes]).unwrap();
        let _ = fs::remove_file(dir.path().join("version-2/snapshot.1"));
        let database = opened(dir.path()).unwrap();
        let left = log_file::decode(&fs::read(&log).unwrap().into()).unwrap();
        assert_eq!((database.last_zxid, left.entries.len(), left.is_torn), (1, 1, false));
        assert!(database.tree.get("/n1").is_some() && database.tree.get("/n2").is_none());
    }
    // A log without any entry is as good as none, and its name is needed again.
    for intact_bytes in 0..whole.len() - second {
        fs::write(&log, &whole[..intact_bytes]).unwrap();
        let _ = fs::remove_file(dir.path().join("version-2/snapshot.1"));
        assert_eq!(opened(dir.path()).unwrap(), Database::default());
        assert!(!log.exists());
    }
    assert_eq!(write_two(dir.path()), before);
}

/// The log was copied before the server appended to it and wrote a snapshot.
#[test]
fn copied_data_directory_loads_even_if_its_snapshot_is_ahead_of_its_log() {
    for intact_bytes in [0, log_file::START.len(), 40, 120] {
        let dir = TempDir::new().unwrap();
        let before = write_two(dir.path());
        assert_eq!(opened(dir.path()), Ok(before));
        let log = dir.path().join("version-2/log.1");
        fs::write(&log, &fs::read(&log).unwrap()[..intact_bytes]).unwrap();
        fs::write(dir.path().join("version-2/snapshot.3.tmp"), b"ZKSN").unwrap();
        let after = write_two(dir.path());
        assert_eq!(after.last_zxid, 4);
        assert_eq!(opened(dir.path()), Ok(after));
    }
}

#[test]
fn startup_fails_if_a_required_log_or_snapshot_is_damaged() {
    let dir = TempDir::new().unwrap();
    write_two(dir.path());
    let all = write_two(dir.path());
    let (log, snapshot) = (dir.path().join("version-2/log.1"), dir.path().join("version-2/snapshot.2"));
    // The snapshot makes the older log superfluous.
    let whole = fs::read(&log).unwrap();
    fs::write(&log, &whole[..whole.len() - 3]).unwrap();
    assert_eq!(opened(dir.path()), Ok(all.clone()));
    // Without it, the damage counts.
    fs::remove_file(dir.path().join("version-2/snapshot.4")).unwrap();
    fs::write(&snapshot, b"ZKSN").unwrap();
    assert!(opened(dir.path()).unwrap_err().contains("log is damaged at byte"));
    fs::remove_file(&log).unwrap();
    assert!(opened(dir.path()).unwrap_err().contains("transactions are missing: 0x3 follows 0x0"));
    fs::write(&log, whole).unwrap();
    assert_eq!(opened(dir.path()), Ok(all));
    for (_, path) in files(&dir.path().join(DIR), "snapshot").unwrap() {
        fs::remove_file(path).unwrap();
    }
    assert!(opened(dir.path()).unwrap_err().contains("no snapshot for it"));
}

#[test]
fn old_snapshots_and_logs_are_purged() {
    let dir = TempDir::new().unwrap();
    let settings = DataSettings { snap_count: 2, retained: Some(3), ..settings(dir.path()) };
    let (mut data, mut database) = DataDir::open(settings.clone()).unwrap();
    for _ in 0..6 {
        let transactions = two_transactions(database.last_zxid);
        data.append(&transactions).unwrap();
        transactions.iter().for_each(|(header, transaction)| drop(database.apply(header, transaction)));
        write_snapshot(&data.begin_snapshot().unwrap(), &database).unwrap();
    }
    let zxids = |prefix: &str| -> Vec<i64> {
        files(&dir.path().join(DIR), prefix).unwrap().iter().map(|(zxid, _)| *zxid).collect()
    };
    assert_eq!((zxids("snapshot"), zxids("log")), (vec![8, 10, 12], vec![9, 11]));
    assert!(
        DataDir::open(settings).unwrap_err().to_string().contains("another server is using this directory")
    );
    drop(data);
    assert_eq!(opened(dir.path()), Ok(database));
}

#[test]
fn snapshot_round_trips_and_detects_corruption() {
    let mut database = Database::default();
    let at = crate::tree::Moment { zxid: 7, time: 8 };
    let acl: std::sync::Arc<[Acl]> = [Acl { permissions: acl::READ, id: acl::digest(b"a:b") }].into();
    for (number, lifetime) in
        [Lifetime::Persistent, Lifetime::Ephemeral(77), Lifetime::Container, Lifetime::Ttl(5)]
            .into_iter()
            .enumerate()
    {
        let data = (number > 0).then(|| Bytes::from(vec![1; number]));
        let path = path::ROOT.to_owned() + &number.to_string();
        database.tree.create(&Create { path, data, acl: acl.clone(), lifetime, parent_creates: 9 }, at);
    }
    database.sessions.insert(77, 4000);
    database.last_zxid = 7;
    let file = snapshot::encode(&database);
    assert_eq!(snapshot::decode(file.clone().into(), 7), Ok(database));
    for damaged in 0..file.len() {
        let mut copy = file.clone();
        copy[damaged] ^= 0x10;
        // The path behind the checksum is only for a quick look.
        let is_found = snapshot::decode(copy.into(), 7).is_err() || damaged >= file.len() - 5;
        assert!(is_found, "byte {damaged}");
    }
}
