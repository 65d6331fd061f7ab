//! The replicas on this node: their logs, their roles and their log directories.
//!
//! [`rules`] decides everything about one replica, and `rules/commit.rs` says when a write is committed.
//! [`partition`] is the shell around those rules, and [`manager`] has all replicas of the node.
//!
//! # The path of one `acks=all` write
//!
//! ```text
//!   producer                  leader                         follower
//!      │── Produce ──────────▶│ 1. append                       │
//!      │                      │ 2. a sync begins                │
//!      │                      │── Fetch response: records ─────▶│ 3. append and sync
//!      │                      │ 4. the sync ends                │
//!      │                      │◀─ Fetch: the next offset ───────│ 5. acknowledge
//!      │◀─ 6. response ───────│                                 │
//! ```
//!
//! | Step | Where | Input to the rules | Their effect |
//! |---|---|---|---|
//! | 1 | `api/produce.rs`, `Partition::append_as_leader` | `Appended` | Request a sync. The write waits in [`acks`] |
//! | 2 | `tasks/group_commit.rs`, `Partition::sync_requested` | `SyncBegan` | Wake the followers' waiting fetches |
//! | 3 | `tasks/replica_fetcher/`, `Partition::append_as_follower` | `Copied` | Request a sync. The fetcher waits for it |
//! | 4 | `Partition::sync_requested` | `Synced` | Complete the writes with `acks=1` |
//! | 5 | `api/fetch/read.rs` | `FollowerFetched` | Advance the high watermark, if step 4 is done too |
//! | 6 | `api/produce.rs` | | Respond, when all batches of the request are complete |
//!
//! The follower learns the new high watermark from a later Fetch response.
//!
//! If syncs are turned off, the append wakes the followers itself. Produce does that once its connection has
//! handled its buffered requests (`BrokerService::turn_ended`), so several appends share one wake-up.
//!
//! # Startup
//!
//! After a clean shutdown, a KRaft broker with a single log directory opens some logs lazily
//! (`manager/unopened.rs`). At startup it opens every log that is replicated or belongs to a coordinator, and
//! at least 500 logs in total. A partition with a single replica does not write a new leader epoch to disk
//! until its next append.
//!
//! # Log start offset
//!
//! A follower cannot compare its records below a new leader's log start offset with the leader's records. So
//! it discards its producer state for that range, and it joins the ISR only once its own log start offset has
//! reached the leader's.
//!
//! DeleteRecords succeeds only once the new log start offset is on disk. The leader writes its checkpoint
//! before it responds, and a follower reports only the offset that it has on disk. Fetch responses may show
//! the new offset earlier. Leader epoch entries are kept for as long as their segment files exist.
//!
//! # Disk errors
//!
//! An IO error takes the log directory offline (`ReplicaManager::io_failed`). The broker logs this once and
//! reports it in a heartbeat, and the controller elects new leaders. An error in the metadata directory
//! terminates the process. Running out of file descriptors or memory is not a disk error
//! (`storage::is_shortage`): the log is unchanged, the broker logs how to fix the shortage, and clients
//! retry.
//!
//! # Hung disks
//!
//! The thread that holds a partition's lock may be blocked on a hung disk, so **a request must never wait for
//! that lock unconditionally**. Use `Partition::lock_unless_offline`, which gives up when the directory goes
//! offline, or `lock_unless_stalled`, which gives up when it stalls. If the last free worker thread is about
//! to write, it first passes its connections to another thread (`StallDetector::write_inside`).
//!
//! A directory is stalled once a thread has been blocked in it for one second. Produce requests then wait for
//! it, and Fetch responses omit its partitions. Other requests wait until the stall has lasted four seconds
//! (`HUNG_AFTER`), in case the disk is merely slow, and then fail (`Partition::lock_unless_hung`).
//!
//! Syncs normally run without the partition's lock. Truncation, the last step of compaction and a few segment
//! rolls must order their file changes while nobody else uses the log. So they sync under the lock, and announce that with `Locked::expect_syncs`.

pub(crate) mod acks;
pub(crate) mod awaited_commits;
pub(crate) mod dir_state;
pub(crate) mod followed_leader;
pub(crate) mod handover;
pub(crate) mod leader_contacts;
pub(crate) mod loss;
pub(crate) mod manager;
pub(crate) mod overtaking;
pub(crate) mod own_append;
pub(crate) mod partition;
pub(crate) mod quota;
pub(crate) mod recovery;
pub(crate) mod reserve;
pub(crate) mod rules;
pub(crate) mod stale_markers;
pub(crate) mod stall_detector;
pub(crate) mod stall_wait;
pub(crate) mod waiters;
