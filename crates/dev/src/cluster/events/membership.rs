//! The wording of the events for joins, leaves and rebalances.

use broker::group::{ChangeCause, GroupChange};

/// Returns the kind and the text of the event for each change.
pub(super) fn describe(
    group: &str,
    changes: &[GroupChange<'_>],
    cause: ChangeCause<'_>,
) -> Vec<(&'static str, String)> {
    // The cause alone is ambiguous. For example, `Join` covers both a new member and a rejoin. Whether
    // `changes` contains a join or a leave tells such cases apart.
    let has_joined = changes.iter().any(|change| matches!(change, GroupChange::Joined { .. }));
    let has_left = changes.iter().any(|change| matches!(change, GroupChange::Left { .. }));
    let reason_suffix = match cause {
        ChangeCause::Join(Some(reason)) | ChangeCause::Leave(Some(reason)) if !reason.is_empty() => {
            format!(", saying \"{reason:.256}\"")
        }
        _ => String::new(),
    };

    let event = |change: &GroupChange<'_>| match change {
        GroupChange::Joined { member, client } => {
            ("joined", format!("Client {client:.256} joined group {group:.256} (member {member:.256})"))
        }
        GroupChange::Left { member, client } => {
            let why = match cause {
                ChangeCause::Leave(_) if reason_suffix.is_empty() => {
                    "it closed, unsubscribed or exceeded max.poll.interval.ms"
                }
                ChangeCause::Leave(_) => &format!("it asked to leave{reason_suffix}"),
                ChangeCause::Join(_) if has_joined => "a member with the same group.instance.id replaced it",
                ChangeCause::Join(_) => "the group exceeds its maximum size",
                ChangeCause::SessionTimeout => "it sent no heartbeat within its session timeout",
                ChangeCause::RebalanceTimeout => {
                    "it did not complete a rebalance within its rebalance timeout"
                }
                ChangeCause::AssignmentWrite | ChangeCause::Subscription => {
                    "its membership could not be stored"
                }
                ChangeCause::ControlApi => "it was removed through the control API",
            };
            ("left", format!("Client {client:.256} left group {group:.256}: {why} (member {member:.256})"))
        }
        GroupChange::Rebalance => {
            let why = match cause {
                ChangeCause::Join(_) if has_joined => "a member joined",
                ChangeCause::Join(_) => &format!("a member rejoined{reason_suffix}"),
                ChangeCause::Subscription => "a subscription or a subscribed topic changed",
                ChangeCause::AssignmentWrite => "its assignment could not be stored",
                ChangeCause::ControlApi if !has_left => "requested through the control API",
                _ => "a member left",
            };
            ("rebalance", format!("Group {group:.256} started a rebalance: {why}"))
        }
    };
    changes.iter().map(event).collect()
}
