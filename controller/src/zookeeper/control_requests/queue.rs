//! The queue of control requests for one broker, which are sent one at a time. This module does no IO.
//!
//! Invariants:
//!
//! - A request is retried until the broker responds. Only then is the next one sent, so the broker sees
//!   changes in order.
//! - A rejected LeaderAndIsr request is never retried unchanged. An Apache Kafka broker can fail halfway
//!   through the request, for example when its ZooKeeper session expires. By then it has recorded the leader
//!   epochs, so it would ignore every retry. Instead, the controller bumps the leader epochs and sends the
//!   partitions again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use metadata::directory::LOST;
use metadata::image::TopicImage;
use metadata::zookeeper::control_requests::plan::{
    ControlRequest, Sender, delete_replicas, everything, plan, plan_as_full_update,
};
use metadata::{MetadataDelta, MetadataImage};
use protocol::ErrorCode;
use protocol::messages::{
    BrokerHeartbeatRequest, BrokerId, LeaderAndIsrResponse, StopReplicaResponse, UpdateMetadataResponse,
};

use crate::event::Event;
use crate::store::zookeeper::deletions::Deletions;

/// The backoff after a broker first rejects LeaderAndIsr. It doubles with each rejection, up to
/// [`MAX_DOUBLINGS`] times.
const RESEND_BACKOFF: Duration = Duration::from_millis(100);
const MAX_DOUBLINGS: u32 = 9;

/// The response of a broker to a control request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ControlResponse {
    /// The response to an UpdateMetadata request.
    UpdateMetadata(UpdateMetadataResponse),
    /// The response to a LeaderAndIsr request.
    LeaderAndIsr(LeaderAndIsrResponse),
    /// The response to a StopReplica request.
    StopReplica(StopReplicaResponse),
}

impl ControlResponse {
    /// Whether the broker has applied the request.
    pub(crate) fn is_accepted(&self) -> bool {
        self.error() == ErrorCode::NONE
    }

    /// The top-level error.
    fn error(&self) -> ErrorCode {
        ErrorCode(match self {
            Self::UpdateMetadata(response) => response.error_code,
            Self::LeaderAndIsr(response) => response.error_code,
            Self::StopReplica(response) => response.error_code,
        })
    }
}

/// The broker has reported a stale controller epoch or a stale broker epoch, so this queue must not send any
/// more requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replaced;

/// The ids and epochs of the controller that sends control requests, and of the broker that receives them.
#[derive(Clone, Debug)]
pub(crate) struct ControlRoute {
    /// The id of the controller.
    pub(crate) controller_id: i32,
    /// The controller epoch.
    pub(crate) controller_epoch: i32,
    /// The name of the inter-broker listener.
    pub(crate) listener: String,
    /// The id of the broker.
    pub(crate) broker: i32,
    /// The broker epoch of the receiving broker.
    pub(crate) broker_epoch: i64,
}

impl ControlRoute {
    fn sender(&self) -> Sender<'_> {
        Sender {
            controller_id: self.controller_id,
            controller_epoch: self.controller_epoch,
            listener: &self.listener,
        }
    }
}

/// The control requests that one broker has not acknowledged yet.
pub(crate) struct ControlQueue {
    route: ControlRoute,
    deletions: Deletions,
    /// The image that the queued requests were built from.
    image: MetadataImage,
    requests: VecDeque<Arc<ControlRequest>>,
    /// The state of the StopReplica request for deleted topics. That request is sent last, and is built only
    /// after the broker has acknowledged all other requests.
    deletes: Deletes,
    /// The offset up to which the broker has applied the metadata.
    applied_offset: i64,
    /// How many LeaderAndIsr requests in a row the broker has rejected.
    rejections: u32,
}

/// The state of the StopReplica request for deleted topics.
enum Deletes {
    /// No StopReplica request for deleted topics is pending.
    No,
    /// The StopReplica request will be built once the broker has acknowledged the other requests.
    Later,
    /// The StopReplica request is now the only request in the queue. It deletes the replicas of these topics.
    Now(Vec<Arc<TopicImage>>),
}

impl ControlQueue {
    pub(crate) fn new(route: ControlRoute, deletions: Deletions) -> Self {
        Self {
            route,
            deletions,
            image: MetadataImage::empty(),
            requests: VecDeque::new(),
            deletes: Deletes::No,
            applied_offset: -1,
            rejections: 0,
        }
    }

    /// Queues the requests for a delta. The broker must already have acknowledged all requests for the
    /// previous delta.
    pub(crate) fn begin(&mut self, delta: &MetadataDelta) {
        self.image = delta.after().clone();

        let gone = delta.changes.topics_deleted.values().map(|topic| Arc::clone(&topic.0));
        let (vanished, deleted): (Vec<_>, Vec<_>) =
            gone.partition(|topic| self.deletions.has_vanished(topic.id));
        let requests = if vanished.is_empty() {
            plan(delta, self.route.sender(), self.route.broker, &self.deletions.all())
        } else {
            plan_as_full_update(delta, self.route.sender(), self.route.broker, &deleted)
        };

        self.requests = requests.into_iter().map(Arc::new).collect();
        self.deletes = Deletes::Later;
    }

    /// Queues LeaderAndIsr requests for all of the broker's replicas in `image`.
    pub(crate) fn repeat_roles(&mut self, image: &MetadataImage) {
        self.image = image.clone();
        let requests = everything(image, self.route.sender(), self.route.broker).into_iter();
        let requests = requests.filter(|request| matches!(request, ControlRequest::LeaderAndIsr(_)));
        self.requests = requests.map(Arc::new).collect();
    }

    /// The request to send or retry now. `None` if the broker is up to date.
    pub(crate) fn next(&mut self) -> Option<Arc<ControlRequest>> {
        if self.requests.is_empty() && matches!(self.deletes, Deletes::Later) {
            let deleted = self.deletions.of(self.route.broker);
            let request = delete_replicas(&self.image, self.route.sender(), self.route.broker, &deleted);
            self.deletes = request.as_ref().map_or(Deletes::No, |_| Deletes::Now(deleted));
            self.requests.extend(request.map(ControlRequest::StopReplica).map(Arc::new));

            // No StopReplica request is needed, so the broker has now applied the whole delta.
            if self.requests.is_empty() {
                self.applied_offset = self.image.provenance.last_offset;
            }
        }
        self.requests.front().cloned()
    }

    /// Handles the response to the request from [`ControlQueue::next`]. Returns an event for the controller's
    /// loop, if one results.
    pub(crate) fn take(&mut self, response: &ControlResponse) -> Result<Option<Event>, Replaced> {
        match response.error() {
            ErrorCode::STALE_CONTROLLER_EPOCH | ErrorCode::STALE_BROKER_EPOCH => return Err(Replaced),
            ErrorCode::NONE => drop(self.requests.pop_front()),
            code => {
                tracing::warn!(
                    broker = self.route.broker,
                    error = code.name(),
                    "A broker rejected a control request"
                );
                return Ok(self.on_rejected());
            }
        }

        match response {
            ControlResponse::UpdateMetadata(_) => {}
            ControlResponse::LeaderAndIsr(response) => {
                self.rejections = 0;
                return Ok(self.report(response));
            }
            ControlResponse::StopReplica(response) => self.confirm(response),
        }
        Ok(None)
    }

    /// Handles a request that the broker has rejected. A LeaderAndIsr request is dropped, and the returned
    /// event makes the controller bump the leader epochs of its partitions. Any other request stays queued
    /// for a retry.
    fn on_rejected(&mut self) -> Option<Event> {
        let Some(ControlRequest::LeaderAndIsr(request)) = self.requests.front().map(AsRef::as_ref) else {
            return None;
        };

        let replicas = request.topic_states.iter().flat_map(|topic| {
            topic.partition_states.iter().map(|state| (topic.topic_id, state.partition_index))
        });
        let rejected = Event::RolesRejected {
            broker: self.route.broker,
            epoch: self.route.broker_epoch,
            replicas: replicas.collect(),
        };

        self.requests.pop_front();
        self.rejections += 1;
        Some(rejected)
    }

    /// The delay before the controller's loop is told about the broker's response. It is zero unless the
    /// broker has rejected LeaderAndIsr requests.
    ///
    /// The controller reacts to each rejection by bumping leader epochs, which disrupts the other replicas
    /// too. The delay therefore grows exponentially while the broker keeps rejecting these requests.
    pub(crate) fn backoff(&self) -> Duration {
        match self.rejections {
            0 => Duration::ZERO,
            count => RESEND_BACKOFF * (1 << (count - 1).min(MAX_DOUBLINGS)),
        }
    }

    /// Reports the replicas that have gone offline or come back online, according to a LeaderAndIsr response.
    fn report(&self, response: &LeaderAndIsrResponse) -> Option<Event> {
        let mut offline = Vec::new();
        let mut online = Vec::new();
        for topic in &response.topics {
            for result in &topic.partition_errors {
                let topic_id = topic.topic_id;
                let partition = result.partition_index;
                let known = self.image.topics.partition(topic_id, partition);
                let is_lost = known.and_then(|known| known.directory(self.route.broker)) == Some(LOST);
                let is_offline = result.error_code == ErrorCode::KAFKA_STORAGE_ERROR.code();
                match (is_offline, is_lost) {
                    (true, false) => offline.push((topic_id, partition)),
                    (false, true) => online.push((topic_id, partition)),
                    _ => {}
                }
            }
        }

        if offline.is_empty() && online.is_empty() {
            return None;
        }
        Some(Event::ReplicasReported {
            broker: self.route.broker,
            epoch: self.route.broker_epoch,
            offline,
            online,
        })
    }

    /// Confirms the deletion of each topic whose replicas the broker has deleted without an error.
    fn confirm(&mut self, response: &StopReplicaResponse) {
        let Deletes::Now(deleted) = &self.deletes else { return };

        let failed = |topic: &TopicImage| {
            let mut errors = response.partition_errors.iter();
            errors.any(|error| error.error_code != 0 && error.topic_name == topic.name.as_str())
        };
        let gone = deleted.iter().filter(|topic| !failed(topic));
        gone.for_each(|topic| self.deletions.confirm(topic, self.route.broker));

        self.deletes = Deletes::No;
        self.applied_offset = self.image.provenance.last_offset;
    }

    /// A heartbeat on the broker's behalf, with the offset that it has applied.
    pub(crate) fn heartbeat(&self) -> BrokerHeartbeatRequest {
        BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(self.route.broker))
            .with_broker_epoch(self.route.broker_epoch)
            .with_current_metadata_offset(self.applied_offset)
    }
}

#[cfg(test)]
mod tests {
    use metadata::zookeeper::control_requests::decode::is_deletion;
    use protocol::records::{PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord};
    use uuid::Uuid;

    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(7);

    /// Broker 2 has registered, and follows broker 1.
    fn registered() -> MetadataDelta {
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        let broker =
            RegisterBrokerRecord { broker_id: 2, broker_epoch: 40, ..RegisterBrokerRecord::default() };
        let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC };
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC,
            replicas: vec![1, 2],
            isr: vec![1],
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
            ..PartitionRecord::default()
        };
        delta.replay_all(&[broker.into(), topic.into(), partition.into()]).unwrap();
        delta
    }

    /// The queue for broker 2 after its registration.
    fn queue() -> ControlQueue {
        let route = ControlRoute {
            controller_id: 1,
            controller_epoch: 3,
            listener: "PLAINTEXT".to_owned(),
            broker: 2,
            broker_epoch: 40,
        };
        let mut queue = ControlQueue::new(route, Deletions::new().0);
        queue.begin(&registered());
        queue
    }

    #[test]
    fn request_stays_queued_until_its_response_arrives() {
        let mut queue = queue();
        let request = queue.next().unwrap();

        assert_eq!(queue.next(), Some(request));
    }

    /// A broker would drop the topic's committed offsets, and apply the default retention to its logs.
    #[test]
    fn vanished_topic_is_not_announced_as_deleted_while_the_controller_steps_down() {
        let mut queue = queue();
        let mut delta = MetadataDelta::new(registered().after().clone());
        delta.replay_all(&[RemoveTopicRecord { topic_id: TOPIC }.into()]).unwrap();

        queue.deletions.record_vanished(TOPIC);
        queue.deletions.clear();
        queue.begin(&delta);

        let ControlRequest::UpdateMetadata(update) = &*queue.next().unwrap() else { panic!("no update") };
        assert!(!update.topic_states.iter().any(is_deletion));
    }

    /// A rejected UpdateMetadata request, in contrast, is retried.
    #[test]
    fn rejected_leader_and_isr_request_is_reported_instead_of_retried() {
        let mut queue = queue();
        let error_code = ErrorCode::UNKNOWN_SERVER_ERROR.code();
        let rejected = ControlResponse::UpdateMetadata(UpdateMetadataResponse { error_code });
        assert_eq!(queue.take(&rejected), Ok(None));
        assert!(matches!(*queue.next().unwrap(), ControlRequest::UpdateMetadata(_)), "it is sent again");
        assert_eq!(queue.take(&ControlResponse::UpdateMetadata(UpdateMetadataResponse::default())), Ok(None));
        assert!(matches!(*queue.next().unwrap(), ControlRequest::LeaderAndIsr(_)));
        let rejected = LeaderAndIsrResponse { error_code, ..LeaderAndIsrResponse::default() };
        let event = Event::RolesRejected { broker: 2, epoch: 40, replicas: vec![(TOPIC, 0)] };
        assert_eq!(queue.take(&ControlResponse::LeaderAndIsr(rejected)), Ok(Some(event)));
        assert_eq!((queue.next(), queue.backoff()), (None, RESEND_BACKOFF));
    }
}
