//! The replicas on this node: their logs, their roles and their log directories.
//!
//! # The path of one `acks=all` write
//!
//! ```text
//!   producer                  leader                         follower
//!      │── Produce ──────────▶│ 1. append                       │
//!      │                      │ 2. wake the waiting Fetch       │
//!      │                      │── Fetch response: records ─────▶│ 3. append
//!      │                      │◀─ Fetch: the next offset ───────│ 4. acknowledge
//!      │                      │ 5. advance the high watermark   │
//!      │◀─ 6. response ───────│                                 │
//! ```
//!
//! 1. **The leader appends.** In `api/produce.rs`, `handle` passes each batch to `Appending::produce`, and
//!    `Appending::append` validates it. `Appending::append_validated` locks the partition, checks the
//!    leadership and `min.insync.replicas` with `writable`, and calls `Partition::append_as_leader`. Under
//!    the same lock, `Partition::await_commit` adds the batch to the partition's `AckQueue`. `handle` then
//!    returns a future that waits in `PendingAck::completed`.
//! 2. **The leader sends the records.** A caught-up follower already has a Fetch request waiting in
//!    `Fetch::wait` (`api/fetch.rs`). Once the producer's connection has handled its buffered requests,
//!    `BrokerService::turn_ended` (`server.rs`) wakes that Fetch request, so several appends share one
//!    wake-up. The request reads up to the log end (`read_loaded`, `read_all` and `read_one` in
//!    `api/fetch/read.rs`, then `Partition::read`), and `Fetch::respond` writes the response.
//! 3. **The follower appends.** In `tasks/replica_fetcher/`, `Fetcher::fetched` passes each partition of the
//!    response to `response::take`. That calls `response::append`, which writes the batches unchanged with
//!    `Partition::append_as_follower`.
//! 4. **The follower acknowledges.** There is no separate message for this. `Fetcher::fetch` builds the next
//!    Fetch request, whose fetch offset is the follower's new log end offset and so acknowledges all earlier
//!    records.
//! 5. **The leader commits.** `serve` in `api/fetch.rs` reads the partitions of that request once before it
//!    waits. In this first read, `read_one` calls `record_follower_fetch` and so
//!    `Partition::follower_fetched`, which stores the fetch offset (`Leadership::fetched`) and calls
//!    `Partition::advance_high_watermark`. The new high watermark is the lowest log end offset among the ISR
//!    and the followers that are about to join it (`Leadership::compute_high_watermark`). Once it has passed
//!    the batch, `AckQueue::committed` completes the batch, and `Waiters::readable` wakes the consumers.
//! 6. **The leader responds.** When all batches of the request are complete, `PendingAck::completed` returns.
//!    `PartitionResult::complete` reads each batch's result, and `encode` writes the response. A batch that
//!    is still waiting at the request's timeout gets REQUEST_TIMED_OUT. If the broker loses the leadership
//!    first, `Partition::fail_acks` completes the batch with NOT_LEADER_OR_FOLLOWER.
//!
//! The follower learns the new high watermark from a later Fetch response
//! (`Partition::follow_high_watermark`).
//!
//! If the leader has no follower and no sync to wait for, `append_as_leader` advances the high watermark itself, and
//! `handle` responds at once. By default, the commit also waits for an fsync on each replica, and the
//! leader's sync takes over step 2 (`partition/syncing.rs`).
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
//! rolls sync under it, and announce that with `Locked::expect_syncs`.

pub(crate) mod acks;
pub(crate) mod awaited_commits;
pub(crate) mod dir_state;
pub(crate) mod followed_leader;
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
