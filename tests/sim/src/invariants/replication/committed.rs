//! Records below any high watermark are committed. They never change and are the same on every replica. A leader
//! commits more records only if its ISR has the minimum size.
//!
//! Source: NoCommittedRecordLost, LogMatching up to the high watermark, MinIsrRecoveryQuorum of the model of KIP-966.

use broker::simulation::ReplicaState;

use super::{Observed, REMOVED, Seen};
use crate::cluster::{Key, World};

/// Checks the records between a replica's previous high watermark (in `before`) and its current one, and adds
/// them to the known committed records. Returns whether any of them were not known yet.
pub(super) fn extend(
    observed: &mut Observed,
    world: &World,
    id: i32,
    key: Key,
    before: Seen,
    state: &ReplicaState,
) -> bool {
    let from = before.high_watermark.max(state.log_start);
    let committed = observed.committed.entry(key).or_default();
    let old_end = committed.len();
    let (held, gap): (Vec<_>, _) = world
        .with_data_log(id, key, |log| {
            let below = log.records_from(from).take_while(|(offset, _)| *offset < state.high_watermark);
            (below.collect(), log.gap)
        })
        .unwrap_or_default();

    // A record that is already committed must match. Any other record extends the committed log.
    for (offset, held) in held {
        match committed.get(offset as usize) {
            Some(known) => {
                assert_eq!(
                    held, *known,
                    "{key:?}: replica {id} has another record than the committed one at {offset}"
                );
            }
            None => {
                // Only a leader can commit a new record. It may have lost the leadership between the commit
                // and this check, so its previous state counts too.
                assert!(
                    state.leads || before.leads,
                    "{key:?}: replica {id} treats {offset} as committed, but no leader has committed it"
                );

                let next = committed.len() as i64;
                assert!(
                    offset == next || gap.is_some_and(|gap| gap <= next),
                    "{key:?}: leader {id} commits {offset} before {next}"
                );
                committed.resize(offset as usize, REMOVED);
                committed.push(held);
            }
        }
    }

    let is_more = committed.len() > old_end;
    if is_more {
        let needed = observed.min_isr;
        assert!(
            // Accept the ISR size of the previous check too, because the leader may have committed just
            // before its ISR shrank.
            state.isr.len().max(before.in_sync) >= needed || !state.leads,
            "{key:?}: leader {id} commits {old_end} with ISR {:?}, which needs at least {needed} members",
            state.isr
        );
    }
    is_more
}
