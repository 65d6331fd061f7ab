//! Data directories of other releases. Those of earlier minikafka releases open with all their content, and those that
//! are too new are left untouched.
//!
//! `tests/testdata/releases/make.py` created the minikafka directories, and describes their content.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use client::{Client, IsolationLevel, OffsetReset, Record, Resource};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT};
use minikafka_tests::schema_registry::{Standalone, get, register};
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use serde_json::json;
use tempfile::TempDir;

const METADATA: &str = "__cluster_metadata-0";
/// The folders get older every day, and their committed offsets must not expire.
const KEEP_OFFSETS: (&str, &str) = ("offsets.retention.minutes", "2000000000");

const ONE_CONTROLLER: &[&str] = &["--controllers", "1"];

/// A folder of an archive, unpacked in a temporary directory.
struct Folder {
    path: PathBuf,
    /// Whether it has the topic `_schemas`.
    has_schemas: bool,
    _temporary: TempDir,
}

impl Folder {
    fn of(archive: &str, name: &str) -> Folder {
        let temporary = TempDir::new().expect("a directory");
        let archive = setup::root().join(format!("tests/testdata/{archive}.tar.gz"));
        let status =
            Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(temporary.path()).arg(name).status();
        assert!(status.expect("tar runs").success(), "{name}");
        Folder { path: temporary.path().join(name), has_schemas: false, _temporary: temporary }
    }

    fn of_format(format: u32, name: &str) -> Folder {
        Folder { has_schemas: format >= 5, ..Folder::of(&format!("releases/format-{format}"), name) }
    }

    fn dev(&self, more: &[&str]) -> Dev {
        let (data, keep) =
            (self.path.display().to_string(), format!("{}={}", KEEP_OFFSETS.0, KEEP_OFFSETS.1));
        Dev::spawn(&[&["--data", &data, "--override", &keep], more].concat(), &[])
    }

    /// Starts `dev` twice, and checks the content each time.
    fn opens(&self, more: &[&str], topics: &[&str]) {
        for round in 0..2 {
            println!("{}, start {round}", self.path.display());
            let dev = self.dev(more);
            let brokers = dev.wait_for_brokers();
            check(&brokers, topics, round);
            if self.has_schemas {
                check_schemas(&format!("http://{}/schema-registry", brokers[0]), round);
            }

            let output = dev.output.text(0);
            assert!(!output.contains("stray") && !output.contains("are missing"), "{output}");
            dev.stop();
        }
    }

    /// Runs `start` on the folder, checks the content, and stops the node.
    fn starts(&self, topics: &[&str], round: usize) {
        let mut node = Node::at(Target::Ours, &self.path, &[KEEP_OFFSETS]).started();
        check(&[node.bootstrap()], topics, round);
        if self.has_schemas {
            let registry = Standalone::spawn(&node.bootstrap(), &[]);
            check_schemas(&registry.url(), round);
        }
        node.stop();
    }

    /// The files whose path contains `part`. There must be some.
    fn files_with(&self, part: &str) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut found = files(&self.path);
        found.retain(|path, _| path.to_string_lossy().contains(part));
        assert!(!found.is_empty(), "no path contains {part}");
        found
    }

    /// The metadata log of a node of `dev`.
    fn metadata(&self, node: u32) -> PathBuf {
        self.path.join(format!("{node}/{METADATA}"))
    }
}

/// All files below `dir`, with their bytes.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).expect("a folder").map(|entry| entry.expect("an entry").path());
    let below = |path: PathBuf| match path.is_dir() {
        true => files(&path),
        false => BTreeMap::from([(path.clone(), fs::read(path).expect("a file"))]),
    };
    paths.flat_map(below).collect()
}

/// Checks the records, offsets and configurations of a folder through each broker. Writes one more record into each
/// partition; `round` says how often that has happened before.
fn check(brokers: &[String], topics: &[&str], round: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let content = Box::pin(async {
        let client = || Client::builder().bootstrap_servers(brokers.join(","));
        let client =
            client().auto_offset_reset(OffsetReset::Earliest).isolation_level(IsolationLevel::ReadCommitted);
        let client = client.build()?;
        for topic in topics {
            match *topic {
                "payments" => check_transactions(&client, brokers, round).await?,
                "prices" => assert_eq!(read(&client, topic, 0, 4).await?, ["a", "b", "latest", "c"]),
                "events" => assert_eq!(read(&client, topic, 0, 4).await?, ["a", "b", "c", "d"]),
                "holes" => assert_eq!(read(&client, topic, 0, 3).await?, ["a", "c", "d"]),
                topic => check_records(&client, topic, round).await?,
            }
        }
        let committed = client.admin().committed("readers", None).await?;
        assert_eq!(committed.values().map(|committed| committed.offset).collect::<Vec<_>>(), [1, 2, 3]);
        let resources = [Resource::Topic("orders".to_owned()), Resource::Broker(Some(1))];
        let entries = client.admin().describe_configs(&resources).await?.all()?;
        for (key, value) in [("max.message.bytes", "123456"), ("log.cleaner.backoff.ms", "23456")] {
            let found = entries.iter().flat_map(|(_, entries)| entries).find(|entry| entry.name == key);
            assert_eq!(found.and_then(|entry| entry.value.as_deref()), Some(value), "{key}");
        }
        client::Result::Ok(())
    });
    runtime.block_on(content).expect("the content is served");
}

async fn check_records(client: &Client, topic: &str, round: usize) -> client::Result<()> {
    let producer = client.producer()?;
    for partition in 0..3 {
        producer.send(Record::to(topic).partition(partition).value("new")).await?.await?;
        let old = (0..3).map(|n| format!("{topic}-{}", 3 * n + partition));
        let expected: Vec<String> = old.chain(vec!["new".to_owned(); round + 1]).collect();
        assert_eq!(read(client, topic, partition, expected.len()).await?, expected);
    }
    Ok(())
}

/// One transaction is committed, one is aborted, and one is open until its id is used again.
async fn check_transactions(client: &Client, brokers: &[String], round: usize) -> client::Result<()> {
    let bank = Client::builder().bootstrap_servers(brokers.join(",")).transactional_id("bank").build()?;
    let producer = bank.producer()?;
    producer.init_transactions().await?;
    producer.begin()?;
    producer.send(Record::to("payments").value("new")).await?.await?;
    producer.commit().await?;
    let expected = [vec!["committed"], vec!["new"; round + 1]].concat();
    assert_eq!(read(client, "payments", 0, expected.len()).await?, expected);
    Ok(())
}

/// The registry serves each stored schema with its id, and has its settings. Registers one more schema.
fn check_schemas(url: &str, round: usize) {
    for (id, subject, version, schema) in [
        (1, "order", 1, r#""int""#),
        (2, "order", 2, r#""long""#),
        (3, "bill", 1, "syntax = \"proto3\";\n\nmessage Bill {\n  int32 id = 1;\n}\n"),
        (4, "note", 1, r#"{"type":"string"}"#),
        (5, "letter", 1, r#"{"$ref":"note.json"}"#),
        (6, "deleted", 1, r#""float""#),
    ] {
        assert_eq!(get(url, &format!("/schemas/ids/{id}"))["schema"], schema);
        assert_eq!(get(url, &format!("/subjects/{subject}/versions/{version}?deleted=true"))["id"], id);
    }

    assert_eq!(get(url, "/subjects/note/versions/1/referencedby"), json!([5]));
    assert_eq!(get(url, "/config/order")["compatibilityLevel"], "FULL");
    assert_eq!(get(url, "/mode/bill")["mode"], "READONLY");

    // Id 7 was deleted permanently, and must not be used again.
    assert_eq!(register(url, "new", round), i64::try_from(8 + round).ok());
    assert_eq!(get(url, "/subjects"), json!(["bill", "letter", "new", "note", "order"]));
}

/// At least `count` values from the start of a partition.
async fn read(client: &Client, topic: &str, partition: i32, count: usize) -> client::Result<Vec<String>> {
    let (mut consumer, mut values, began) = (client.consumer()?, Vec::new(), Instant::now());
    consumer.assign([(topic, partition)]);
    while values.len() < count {
        assert!(began.elapsed() < WAIT_TIMEOUT, "{topic}-{partition} has only {values:?}");
        let received = consumer.poll(Duration::from_secs(1)).await?;
        let value = |record: client::Received| {
            String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned()
        };
        values.extend(received.into_iter().map(value));
    }
    Ok(values)
}

fn can_be_opened(format: u32, name: &str) {
    let folder = Folder::of_format(format, name);
    let topics: &[&str] = if format == 1 { &["orders"] } else { &["orders", "payments"] };

    match name.split('-').next() {
        Some("start") => folder.starts(topics, 0),
        Some("zookeeper") => folder.opens(&["--zookeeper"], topics),
        _ => folder.opens(&[], topics),
    }
}

/// A test for each folder, so that their waits for elections overlap. All formats have the first eight.
macro_rules! folders {
    ($module:ident: $format:literal $(, $more:ident)*) => {
        mod $module {
            folders!(@tests $format, dev_1_stopped, dev_3_stopped, dev_3_snapshots_stopped, start_stopped);
            folders!(@tests $format, dev_1_killed, dev_3_killed, dev_3_snapshots_killed, start_killed $(, $more)*);
        }
    };
    (@tests $format:literal $(, $folder:ident)*) => {$(
        #[test]
        fn $folder() {
            super::can_be_opened($format, &stringify!($folder).replace('_', "-"));
        }
    )*};
}

folders!(format_1_can_be_opened: 1);
folders!(format_2_can_be_opened: 2, zookeeper_3_stopped, zookeeper_3_killed);
folders!(format_3_can_be_opened: 3, zookeeper_3_stopped, zookeeper_3_killed);
folders!(format_4_can_be_opened: 4, zookeeper_3_stopped, zookeeper_3_killed);
folders!(format_5_can_be_opened_with_its_schemas: 5, zookeeper_3_stopped, zookeeper_3_killed);

/// Format 3 marks the gaps of compaction in file times, and has no manifest that lists them.
#[test]
fn compacted_logs_of_format_3_can_be_opened() {
    for name in ["compacted-3-stopped", "compacted-3-killed"] {
        Folder::of_format(3, name).opens(&[], &["orders", "payments", "prices"]);
    }
}

/// These formats list the gaps of compaction in a manifest.
#[test]
fn compacted_logs_of_format_4_or_5_can_be_opened() {
    for format in [4, 5] {
        for name in ["compacted-3-stopped", "compacted-3-killed"] {
            Folder::of_format(format, name).opens(&[], &["orders", "payments", "prices"]);
        }
    }
}

/// The follower was killed while it was fetching its log again from the leader.
#[test]
fn a_follower_killed_while_refetching_its_log_in_format_4_or_5_catches_up_after_an_upgrade() {
    for format in [4, 5] {
        let folder = Folder::of_format(format, "refetching-3");
        let [leader, follower] = [1, 3].map(|node| folder.path.join(format!("{node}/events-0")));
        let whole = segments(&leader);
        assert_eq!(follower.join("replaced").exists(), format == 4);
        assert!(segments(&follower) != whole);

        for round in 0..2 {
            let dev = folder.dev(&[]);
            check(&dev.wait_for_brokers(), &["orders", "payments", "events"], round);
            wait_for("the follower has every record", || segments(&follower) == whole);
            dev.stop();
        }
        assert!(!follower.join("replaced").exists());
    }
}

/// The bytes of a partition's segments, in order. A running node may remove some meanwhile.
fn segments(partition: &Path) -> Vec<u8> {
    let paths = fs::read_dir(partition).expect("a folder").flatten().map(|entry| entry.path());
    let logs: BTreeSet<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "log")).collect();
    logs.iter().flat_map(fs::read).collect::<Vec<_>>().concat()
}

#[test]
fn quarantined_segments_of_format_4_are_not_modified() {
    let folder = Folder::of_format(4, "quarantined-3");
    let before = folder.files_with("replaced.1.quarantined");
    folder.opens(&[], &["orders", "payments", "holes"]);
    assert!(folder.files_with("replaced.1.quarantined") == before);
}

#[test]
fn stray_logs_of_format_4_or_5_are_kept_and_restored_when_their_topic_reappears() {
    for format in [4, 5] {
        let folder = Folder::of_format(format, "stray");
        let before = folder.files_with("-stray/");
        folder.starts(&["orders", "payments"], 0);
        assert!(folder.files_with("-stray/") == before);

        let data = folder.path.join("data");
        fs::remove_dir_all(data.join(METADATA)).expect("the log can be removed");
        fs::rename(folder.path.join("newer-metadata"), data.join(METADATA)).expect("the log can be moved");
        fs::write(data.join("metadata-restored"), "2").expect("a file");
        folder.starts(&["late"], 0);
    }
}

#[test]
fn a_format_4_or_5_directory_copied_from_a_running_node_can_be_opened() {
    for format in [4, 5] {
        let folder = Folder::of_format(format, "copied");
        for round in 0..2 {
            folder.starts(&["orders", "payments", "events"], round);
        }
    }
}

/// The lagging voter is the first node.
#[test]
fn upgrading_from_data_format_1_loses_no_metadata_if_a_voter_lags() {
    for name in ["behind-a-stop", "behind-a-stop-opened-1", "behind-a-restart-opened-2"] {
        Folder::of_format(1, name).opens(&[], &["orders"]);
    }
}

#[test]
fn upgrading_from_data_format_1_keeps_a_topic_that_a_lagging_voter_lacks() {
    for name in ["behind-a-topic", "behind-a-topic-opened-1"] {
        Folder::of_format(1, name).opens(&[], &["orders", "late"]);
        Folder::of_format(1, name).opens(ONE_CONTROLLER, &["orders", "late"]);
    }
}

#[test]
fn data_of_three_controllers_is_converted_only_on_request() {
    let folder = Folder::of_format(1, "dev-3-stopped");
    let is_converted = || folder.path.join("metadata.old").exists();

    let refusal = |line: &str| line.contains("Pass --brokers 3, or --controllers 1").then_some(());
    folder.dev(&["--brokers", "1"]).output.wait(0, WAIT_TIMEOUT, refusal).expect("a refusal");
    check(&folder.dev(&[]).wait_for_brokers(), &["orders"], 0);
    assert!(!is_converted());

    check(&folder.dev(ONE_CONTROLLER).wait_for_brokers(), &["orders"], 1);
    assert!(is_converted());
}

#[test]
fn upgrading_from_format_1_needs_the_metadata_log_of_only_one_voter() {
    for (name, kept) in [("dev-3-killed", 1), ("dev-3-stopped", 2), ("dev-3-snapshots-killed", 3)] {
        let folder = Folder::of_format(1, name);
        for node in (1..=3).filter(|node| *node != kept) {
            fs::remove_dir_all(folder.metadata(node)).expect("the log can be removed");
        }
        folder.opens(&[], &["orders"]);
    }
}

/// Each step of the migration is a rename. The test recreates the state of the directory after each step.
#[test]
fn an_interrupted_upgrade_from_format_1_resumes() {
    for moved in 0..=4 {
        let folder = Folder::of_format(1, "behind-a-topic");
        let rename = |from: PathBuf, to: PathBuf| {
            fs::create_dir_all(to.parent().expect("a parent")).expect("a folder");
            fs::rename(from, to).expect("the log can be moved");
        };
        if moved == 0 {
            let half = folder.path.join("metadata.tmp").join(METADATA);
            fs::create_dir_all(&half).expect("a folder");
            fs::write(half.join("00000000000000000000.log"), "half a batch").expect("a file");
        } else {
            // A node that cannot start shows the log that the migration writes.
            let other = Folder::of_format(1, "behind-a-topic");
            assert!(
                other
                    .dev(&["--controllers", "1", "--override", "num.partitions=x"])
                    .output
                    .wait_end(WAIT_TIMEOUT)
            );
            rename(other.metadata(1), folder.path.join("metadata.new").join(METADATA));
            (1..moved).for_each(|node| {
                rename(folder.metadata(node), folder.path.join(format!("metadata.old/{node}")))
            });
        }
        // From the first rename on, the conversion is completed unasked.
        let dev = folder.dev(if moved == 0 { ONE_CONTROLLER } else { &[] });
        check(&dev.wait_for_brokers(), &["orders", "late"], 0);
        assert!(!folder.path.join("metadata.tmp").exists() && !folder.path.join("metadata.new").exists());
    }
}

/// One topic was created while all three voters ran, and another while only the first node ran.
///
/// Startup succeeds once the user has deleted all metadata logs but one.
#[test]
fn diverged_metadata_logs_prevent_startup() {
    for (kept, topic) in [(1, "alone"), (2, "late")] {
        let folder = Folder::of_format(1, "two-histories");
        let before = files(&folder.path);
        let dev = folder.dev(&[]);
        dev.output
            .wait(0, WAIT_TIMEOUT, |line| {
                line.contains("Choose the node whose metadata to keep").then_some(())
            })
            .expect("a refusal");
        drop(dev);
        assert!(files(&folder.path) == before);
        for node in (1..=3).filter(|node| *node != kept) {
            fs::remove_dir_all(folder.metadata(node)).expect("the log can be removed");
        }
        check(&folder.dev(&[]).wait_for_brokers(), &["orders", topic], 0);
    }
}

/// The start in `dir` fails with this text, and changes no file.
fn is_refused(dir: &Path, named: &str) {
    let mut node = Node::at(Target::Ours, dir, &[]);
    let before = files(&node.data());
    let (code, text) = node.try_start().expect_err("it must not start");
    assert!(
        code == Some(1) && text.contains(named) && text.contains("start the release that wrote"),
        "{text}"
    );
    let after = files(&node.data());
    let changed: Vec<_> =
        after.keys().chain(before.keys()).filter(|at| before.get(*at) != after.get(*at)).collect();
    assert!(changed.is_empty(), "{named}: {changed:?}");
}

#[test]
fn a_data_directory_of_apache_kafka_4_4_can_be_opened() {
    let folder = Folder::of("4.4.0-kraft-clean", "data");
    let node = Node::at(Target::Ours, folder.path.parent().expect("a parent"), &[]);
    node.set("controller.quorum.bootstrap.servers", None);
    node.set("controller.quorum.voters", Some(&format!("1@127.0.0.1:{}", node.controller_port())));
    let node = node.started();
    let mut wire = minikafka_tests::wire::Wire::connect(&node.bootstrap()).expect("it listens");
    let (error, _, records) = wire.fetch("bytes", 0, 0, 1 << 20).expect("an answer to Fetch");
    let stored = fs::read(node.data().join("bytes-0/00000000000000000000.log")).expect("a segment");
    assert!(!error.is_error() && !stored.is_empty() && records == stored, "{error:?}");
}

#[test]
fn a_data_directory_of_a_newer_release_fails_startup_and_is_not_modified() {
    let dir = tempfile::tempdir().expect("a directory");
    let node = Node::at(Target::Ours, dir.path(), &[]);
    node.format();
    let level =
        protocol::records::FeatureLevelRecord { name: "metadata.version".to_owned(), feature_level: 34 };
    let mut value = bytes::BytesMut::new();
    protocol::records::Record::from(level).encode(0, &mut value).expect("a record");
    let mut batch = protocol::batch::BatchBuilder::new(0).leader_epoch(1);
    batch.push_pair(0, None, Some(&value));
    fs::write(node.data().join("__cluster_metadata-0/00000000000000000000.log"), batch.build())
        .expect("a segment");
    is_refused(dir.path(), "metadata.version 34");
}

#[test]
fn a_file_of_an_unknown_version_fails_startup_and_is_not_modified() {
    for (file, known, unknown, named) in [
        ("meta.properties", "version=1", "version=2", "unknown version 2"),
        ("__cluster_metadata-0/quorum-state", "\"data_version\":1", "\"data_version\":2", "data_version 2"),
        ("__cluster_metadata-0/leader-epoch-checkpoint", "0\n", "1\n", "leader-epoch-checkpoint: version 1"),
        ("orders-1/leader-epoch-checkpoint", "0\n", "1\n", "leader-epoch-checkpoint: version 1"),
        ("log-start-offset-checkpoint", "0\n", "1\n", "log-start-offset-checkpoint: version 1"),
    ] {
        let folder = Folder::of_format(2, "start-stopped");
        let path = folder.path.join("data").join(file);
        let text = fs::read_to_string(&path).expect("a text file");
        fs::write(path, text.replacen(known, unknown, 1)).expect("the file can be written");
        is_refused(&folder.path, named);
    }
}
