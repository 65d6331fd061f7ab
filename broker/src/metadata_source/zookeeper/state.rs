//! Builds a broker's metadata from control requests and znodes. The code is pure: each request produces a
//! delta.
//!
//! The image is used for responses to clients. The local replicas get their roles from LeaderAndIsr and
//! StopReplica instead, because UpdateMetadata can be ahead of those. At the end of a reassignment, for
//! example, UpdateMetadata omits a replica that is still in the ISR. If that replica were deleted and the
//! controller then died, the replica could be elected without its records.
//!
//! UpdateMetadata changes a replica only in two cases, which the other two requests do not cover:
//! - The partition has changed, but has the same leader and leader epoch. No LeaderAndIsr is sent for that.
//! - The partition was deleted or reassigned, and this broker has missed the StopReplica.
//!
//! Invariants:
//! - The first delta contains all configurations, and all brokers that the controller knows.
//! - The deltas are numbered from 0, and a delta's number is its metadata offset.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use metadata::MetadataDelta;
use metadata::image::{ConfigResource, MetadataImage, resource_type};
use metadata::local::{DroppedReplica, LocalChanges, LocalPartition};
use metadata::partition::{LeaderRecoveryState, NO_LEADER, PartitionRegistration};
use metadata::zookeeper::Znode;
use metadata::zookeeper::control_requests::{FULL, decode};
use metadata::zookeeper::znode::ConfigEntity;
use protocol::messages::{
    LeaderAndIsrPartitionError, LeaderAndIsrRequest, LeaderAndIsrResponse, LeaderAndIsrTopicError,
    StopReplicaPartitionError, StopReplicaRequest, StopReplicaResponse, UpdateMetadataRequest,
};
use protocol::records::Record;
use protocol::{ErrorCode, StrBytes};
use storage::TopicPartition;
use uuid::Uuid;

use super::Znodes;
use super::fencing::{Arrival, LogState, Sender, Stamp, ZkRole, check_name, check_role, check_stop};
use super::settings::SettingZnodes;

/// Looks up the state of a replica's log by topic id and partition.
pub(super) type Logs<'a> = &'a dyn Fn(Uuid, &TopicPartition) -> LogState;

/// The metadata of one broker, and the roles of its replicas.
pub(super) struct ZkState {
    me: i32,
    image: MetadataImage,
    /// The newest controller that has sent a request.
    controller: Sender,
    /// The roles of the local replicas.
    roles: HashMap<TopicPartition, LocalPartition>,
    /// The prefetched configurations of topics that are not in the image yet. Maps the path of a
    /// configuration znode to the znode, or to `None` if it does not exist.
    configs: HashMap<String, Option<Znode>>,
    settings: SettingZnodes,
    /// The zxid of the last write to this broker's own configuration.
    own_config_zxid: Option<i64>,
    has_observed: bool,
    /// Whether an UpdateMetadata has arrived. It may not list this broker, if the controller considered it
    /// dead.
    has_update_metadata: bool,
    has_begun: bool,
}

impl ZkState {
    pub(super) fn new(me: i32) -> Self {
        Self {
            me,
            image: MetadataImage::empty(),
            controller: Sender::default(),
            roles: HashMap::new(),
            configs: HashMap::new(),
            settings: SettingZnodes::default(),
            own_config_zxid: None,
            has_observed: false,
            has_update_metadata: false,
            has_begun: false,
        }
    }

    pub(super) fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Returns the image, or `None` if no znodes have been read yet.
    ///
    /// The ACLs in the image must take effect before the first UpdateMetadata, because the controller may
    /// need one of them to send that request. ACLs do not take effect at metadata offset -1, so until then
    /// the returned image has offset 0.
    pub(super) fn observed(&self) -> Option<MetadataImage> {
        let mut image = self.image.clone();
        image.provenance.last_offset = image.provenance.last_offset.max(0);
        self.has_observed.then_some(image)
    }

    /// The offset of the last delta; -1 before the first one.
    pub(super) fn offset(&self) -> i64 {
        self.image.provenance.last_offset
    }

    /// Records the controller epoch and the connection of a control request, or rejects the request as stale.
    pub(super) fn admit(&mut self, stamp: Stamp, arrival: Arrival) -> Result<(), ErrorCode> {
        self.controller = stamp.check(self.controller, arrival)?;
        Ok(())
    }

    /// Applies znodes that contain configurations, quotas, credentials or ACLs.
    pub(super) fn observe(&mut self, znodes: &[(String, Option<Znode>)]) -> Option<MetadataDelta> {
        self.has_observed = true;
        let mut delta = MetadataDelta::new(self.image.clone());
        for (path, znode) in znodes {
            self.settings.apply(&mut delta, path, znode.as_ref());
            if let Some(config) = self.configs.get_mut(path) {
                config.clone_from(znode);
            }
        }
        self.mark_own_config_if_written(znodes, &mut delta);
        self.publish(delta, LocalChanges::default())
    }

    /// The paths of the missing or unreadable znodes, which an operator must correct.
    pub(super) fn damaged_znodes(&self) -> Vec<String> {
        self.settings.damaged().cloned().collect()
    }

    /// Marks this broker's configuration as changed if its znode was written, even if no value has changed.
    /// Any such write must reload the keystores.
    fn mark_own_config_if_written(&mut self, znodes: &[(String, Option<Znode>)], delta: &mut MetadataDelta) {
        let own = ConfigResource::broker(self.me);
        let own_path = ConfigEntity::Resource(own.clone()).path();
        let Some((_, Some(znode))) = znodes.iter().find(|(path, _)| Some(path) == own_path.as_ref()) else {
            return;
        };

        if self.own_config_zxid.replace(znode.mzxid) != Some(znode.mzxid) {
            delta.changes.configs.insert(own);
        }
    }

    /// Returns the configuration paths of the resources that this broker can describe: known topics, itself,
    /// and the cluster defaults.
    pub(super) fn config_paths(&self, resources: impl Iterator<Item = ConfigResource>) -> Vec<String> {
        let me = self.me.to_string();
        let known = resources.filter(|resource| match resource.kind {
            resource_type::TOPIC => self.image.topics.by_name(&resource.name).is_some(),
            _ => resource.name.is_empty() || resource.name == me,
        });
        known.filter_map(|resource| ConfigEntity::Resource(resource).path()).collect()
    }

    /// Returns the configuration paths of the topics that are not in the image. Topics are compared by id,
    /// because a topic may be recreated under the same name.
    pub(super) fn unread_configs<'a>(&self, topics: impl Iterator<Item = (&'a str, Uuid)>) -> Vec<String> {
        // Skip invalid names here. They are rejected when the request is applied.
        let new = topics
            .filter(|(topic, id)| self.image.topics.by_id(*id).is_none() && check_name(topic, 0).is_ok());
        new.filter_map(|(topic, _)| config_path(topic)).collect()
    }

    /// Stores prefetched topic configurations until a control request creates the topics.
    /// [`ZkState::observe`] keeps them current.
    pub(super) fn store_prefetched_configs(&mut self, znodes: Znodes) {
        self.configs = znodes.into_iter().collect();
    }

    /// Applies UpdateMetadata to the image.
    pub(super) fn update_metadata(&mut self, request: &UpdateMetadataRequest) -> Option<MetadataDelta> {
        self.has_update_metadata = true;
        let mut delta = self.replay(&decode::update_metadata(&self.image, self.me, request));
        mark_vanished_topics(&mut delta, request);

        // Pass on to the local replicas only the changes that no LeaderAndIsr or StopReplica will deliver.
        // These are changes that keep the leader epoch, and removals whose StopReplica this broker has
        // missed.
        let changed = delta.local_changes(self.me);
        let mut local = self.within_epochs(changed.leads.into_iter().chain(changed.follows));
        if request.request_type == FULL {
            self.release_moved(delta.after(), &mut local);
        }
        for dropped in &changed.deletes {
            self.stop_if_replaced(dropped, delta.after(), &mut local);
        }
        self.publish(delta, local)
    }

    /// Removes the roles of local replicas that were reassigned to other brokers without a StopReplica
    /// reaching this broker. That request can be lost in a controller failover, or when this broker registers
    /// again.
    ///
    /// `image` comes from a full UpdateMetadata, which is safe to act on because it is never ahead of
    /// ZooKeeper. The logs are not deleted, because ZooKeeper may have been restored from a backup. Their
    /// directories are renamed as strays instead, so that an administrator can recover them.
    fn release_moved(&mut self, image: &MetadataImage, local: &mut LocalChanges) {
        self.roles.retain(|_, role| {
            let now =
                image.topics.by_id(role.topic_id).and_then(|topic| topic.partitions.get(&role.partition));
            let moved = now
                .filter(|now| !now.replicas.contains(&self.me) && now.leader_epoch > role.state.leader_epoch);
            local.follows.extend(moved.map(|now| LocalPartition { state: Arc::clone(now), ..role.clone() }));
            moved.is_none()
        });
    }

    /// Stops a replica whose partition was deleted or reassigned. A broker gets no StopReplica for changes
    /// that were made while it was not registered. Without this check, a leader would keep its role forever.
    fn stop_if_replaced(
        &mut self,
        dropped: &DroppedReplica,
        image: &MetadataImage,
        local: &mut LocalChanges,
    ) {
        let replica = TopicPartition::new(&dropped.topic, dropped.partition);
        let Some(known) = self.current_role(&replica).filter(|known| known.topic_id == dropped.topic_id)
        else {
            return;
        };

        let now = image.topics.by_id(dropped.topic_id).and_then(|topic| topic.partition(dropped.partition));
        match now {
            None => self.reset(replica, local),
            Some(now) if now.leader_epoch > known.leader_epoch => self.stop(replica, local),
            Some(_) => {}
        }
    }

    /// Clears the replica's leader and epochs, as after a restart. If the topic's znodes are later corrected
    /// or restored, their epochs may be equal to or lower than the previous ones, and must still be accepted.
    fn reset(&mut self, replica: TopicPartition, local: &mut LocalChanges) {
        if let Some(mut role) = self.roles.get(&replica).cloned() {
            let state = Arc::make_mut(&mut role.state);
            (state.leader, state.leader_epoch, state.partition_epoch) = (NO_LEADER, -1, -1);
            self.set_role(replica, role, local);
        }
    }

    /// Clears the replica's leader. The replica stays stopped until it gets a role with a higher leader
    /// epoch.
    fn stop(&mut self, replica: TopicPartition, local: &mut LocalChanges) {
        if let Some(mut role) = self.roles.get(&replica).cloned() {
            Arc::make_mut(&mut role.state).leader = NO_LEADER;
            self.set_role(replica, role, local);
        }
    }

    /// Forgets the stopped replicas of a deleted topic if this request has a new topic with the same name.
    /// Otherwise the new topic's roles would be rejected with INCONSISTENT_TOPIC_ID.
    fn forget_predecessors(&mut self, request: &LeaderAndIsrRequest) {
        let topics: HashMap<&str, _> =
            request.topic_states.iter().map(|topic| (&*topic.topic_name, topic)).collect();
        self.roles.retain(|_, role| {
            role.state.leader != NO_LEADER
                || self.image.topics.by_id(role.topic_id).is_some()
                || topics
                    .get(&*role.topic)
                    .is_none_or(|topic| topic.topic_id.is_nil() || topic.topic_id == role.topic_id)
        });
    }

    /// Applies the new roles of local replicas. The response has an error for each rejected role.
    pub(super) fn leader_and_isr(
        &mut self,
        request: &LeaderAndIsrRequest,
        logs: Logs<'_>,
    ) -> (Option<MetadataDelta>, LeaderAndIsrResponse) {
        let (mut response, mut local) = (LeaderAndIsrResponse::default(), LocalChanges::default());
        self.forget_predecessors(request);

        // Check each partition separately, so that one stale entry does not affect the others.
        for topic in &request.topic_states {
            let topic_id = topic.topic_id;
            let mut partition_errors = Vec::new();
            for state in &topic.partition_states {
                let partition = state.partition_index;
                let replica = TopicPartition::new(&topic.topic_name, partition);
                let checked = check_name(&topic.topic_name, partition).and_then(|()| {
                    check_role(
                        self.me,
                        self.current_role(&replica),
                        logs(topic_id, &replica),
                        topic_id,
                        state,
                    )
                });
                partition_errors.push(LeaderAndIsrPartitionError {
                    partition_index: partition,
                    error_code: checked.err().unwrap_or(ErrorCode::NONE).code(),
                    ..LeaderAndIsrPartitionError::default()
                });

                if checked.is_ok() {
                    // Skip leader recovery, even after an unclean election. Its purpose is to hand the
                    // leadership to a replica with more records, and a leader cannot do that in ZooKeeper
                    // mode.
                    let leader_recovery_state = LeaderRecoveryState::Recovered;
                    let state = PartitionRegistration { leader_recovery_state, ..decode::role(state) };
                    let topic = StrBytes::from_string(topic.topic_name.clone());
                    let role = LocalPartition {
                        topic,
                        topic_id,
                        partition,
                        state: Arc::new(state),
                        before: None,
                        is_created: false,
                    };
                    self.set_role(replica, role, &mut local);
                }
            }
            response.topics.push(LeaderAndIsrTopicError { topic_id, partition_errors });
        }

        // Apply the configuration of topics that are not in the image yet: this request creates their logs.
        let mut delta = self.replay(&[]);
        for topic in &request.topic_states {
            if self.image.topics.by_id(topic.topic_id).is_none() && check_name(&topic.topic_name, 0).is_ok() {
                self.apply_prefetched_config(&mut delta, &topic.topic_name);
            }
        }
        (self.publish(delta, local), response)
    }

    /// Applies the configuration of a new topic, which was prefetched before the request
    /// ([`ZkState::store_prefetched_configs`]).
    fn apply_prefetched_config(&mut self, delta: &mut MetadataDelta, topic: &str) {
        let Some(path) = config_path(topic) else { return };
        let znode = self.configs.get(&path).and_then(Option::as_ref);
        self.settings.apply_config(delta, &ConfigResource::topic(topic), &path, znode);
    }

    /// Stops or deletes local replicas. The response has an error for each replica for which the request is
    /// rejected.
    pub(super) fn stop_replica(
        &mut self,
        request: &StopReplicaRequest,
        logs: Logs<'_>,
    ) -> (Option<MetadataDelta>, StopReplicaResponse) {
        let (mut response, mut local) = (StopReplicaResponse::default(), LocalChanges::default());
        for topic in &request.topic_states {
            for state in &topic.partition_states {
                let partition = state.partition_index;
                let replica = TopicPartition::new(&topic.topic_name, partition);

                // StopReplica has no topic ids, so use the id from the replica's current role, if it has one.
                let known = self.current_role(&replica);
                let topic_id = known.map_or(Uuid::nil(), |known| known.topic_id);
                let checked = check_name(&topic.topic_name, partition)
                    .and_then(|()| check_stop(known, logs(topic_id, &replica), state));
                response.partition_errors.push(StopReplicaPartitionError {
                    topic_name: topic.topic_name.clone(),
                    partition_index: partition,
                    error_code: checked.err().unwrap_or(ErrorCode::NONE).code(),
                });
                if checked.is_err() {
                    continue;
                }

                if state.delete_partition {
                    self.roles.remove(&replica);
                    let topic = StrBytes::from_string(topic.topic_name.clone());
                    local.deletes.push(DroppedReplica { topic, topic_id, partition });
                } else {
                    self.stop(replica, &mut local);
                }
            }
        }

        let delta = self.replay(&[]);
        (self.publish(delta, local), response)
    }

    /// The roles of all local replicas.
    pub(super) fn roles(&self) -> LocalChanges {
        let mut local = LocalChanges::default();
        self.roles.values().for_each(|role| self.add(role, &mut local));
        local
    }

    fn current_role(&self, replica: &TopicPartition) -> Option<ZkRole> {
        let role = self.roles.get(replica)?;
        Some(ZkRole { topic_id: role.topic_id, leader_epoch: role.state.leader_epoch })
    }

    fn set_role(&mut self, replica: TopicPartition, role: LocalPartition, local: &mut LocalChanges) {
        self.add(&role, local);
        self.roles.insert(replica, role);
    }

    fn add(&self, role: &LocalPartition, local: &mut LocalChanges) {
        let roles = if role.state.leader == self.me { &mut local.leads } else { &mut local.follows };
        roles.push(role.clone());
    }

    /// Applies the partition changes that keep the same leader and leader epoch. The controller sends no
    /// LeaderAndIsr for such changes.
    fn within_epochs(&mut self, changed: impl Iterator<Item = LocalPartition>) -> LocalChanges {
        let mut local = LocalChanges::default();
        for mut new in changed {
            let replica = TopicPartition::new(&new.topic, new.partition);
            let Some(old) = self.roles.get(&replica) else { continue };
            let of = |role: &LocalPartition| (role.topic_id, role.state.leader, role.state.leader_epoch);
            if of(old) == of(&new) {
                // Keep the replicas that a reassignment is adding and removing from the old role, because
                // only LeaderAndIsr carries these lists.
                let state = Arc::make_mut(&mut new.state);
                state.directories = Vec::new();
                state.adding_replicas.clone_from(&old.state.adding_replicas);
                state.removing_replicas.clone_from(&old.state.removing_replicas);
                self.set_role(replica, new, &mut local);
            }
        }
        local
    }

    /// Returns the delta that results from applying the records to the current image. Invalid records are
    /// logged and skipped.
    fn replay(&mut self, records: &[Record]) -> MetadataDelta {
        let mut delta = MetadataDelta::new(self.image.clone());
        let mut records = records.iter();
        while let Err(error) = delta.replay_all(&mut records) {
            tracing::error!("ignoring a metadata change: {error}");
        }

        let created = delta.changes.topics_created.iter().filter_map(|id| delta.after().topics.by_id(*id));
        for name in Vec::from_iter(created.map(|topic| topic.name.clone())) {
            self.apply_prefetched_config(&mut delta, &name);
        }
        delta
    }

    /// Applies a delta, and returns it if it changes anything. Returns `None` until both the znodes and an
    /// UpdateMetadata have arrived. The first delta that is returned contains the whole image.
    fn publish(&mut self, mut delta: MetadataDelta, local: LocalChanges) -> Option<MetadataDelta> {
        if !self.has_begun {
            self.image = delta.after().clone();
            self.has_begun = self.has_observed && self.has_update_metadata;
            if !self.has_begun {
                return None;
            }
            delta = MetadataDelta::between(MetadataImage::empty(), self.image.clone());
        } else if delta.is_empty() && local == LocalChanges::default() {
            return None;
        }

        delta.set_local_changes(local);
        delta.set_provenance(self.offset() + 1, self.controller.epoch, -1);
        self.image = delta.after().clone();
        Some(delta)
    }
}

fn config_path(topic: &str) -> Option<String> {
    ConfigEntity::Resource(ConfigResource::topic(topic)).path()
}

/// Marks a topic as vanished if `request` omits it or lists it with another id, but does not announce its
/// deletion. A vanished topic keeps its records and committed offsets.
fn mark_vanished_topics(delta: &mut MetadataDelta, request: &UpdateMetadataRequest) {
    let deleted = request.topic_states.iter().filter(|topic| decode::is_deletion(topic));
    let deleted: BTreeSet<&str> = deleted.map(|topic| topic.topic_name.as_str()).collect();
    deleted.iter().for_each(|name| delta.set_vanished(name, false));

    let gone = Vec::from_iter(delta.changes.topics_deleted.values().map(|topic| topic.0.name.to_string()));
    for name in gone.iter().filter(|name| !deleted.contains(name.as_str())) {
        tracing::warn!(
            "Topic {name} has vanished from the metadata, but this broker was not told to delete it. Its records and \
             committed offsets are kept. If the topic should exist, check the znode /brokers/topics/{name}"
        );
        delta.set_vanished(name, true);
    }
}

#[cfg(test)]
mod tests {
    use metadata::zookeeper::znode::ConfigZnode;
    use protocol::messages::{
        LeaderAndIsrPartitionState, LeaderAndIsrTopicState, StopReplicaPartitionState, StopReplicaTopicState,
        UpdateMetadataBroker, UpdateMetadataPartitionState, UpdateMetadataTopicState,
    };

    use super::*;

    const TOPIC_ID: Uuid = Uuid::from_u128(7);

    /// Broker 1 lives, and a partition has this leader in this epoch and these replicas.
    fn shown(leader: i32, epoch: (i32, i32), replicas: &[i32]) -> UpdateMetadataRequest {
        let state = UpdateMetadataPartitionState {
            leader,
            leader_epoch: epoch.0,
            zk_version: epoch.1,
            isr: vec![1],
            replicas: replicas.to_vec(),
            ..UpdateMetadataPartitionState::default()
        };
        let topic = UpdateMetadataTopicState {
            topic_name: "t".into(),
            topic_id: TOPIC_ID,
            partition_states: vec![state],
        };
        UpdateMetadataRequest {
            topic_states: vec![topic],
            live_brokers: vec![UpdateMetadataBroker { id: 1, ..UpdateMetadataBroker::default() }],
            ..UpdateMetadataRequest::default()
        }
    }

    fn role(leader: i32, epoch: (i32, i32)) -> LeaderAndIsrRequest {
        let state = LeaderAndIsrPartitionState {
            leader,
            leader_epoch: epoch.0,
            partition_epoch: epoch.1,
            isr: vec![1],
            replicas: vec![1, 2],
            leader_recovery_state: 1,
            ..LeaderAndIsrPartitionState::default()
        };
        let topic = LeaderAndIsrTopicState {
            topic_name: "t".into(),
            topic_id: TOPIC_ID,
            partition_states: vec![state],
        };
        LeaderAndIsrRequest { topic_states: vec![topic], ..LeaderAndIsrRequest::default() }
    }

    fn stop(leader_epoch: i32, delete_partition: bool) -> StopReplicaRequest {
        let state = StopReplicaPartitionState { partition_index: 0, leader_epoch, delete_partition };
        let topic = StopReplicaTopicState { topic_name: "t".into(), partition_states: vec![state] };
        StopReplicaRequest { topic_states: vec![topic], ..StopReplicaRequest::default() }
    }

    fn usable(_: Uuid, _: &TopicPartition) -> LogState {
        LogState::Usable
    }

    /// The leader epoch and the partition epoch of the roles in a delta, first as a leader, then as a
    /// follower.
    fn epochs(delta: Option<MetadataDelta>) -> [Vec<(i32, i32)>; 2] {
        let local = delta.map(|delta| delta.local_changes(1)).unwrap_or_default();
        let of = |roles: Vec<LocalPartition>| {
            roles.iter().map(|role| (role.state.leader_epoch, role.state.partition_epoch)).collect()
        };
        assert!(local.deletes.is_empty());
        [of(local.leads), of(local.follows)]
    }

    /// The configs must have been read from ZooKeeper too. The two can happen in either order.
    #[test]
    fn metadata_is_not_published_until_the_broker_is_listed_as_live() {
        for observed_first in [true, false] {
            let mut broker = ZkState::new(1);
            let elsewhere = UpdateMetadataRequest { live_brokers: Vec::new(), ..shown(1, (0, 0), &[1]) };
            assert!(broker.update_metadata(&elsewhere).is_none());
            let first = match observed_first {
                true => broker.observe(&[]).or(broker.update_metadata(&shown(1, (0, 0), &[1]))),
                false => broker.update_metadata(&shown(1, (0, 0), &[1])).or(broker.observe(&[])),
            };
            let first = first.unwrap();
            assert_eq!(
                (first.before().provenance.last_offset, first.after().provenance.last_offset),
                (-1, 0)
            );
            assert!(first.after().topics.by_id(TOPIC_ID).is_some());
            assert_eq!(epochs(Some(first)), [vec![], vec![]], "the replica has no role yet");
            assert!(broker.update_metadata(&shown(1, (0, 0), &[1])).is_none(), "nothing is new");
        }
    }

    #[test]
    fn acls_take_effect_before_the_first_control_request() {
        let mut broker = ZkState::new(1);
        assert!(broker.observed().is_none());
        let entry = r#"{"version":1,"acls":[{"principal":"User:b","permissionType":"Allow","operation":"ClusterAction","host":"*"}]}"#;
        let znode = Znode { data: entry.as_bytes().to_vec().into(), ..Znode::default() };
        assert!(broker.observe(&[("/kafka-acl/Cluster/kafka-cluster".to_owned(), Some(znode))]).is_none());
        let observed = broker.observed().unwrap();
        assert_eq!((observed.acls.len(), observed.provenance.last_offset), (1, 0));
        assert_eq!(broker.offset(), -1, "the first delta is still to come");
    }

    #[test]
    fn local_replica_applies_update_metadata_only_for_its_current_leader_epoch() {
        let mut broker = ZkState::new(1);
        broker.observe(&[]);
        broker.update_metadata(&shown(1, (3, 5), &[1, 2]));
        let (given, _) = broker.leader_and_isr(&role(1, (3, 5)), &usable);
        assert_eq!(given.as_ref().unwrap().local_changes(1).leads[0].state.leader_recovery_state.code(), 0);
        assert_eq!(epochs(given), [vec![(3, 5)], vec![]]);
        assert_eq!(epochs(broker.update_metadata(&shown(1, (3, 6), &[1, 2, 3]))), [vec![(3, 6)], vec![]]);
        assert_eq!(epochs(broker.update_metadata(&shown(2, (4, 7), &[1, 2]))), [vec![], vec![]]);
        let left_out = broker.update_metadata(&shown(2, (4, 8), &[2])).unwrap().local_changes(1);
        assert!(left_out.deletes.is_empty(), "its records stay");
        assert_eq!(left_out.follows[0].state.leader, NO_LEADER, "it does not lead any more");
    }

    #[test]
    fn a_log_is_created_with_the_configuration_of_its_topic() {
        let mut broker = ZkState::new(1);
        broker.observe(&[]);
        broker.update_metadata(&UpdateMetadataRequest { topic_states: Vec::new(), ..shown(1, (0, 0), &[1]) });
        let unread = |broker: &ZkState, id| broker.unread_configs([("t", id)].into_iter());
        let config = |value: &str| {
            let data = ConfigZnode(vec![("retention.ms".to_owned(), value.to_owned())]).encode();
            vec![("/config/topics/t".to_owned(), Some(Znode { data, ..Znode::default() }))]
        };
        let retention = |delta: Option<MetadataDelta>| {
            let delta = delta.unwrap();
            delta.after().configs.of(&ConfigResource::topic("t"))["retention.ms"].clone()
        };
        assert_eq!(unread(&broker, TOPIC_ID), ["/config/topics/t"]);
        broker.store_prefetched_configs(config("5"));
        assert_eq!(retention(broker.leader_and_isr(&role(1, (0, 0)), &usable).0), "5");
        broker.observe(&config("6"));
        assert_eq!(
            retention(broker.update_metadata(&shown(1, (0, 0), &[1, 2]))),
            "6",
            "it has changed since"
        );
        assert!(unread(&broker, TOPIC_ID).is_empty());
        assert_eq!(unread(&broker, Uuid::from_u128(8)).len(), 1, "its successor has another configuration");
    }

    #[test]
    fn stopped_replica_has_no_leader_until_the_next_leader_and_isr() {
        let mut broker = ZkState::new(1);
        broker.observe(&[]);
        broker.update_metadata(&shown(2, (3, 5), &[1, 2]));
        broker.leader_and_isr(&role(2, (3, 5)), &usable);
        let (stopped, _) = broker.stop_replica(&stop(3, false), &usable);
        assert_eq!(stopped.unwrap().local_changes(1).follows[0].state.leader, NO_LEADER);
        assert_eq!(epochs(broker.update_metadata(&shown(2, (3, 6), &[1, 2]))), [vec![], vec![]]);
        assert_eq!(epochs(broker.leader_and_isr(&role(2, (4, 7)), &usable).0), [vec![], vec![(4, 7)]]);
        let (deleted, _) = broker.stop_replica(&stop(-2, true), &usable);
        assert_eq!(deleted.unwrap().local_changes(1).deletes[0].topic_id, TOPIC_ID);
        assert_eq!(broker.roles(), LocalChanges::default());
    }

    #[test]
    fn only_a_full_and_newer_update_releases_a_replica_that_has_moved_away() {
        for (request_type, leader_epoch, is_released) in [(FULL, 4, true), (FULL, 3, false), (0, 4, false)] {
            let mut broker = ZkState::new(1);
            broker.observe(&[]);
            broker.update_metadata(&shown(1, (3, 5), &[1, 2]));
            broker.leader_and_isr(&role(1, (3, 5)), &usable);

            let moved = UpdateMetadataRequest { request_type, ..shown(2, (leader_epoch, 6), &[2]) };
            let local = broker.update_metadata(&moved).unwrap().local_changes(1);
            assert_eq!(local.follows.iter().any(|role| role.state.replicas == [2]), is_released);
            assert!(local.deletes.is_empty());
        }
    }
}
