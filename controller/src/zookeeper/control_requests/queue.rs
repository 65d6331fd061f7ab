//! The control requests for one broker: those of each delta, sent one at a time. The code is pure.
//!
//! Invariants:
//!
//! - A request is repeated until the broker responds. Only then is the next one sent, so a broker never learns of a change
//!   before an older one.
//! - A refused LeaderAndIsr is not repeated. A broker of Apache Kafka can fail in the middle of it, for example when its session
//!   with ZooKeeper expires. It has noted the leader epochs then, and ignores the same roles for ever. So the controller
//!   gives the roles again, with new epochs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use metadata::directory::LOST;
use metadata::image::TopicImage;
use metadata::zookeeper::control_requests::plan::{
    ControlRequest, Sender, delete_replicas, everything, plan,
};
use metadata::{MetadataDelta, MetadataImage};
use planted::Bug;
use protocol::ErrorCode;
use protocol::messages::{
    BrokerHeartbeatRequest, BrokerId, LeaderAndIsrResponse, StopReplicaResponse, UpdateMetadataResponse,
};

use crate::event::Event;
use crate::store::zookeeper::deletions::Deletions;

/// The time after the first refusal of LeaderAndIsr until the broker gets its roles again. It doubles with each refusal.
const RESEND_BACKOFF: Duration = Duration::from_millis(100);
const DOUBLED_MAX: u32 = 9;

/// The response of a broker to a control request.
#[derive(Clone, Debug, PartialEq)]
pub enum ControlResponse {
    /// To UpdateMetadata.
    UpdateMetadata(UpdateMetadataResponse),
    /// To LeaderAndIsr.
    LeaderAndIsr(LeaderAndIsrResponse),
    /// To StopReplica.
    StopReplica(StopReplicaResponse),
}

impl ControlResponse {
    /// Whether the broker has applied the request.
    pub(crate) fn is_accepted(&self) -> bool {
        self.error() == ErrorCode::NONE
    }

    /// The error of the whole request.
    fn error(&self) -> ErrorCode {
        ErrorCode(match self {
            Self::UpdateMetadata(answer) => answer.error_code,
            Self::LeaderAndIsr(answer) => answer.error_code,
            Self::StopReplica(answer) => answer.error_code,
        })
    }
}

/// The queue must stop: the broker reports a stale controller epoch or a stale broker epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replaced;

/// The controller that sends, and the broker that receives.
#[derive(Clone, Debug)]
pub(crate) struct ControlRoute {
    /// The id of the controller.
    pub(crate) controller_id: i32,
    /// Its epoch.
    pub(crate) controller_epoch: i32,
    /// The name of the listener between brokers.
    pub(crate) listener: String,
    /// The id of the broker.
    pub(crate) broker: i32,
    /// The epoch of its registration.
    pub(crate) broker_epoch: i64,
}

impl ControlRoute {
    fn sender(&self) -> Sender<'_> {
        let (controller_id, controller_epoch) = (self.controller_id, self.controller_epoch);
        Sender { controller_id, controller_epoch, listener: &self.listener }
    }
}

/// The control requests that one broker has yet to get.
pub(crate) struct ControlQueue {
    pair: ControlRoute,
    deletions: Deletions,
    /// The metadata that the requests are about.
    image: MetadataImage,
    requests: VecDeque<Arc<ControlRequest>>,
    /// The last request of a delta deletes the replicas of deleted topics. It is made when the others are answered.
    deletes: Deletes,
    /// The offset up to which the broker has applied the metadata.
    told: i64,
    /// How often the broker has refused LeaderAndIsr since it accepted one.
    refusals: u32,
}

/// The request that deletes the replicas of deleted topics.
enum Deletes {
    /// There is none now.
    No,
    /// It is made after the other requests.
    Later,
    /// It is the request that is left, for these topics.
    Now(Vec<Arc<TopicImage>>),
}

impl ControlQueue {
    pub(crate) fn new(pair: ControlRoute, deletions: Deletions) -> Self {
        let (image, requests) = (MetadataImage::empty(), VecDeque::new());
        Self { pair, deletions, image, requests, deletes: Deletes::No, told: -1, refusals: 0 }
    }

    /// Queues the requests for a delta. Those of the previous delta must all be acknowledged.
    pub(crate) fn begin(&mut self, delta: &MetadataDelta) {
        self.image = delta.after().clone();
        let requests = plan(delta, self.pair.sender(), self.pair.broker, &self.deletions.all());
        self.requests = requests.into_iter().map(Arc::new).collect();
        self.deletes = Deletes::Later;
    }

    /// Begins to repeat the roles of all replicas in `image`.
    pub(crate) fn repeat_roles(&mut self, image: &MetadataImage) {
        self.image = image.clone();
        let requests = everything(image, self.pair.sender(), self.pair.broker).into_iter();
        let requests = requests.filter(|request| matches!(request, ControlRequest::LeaderAndIsr(_)));
        self.requests = requests.map(Arc::new).collect();
    }

    /// The request to send now, or to send again. `None` if the broker knows everything.
    pub(crate) fn next(&mut self) -> Option<Arc<ControlRequest>> {
        if self.requests.is_empty() && matches!(self.deletes, Deletes::Later) {
            let deleted = self.deletions.of(self.pair.broker);
            let request = delete_replicas(&self.image, self.pair.sender(), self.pair.broker, &deleted);
            self.deletes = request.as_ref().map_or(Deletes::No, |_| Deletes::Now(deleted));
            self.requests.extend(request.map(ControlRequest::StopReplica).map(Arc::new));
            if self.requests.is_empty() {
                self.told = self.image.provenance.last_offset;
            }
        }
        self.requests.front().cloned()
    }

    /// No response came: the connection has ended.
    pub(crate) fn is_lost(&mut self) {
        if planted::is(Bug::ControlRequestForgotten) {
            self.requests.pop_front();
        }
    }

    /// Takes the response to the request of [`ControlQueue::next`]. Returns what the controller must decide on.
    pub(crate) fn take(&mut self, answer: &ControlResponse) -> Result<Option<Event>, Replaced> {
        match answer.error() {
            ErrorCode::STALE_CONTROLLER_EPOCH | ErrorCode::STALE_BROKER_EPOCH => return Err(Replaced),
            ErrorCode::NONE => drop(self.requests.pop_front()),
            code => {
                let (broker, error) = (self.pair.broker, code.name());
                tracing::warn!(broker, error, "A broker rejected a control request");
                return Ok(self.refused());
            }
        }
        match answer {
            ControlResponse::UpdateMetadata(_) => {}
            ControlResponse::LeaderAndIsr(answer) => {
                self.refusals = 0;
                return Ok(self.report(answer));
            }
            ControlResponse::StopReplica(answer) => self.confirm(answer),
        }
        Ok(None)
    }

    /// The broker refuses the request of [`ControlQueue::next`].
    fn refused(&mut self) -> Option<Event> {
        let Some(ControlRequest::LeaderAndIsr(request)) = self.requests.front().map(AsRef::as_ref) else {
            return None;
        };
        let replicas = request.topic_states.iter().flat_map(|topic| {
            topic.partition_states.iter().map(|state| (topic.topic_id, state.partition_index))
        });
        let (broker, epoch) = (self.pair.broker, self.pair.broker_epoch);
        let refused = Event::RolesRefused { broker, epoch, replicas: replicas.collect() };
        self.requests.pop_front();
        self.refusals += 1;
        Some(refused)
    }

    /// How long the controller waits before it acts on the broker's response. New leader epochs disturb the other replicas
    /// too, so this backs off exponentially for a broker that keeps refusing LeaderAndIsr.
    pub(crate) fn backoff(&self) -> Duration {
        self.refusals
            .checked_sub(1)
            .map_or(Duration::ZERO, |more| RESEND_BACKOFF * (1 << more.min(DOUBLED_MAX)))
    }

    /// The replicas whose log directory has failed, or works again.
    fn report(&self, answer: &LeaderAndIsrResponse) -> Option<Event> {
        let (mut offline, mut online) = (Vec::new(), Vec::new());
        for topic in &answer.topics {
            for result in &topic.partition_errors {
                let (topic_id, partition) = (topic.topic_id, result.partition_index);
                let known = self.image.topics.partition(topic_id, partition);
                let is_lost = known.and_then(|known| known.directory(self.pair.broker)) == Some(LOST);
                let is_offline = result.error_code == ErrorCode::KAFKA_STORAGE_ERROR.code();
                match (is_offline, is_lost) {
                    (true, false) => offline.push((topic_id, partition)),
                    (false, true) => online.push((topic_id, partition)),
                    _ => {}
                }
            }
        }
        let (broker, epoch) = (self.pair.broker, self.pair.broker_epoch);
        let is_news = !offline.is_empty() || !online.is_empty();
        is_news.then_some(Event::ReplicasReported { broker, epoch, offline, online })
    }

    fn confirm(&mut self, answer: &StopReplicaResponse) {
        let Deletes::Now(deleted) = &self.deletes else { return };
        let failed = |topic: &TopicImage| {
            let mut errors = answer.partition_errors.iter();
            errors.any(|error| error.error_code != 0 && error.topic_name == topic.name.as_str())
        };
        let gone = deleted.iter().filter(|topic| !failed(topic));
        gone.for_each(|topic| self.deletions.confirm(topic, self.pair.broker));
        self.deletes = Deletes::No;
        self.told = self.image.provenance.last_offset;
    }

    /// The heartbeat that a response stands for in the controller's loop: the broker is alive, and has reached this offset.
    pub(crate) fn heartbeat(&self) -> BrokerHeartbeatRequest {
        BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(self.pair.broker))
            .with_broker_epoch(self.pair.broker_epoch)
            .with_current_metadata_offset(self.told)
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{PartitionRecord, RegisterBrokerRecord, TopicRecord};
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

    #[test]
    fn refused_roles_come_again_with_new_epochs() {
        let pair = ControlRoute {
            controller_id: 1,
            controller_epoch: 3,
            listener: "PLAINTEXT".to_owned(),
            broker: 2,
            broker_epoch: 40,
        };
        let mut queue = ControlQueue::new(pair, Deletions::new().0);
        queue.begin(&registered());
        let error_code = ErrorCode::UNKNOWN_SERVER_ERROR.code();
        let refused = ControlResponse::UpdateMetadata(UpdateMetadataResponse { error_code });
        assert_eq!(queue.take(&refused), Ok(None));
        assert!(matches!(*queue.next().unwrap(), ControlRequest::UpdateMetadata(_)), "it is sent again");
        assert_eq!(queue.take(&ControlResponse::UpdateMetadata(UpdateMetadataResponse::default())), Ok(None));
        assert!(matches!(*queue.next().unwrap(), ControlRequest::LeaderAndIsr(_)));
        let refused = LeaderAndIsrResponse { error_code, ..LeaderAndIsrResponse::default() };
        let event = Event::RolesRefused { broker: 2, epoch: 40, replicas: vec![(TOPIC, 0)] };
        assert_eq!(queue.take(&ControlResponse::LeaderAndIsr(refused)), Ok(Some(event)));
        assert_eq!((queue.next(), queue.backoff()), (None, RESEND_BACKOFF));
    }
}
