//! When sessions expire, and the ids and passwords that they get.

use std::collections::HashMap;

/// If the server looks at its sessions later than planned by this many milliseconds, the machine or its disk
/// stood still. Then the silence of the clients proves nothing.
const PROCESS_PAUSE_MIN_MS: i64 = 500;

/// The deadline of each session. Times are in milliseconds of a clock that never jumps.
#[derive(Debug, Default)]
pub(crate) struct Deadlines {
    sessions: HashMap<i64, Deadline>,
    /// No session expires before this time.
    next: i64,
}

#[derive(Debug)]
struct Deadline {
    timeout: i64,
    at: i64,
}

impl Deadlines {
    /// Begins to watch over a session, or gives it another time-out.
    pub(crate) fn set(&mut self, session: i64, timeout: i32, now: i64) {
        let timeout = i64::from(timeout);
        let at = now + timeout;
        self.next = if self.sessions.is_empty() { at } else { self.next.min(at) };
        self.sessions.insert(session, Deadline { timeout, at });
    }

    /// The client has sent something.
    pub(crate) fn heard_of(&mut self, session: i64, now: i64) {
        if let Some(deadline) = self.sessions.get_mut(&session) {
            deadline.at = now + deadline.timeout;
        }
    }

    /// The session has ended.
    pub(crate) fn remove(&mut self, session: i64) {
        self.sessions.remove(&session);
    }

    /// When to call [`Deadlines::expired`] again. `None` if there are no sessions.
    pub(crate) fn next(&self) -> Option<i64> {
        (!self.sessions.is_empty()).then_some(self.next)
    }

    /// The sessions whose time is over, sorted. The caller ends them.
    pub(crate) fn expired(&mut self, now: i64) -> Vec<i64> {
        if self.next().is_none_or(|next| now < next) {
            return Vec::new();
        }
        let late = now - self.next;
        if late > PROCESS_PAUSE_MIN_MS {
            tracing::warn!("The server was paused for {late} ms. Resetting all session timeouts.");
            self.sessions.values_mut().for_each(|deadline| deadline.at = now + deadline.timeout);
        }
        let due = self.sessions.iter().filter(|(_, deadline)| deadline.at <= now);
        let mut due: Vec<i64> = due.map(|(session, _)| *session).collect();
        due.sort_unstable();
        let later = self.sessions.values().map(|deadline| deadline.at).filter(|at| *at > now);
        self.next = later.min().unwrap_or(now);
        due
    }
}

/// The first session id of a server that starts now. It has the number of the server, 40 bits of the time,
/// and 16 bits for a counter.
pub(crate) fn first_id(wall_ms: i64) -> i64 {
    1 << 56 | (wall_ms & 0xff_ffff_ffff) << 16
}

/// The password of a session: 16 bytes of `java.util.Random`, whose seed comes from the session id. A real
/// server calculates the same password, so clients keep their sessions when the data moves to a real server.
pub(crate) fn password(session: i64) -> [u8; 16] {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;
    const MASK: u64 = (1 << 48) - 1;
    let mut state = (session as u64 ^ 0xB341_5C00 ^ MULTIPLIER) & MASK;
    let mut password = [0; 16];
    for four in password.as_chunks_mut().0 {
        state = state.wrapping_mul(MULTIPLIER).wrapping_add(0xB) & MASK;
        *four = ((state >> 16) as u32).to_le_bytes();
    }
    password
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_expires_one_timeout_after_its_last_activity() {
        let mut deadlines = Deadlines::default();
        assert_eq!(deadlines.next(), None);
        deadlines.set(1, 1000, 0);
        deadlines.set(2, 300, 0);
        assert_eq!(deadlines.next(), Some(300));
        deadlines.heard_of(2, 200);
        assert!(deadlines.expired(310).is_empty());
        assert_eq!(deadlines.next(), Some(500));
        assert_eq!(deadlines.expired(500), [2]);
        deadlines.remove(2);
        assert_eq!(deadlines.next(), Some(1000));
        assert_eq!(deadlines.expired(1001), [1]);
    }

    #[test]
    fn server_pause_does_not_expire_sessions() {
        let mut deadlines = Deadlines::default();
        deadlines.set(1, 1000, 0);
        assert!(deadlines.expired(60_000).is_empty());
        assert_eq!(deadlines.next(), Some(61_000));
        assert_eq!(deadlines.expired(61_000), [1]);
    }

    #[test]
    fn session_password_matches_apache_zookeeper() {
        let expected =
            [0xca, 0x21, 0x64, 0xfa, 0x8f, 0x10, 0xcb, 0xb1, 0xb8, 0x52, 0x2b, 0x12, 0xf0, 0xd0, 0x05, 0x10];
        assert_eq!(password(0x0100_002b_b548_0000), expected);
    }
}
