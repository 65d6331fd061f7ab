//! BrokerHeartbeat: fencing, unfencing and controlled shutdown.
//!
//! ```text
//!                  wants no fence, caught up             wants to shut down, leads something
//!   fenced ──────────────────────────────▶ unfenced ─────────────────────────▶ controlled shutdown
//!     ▲  ◀──── wants fence, or silent ─────────┘                                        │
//!     └──────────────────── leads nothing, others caught up: shut down now ─────────────┘
//! ```
//!
//! Fencing a broker with many partitions takes several decisions, called steps. Once the first step is
//! written, the fencing is completed even if the broker sends a heartbeat between two steps. A partition for
//! which no other leader can be elected is then left without one, until the broker is unfenced and is elected
//! again.

use metadata::image::BrokerRegistration;
use metadata::partition::{NO_LEADER, PartitionRegistration};
use protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use protocol::records::{BrokerRegistrationChangeRecord, FenceBrokerRecord, Record, UnfenceBrokerRecord};
use uuid::Uuid;

use super::View;
use super::partition_change::Transition;
use super::steps::{Changes, leader_and_isr_updates};
use crate::event::{Decision, Event};
use crate::liveness::LivenessUpdate;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Fenced,
    Unfenced,
    ControlledShutdown,
    ShutdownNow,
}

pub(super) fn heartbeat(view: View<'_>, version: i16, request: &BrokerHeartbeatRequest) -> Decision {
    let id = request.broker_id.0;
    let broker = match view.broker_with_epoch(id, request.broker_epoch) {
        Ok(broker) => broker,
        Err(error) => {
            return Decision::response(BrokerHeartbeatResponse::default().with_error_code(error.code()));
        }
    };

    // Run the state machine, and collect the partition changes of the transition.
    let current = current_state(view, broker);
    let next = next_state(view, broker, current, request);
    let mut changes = Changes::default();
    let mut rest = None;
    if current != next {
        changes = match next {
            State::Fenced | State::ShutdownNow => fence(view, broker),
            State::ControlledShutdown => enter_controlled_shutdown(view, broker),
            State::Unfenced => {
                // If there are too many elections for one decision, the remaining ones run later as a
                // separate event. The broker is already unfenced by these records, so the response does not
                // wait for that event.
                let Changes { records, is_last } = unfence(view, broker);
                rest = (!is_last).then_some(Event::ElectionDue);
                Changes { records, is_last: true }
            }
        };
    }

    // Handle failed and cordoned log directories, but only once the fencing or shutdown above has no
    // partitions left to change.
    let has_directories = view.image.features.metadata_version().is_directory_assignment_supported();
    if has_directories && changes.is_last && !request.offline_log_dirs.is_empty() {
        let offline = take_directories_offline(view, broker, &request.offline_log_dirs);
        changes.records.extend(offline.records);
        changes.is_last = offline.is_last;
    }
    if changes.is_last {
        changes.records.extend(cordon(view, broker, request.cordoned_log_dirs.clone()));
    }

    // If there are too many partitions to change at once, have the loop handle the same heartbeat again
    // later, and respond only then. Renew the broker's session now.
    let metadata_offset = request.current_metadata_offset;
    let touch = |fenced| LivenessUpdate::Touch { broker: id, fenced, metadata_offset };
    if !changes.is_last {
        let again = Event::Request { version, request: request.clone().into() };
        return Decision { liveness: vec![touch(broker.fenced)], ..Decision::step(changes.records, again) };
    }

    let fenced = matches!(next, State::Fenced | State::ShutdownNow);
    let mut liveness = vec![touch(fenced)];
    if next == State::ControlledShutdown {
        liveness.push(LivenessUpdate::EnterControlledShutdown(id));
    }

    let response = BrokerHeartbeatResponse::default()
        .with_is_caught_up(is_caught_up(view, broker, request))
        .with_is_fenced(fenced)
        .with_should_shut_down(next == State::ShutdownNow);
    Decision { liveness, rest, ..Decision::write(changes.records, response) }
}

fn current_state(view: View<'_>, broker: &BrokerRegistration) -> State {
    if view.liveness.is_shutting_down(broker.id) {
        State::ControlledShutdown
    } else if broker.fenced {
        State::Fenced
    } else {
        State::Unfenced
    }
}

fn next_state(
    view: View<'_>,
    broker: &BrokerRegistration,
    current: State,
    request: &BrokerHeartbeatRequest,
) -> State {
    match current {
        State::Fenced if request.want_shut_down => State::ShutdownNow,
        State::Fenced if !request.want_fence && is_caught_up(view, broker, request) => State::Unfenced,
        State::Fenced => State::Fenced,
        State::Unfenced if request.want_fence && request.want_shut_down => State::ShutdownNow,
        State::Unfenced if request.want_fence => State::Fenced,
        // A broker that leads nothing could stop at once. But if its controlled shutdown has already begun,
        // it must still wait for the other brokers to learn the new leaders.
        State::Unfenced
            if request.want_shut_down
                && (broker.in_controlled_shutdown || leads_anything(view, broker.id)) =>
        {
            State::ControlledShutdown
        }
        State::Unfenced if request.want_shut_down => State::ShutdownNow,
        State::Unfenced => State::Unfenced,
        State::ControlledShutdown => {
            // The broker may stop once it leads nothing and all active brokers know the new leaders.
            let others_know = view
                .liveness
                .shutdown_offset(broker.id)
                .is_none_or(|offset| offset <= view.liveness.lowest_active_offset(view.image));
            if others_know && !leads_anything(view, broker.id) {
                State::ShutdownNow
            } else {
                State::ControlledShutdown
            }
        }
        State::ShutdownNow => State::ShutdownNow,
    }
}

/// Whether the broker has applied the metadata log up to its own registration record, whose offset is the
/// broker epoch. Always true if broker epochs are not offsets, as in ZooKeeper mode.
fn is_caught_up(view: View<'_>, broker: &BrokerRegistration, request: &BrokerHeartbeatRequest) -> bool {
    !view.rules.broker_epochs_are_offsets || request.current_metadata_offset >= broker.epoch
}

fn leads_anything(view: View<'_>, broker: i32) -> bool {
    view.image.topics.counts().of(broker).leads > 0
}

/// Removes the broker from every ISR, and then fences it. With many partitions this takes several calls, and
/// only the last one returns the record that fences the broker.
fn fence(view: View<'_>, broker: &BrokerRegistration) -> Changes {
    let id = broker.id;
    let epoch = broker.epoch;
    let transition = Transition { leaving: Some(id), ..Transition::default() };
    let mut changes = leader_and_isr_updates(view, transition, |partition| partition.isr.contains(&id));

    if changes.is_last {
        changes.records.push(
            if view.image.features.metadata_version().is_broker_registration_change_supported() {
                Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
                    broker_id: id,
                    broker_epoch: epoch,
                    fenced: 1,
                    ..BrokerRegistrationChangeRecord::default()
                })
            } else {
                Record::FenceBroker(FenceBrokerRecord { id, epoch })
            },
        );
    }
    changes
}

/// Unfences the broker, then elects leaders for leaderless partitions.
fn unfence(view: View<'_>, broker: &BrokerRegistration) -> Changes {
    let id = broker.id;
    let epoch = broker.epoch;
    let unfenced = if view.image.features.metadata_version().is_broker_registration_change_supported() {
        Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            broker_id: id,
            broker_epoch: epoch,
            fenced: -1,
            ..BrokerRegistrationChangeRecord::default()
        })
    } else {
        Record::UnfenceBroker(UnfenceBrokerRecord { id, epoch })
    };

    let transition = Transition { arriving: Some(id), ..Transition::default() };
    let mut changes = leader_and_isr_updates(view, transition, |partition| partition.leader == NO_LEADER);
    changes.records.insert(0, unfenced);
    changes
}

/// Moves the broker's leaderships away, and removes it from every ISR.
fn enter_controlled_shutdown(view: View<'_>, broker: &BrokerRegistration) -> Changes {
    let transition = Transition { leaving: Some(broker.id), ..Transition::default() };
    let in_isr = |partition: &PartitionRegistration| partition.isr.contains(&broker.id);
    let mut changes = leader_and_isr_updates(view, transition, in_isr);

    // Put the record that sets `in_controlled_shutdown` before the partition changes. Those changes may take
    // several decisions, and the broker must not be elected again in between.
    let has_flag = view.image.features.metadata_version().is_in_controlled_shutdown_supported();
    if has_flag && !broker.in_controlled_shutdown {
        let entered = Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            broker_id: broker.id,
            broker_epoch: broker.epoch,
            in_controlled_shutdown: 1,
            ..BrokerRegistrationChangeRecord::default()
        });
        changes.records.insert(0, entered);
    }
    changes
}

/// Moves leaderships away from the failed log directories, then removes the directories from the
/// registration.
fn take_directories_offline(view: View<'_>, broker: &BrokerRegistration, offline: &[Uuid]) -> Changes {
    let newly_offline: Vec<Uuid> =
        broker.directories.iter().copied().filter(|id| offline.contains(id)).collect();
    if newly_offline.is_empty() {
        return Changes::default();
    }

    let transition = Transition { leaving: Some(broker.id), ..Transition::default() };
    let mut changes = leader_and_isr_updates(view, transition, |partition| {
        partition.directory(broker.id).is_some_and(|id| newly_offline.contains(&id))
    });

    if changes.is_last {
        let log_dirs = broker.directories.iter().copied().filter(|id| !offline.contains(id)).collect();
        changes.records.push(Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            broker_id: broker.id,
            broker_epoch: broker.epoch,
            log_dirs,
            ..BrokerRegistrationChangeRecord::default()
        }));
    }
    changes
}

/// The record that updates the broker's cordoned log directories, which get no new replicas. `None` if they
/// are unchanged.
fn cordon(view: View<'_>, broker: &BrokerRegistration, reported: Option<Vec<Uuid>>) -> Option<Record> {
    if !view.image.features.metadata_version().is_cordoned_log_dirs_supported() {
        return None;
    }

    let mut cordoned = reported?;
    cordoned.sort();
    if broker.cordoned_directories.as_ref() == Some(&cordoned) {
        return None;
    }

    Some(Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        cordoned_log_dirs: Some(cordoned),
        ..BrokerRegistrationChangeRecord::default()
    }))
}

/// Shortens the session of a broker whose process has ended, unless it is fenced or has registered again.
pub(super) fn process_ended(view: View<'_>, broker: i32, epoch: i64) -> Decision {
    match view.broker_with_epoch(broker, epoch) {
        Ok(registered) if !registered.fenced => {
            Decision { liveness: vec![LivenessUpdate::ProcessEnded(broker)], ..Decision::default() }
        }
        _ => Decision::default(),
    }
}

/// If any sessions have expired, fences the broker whose session expired first. Brokers are fenced one at a
/// time, so that each decision sees the result of the previous one.
pub(super) fn fence_one_silent_broker(view: View<'_>) -> Decision {
    let due = view.liveness.next_expiry(view.image, view.rules.session_timeout_ms);
    let broker =
        due.filter(|(at_ms, _)| *at_ms <= view.now_ms).and_then(|(_, id)| view.image.cluster.broker(id));
    broker.map_or_else(Decision::default, |broker| expire(view, broker.id, broker.epoch))
}

/// Fences a broker whose session has expired. If the broker has many partitions, they are updated in several
/// steps.
///
/// The fencing is completed even if the broker sends a heartbeat between two steps. Earlier steps may have
/// left partitions without a leader, and the broker is elected for those only when it changes from fenced to
/// unfenced.
pub(super) fn expire(view: View<'_>, broker: i32, epoch: i64) -> Decision {
    let Some(registered) = view.broker_with_epoch(broker, epoch).ok().filter(|known| !known.fenced) else {
        return Decision::default();
    };

    let Changes { records, is_last } = fence(view, registered);
    if !is_last {
        return Decision::step(records, Event::SessionExpired { broker, epoch });
    }
    Decision { records, liveness: vec![LivenessUpdate::Expire(broker)], ..Decision::default() }
}
