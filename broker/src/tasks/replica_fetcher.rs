//! The replica fetchers, which copy the leaders' logs to the followers on this node.
//!
//! ```text
//!   applier ── FollowRequest ──▶ run ──┬──▶ Fetcher of leader 2: one connection, one fetch session
//!                                      └──▶ Fetcher of leader 3
//! ```
//!
//! There is one fetcher for each leading broker and log directory, so a hung disk does not delay the others.
//! Each is a task on the data runtime, and appends the records unchanged. Another task for each leader keeps
//! the [`high_watermarks`] current for the consumers that read from this node.
//!
//! Source: Kafka's `ReplicaFetcherManager`, `AbstractFetcherThread`; KIP-227, KIP-595 (truncation on fetch).

mod catch_up;
mod fetcher;
mod high_watermarks;
mod oversized;
mod response;
mod session;
mod task;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use net::tasks::Tasks;
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::context::Context;
use crate::replica::followed_leader::FollowRequest;
use fetcher::Input;
pub use high_watermarks::HIGH_WATERMARK_CLIENT;

/// A partition in a fetcher: the topic id and the partition number.
type Key = (Uuid, i32);

/// The identity of a fetcher: the leading broker and the log directory.
type FetcherId = (i32, usize);

/// Passes each [`FollowRequest`], which names the leader that a replica must follow, to the fetcher for that
/// leader. Starts fetchers as needed, and runs until cancelled.
pub(crate) async fn run(
    ctx: Arc<Context>,
    mut commands: mpsc::UnboundedReceiver<FollowRequest>,
    tasks: Tasks,
) {
    let cancelled = tasks.cancelled();
    let mut fetchers: HashMap<FetcherId, mpsc::UnboundedSender<Input>> = HashMap::new();
    let mut leaders: HashMap<Key, FetcherId> = HashMap::new();
    let mut known_leaders: HashSet<i32> = HashSet::new();
    loop {
        let command = tokio::select! {
            () = cancelled.cancelled() => return,
            Some(command) = commands.recv() => command,
        };

        let key = (command.partition.topic_id, command.partition.name.partition);
        let log_dir = command.partition.log_dir();
        let next = command.leader.map(|(leader, _)| (leader, log_dir));

        // If the partition moves to another fetcher or stops following, remove it from its previous fetcher.
        if let Some(old) = leaders.remove(&key).filter(|old| Some(*old) != next)
            && let Some(fetcher) = fetchers.get(&old)
        {
            // A send fails only at shutdown, when the fetcher has stopped.
            let _ = fetcher.send(Input::Remove(key));
        }

        if let Some((leader, leader_epoch)) = command.leader {
            if known_leaders.insert(leader) {
                let high_watermarks = high_watermarks::run(ctx.clone(), leader);
                tasks.spawn(tasks.cancelled().run_until_cancelled_owned(high_watermarks));
            }

            leaders.insert(key, (leader, log_dir));
            let fetcher = fetchers.entry((leader, log_dir)).or_insert_with(|| {
                let (sender, receiver) = mpsc::unbounded_channel();
                tasks.spawn(tasks.cancelled().run_until_cancelled_owned(task::run(
                    ctx.clone(),
                    leader,
                    receiver,
                )));
                sender
            });
            let _ = fetcher.send(Input::Follow { partition: command.partition, leader_epoch });
        }
    }
}
