//! The state of a broker's ZooKeeper session, for its health check and metrics.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The session of a broker at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionSnapshot {
    /// Whether there is a connection with a session.
    pub is_connected: bool,
    /// Whether the broker's znode exists. While disconnected, it is assumed to exist until the session
    /// timeout has passed.
    pub is_registered: bool,
    /// How often a connection was made.
    pub connects: u64,
    /// How often a connection has ended.
    pub disconnects: u64,
    /// How often a new session has replaced an expired one.
    pub expirations: u64,
}

impl SessionSnapshot {
    /// The state, with the name that Kafka's `SessionState` has for it.
    pub fn state(&self) -> &'static str {
        if self.is_connected { "CONNECTED" } else { "CONNECTING" }
    }
}

/// The state of a broker's ZooKeeper session.
#[derive(Debug)]
pub(crate) struct SessionHealth {
    session_timeout: Duration,
    /// The latest state of the session, and the time at which the connection was lost. The time is `None`
    /// while connected.
    known: Mutex<(SessionSnapshot, Option<Instant>)>,
}

impl SessionHealth {
    pub(crate) fn new(session_timeout: Duration) -> Self {
        Self { session_timeout, known: Mutex::default() }
    }

    pub(crate) fn set_connected(&self, is_connected: bool, now: Instant) {
        let (session, lost_at) = &mut *self.known.lock();
        if std::mem::replace(&mut session.is_connected, is_connected) != is_connected {
            session.connects += u64::from(is_connected);
            session.disconnects += u64::from(!is_connected);
            *lost_at = (!is_connected).then_some(now);
        }
    }

    pub(crate) fn set_registered(&self, is_registered: bool) {
        self.known.lock().0.is_registered = is_registered;
    }

    pub(crate) fn has_expired(&self) {
        let (session, _) = &mut *self.known.lock();
        session.expirations += 1;
        session.is_registered = false;
    }

    pub(crate) fn at(&self, now: Instant) -> SessionSnapshot {
        let (session, lost_at) = *self.known.lock();
        let may_live = lost_at.is_none_or(|lost_at| now.duration_since(lost_at) < self.session_timeout);
        SessionSnapshot { is_registered: session.is_registered && may_live, ..session }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disconnected_broker_counts_as_registered_until_its_session_times_out() {
        let (health, start) = (SessionHealth::new(Duration::from_secs(18)), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        health.set_connected(true, at(0));
        health.set_registered(true);
        health.set_connected(false, at(10));
        health.set_connected(false, at(20));
        assert_eq!([27, 28].map(|second| health.at(at(second)).is_registered), [true, false]);
        health.set_connected(true, at(30));
        assert!(health.at(at(30)).is_registered, "ZooKeeper was away, and has kept the session");
        health.has_expired();
        let counts = SessionSnapshot { connects: 2, disconnects: 1, expirations: 1, ..Default::default() };
        assert_eq!(health.at(at(31)), SessionSnapshot { is_connected: true, ..counts });
    }
}
