//! Moves leaders and coordinators, and keeps replicas out of the ISR.
//!
//! To move a leader or shrink an ISR, the active controller writes an ordinary partition change record. The
//! order of the replicas is not changed.
//!
//! A replica that is *kept out* may not join the ISR, even if it has caught up. Invariant: a replica is
//! marked as kept out before the controller removes it from the ISR. Otherwise the leader could add it back
//! before the mark is set.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use std::time::Duration;

use broker::BrokerService;
use controller::event::{SteerPartitionRequest, SteerPartitionResponse};
use hyper::Method;
use metadata::MetadataImage;
use metadata::partition::PartitionRegistration;
use parking_lot::Mutex;
use protocol::ErrorCode;
use serde::{Deserialize, Deserializer, Serialize};
use tokio::sync::{OwnedMutexGuard, OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::Cluster;
use super::changes::Changes;
use super::route::Route;
use super::topics::PartitionInPath;
use super::topics::asking::topic_in;
use crate::problem::Problem;

/// The timeout for each step of a change.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// A topic id and a partition number.
type Key = (Uuid, i32);

/// A lock for each partition, which serializes the calls that change it. Without the lock, one call could keep a replica out of the ISR while another call waits for that replica to join.
#[derive(Default)]
pub(super) struct PartitionLocks(Mutex<HashMap<Key, Weak<tokio::sync::Mutex<()>>>>);

impl PartitionLocks {
    fn take(&self, key: Key) -> impl Future<Output = OwnedMutexGuard<()>> + use<> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(key, Arc::downgrade(&lock));
        lock.lock_owned()
    }
}

/// A lock for each topic. It prevents a rule from moving one of the topic's leaders while a control API call reads or writes the topic. A test cannot know when its rule fires, so the move must not make such a call fail.
#[derive(Default)]
pub(super) struct MoveLocks(Mutex<HashMap<Uuid, Weak<RwLock<()>>>>);

impl MoveLocks {
    /// Prevents rules from moving the leaders of these topics until the guards are dropped. Locking in sorted order prevents deadlocks.
    pub(super) async fn prevent(&self, topics: BTreeSet<Uuid>) -> Vec<OwnedRwLockReadGuard<()>> {
        self.remove_unused();
        let mut guards = Vec::new();
        for topic in topics {
            guards.push(self.of(topic).read_owned().await);
        }
        guards
    }

    async fn begin(&self, topic: Uuid) -> OwnedRwLockWriteGuard<()> {
        self.remove_unused();
        self.of(topic).write_owned().await
    }

    fn of(&self, topic: Uuid) -> Arc<RwLock<()>> {
        let mut locks = self.0.lock();
        let lock = locks.get(&topic).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(topic, Arc::downgrade(&lock));
        lock
    }

    fn remove_unused(&self) {
        self.0.lock().retain(|_, lock| lock.strong_count() > 0);
    }
}

/// The desired leader and ISR of a partition. Omitted fields are left unchanged.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PartitionWish {
    /// The new leader's node id. It must be in the ISR, unless `unclean` is set.
    pub leader: Option<i32>,
    /// Elects `leader` from outside the ISR, regardless of `unclean.leader.election.enable`. Records that the new leader does not have are lost.
    #[serde(default)]
    pub unclean: bool,
    /// Restricts the ISR to these nodes. `null` lets the other replicas rejoin.
    #[serde(default, deserialize_with = "given")]
    #[schema(value_type = Option<Vec<i32>>, min_items = 1)]
    pub isr: Option<Option<Vec<i32>>>,
}

/// Deserializes a field that is present, so that `null` can be distinguished from an absent field.
fn given<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<Vec<i32>>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// A partition's leader, replicas and ISR.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionRoles {
    /// The leader's node id.
    pub leader: i32,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The node ids of the replicas, with the preferred leader first.
    pub replicas: Vec<i32>,
    /// The node ids of the in-sync replicas.
    pub isr: Vec<i32>,
    /// The nodes that may not join the ISR.
    pub kept_out: Vec<i32>,
}

/// The coordinator of a group after a move.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CoordinatorMove {
    /// The coordinator's node id.
    pub coordinator: i32,
    /// The `__consumer_offsets` partition that stores the group.
    pub partition: i32,
    /// The other groups in that partition, which moved too. Empty if the node was already the coordinator.
    pub moved_along: Vec<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct GroupWish {
    /// The node that should be the coordinator.
    coordinator: i32,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct GroupPath {
    /// The id of the group. It need not exist yet.
    group: String,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::with_body(
            (Method::PUT, "/v1/topics/{topic}/partitions/{partition}"),
            "Move the leader, elect an unclean leader, or shrink the ISR",
            |cluster, path: PartitionInPath, change: PartitionWish| async move {
                cluster.set_partition(&path.topic, path.partition, change).await
            },
        ),
        Route::with_body(
            (Method::PUT, "/v1/groups/{group}"),
            "Move the coordinator of a group",
            |cluster, path: GroupPath, change: GroupWish| async move {
                cluster.set_coordinator(&path.group, change.coordinator).await
            },
        ),
    ]
}

impl Cluster {
    /// Moves the leadership to any other in-sync replica. Returns `None` if that is impossible.
    pub(super) async fn move_leader_on(&self, topic: &str, index: i32) -> Option<()> {
        let topic_id = self.image_now()?.topics.by_name(topic)?.id;
        let _moving = self.leader_moves.begin(topic_id).await;
        let image = self.image_now()?;
        let state = image.topics.by_name(topic)?.partition(index)?;
        let leader = Some(*state.isr.iter().find(|id| **id != state.leader)?);
        self.set_partition(topic, index, PartitionWish { leader, ..PartitionWish::default() })
            .await
            .ok()
            .map(drop)
    }

    /// Moves the leader of a partition, shrinks its ISR, or lets the other replicas rejoin. If the leader is not in the new ISR, the first replica in that ISR becomes the leader.
    ///
    /// Returns once every unfenced broker has applied the change and the leader is serving.
    pub async fn set_partition(
        &self,
        topic: &str,
        partition: i32,
        change: PartitionWish,
    ) -> Result<PartitionRoles, Problem> {
        // The first lookup only finds the key to lock. Read the state again once the partition is locked,
        // because the call that held the lock may have changed it.
        let (key, _) = self.find_partition(topic, partition).await?;
        let _partition_guard = self.partition_locks.take(key).await;
        let (key, state) = self.find_partition(topic, partition).await?;
        self.validate_change(key, &state, &change)?;

        let request = SteerPartitionRequest {
            topic_id: key.0,
            partition,
            leader: change.leader,
            isr: change.isr.clone().flatten(),
            is_unclean: false,
        };
        if let Some(leader) = change.leader.filter(|leader| change.unclean && *leader != state.leader) {
            self.elect_unclean(key, &state, leader).await?;
        }

        // Update which replicas are kept out. Also collect in `members` the replicas that must have joined
        // the ISR before the request goes to the controller. After an unclean election without `isr`, those
        // are the former ISR members that can follow the new leader.
        let (before, mut members) = (self.kept_out(key), request.isr.clone().unwrap_or_default());
        match &change.isr {
            None if change.unclean => {
                let can_rejoin = |id: &&i32| {
                    !before.contains(id) && change.leader.is_some_and(|leader| self.can_follow(**id, leader))
                };
                members.extend(state.isr.iter().filter(can_rejoin));
            }
            None => {}
            Some(None) => {
                self.keep_out(key, &[]);
                members.extend(state.replicas.iter().filter(|id| self.why_absent(**id).is_none()));
            }
            Some(Some(isr)) => {
                let others: Vec<i32> =
                    state.replicas.iter().copied().filter(|id| !isr.contains(id)).collect();
                self.keep_out(key, &others);
            }
        }
        members.extend(change.leader);

        // If the request to shrink the ISR fails, restore the previous set of kept-out replicas.
        let shrinks = request.isr.is_some();
        let decided = self.submit_to_controller(request, &members).await;
        if decided.is_err() && shrinks {
            self.keep_out(key, &before);
        }

        let mut state = decided?;
        self.wait_until_shown(key, &state).await?;
        self.changed.notify_waiters();

        // Return the latest state, which can be newer than the controller's response. While taking over, the
        // new leader may have had an unreachable replica removed from the ISR.
        let now = self.image_now().and_then(|image| image.topics.partition(key.0, key.1).cloned());
        if let Some(now) =
            now.filter(|now| now.leader == state.leader && now.partition_epoch > state.partition_epoch)
        {
            state = now;
        }
        state.isr.sort_unstable();
        let PartitionRegistration { leader, leader_epoch, replicas, isr, .. } = state;
        Ok(PartitionRoles { leader, leader_epoch, replicas, isr, kept_out: self.kept_out(key) })
    }

    /// Makes a replica from outside the ISR the leader, and waits until it accepts writes.
    ///
    /// All replicas are kept out of the ISR until then. This prevents the chosen replica from rejoining the ISR before its election. It also prevents that replica, once elected, from handing the leadership back to one that has more records.
    async fn elect_unclean(
        &self,
        key: Key,
        state: &PartitionRegistration,
        leader: i32,
    ) -> Result<(), Problem> {
        if state.isr.contains(&leader) {
            return Err(Problem::conflict(format!(
                "node {leader} is in the ISR, so its election would be clean. Exclude it with isr, and produce the records to lose first"
            )));
        }

        let mut kept_out = self.kept_out(key);
        self.keep_out(key, &state.replicas);
        let request = SteerPartitionRequest {
            topic_id: key.0,
            partition: key.1,
            leader: Some(leader),
            isr: None,
            is_unclean: true,
        };

        // Whether or not the election succeeds, restore the previous set of kept-out replicas afterwards. If
        // the new leader was elected, it is left out of that set.
        let serves =
            || self.brokers().any(|(slot, broker)| slot.id() == leader && broker.serves_all_it_leads());
        let election = async {
            let elected = self.submit_to_controller(request, &[]).await?;
            kept_out.retain(|id| *id != leader);
            self.wait_until_shown(key, &elected).await?;
            let served = self.wait_until(MOVE_TIMEOUT, serves).await.then_some(());
            served.ok_or_else(|| {
                timed_out(&format!("node {leader} does not accept writes"), "Clear its faults")
            })
        };
        let result = election.await;
        self.keep_out(key, &kept_out);
        result
    }

    fn can_follow(&self, node: i32, leader: i32) -> bool {
        self.links.are_up(node, leader) && self.slot(node).is_ok_and(|slot| self.is_unhindered(slot))
    }

    /// Makes a node the coordinator of a group, which need not exist yet. Returns once the node has loaded the group.
    pub async fn set_coordinator(&self, group: &str, node: i32) -> Result<CoordinatorMove, Problem> {
        self.slot(node).map_err(|problem| Problem::not_found("coordinator", problem.detail))?;
        self.check_present(node)?;
        self.controllers_image().await?;

        // Find the group's partition of `__consumer_offsets`. If the topic is missing, the first attempt
        // starts creating it.
        let found = self.retry(|| {
            let group = group.to_owned();
            let found = self.run_on_node(node, MOVE_TIMEOUT, |broker| async move {
                broker.partition_of_group(&group).await
            });
            async { found.await.ok()? }
        });
        let (topic, partition) = found.await.ok_or_else(|| {
            timed_out(
                "__consumer_offsets has not been created",
                "It needs offsets.topic.replication.factor running nodes",
            )
        })?;

        // The leader of that partition is the coordinator, so all other groups in the partition move too.
        let (_, before) = self.find_partition(topic, partition).await?;
        self.set_partition(
            topic,
            partition,
            PartitionWish { leader: Some(node), ..PartitionWish::default() },
        )
        .await?;

        let loaded = self.retry(|| {
            let group = group.to_owned();
            let other_groups = self.run_on_node(node, MOVE_TIMEOUT, |broker| async move {
                broker.groups_in_same_partition(&group)
            });
            async { other_groups.await.ok()? }
        });
        let other_groups = loaded.await.ok_or_else(|| {
            timed_out(&format!("node {node} has not loaded the group"), "Check the server log")
        })?;
        let moved_along = if before.leader == node { Vec::new() } else { other_groups };
        Ok(CoordinatorMove { coordinator: node, partition, moved_along })
    }

    /// Lets all replicas rejoin their ISRs.
    pub fn reset_leaders(&self) {
        self.slots.iter().for_each(|slot| slot.faults.kept_out.lock().clear());
    }

    /// Returns the committed metadata of the active controller, or `None` if no controller is active.
    pub(super) fn image_now(&self) -> Option<Arc<MetadataImage>> {
        Some(self.controller()?.running()?.controller.image())
    }

    /// Like [`Cluster::image_now`], but waits for a controller to be elected if none is active.
    async fn controllers_image(&self) -> Result<Arc<MetadataImage>, Problem> {
        if self.zookeeper.is_down() {
            return Err(Problem::conflict(
                "this operation needs a controller, but ZooKeeper is down. Bring ZooKeeper up first",
            ));
        }
        if !self.may_have_controller() || self.brokers().next().is_none() {
            return Err(Problem::conflict(
                "this operation needs an active controller, but too few controllers are running. Start their nodes first",
            ));
        }
        self.retry(|| async { self.image_now() }).await.ok_or_else(no_controller)
    }

    async fn find_partition(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<(Key, PartitionRegistration), Problem> {
        let known = topic_in(&*self.controllers_image().await?, topic)?;
        let state = known.partition(partition).ok_or_else(|| {
            let last = known.partitions.len().saturating_sub(1);
            Problem::not_found("partition", format!("{topic} only has partitions 0 to {last}"))
        })?;
        Ok(((known.id, partition), state.clone()))
    }

    /// Rejects a change that is invalid, or that cannot succeed however long the call waits.
    fn validate_change(
        &self,
        key: Key,
        state: &PartitionRegistration,
        change: &PartitionWish,
    ) -> Result<(), Problem> {
        let isr = change.isr.as_ref().and_then(Option::as_deref);
        if isr.is_some_and(<[i32]>::is_empty) {
            return Err(Problem::invalid(
                "isr",
                "isr must contain at least one node; use null to let all replicas rejoin",
            ));
        }
        if change.leader.zip(isr).is_some_and(|(leader, isr)| !isr.contains(&leader)) {
            return Err(Problem::invalid("leader", "the leader must be listed in isr"));
        }
        if change.unclean && change.leader.is_none() {
            return Err(Problem::invalid("unclean", "an unclean election needs a leader"));
        }

        let members = isr.unwrap_or_default();
        // This loop is quadratic, but a long list is harmless. Once it has passed as many ids as there are
        // nodes, the next id must be unknown or repeated, which ends the loop.
        for (at, id) in members.iter().enumerate() {
            if members[..at].contains(id) {
                return Err(Problem::invalid("isr", format!("node {id} is listed twice")));
            }
            self.check_replica("isr", state, *id)?;
        }

        // A clean election waits for the new leader to join the ISR. Reject it if that replica is kept out,
        // because the wait could only time out.
        let Some(leader) = change.leader else { return Ok(()) };
        self.check_replica("leader", state, leader)?;
        if !change.unclean
            && change.isr.is_none()
            && !state.isr.contains(&leader)
            && self.kept_out(key).contains(&leader)
        {
            let why = format!("node {leader} is kept out of the ISR, which is {:?}", state.isr);
            return Err(Problem::conflict(format!(
                "{why}. Let it rejoin with {{\"isr\":null}}, or add \"unclean\":true"
            )));
        }
        Ok(())
    }

    fn check_replica(&self, field: &str, state: &PartitionRegistration, id: i32) -> Result<(), Problem> {
        self.slot(id).map_err(|problem| Problem::not_found(field, problem.detail))?;
        if state.replicas.contains(&id) {
            return self.check_present(id);
        }
        let why = format!("node {id} has no replica of this partition, and so is not in the ISR");
        Err(Problem::conflict(format!("{why}. Choose from {:?}, or reassign the partition", state.replicas)))
    }

    fn check_present(&self, id: i32) -> Result<(), Problem> {
        self.why_absent(id)
            .map_or(Ok(()), |why| Err(Problem::conflict(format!("node {id} cannot be in the ISR: {why}"))))
    }

    /// Returns why a node cannot join an ISR and how to fix that, or `None` if it can.
    fn why_absent(&self, id: i32) -> Option<&'static str> {
        let Some(slot) = self.slot(id).ok().filter(|slot| slot.running().is_some()) else {
            return Some("it is not running. Start it first");
        };
        let stays_out = self.is_fenced(id) && !self.is_unhindered(slot);
        stays_out.then_some("the controller has fenced it. Clear its network and disk faults first")
    }

    fn is_fenced(&self, id: i32) -> bool {
        self.image_now().is_some_and(|image| !broker::is_in_metadata(&image, id))
    }

    fn kept_out(&self, key: Key) -> Vec<i32> {
        self.slots.first().and_then(|slot| slot.faults.kept_out.lock().get(&key).cloned()).unwrap_or_default()
    }

    /// Replaces the set of nodes that are kept out of a partition's ISR. Also removes the entries of deleted topics.
    fn keep_out(&self, key: Key, nodes: &[i32]) {
        let image = self.image_now();
        for slot in &self.slots {
            let mut all = slot.faults.kept_out.lock();
            all.insert(key, nodes.to_vec());
            let exists = |topic: Uuid| image.as_ref().is_none_or(|image| image.topics.by_id(topic).is_some());
            all.retain(|(topic, _), nodes| !nodes.is_empty() && exists(*topic));
        }
    }

    /// Waits until `members` are in the ISR, and then submits the request to the controller. Returns the partition's new state.
    async fn submit_to_controller(
        &self,
        request: SteerPartitionRequest,
        members: &[i32],
    ) -> Result<PartitionRegistration, Problem> {
        let key = (request.topic_id, request.partition);
        let missing = || {
            let image = self.image_now()?;
            // If the partition has been deleted, do not wait. The controller will reject the request.
            let isr = image.topics.partition(key.0, key.1).map_or(members, |state| &state.isr);
            Some(members.iter().copied().filter(|id| !isr.contains(id)).collect::<Vec<_>>())
        };
        let joined = self.retry(|| async {
            let missing = missing()?;
            for &node in &missing {
                // A replica joins the ISR by fetching, and its next fetch may be a second away, so trigger
                // one now.
                let follow = async move |broker: Arc<BrokerService>| broker.follow_at_once(key.0, key.1);
                let _ = self.run_on_node(node, MOVE_TIMEOUT, follow).await;
            }
            missing.is_empty().then_some(())
        });
        if joined.await.is_none() {
            let what = format!("the nodes {:?} are not in the ISR", missing().ok_or_else(no_controller)?);
            return Err(timed_out(
                &what,
                "They must be able to reach a running leader, and their disks must keep up",
            ));
        }

        // Retry if the controller changes while it handles the request.
        let decided = self.retry(|| async {
            let controller = self.controller()?.running()?.controller;
            let (response, _) = controller.submit(0, request.clone().into()).await;
            let decided = SteerPartitionResponse::try_from(response).ok()?.0;
            (!decided.as_ref().is_err_and(|error| error.code == ErrorCode::NOT_CONTROLLER)).then_some(decided)
        });
        let decided = decided.await.ok_or_else(no_controller)?;
        decided.map_err(|error| Problem::conflict(error.message.unwrap_or_default()))
    }

    /// Repeats an attempt after each change in the cluster, until it returns a result or [`MOVE_TIMEOUT`] has passed.
    async fn retry<T, F: Future<Output = Option<T>>>(&self, attempt: impl Fn() -> F) -> Option<T> {
        let mut changes = Changes::within(self, MOVE_TIMEOUT);
        let attempts = async move {
            loop {
                if let Some(result) = attempt().await {
                    return Some(result);
                }
                if !changes.next_or_unreported().await {
                    return None;
                }
            }
        };
        tokio::time::timeout(MOVE_TIMEOUT, attempts).await.ok()?
    }

    /// Waits until the brokers have applied this partition state or a later one, and the leader has finished taking over. Fenced brokers are skipped, because they may be disconnected and would then never receive the change.
    async fn wait_until_shown(&self, key: Key, expected: &PartitionRegistration) -> Result<(), Problem> {
        let is_old = |state: &PartitionRegistration| state.partition_epoch < expected.partition_epoch;
        let behind = || {
            let mut brokers = self.brokers().filter(|(slot, _)| !self.is_fenced(slot.id()));
            let found =
                brokers.find(|(_, broker)| broker.image().topics.partition(key.0, key.1).is_some_and(is_old));
            found.map(|(slot, _)| slot.id())
        };
        let shown = self.retry(|| async {
            if behind().is_some() {
                return None;
            }
            let check = async move |broker: Arc<BrokerService>| broker.is_taking_over(key.0, key.1);
            // Use no timeout here, so that an error always means that the leader is not running. `retry`
            // limits the wait.
            (self.run_on_node(expected.leader, Duration::MAX, check).await != Ok(true)).then_some(())
        });
        shown.await.ok_or_else(|| {
            let node = behind().unwrap_or(expected.leader);
            let what = format!("the controller has made the change, but node {node} has not applied it");
            timed_out(&what, "Clear any network and disk faults")
        })
    }
}

fn timed_out(what: &str, remedy: &str) -> Problem {
    Problem::conflict(format!("{what} after {MOVE_TIMEOUT:?}. {remedy}"))
}

fn no_controller() -> Problem {
    timed_out("no controller has responded", "A majority of the controllers, or ZooKeeper, must be available")
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn leader_move_blocks_only_control_api_calls_for_the_same_topic() {
        let locks = MoveLocks::default();
        let (written, moved) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let prevent = |topic: Uuid| locks.prevent(BTreeSet::from([topic])).now_or_never();
        let _writing = prevent(written).unwrap();
        assert!(locks.begin(written).now_or_never().is_none());

        let moving = locks.begin(moved).now_or_never().unwrap();
        assert!(prevent(written).is_some());
        assert!(prevent(moved).is_none());
        drop(moving);
        assert!(prevent(moved).is_some());
    }
}
