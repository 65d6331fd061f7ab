//! Producer ids. The controller grants them to the broker in blocks of a thousand (KIP-730).
//!
//! A controller that was restored from a backup would grant the same blocks a second time. A new producer
//! could then get the id of an old one, and a partition would acknowledge its first batch as a duplicate,
//! without storing it. Two measures prevent this. Both advance the controller's counter, so they protect all
//! brokers:
//!
//! - Each restore has its own range of ids ([`metadata::restore`]). A broker that knows about a restore
//!   accepts no block below that range.
//! - In case the broker was not notified of a restore, it requests blocks at startup until it gets one above
//!   the ids in its logs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use metadata::restore::Restore;
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::alter_partition_request::{PartitionData, TopicData};
use protocol::messages::{AllocateProducerIdsRequest, AlterPartitionRequest, BrokerId};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::cluster::controller_channel::{ControllerChannel, Origin, send};
use crate::cluster::lifecycle::Lifecycle;

/// The maximum number of producer ids to skip. The broker normally advances the controller's id counter past
/// every id in its logs. But an id that is more than this far ahead of the counter is ignored, because a
/// client has probably made it up.
const MAX_SKIPPED_IDS: i64 = 10_000_000;
/// The pause after a failed attempt to skip ids.
const SKIP_RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// The current block of ids, and the request for the next one.
#[derive(Default)]
struct Block {
    next: i64,
    end: i64,
    /// Cancelled when the request for the next block has completed.
    request_done: Option<CancellationToken>,
}

/// The producer ids of this broker.
pub(crate) struct ProducerIds {
    node_id: i32,
    lifecycle: Arc<Lifecycle>,
    controller: Arc<dyn ControllerChannel>,
    block: Mutex<Block>,
    restore: Option<Restore>,
    /// The blocks of producer ids that are in use in the logs found at startup. The set holds the last id of
    /// each such block.
    used: watch::Receiver<BTreeSet<i64>>,
}

impl ProducerIds {
    pub(crate) fn new(
        node_id: i32,
        lifecycle: Arc<Lifecycle>,
        controller: Arc<dyn ControllerChannel>,
        (restore, used): (Option<Restore>, watch::Receiver<BTreeSet<i64>>),
    ) -> Self {
        Self { node_id, lifecycle, controller, block: Mutex::default(), restore, used }
    }

    /// Returns a unique producer id. If the controller is unavailable, returns a retriable error.
    pub(crate) async fn next(self: &Arc<Self>) -> Result<i64, ErrorCode> {
        if let Some(id) = self.take() {
            return Ok(id);
        }

        // If this wait times out, the request for a block continues in the background. The client's retry can
        // then get an id from that block.
        let _ = timeout(self.lifecycle.request_wait(), self.request_block().cancelled()).await;
        self.take().ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
    }

    /// Advances the controller's id counter past the producer ids in this broker's logs, even if no producer
    /// requests an id from this broker. The counter is known to be at least `granted`. Runs until the future
    /// is dropped.
    ///
    /// The counter is advanced by allocating blocks and discarding them. The last block is discarded too,
    /// although it is above the ids in this broker's logs. Its ids may be in the logs of another broker,
    /// which has not advanced the counter past them yet.
    pub(crate) async fn skip_used(self: Arc<Self>, granted: i64) {
        let (mut used, mut counter) = (self.used.clone(), None);
        loop {
            // `counter` is the controller's next producer id. It is `None` until a block has been allocated,
            // so the first check uses the lower bound `granted` instead.
            let may_reuse_ids = match counter {
                None => {
                    self.restore.is_some() || self.used.borrow().last().is_some_and(|last| *last >= granted)
                }
                Some(next) => self.is_behind_logs(next),
            };

            // Allocate blocks until the controller's counter is past all used ids. Then wait, in case more
            // used ids are found in the logs.
            if may_reuse_ids {
                match self.allocate().await {
                    Some((_, end)) => counter = Some(end),
                    None => tokio::time::sleep(SKIP_RETRY_BACKOFF).await,
                }
            } else if used.changed().await.is_err() {
                return;
            }
        }
    }

    /// Whether the logs use ids at or above `id`, ignoring those that are more than `MAX_SKIPPED_IDS` ahead.
    fn is_behind_logs(&self, id: i64) -> bool {
        self.used.borrow().range(id..id.saturating_add(MAX_SKIPPED_IDS)).next().is_some()
    }

    fn take(&self) -> Option<i64> {
        let mut block = self.block.lock();
        let id = block.next;
        (id < block.end && !self.is_behind_logs(id)).then(|| {
            block.next += 1;
            id
        })
    }

    /// Requests a block from the controller, unless a request is already in progress.
    fn request_block(self: &Arc<Self>) -> CancellationToken {
        let mut block = self.block.lock();
        if let Some(request_done) =
            block.request_done.as_ref().filter(|request_done| !request_done.is_cancelled())
        {
            return request_done.clone();
        }

        // Allocate in a separate task, which outlives a caller that times out. Skip blocks whose ids may be
        // in use.
        let request_done = CancellationToken::new();
        block.request_done = Some(request_done.clone());
        let (ids, ended) = (self.clone(), request_done.clone().drop_guard());
        net::tasks::spawn(async move {
            while let Some((next, end)) = ids.allocate().await {
                let mut block = ids.block.lock();
                (block.next, block.end) = (next, end);
                if !ids.is_behind_logs(next) {
                    break;
                }
            }
            drop(ended);
        });
        request_done
    }

    /// Notifies the controller of a restore from a backup, so that it advances its id counter to the range of
    /// producer ids that belongs to this restore.
    ///
    /// The notification is an AlterPartition request that carries the restore's first leader epoch. It names
    /// no real partition, because this broker may have none. The response is ignored, because the next
    /// allocated block shows whether the counter has moved.
    async fn report(&self, restore: Restore) {
        let report =
            PartitionData::default().with_partition_epoch(-1).with_leader_epoch(restore.first_epoch());
        let request = AlterPartitionRequest::default()
            .with_broker_id(BrokerId(self.node_id))
            .with_broker_epoch(self.lifecycle.epoch())
            .with_topics(vec![TopicData::default().with_partitions(vec![report])]);
        let _ = send(&*self.controller, Origin::Broker, 3, &self.node_id.to_string(), &request).await;
    }

    /// Requests a block from the controller. Returns its first id and its exclusive end, or `None` after
    /// logging a failure.
    async fn allocate(&self) -> Option<(i64, i64)> {
        if let Some(restore) = self.restore {
            self.report(restore).await;
        }

        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(BrokerId(self.node_id))
            .with_broker_epoch(self.lifecycle.epoch());
        let client_id = self.node_id.to_string();
        let sent = send(&*self.controller, Origin::Broker, 0, &client_id, &request);

        match sent.await {
            Ok((response, _)) if response.error_code == 0 && response.producer_id_len > 0 => {
                // After a restore from a backup, reject a block below the restore's id range. The controller
                // may have granted the same block before the restore.
                let next = response.producer_id_start.0;
                if self.restore.is_some_and(|restore| next < restore.first_producer_id()) {
                    tracing::warn!(
                        "cannot get producer ids: the controller has not raised them since the restore"
                    );
                    return None;
                }
                Some((next, next + i64::from(response.producer_id_len)))
            }
            Ok((response, _)) => {
                tracing::warn!("cannot get producer ids: {}", ErrorCode(response.error_code).name());
                None
            }
            Err(e) => {
                tracing::warn!("cannot get producer ids: {e}");
                None
            }
        }
    }
}
