//! Broker sessions, which the active controller keeps in memory next to the image.
//!
//! A new active controller gives every registered broker a fresh session. [`Liveness`] never reads the clock:
//! the caller passes the time.
//!
//! As in Apache Kafka, a broker that stops sending heartbeats is fenced when its session expires. If there is
//! [`evidence`] that its process has ended, its session is shortened to 0.2 s. That keeps the ISRs whole if all nodes are killed
//! together. If the broker is alive after all, its next accepted heartbeat restores the full timeout. It
//! sends that heartbeat as soon as it loses its connection or learns of a new controller (see
//! `connection_lost` in `channel.rs`).
//!
//! If the controller's own process was paused, it extends every session by the length of the pause.
//!
//! # The path of one failover
//!
//! 1. **The heartbeats stop.** Each heartbeat renews the broker's session ([`LivenessUpdate::Touch`]). The
//!    controller's loop sets its timer for the earliest session end (`Controller::next_deadline`, which calls
//!    [`Liveness::next_expiry`]).
//! 2. **The session expires.** That takes the whole timeout, unless `Controller::check_lifelines` has passed
//!    `Event::ProcessEnded`. `Controller::on_timer` passes `Event::SessionsDue` to `Controller::decide`. In
//!    `decide/heartbeat.rs`, `fence_one_silent_broker` finds the broker, and `expire` calls `fence`.
//! 3. **New leaders are elected.** `fence` calls `leader_and_isr_updates`, which builds the records that
//!    remove the broker from the ISRs and move its leaderships. The record that fences the broker comes last.
//! 4. **The records are committed.** `Controller::decide` appends them to the metadata store. Once they are
//!    committed, `Controller::on_committed` publishes them as a delta. Brokers on other nodes get the same
//!    records by fetching the metadata log.
//! 5. **The replicas change roles.** On each broker, `applier::apply` passes the delta to
//!    `ReplicaManager::apply`, which calls `Partition::apply` for each changed local replica. Its rules call
//!    `lead` on the new leader, and `follow` on the others. The applier then publishes the new image, so that
//!    clients can find the new leader.

pub(crate) mod connections;
pub(crate) mod evidence;

use std::collections::BTreeMap;

use metadata::MetadataImage;
use metadata::image::BrokerRegistration;
use net::lifeline::Incarnation;

/// How long a broker's session lasts after its process has ended, in milliseconds.
pub const ENDED_SESSION_MS: i64 = 200;

/// The process that has made a registration.
pub(crate) fn incarnation(broker: &BrokerRegistration) -> Incarnation {
    match broker.incarnation_id.as_u128() {
        0 => incarnation_of_epoch(broker.id, broker.epoch),
        id => Incarnation { node_id: broker.id, id },
    }
}

/// A registration in ZooKeeper has no incarnation id, so its broker epoch stands in.
pub(crate) fn incarnation_of_epoch(node_id: i32, epoch: i64) -> Incarnation {
    Incarnation { node_id, id: epoch.unsigned_abs().into() }
}

/// What the controller remembers about one broker between two heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Contact {
    last_contact_ms: i64,
    /// The last metadata offset that the broker has applied; -1 if it has not reported one.
    metadata_offset: i64,
    /// Set during a controlled shutdown, to the offset of the last record that moved this broker's
    /// leaderships away. The broker may stop when all other active brokers have applied this offset.
    shutdown_offset: Option<i64>,
    /// When the end of the broker's process was first noticed. A heartbeat clears this.
    ended_at: Option<i64>,
}

impl Contact {
    fn new(now_ms: i64) -> Self {
        Self { last_contact_ms: now_ms, metadata_offset: -1, shutdown_offset: None, ended_at: None }
    }

    /// The last time, in ms, at which the broker's session is still valid.
    fn session_end(&self, session_timeout_ms: i64) -> i64 {
        let whole = self.last_contact_ms.saturating_add(session_timeout_ms);
        self.ended_at.map_or(whole, |at| whole.min(at + ENDED_SESSION_MS))
    }
}

/// A change to [`Liveness`]. A `Decision` carries these changes next to its metadata records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LivenessUpdate {
    /// The broker sent a heartbeat.
    Touch {
        /// Broker id.
        broker: i32,
        /// Whether the broker is fenced after this heartbeat. Fencing ends a controlled shutdown that is in
        /// progress.
        fenced: bool,
        /// Last metadata offset that the broker applied.
        metadata_offset: i64,
    },
    /// The broker enters controlled shutdown with the records of this decision.
    EnterControlledShutdown(i32),
    /// A new process has registered with this broker id, which resets the session.
    Register(i32),
    /// The broker is fenced because its session has expired.
    Expire(i32),
    /// The broker's process has ended, so its session lasts only for [`ENDED_SESSION_MS`].
    ProcessEnded(i32),
}

/// The sessions of all registered brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Liveness {
    contacts: BTreeMap<i32, Contact>,
}

impl Liveness {
    /// Gives every broker of `image` a fresh session, for a new active controller.
    pub fn new(image: &MetadataImage, now_ms: i64) -> Self {
        let contact = Contact::new(now_ms);
        Self { contacts: image.cluster.brokers.keys().map(|id| (*id, contact)).collect() }
    }

    /// Applies an update from a decision. `last_offset` is the offset of the last record written so far.
    pub fn update(&mut self, update: LivenessUpdate, now_ms: i64, last_offset: i64) {
        let fresh = Contact::new(now_ms);
        match update {
            LivenessUpdate::Touch { broker, fenced, metadata_offset } => {
                let contact = self.contacts.entry(broker).or_insert(fresh);
                contact.last_contact_ms = now_ms;
                contact.metadata_offset = metadata_offset;
                contact.ended_at = None;
                if fenced {
                    contact.shutdown_offset = None;
                }
            }
            LivenessUpdate::EnterControlledShutdown(broker) => {
                let contact = self.contacts.entry(broker).or_insert(fresh);
                contact.shutdown_offset.get_or_insert(last_offset);
            }
            LivenessUpdate::Register(broker) => {
                self.contacts.insert(broker, fresh);
            }
            LivenessUpdate::Expire(broker) => {
                if let Some(contact) = self.contacts.get_mut(&broker) {
                    contact.shutdown_offset = None;
                }
            }
            LivenessUpdate::ProcessEnded(broker) => {
                if let Some(contact) = self.contacts.get_mut(&broker) {
                    contact.ended_at.get_or_insert(now_ms);
                }
            }
        }
    }

    /// Extends every session by `ms`, after a period in which the controller could not receive heartbeats.
    pub fn extend_sessions(&mut self, ms: i64) {
        self.contacts.values_mut().for_each(|contact| contact.last_contact_ms += ms);
    }

    /// Renews the sessions of the brokers that `is_alive` selects, as if they had sent a heartbeat at
    /// `at_ms`.
    pub fn renew(&mut self, at_ms: i64, is_alive: impl Fn(i32) -> bool) {
        for (id, contact) in &mut self.contacts {
            if contact.last_contact_ms < at_ms && is_alive(*id) {
                contact.last_contact_ms = at_ms;
                contact.ended_at = None;
            }
        }
    }

    /// Drops the sessions of the brokers that are not registered in `image`.
    pub fn retain(&mut self, image: &MetadataImage) {
        self.contacts.retain(|id, _| image.cluster.brokers.contains_key(id));
    }

    /// Whether the broker has a session that has not expired.
    pub fn has_session(&self, broker: i32, now_ms: i64, session_timeout_ms: i64) -> bool {
        self.contacts.get(&broker).is_some_and(|contact| contact.session_end(session_timeout_ms) >= now_ms)
    }

    /// Whether the broker is in controlled shutdown. This is not persisted, so it is false after a controller
    /// failover until the broker repeats its request to shut down.
    pub fn is_shutting_down(&self, broker: i32) -> bool {
        self.shutdown_offset(broker).is_some()
    }

    /// The offset that all other active brokers must apply before this broker may stop. `None` unless the
    /// broker is in controlled shutdown.
    pub fn shutdown_offset(&self, broker: i32) -> Option<i64> {
        self.contacts.get(&broker)?.shutdown_offset
    }

    /// The time of the broker's last heartbeat; `i64::MIN` for an unknown broker.
    pub fn last_contact(&self, broker: i32) -> i64 {
        self.contacts.get(&broker).map_or(i64::MIN, |contact| contact.last_contact_ms)
    }

    /// Whether the broker's session was shortened, because its process seems to have ended.
    pub fn has_ended(&self, broker: i32) -> bool {
        self.contacts.get(&broker).is_some_and(|contact| contact.ended_at.is_some())
    }

    /// The last metadata offset that the broker has applied; -1 if it has not reported one.
    pub fn metadata_offset(&self, broker: i32) -> i64 {
        self.contacts.get(&broker).map_or(-1, |contact| contact.metadata_offset)
    }

    /// The lowest metadata offset that any active broker has applied, or `i64::MAX` if there is no active
    /// broker. A broker is active if it is unfenced and not in controlled shutdown.
    pub fn lowest_active_offset(&self, image: &MetadataImage) -> i64 {
        let active = self.contacts.iter().filter(|(id, contact)| {
            contact.shutdown_offset.is_none()
                && image.cluster.broker(**id).is_some_and(|broker| !broker.fenced)
        });
        active.map(|(_, contact)| contact.metadata_offset).min().unwrap_or(i64::MAX)
    }

    /// When the next session of an unfenced broker expires, and that broker's id.
    pub fn next_expiry(&self, image: &MetadataImage, session_timeout_ms: i64) -> Option<(i64, i32)> {
        let unfenced = self
            .contacts
            .iter()
            .filter(|(id, _)| image.cluster.broker(**id).is_some_and(|broker| !broker.fenced));
        unfenced.map(|(id, contact)| (contact.session_end(session_timeout_ms) + 1, *id)).min()
    }
}
