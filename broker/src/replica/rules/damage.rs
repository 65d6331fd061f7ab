//! What a replica does about damaged batches in its log.
//!
//! | The replica | does this |
//! |---|---|
//! | leads, and has a follower in its ISR | It hands over, once the ISR has every acknowledged record |
//! | follows | It leaves the ISR, and [repairs](crate::replica::partition::Repair) the damage like a hole |
//! | follows a leader that has the same damage | It keeps its log, and tries again an hour later |
//! | leads alone | It serves all other batches |
//!
//! A reader of a damaged batch gets a retriable error while another replica may have an intact copy.

use std::ops::Range;

use protocol::ErrorCode;

use super::recovering::PROPOSE_AGAIN_MS;
use super::{ClusterView, Notice, Replica, Role, Step};
use crate::replica::loss::Loss;

/// After a repair has found no intact copy, the same damage causes no further attempt for this long. Two
/// replicas would otherwise pass the leadership back and forth.
const RETRY_MS: i64 = 3_600_000;

/// The known damage of a log.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// Sorted, and never empty.
    places: Vec<Place>,
    /// Set while a leader hands over: [`Replica::answered_end`] at the start, and the earliest time to ask the
    /// controller.
    handover: Option<(i64, i64)>,
}

#[derive(Debug)]
struct Place {
    offsets: Range<i64>,
    /// When a repair has found that the leader has the same damage.
    given_up_ms: Option<i64>,
}

impl Place {
    fn overlaps(&self, offsets: &Range<i64>) -> bool {
        self.offsets.start.max(offsets.start) < self.offsets.end.min(offsets.end)
    }
}

impl Replica {
    fn places(&self) -> impl Iterator<Item = &Place> {
        self.damage.iter().flat_map(|damage| &damage.places)
    }

    /// The offsets that are known to be damaged.
    pub(crate) fn damaged_offsets(&self) -> impl Iterator<Item = Range<i64>> {
        self.places().map(|place| place.offsets.clone())
    }

    /// Whether this leader is handing over because of damage.
    pub(super) fn is_stepping_aside(&self) -> bool {
        self.damage.as_ref().is_some_and(|damage| damage.handover.is_some())
    }

    /// The error for a reader of these damaged offsets.
    pub(crate) fn error_for_damage(&self, offsets: &Range<i64>) -> ErrorCode {
        let is_given_up = self.places().any(|place| place.overlaps(offsets) && place.given_up_ms.is_some());
        let may_have_copy = !is_given_up && (!self.is_elected() || self.is_stepping_aside());
        if may_have_copy { ErrorCode::NOT_LEADER_OR_FOLLOWER } else { ErrorCode::CORRUPT_MESSAGE }
    }

    pub(super) fn record_damage(&mut self, offsets: Range<i64>, step: &mut Step<'_>) {
        // Deleted records stay in their segment for a while, and a repair would not remove them.
        if offsets.end <= step.log.start {
            return;
        }

        let places = &mut self.damage.get_or_insert_default().places;
        match places.iter_mut().find(|place| place.overlaps(&offsets)) {
            Some(known) => _ = known.given_up_ms.take_if(|at_ms| step.now_ms - *at_ms >= RETRY_MS),
            None => {
                step.effects.notice = Some(Notice::Damaged(offsets.start, offsets.end));
                places.push(Place { offsets, given_up_ms: None });
                places.sort_by_key(|place| place.offsets.start);
            }
        }

        // In ZooKeeper mode, a follower may be in the ISR without knowing it.
        step.effects.report_lost = self.role.is_follower() && self.begin_repair(step);
    }

    /// The leader has responded to this follower that it cannot read the batch at `offset`.
    pub(super) fn leader_is_damaged(&mut self, offset: i64, step: &mut Step<'_>) {
        let is_at_hole = self.hole() == Some(offset);
        let mut places = self.damage.iter_mut().flat_map(|damage| &mut damage.places);
        let Some(place) = places.find(|place| is_at_hole && place.offsets.contains(&offset)) else { return };

        place.given_up_ms = Some(step.now_ms);
        step.effects.notice = Some(Notice::NoIntactCopy(offset));
        self.lacks_only_tail(step);
    }

    /// Forgets the damage that has left the log, and takes the next step for the rest.
    #[cold]
    pub(super) fn heal(&mut self, step: &mut Step<'_>) {
        let log = step.log.start..step.log.end;
        self.damage.take_if(|damage| {
            damage.places.retain(|place| place.overlaps(&log));
            damage.places.is_empty()
        });

        self.step_aside(step);
        if self.role.is_follower() && self.begin_repair(step) {
            step.effects.report_lost = self.may_be_elected;
        }
    }

    fn first_repairable(&self) -> Option<i64> {
        self.places().find(|place| place.given_up_ms.is_none()).map(|place| place.offsets.start)
    }

    /// Makes the first damage a hole, unless there is one already. Returns whether it did.
    fn begin_repair(&mut self, step: &mut Step<'_>) -> bool {
        let Some(offset) = self.first_repairable().filter(|_| self.hole().is_none()) else { return false };
        self.loss = Loss::Hole(offset.max(step.log.start));
        self.has_rejoined = false;
        step.effects.wake_all = true;
        true
    }

    fn step_aside(&mut self, step: &mut Step<'_>) {
        let is_wanted = self.first_repairable().is_some() && self.has_other_leader(step.cluster);
        let Some(damage) = &mut self.damage else { return };
        let (Role::Leader(leadership), true) = (&self.role, is_wanted) else {
            damage.handover = None;
            return;
        };

        let (end, next_ms) = damage.handover.get_or_insert((leadership.answered_end, step.now_ms));
        let is_copied = self.high_watermark >= *end || leadership.members_behind(&self.isr, *end).is_empty();
        if is_copied && step.now_ms >= *next_ms {
            *next_ms = step.now_ms + PROPOSE_AGAIN_MS;
            step.effects.report_lost = true;
        }
    }

    fn has_other_leader(&self, cluster: &dyn ClusterView) -> bool {
        self.isr.iter().any(|id| *id != self.me && cluster.can_hand_over_to(*id))
    }
}
