//! Chooses which fetch sessions to evict to make room for a new one. This module has no side effects.
//!
//! Source: Kafka's `FetchSessionCacheShard.tryEvict`, which limits only the number of sessions.

use std::cmp::Reverse;

/// A session that has been unused for longer than this is stale, and any new session may evict it.
pub(super) const EVICT_AFTER_MS: i64 = 120_000;

/// The priority of a session for staying in the cache. Any follower ranks above any consumer. Within each
/// kind, more partitions rank higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Priority {
    pub(super) is_follower: bool,
    pub(super) partitions: usize,
}

/// A session in the cache.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) id: i32,
    pub(super) worth: Priority,
    pub(super) idle_ms: i64,
}

/// Chooses the sessions to evict so that one cache slot is free and `lacking_partitions` more partitions fit.
/// Stale sessions are evicted first, and then those with the lowest [`Priority`].
///
/// The chosen sessions that are not stale are ranked as if they were one session with all their partitions.
/// Returns `None` unless the `new` session has a higher priority than that combined session.
pub(super) fn choose(
    mut cached: Vec<Candidate>,
    new: Priority,
    mut lacking_partitions: usize,
) -> Option<Vec<i32>> {
    let stale_for = |session: &Candidate| Some(session.idle_ms).filter(|idle_ms| *idle_ms > EVICT_AFTER_MS);
    cached.sort_by_key(|session| (Reverse(stale_for(session)), session.worth, session.id));

    let mut evicted = Vec::new();
    let mut displaced = Priority { is_follower: false, partitions: 0 };
    for session in cached {
        if stale_for(&session).is_none() {
            displaced =
                Priority { partitions: displaced.partitions + session.worth.partitions, ..session.worth };
            if displaced >= new {
                return None;
            }
        }

        evicted.push(session.id);
        lacking_partitions = lacking_partitions.saturating_sub(session.worth.partitions);
        if lacking_partitions == 0 {
            return Some(evicted);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONSUMER: Priority = Priority { is_follower: false, partitions: 500 };
    const FOLLOWER: Priority = Priority { is_follower: true, partitions: 1 };

    fn cache(sessions: &[(Priority, i64)]) -> Vec<Candidate> {
        (1..).zip(sessions).map(|(id, &(worth, idle_ms))| Candidate { id, worth, idle_ms }).collect()
    }

    #[test]
    fn stale_sessions_are_evicted_oldest_first_until_the_partitions_fit() {
        let cached = cache(&[(CONSUMER, 0), (CONSUMER, 200_000), (CONSUMER, 300_000)]);
        let evicted = [0, 501, 1001].map(|lacking| choose(cached.clone(), CONSUMER, lacking));
        assert_eq!(evicted, [Some(vec![3]), Some(vec![3, 2]), None]);
    }

    #[test]
    fn follower_displaces_a_live_consumer_but_not_the_other_way_round() {
        assert_eq!(choose(cache(&[(FOLLOWER, 0), (CONSUMER, 0)]), FOLLOWER, 1), Some(vec![2]));
        assert_eq!(choose(cache(&[(FOLLOWER, 0)]), CONSUMER, 0), None);
    }
}
