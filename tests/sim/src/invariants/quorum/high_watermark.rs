//! The high watermark never decreases, either on one node or from one leader to the next. A majority of the voters has
//! all records below it.
//!
//! Source: `RaftEventSimulationTest.MonotonicHighWatermark` and `MajorityReachedHighWatermark`.

use raft::{Log, RoleName};

use super::{Observed, View};

pub(super) fn check(observed: &mut Observed, views: &[View<'_>]) {
    for view in views {
        let id = view.id;
        let Some(up) = &view.up else { continue };
        let Some(high_watermark) = up.high_watermark else { continue };

        // On each node, the high watermark only advances, and stays within the log.
        let last = observed.high_watermarks.insert(id, high_watermark).unwrap_or(0);
        assert!(last <= high_watermark, "node {id}: high watermark {high_watermark} after {last}");
        assert!(high_watermark <= view.log.log_end_offset(), "node {id}: high watermark above its log end");

        // A leader must not report less than a leader of the same or an earlier epoch.
        let reported = up.reported_high_watermark;
        if up.role != RoleName::Leader || reported < 0 {
            continue;
        }
        let (epoch, before) = observed.leader_high_watermark;
        if up.epoch >= epoch {
            assert!(
                before <= reported,
                "leader {id}: high watermark {reported}, but an earlier leader had {before}"
            );
            observed.leader_high_watermark = (up.epoch, reported);
        }

        // Check that a majority of the voters has the committed records. This is done only for a static
        // quorum, whose voters never change.
        if !observed.dynamic {
            // A voter whose disk was replaced counts as having the records: it had them before, and will
            // fetch them again.
            let has_records = |voter: &&i32| {
                observed.replaced.contains(voter)
                    || views.iter().any(|v| v.id == **voter && v.log.log_end_offset() >= reported)
            };
            let count = up.voters.iter().filter(has_records).count();
            let majority = up.voters.len() / 2 + 1;
            assert!(count >= majority, "leader {id}: only {count} voters have all records below {reported}");
        }
    }
}
