//! Tests of the coordinator: parked requests, timers and leadership.
//! They also replay the logs of Apache Kafka.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use metadata::image::MetadataImage;
use parking_lot::Mutex;
use protocol::compress::Codec;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::group::ClientContext;
use crate::runtime::{Appended, DeletedTopics};

const CLIENT: ClientContext<'static> = ClientContext::local("g-classic-client");

/// Four partitions in memory. The high watermark follows at once, unless `held` is set.
#[derive(Default)]
struct MemoryLog {
    partitions: Mutex<HashMap<i32, Vec<BytesMut>>>,
    end: Mutex<HashMap<i32, i64>>,
    held: Mutex<bool>,
    fails: Mutex<bool>,
    offline: Mutex<Option<i32>>,
    coordinator: OnceLock<std::sync::Weak<GroupCoordinator>>,
}

impl TopicLog for MemoryLog {
    fn is_stalled(&self, _partition: i32) -> bool {
        false
    }

    fn is_offline(&self, partition: i32) -> bool {
        *self.offline.lock() == Some(partition)
    }

    fn append(&self, partition: i32, leader_epoch: i32, mut batch: BytesMut) -> Result<Appended, ErrorCode> {
        if *self.fails.lock() {
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS);
        }
        let header = protocol::batch::BatchHeader::parse(&batch).unwrap();
        protocol::batch::verify_crc(&batch).unwrap();
        assert_eq!((header.base_sequence, header.producer_id), (0, -1));
        let mut ends = self.end.lock();
        let end = ends.entry(partition).or_default();
        let base_offset = *end;
        *end += i64::from(header.records_count);
        protocol::batch::patch_base_offset(&mut batch, base_offset);
        protocol::batch::patch_leader_epoch(&mut batch, leader_epoch);
        self.partitions.lock().entry(partition).or_default().push(batch);
        let end_offset = *end;
        drop(ends);
        if *self.held.lock() {
            return Ok(Appended { base_offset, end_offset, high_watermark: 0 });
        }
        // A partition with one replica may do the same: it reports the high watermark before the append
        // returns.
        if let Some(coordinator) = self.coordinator.get().and_then(std::sync::Weak::upgrade) {
            coordinator.on_high_watermark(partition, end_offset);
        }
        Ok(Appended { base_offset, end_offset, high_watermark: 0 })
    }
}

struct AllTopics;

impl TopicLookup for AllTopics {
    fn partition_count(&self, topic: &str) -> Option<i32> {
        (topic != "missing").then_some(4)
    }

    fn metadata(&self) -> Arc<MetadataImage> {
        Arc::new(MetadataImage::empty())
    }
}

fn coordinator() -> (Arc<GroupCoordinator>, Arc<MemoryLog>) {
    coordinator_with(GroupConfig::default())
}

fn coordinator_with(config: GroupConfig) -> (Arc<GroupCoordinator>, Arc<MemoryLog>) {
    let log = Arc::new(MemoryLog::default());
    let config = GroupConfig { offsets_partitions: 4, ..config };
    let coordinator = GroupCoordinator::new(config, log.clone(), Arc::new(AllTopics));
    log.coordinator.set(Arc::downgrade(&coordinator)).unwrap();
    tokio::spawn(coordinator.clone().run(CancellationToken::new()));
    for partition in 0..4 {
        let load = coordinator.begin_load(partition, 0).unwrap();
        coordinator.finish_load(load, 0);
    }
    (coordinator, log)
}

fn commit(offset: i64) -> CommitRequest<'static> {
    CommitRequest {
        member_id: "",
        instance_id: None,
        generation: -1,
        unknown_group: ErrorCode::GROUP_ID_NOT_FOUND,
        retention_ms: None,
        transaction: None,
        offsets: vec![crate::group::PartitionCommit {
            topic: "t",
            partition: 0,
            offset,
            leader_epoch: -1,
            metadata: "",
        }],
    }
}

async fn offset(coordinator: &GroupCoordinator, group: &str) -> Result<i64, ErrorCode> {
    let fetched = coordinator.fetch(group, Some(&[("t", &[0])]), true).await?;
    Ok(fetched[0].1[0].offset)
}

#[tokio::test(start_paused = true)]
async fn offset_commit_responds_at_once_if_its_record_is_already_replicated() {
    let (coordinator, _) = coordinator();
    assert!(matches!(coordinator.commit("g", commit(5)), ResponseFuture::Ready(Some(Ok(())))));
    assert_eq!(offset(&coordinator, "g").await, Ok(5));
}

/// The next coordinator may have acknowledged a newer offset already.
#[tokio::test(start_paused = true)]
async fn offsets_are_not_served_from_a_partition_whose_log_directory_has_failed() {
    let (coordinator, log) = coordinator();
    for group in ["g", "h"] {
        coordinator.commit(group, commit(5)).await.unwrap();
    }

    *log.offline.lock() = Some(coordinator.partition_for("g"));
    assert_eq!(offset(&coordinator, "g").await, Err(ErrorCode::NOT_COORDINATOR));
    assert_eq!(offset(&coordinator, "h").await, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn offset_commits_and_stable_fetches_wait_for_the_high_watermark() {
    let (coordinator, log) = coordinator();
    *log.held.lock() = true;
    let written = coordinator.commit("g", commit(5));
    let read = |stable| coordinator.fetch("g", Some(&[("t", &[0])]), stable);
    let stable = read(true);
    assert!(matches!((&written, &stable), (ResponseFuture::Later(_), ResponseFuture::Later(_))));
    assert!(matches!(read(false), ResponseFuture::Ready(Some(Ok(found))) if found[0].1[0].offset == -1));
    coordinator.on_high_watermark(coordinator.partition_for("g"), 1);
    assert_eq!(written.await, Ok(()));
    assert_eq!(stable.await.unwrap()[0].1[0].offset, 5);
    assert!(matches!(read(false), ResponseFuture::Ready(Some(Ok(found))) if found[0].1[0].offset == 5));
}

/// Another group of the same partition has an uncommitted write. Other groups do not wait for it.
#[tokio::test(start_paused = true)]
async fn fetch_does_not_wait_for_writes_of_other_groups() {
    let (coordinator, log) = coordinator();
    let mut names = (0..).map(|n| format!("busy-{n}"));
    let busy = names.find(|id| coordinator.partition_for(id) == coordinator.partition_for("g")).unwrap();
    coordinator.commit("g", commit(5)).await.unwrap();
    coordinator.commit(&busy, commit(6)).await.unwrap();
    *log.held.lock() = true;
    let written = coordinator.commit(&busy, commit(7));
    let at_once = |reply: ResponseFuture<Result<FetchedTopics, ErrorCode>>| match reply {
        ResponseFuture::Ready(Some(fetched)) => fetched.unwrap()[0].1[0].offset,
        other => panic!("{other:?}"),
    };
    assert_eq!(at_once(coordinator.fetch("g", None, true)), 5);
    assert_eq!(at_once(coordinator.fetch(&busy, None, false)), 6);
    assert_eq!(coordinator.describe("g").unwrap().state, "Empty");
    assert!(matches!(coordinator.delete_offsets("g", &[("other", 0)]), ResponseFuture::Ready(Some(Ok(_)))));

    // A member that may take over from the writer waits for the write, but not longer than the writer does.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let (started, stable) = (Instant::now(), coordinator.fetch(&busy, None, true));
    assert_eq!(stable.await.unwrap()[0].1[0].offset, 6);
    assert_eq!(started.elapsed(), Duration::from_secs(2));
    assert_eq!(written.await, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    assert_eq!(at_once(coordinator.fetch(&busy, None, true)), 6);
    coordinator.on_high_watermark(coordinator.partition_for("g"), 3);
    assert_eq!(at_once(coordinator.fetch(&busy, None, true)), 7);
}

/// A new leader does not know which part of its log is committed. Without this
/// wait it could show an older offset than the one that a client has already seen.
#[tokio::test(start_paused = true)]
async fn offset_fetch_on_a_new_coordinator_waits_for_the_high_watermark() {
    let (coordinator, log) = coordinator();
    coordinator.commit("g", commit(5)).await.unwrap();
    let partition = coordinator.partition_for("g");
    let load = || {
        coordinator.resign(partition, None);
        let mut load = coordinator.begin_load(partition, 0).unwrap();
        log.partitions.lock()[&partition].iter().for_each(|batch| load.batches(batch).unwrap());
        coordinator.finish_load(load, 0);
    };
    load();
    assert_eq!(offset(&coordinator, "g").await, Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    load();
    let read = coordinator.fetch("g", None, false);
    coordinator.on_high_watermark(partition, 1);
    assert_eq!(read.await.unwrap()[0].1[0].offset, 5);
}

fn deleted() -> DeletedTopics {
    DeletedTopics { names: vec![commit(0).offsets[0].topic.into()], ids: Vec::new() }
}

/// The coordinator gets metadata without topics.
fn delete_all_topics(coordinator: &Arc<GroupCoordinator>) {
    coordinator.metadata_coming(Arc::default());
}

#[tokio::test(start_paused = true)]
async fn topic_deletion_is_deferred_while_the_shard_is_locked() {
    let (coordinator, log) = coordinator();
    coordinator.commit("g", commit(5)).await.unwrap();
    delete_all_topics(&coordinator);
    coordinator.with_id("g", |_, _| coordinator.drop_topics(deleted())).unwrap();
    assert_eq!(log.end.lock()[&coordinator.partition_for("g")], 2, "the offset and its tombstone");
}

#[tokio::test(start_paused = true)]
async fn removing_offsets_of_deleted_topics_is_retried_after_a_failed_write() {
    let (coordinator, log) = coordinator();
    coordinator.commit("g", commit(5)).await.unwrap();
    *log.fails.lock() = true;
    delete_all_topics(&coordinator);
    coordinator.drop_topics(deleted());
    for records in [1, 2] {
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(log.end.lock()[&coordinator.partition_for("g")], records);
        *log.fails.lock() = false;
    }
}

#[tokio::test(start_paused = true)]
async fn offsets_of_topics_deleted_during_a_load_are_removed() {
    let (coordinator, log) = coordinator();
    coordinator.commit("g", commit(5)).await.unwrap();
    let partition = coordinator.partition_for("g");
    coordinator.resign(partition, Some(1));
    let mut load = coordinator.begin_load(partition, 2).unwrap();
    log.partitions.lock()[&partition].iter().for_each(|batch| load.batches(batch).unwrap());
    delete_all_topics(&coordinator);
    coordinator.drop_topics(deleted());
    assert!(coordinator.begin_load(partition, 3).is_none(), "the same load continues in the new epoch");
    assert!(coordinator.is_current(&load));
    coordinator.finish_load(load, 1);
    assert_eq!(offset(&coordinator, "g").await, Ok(-1));
    let last = log.partitions.lock()[&partition].last().cloned().unwrap();
    assert_eq!(protocol::batch::BatchHeader::parse(&last).unwrap().partition_leader_epoch, 3);
}

/// Commits 2 MB of repeated text, which is too large for an uncompressed batch. The offsets must survive a
/// failover.
#[tokio::test(start_paused = true)]
async fn records_are_compressed_as_configured() {
    let config = GroupConfig { offsets_codec: Codec::Zstd, ..GroupConfig::default() };
    let (coordinator, log) = coordinator_with(config);
    let metadata = "x".repeat(4096);
    let one =
        |partition| crate::group::PartitionCommit { partition, metadata: &metadata, ..commit(5).offsets[0] };
    let many = CommitRequest { offsets: (0..500).map(one).collect(), ..commit(5) };
    coordinator.commit("g", many).await.unwrap();
    let partition = coordinator.partition_for("g");
    coordinator.resign(partition, Some(1));
    let mut load = coordinator.begin_load(partition, 2).unwrap();
    for batch in &log.partitions.lock()[&partition] {
        assert!(batch.len() < 100_000, "{} bytes", batch.len());
        load.batches(batch).unwrap();
    }
    coordinator.finish_load(load, 500);
    assert_eq!(coordinator.fetch("g", None, true).await.unwrap()[0].1.len(), 500);
}

#[tokio::test(start_paused = true)]
async fn commit_times_out_if_the_high_watermark_does_not_advance() {
    let (coordinator, log) = coordinator();
    *log.held.lock() = true;
    let started = Instant::now();
    let written = coordinator.commit("g", commit(5));
    let read = coordinator.fetch("g", None, true);
    assert_eq!(written.await, Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    assert_eq!(read.await, Ok(Vec::new()));
    assert_eq!(started.elapsed(), Duration::from_secs(5));
}

/// A leadership change with a stale epoch is ignored.
#[tokio::test(start_paused = true)]
async fn coordinator_loads_and_unloads_a_partition_when_leadership_changes() {
    let (coordinator, log) = coordinator();
    coordinator.commit("g", commit(5)).await.unwrap();
    let partition = coordinator.partition_for("g");
    *log.held.lock() = true;
    let parked = coordinator.commit("g", commit(6));
    coordinator.resign(partition, Some(1));
    assert_eq!(parked.await, Err(ErrorCode::NOT_COORDINATOR));
    assert_eq!(offset(&coordinator, "g").await, Err(ErrorCode::NOT_COORDINATOR));

    assert!(coordinator.begin_load(partition, 1).is_none(), "another broker leads in that epoch");
    let mut load = coordinator.begin_load(partition, 2).unwrap();
    assert_eq!(offset(&coordinator, "g").await, Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    assert_eq!(coordinator.heartbeat("g", "m", None, 1), ErrorCode::NONE);
    assert_eq!(coordinator.list(), Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    for batch in &log.partitions.lock()[&partition] {
        load.batches(batch).unwrap();
    }
    coordinator.finish_load(load, 2);
    assert_eq!(offset(&coordinator, "g").await, Ok(6));
    assert!(
        coordinator.begin_load(partition, 3).is_none(),
        "nothing to read: this broker never stopped leading"
    );
    coordinator.resign(partition, Some(2));
    assert_eq!(offset(&coordinator, "g").await, Ok(6), "the epoch of the new leader is old");

    coordinator.resign(partition, None);
    assert!(
        coordinator.begin_load(partition, 0).is_some(),
        "a topic that was created again starts at epoch 0"
    );
}

#[tokio::test(start_paused = true)]
async fn load_is_discarded_if_leadership_was_lost_meanwhile() {
    let (coordinator, _) = coordinator();
    let partition = coordinator.partition_for("g");
    coordinator.resign(partition, Some(1));
    let load = coordinator.begin_load(partition, 2).unwrap();
    coordinator.resign(partition, Some(3));
    coordinator.finish_load(load, 0);
    assert_eq!(offset(&coordinator, "g").await, Err(ErrorCode::NOT_COORDINATOR));
}

#[tokio::test(start_paused = true)]
async fn join_and_session_timers_fire_while_no_requests_arrive() {
    let (coordinator, _) = coordinator();
    let started = Instant::now();
    let joined = join(&coordinator, "").await;
    assert_eq!(joined.error, ErrorCode::MEMBER_ID_REQUIRED);
    let joined = join(&coordinator, &joined.member_id).await;
    assert_eq!((joined.error, joined.generation), (ErrorCode::NONE, 1));
    assert_eq!(started.elapsed(), Duration::from_secs(3));
    tokio::time::sleep(Duration::from_millis(10_001)).await;
    assert_eq!(coordinator.heartbeat("g", &joined.member_id, None, 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(coordinator.describe("g").unwrap().state, "Empty");
}

#[tokio::test(start_paused = true)]
async fn new_coordinator_fails_sync_group_only_with_errors_that_the_java_consumer_retries() {
    let (coordinator, log) = coordinator();
    let member_id = join(&coordinator, "").await.member_id;
    let generation = join(&coordinator, &member_id).await.generation;
    let sync = || {
        let request = SyncRequest {
            member_id: member_id.clone(),
            instance_id: None,
            generation,
            protocol_type: None,
            protocol: None,
            assignments: HashMap::new(),
        };
        coordinator.sync("g", CLIENT, request)
    };
    assert_eq!(sync().await.error, ErrorCode::NONE);

    let partition = coordinator.partition_for("g");
    coordinator.resign(partition, None);
    let mut load = coordinator.begin_load(partition, 0).unwrap();
    assert_eq!(sync().await.error, ErrorCode::REBALANCE_IN_PROGRESS);

    // The high watermark stays below the assignment, so the wait for it times out.
    log.partitions.lock()[&partition].iter().for_each(|batch| load.batches(batch).unwrap());
    coordinator.finish_load(load, 0);
    assert_eq!(sync().await.error, ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

async fn join(coordinator: &GroupCoordinator, member_id: &str) -> JoinResponse {
    let request = JoinRequest {
        member_id: member_id.into(),
        new_member_id: "m".into(),
        instance_id: None,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), Bytes::new())],
        requires_member_id: true,
        can_skip_assignment: true,
    };
    coordinator.join("g", CLIENT, request, None).await
}

/// Several threads commit while the high watermark moves. Every commit gets its response, and none hangs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_commits_all_get_a_response() {
    let (coordinator, log) = coordinator();
    *log.held.lock() = true;
    let tasks: Vec<_> = (0..4)
        .map(|_| {
            let coordinator = coordinator.clone();
            tokio::spawn(async move {
                for at in 0..200 {
                    coordinator.commit("g", commit(at)).await.unwrap();
                }
            })
        })
        .collect();
    let partition = coordinator.partition_for("g");
    let mover = {
        let (coordinator, log) = (coordinator.clone(), log.clone());
        tokio::spawn(async move {
            loop {
                let end = log.end.lock().get(&partition).copied().unwrap_or(0);
                coordinator.on_high_watermark(partition, end);
                if end == 800 {
                    return;
                }
                tokio::task::yield_now().await;
            }
        })
    };
    for task in tasks {
        task.await.unwrap();
    }
    mover.await.unwrap();
    assert!(coordinator.cell(partition).unwrap().parked() == 0);
}

/// The `__consumer_offsets` from a directory of Apache Kafka 4.1.2.
fn golden(coordinator: &GroupCoordinator) {
    let logs: [&[u8]; 4] = [
        include_bytes!("../../../testdata/consumer_offsets/0.log"),
        include_bytes!("../../../testdata/consumer_offsets/1.log"),
        include_bytes!("../../../testdata/consumer_offsets/2.log"),
        include_bytes!("../../../testdata/consumer_offsets/3.log"),
    ];
    for (partition, log) in (0..).zip(logs) {
        coordinator.resign(partition, None);
        let mut load = coordinator.begin_load(partition, 1).unwrap();
        load.batches(log).unwrap();
        let (records, end) = (load.records(), load.end_offset);
        assert_eq!(records, end.cast_unsigned());
        coordinator.finish_load(load, end);
    }
}

#[tokio::test(start_paused = true)]
async fn loads_groups_written_by_apache_kafka() {
    let (coordinator, _) = coordinator();
    golden(&coordinator);
    let listed = coordinator.list().unwrap();
    let lines: Vec<String> = listed
        .iter()
        .map(|group| {
            format!("{} {} {} {}", group.group_id, group.protocol_type, group.state, group.group_type)
        })
        .collect();
    assert_eq!(
        lines,
        [
            "console-consumer-90353 consumer Empty classic",
            "g-848 consumer Empty consumer",
            "g-848-regex consumer Reconciling consumer",
            "g-assign  Empty classic",
            "g-classic consumer Empty classic",
            "g-share share Empty share",
            "g-tx  Empty classic",
        ]
    );
    let all = async |group: &str| -> Vec<String> {
        let fetched = coordinator.fetch(group, None, true).await.unwrap();
        let lines = fetched.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(move |found| {
                format!(
                    "{topic}-{} {} {} {:?}",
                    found.partition, found.offset, found.leader_epoch, found.metadata
                )
            })
        });
        lines.collect()
    };
    assert_eq!(
        all("g-classic").await,
        [
            "codecs-0 20 0 \"\"",
            "codecs-1 20 0 \"\"",
            "codecs-2 20 0 \"\"",
            "codecs-3 20 0 \"\"",
            "plain-0 11 0 \"\"",
            "txn-0 3 0 \"\"",
            "txn-1 1 0 \"\"",
        ]
    );
    assert_eq!(all("g-tx").await, ["plain-0 3 0 \"in a transaction\""], "committed by its marker");
    assert_eq!(all("g-848").await.len(), 5);
    assert_eq!(all("g-assign").await.len(), 0, "deleted later");
}
