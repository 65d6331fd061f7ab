//! The state machine that decides when a broker registers, sends heartbeats and gives up. The code is pure:
//! the caller does the IO.
//!
//! At most one request is in flight. If the state machine returns another request, the caller abandons the
//! earlier one.

use protocol::ErrorCode;
use protocol::messages::{BrokerHeartbeatResponse, BrokerRegistrationResponse};

use crate::config::BrokerSettings;

/// The initial backoff before a registration or a heartbeat is retried. It doubles up to the heartbeat
/// interval, but not beyond `RETRY_MAX_MS`, so that a restarted node rejoins the cluster quickly.
const RETRY_MIN_MS: i64 = 10;
const RETRY_MAX_MS: i64 = 200;
/// How long a stopping broker waits for the controller's permission to stop.
const SHUTDOWN_TIMEOUT_MS: i64 = 5_000;
/// How long a stopping broker waits if no controller responds. This is short because the controllers may have
/// stopped too. If they are running, they move the broker's leaderships when they notice that its process has
/// ended.
const CONTROLLER_LOST_MS: i64 = 1_500;
/// The extra time that a controlled shutdown may take for each replica on this broker. It extends two
/// timeouts:
/// - `SHUTDOWN_TIMEOUT_MS` grows by the full amount, because the other brokers must apply the partition
///   changes before this broker may stop.
/// - `CONTROLLER_LOST_MS` grows by a quarter of the amount, because the controller must write those changes
///   before it responds.
const SHUTDOWN_MS_PER_REPLICA: i64 = 2;
/// The time between two heartbeats during a controlled shutdown.
const SHUTDOWN_HEARTBEAT_MS: i64 = 20;

/// The registration errors that are not retriable.
const FATAL_ERRORS: [ErrorCode; 3] =
    [ErrorCode::INCONSISTENT_CLUSTER_ID, ErrorCode::UNSUPPORTED_VERSION, ErrorCode::INVALID_REQUEST];

/// The state of a broker's life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BrokerState {
    /// The broker is registering, to get a broker epoch.
    Registering,
    /// The broker is applying the metadata up to its registration, and sends no requests.
    Recovery,
    /// The broker sends heartbeats, and is waiting to be unfenced.
    Fenced,
    /// The broker has been unfenced.
    Running,
    /// The broker is waiting for the controller to move its leaderships.
    PendingControlledShutdown,
    /// The controller has permitted the shutdown, or the broker has stopped waiting for permission.
    ShuttingDown,
    /// The registration was rejected with this error, or has timed out (`None`).
    Failed(Option<ErrorCode>),
}

/// An event for the state machine.
#[derive(Debug)]
pub(crate) enum LifecycleInput {
    /// The time of [`LifecycleRules::next_deadline`] has come.
    Tick,
    /// The broker has applied the metadata up to its registration.
    CaughtUp,
    /// The next heartbeat should be sent immediately.
    HeartbeatNow,
    /// The controlled shutdown begins. `replicas` is the number of replicas on this broker.
    ShutDown { replicas: usize },
    /// The response to a registration.
    Registration(BrokerRegistrationResponse),
    /// The response to a heartbeat, and the epoch of the newest known registration of this broker.
    Heartbeat(BrokerHeartbeatResponse, Option<i64>),
    /// The request in flight has failed. The string is the reason.
    NoResponse(String),
}

/// A request to send to the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LifecycleRequest {
    /// BrokerRegistration.
    Registration {
        /// The broker epoch at the last clean shutdown, or -1 if there was none.
        previous_epoch: i64,
    },
    /// BrokerHeartbeat.
    Heartbeat {
        /// Whether the broker requests permission to shut down.
        want_shut_down: bool,
    },
}

/// The life cycle of one process of a broker.
#[derive(Debug)]
pub(crate) struct LifecycleRules {
    id: i32,
    state: BrokerState,
    epoch: i64,
    previous_epoch: i64,
    interval_ms: i64,
    pause_ms: i64,
    /// When the next request is sent. `None` while a request is in flight, or if none is needed.
    due_ms: Option<i64>,
    /// When the registration or the controlled shutdown times out.
    deadline_ms: i64,
    /// The time of the last heartbeat response, or of the start of the controlled shutdown if that is later.
    heard_ms: i64,
    /// The time between the last two responses to heartbeats.
    last_gap_ms: i64,
    /// The time that is added to the controlled shutdown's timeout: `SHUTDOWN_MS_PER_REPLICA` for each
    /// replica.
    allowance_ms: i64,
    /// When the broker, while fenced, last warned about a failed heartbeat. Before the first warning, this is
    /// the time at which heartbeats began.
    warned_ms: i64,
}

impl LifecycleRules {
    /// `previous_epoch` is the broker epoch at the last clean shutdown, or -1 after a crash.
    pub(crate) fn new(id: i32, settings: &BrokerSettings, previous_epoch: i64, now_ms: i64) -> Self {
        Self {
            id,
            state: BrokerState::Registering,
            epoch: -1,
            previous_epoch,
            interval_ms: settings.broker_heartbeat_interval_ms.max(1).into(),
            pause_ms: RETRY_MIN_MS,
            due_ms: Some(now_ms),
            deadline_ms: now_ms + i64::from(settings.initial_broker_registration_timeout_ms),
            heard_ms: now_ms,
            last_gap_ms: 0,
            allowance_ms: 0,
            warned_ms: now_ms,
        }
    }

    /// The current state.
    pub(crate) fn state(&self) -> BrokerState {
        self.state
    }

    /// The broker epoch; -1 before the registration.
    pub(crate) fn epoch(&self) -> i64 {
        self.epoch
    }

    /// The length of the controller's most recent silence. This is the time since the last heartbeat
    /// response, or the time between the last two responses, whichever is longer.
    pub(crate) fn recent_silence_ms(&self, now_ms: i64) -> i64 {
        self.last_gap_ms.max(now_ms - self.heard_ms)
    }

    /// When [`LifecycleInput::Tick`] is due.
    pub(crate) fn next_deadline(&self) -> Option<i64> {
        self.due_ms.into_iter().chain(self.gives_up_at()).min()
    }

    /// Processes an input, and returns the request to send now, if any.
    pub(crate) fn step(&mut self, input: LifecycleInput, now_ms: i64) -> Option<LifecycleRequest> {
        use BrokerState::{Fenced, PendingControlledShutdown, Recovery, Running, ShuttingDown};
        match (input, self.state) {
            (_, ShuttingDown | BrokerState::Failed(_)) => {}
            (LifecycleInput::CaughtUp, Recovery) => {
                self.warned_ms = now_ms;
                self.enter(Fenced, Some(now_ms));
            }
            (LifecycleInput::HeartbeatNow, Fenced | Running) => self.due_ms = self.due_ms.map(|_| now_ms),
            (LifecycleInput::ShutDown { replicas }, Recovery | Fenced | Running) => {
                self.allowance_ms = replicas as i64 * SHUTDOWN_MS_PER_REPLICA;
                (self.deadline_ms, self.heard_ms) = (now_ms + SHUTDOWN_TIMEOUT_MS, now_ms);
                self.enter(PendingControlledShutdown, Some(now_ms));
            }
            (LifecycleInput::Registration(response), _) => self.registered(&response, now_ms),
            (LifecycleInput::Heartbeat(response, _), PendingControlledShutdown) => {
                self.heard_ms = now_ms;
                match response.should_shut_down || response.error_code != 0 {
                    true => self.enter(ShuttingDown, None),
                    false => self.pause(now_ms),
                }
            }
            (LifecycleInput::Heartbeat(response, known_epoch), _) => {
                self.last_gap_ms = now_ms - std::mem::replace(&mut self.heard_ms, now_ms);
                let code = ErrorCode(response.error_code);

                // Register again if a newer registration has replaced this one. Do not do so if the
                // registration was removed (UnregisterBroker), because an administrator did that on purpose.
                if code == ErrorCode::STALE_BROKER_EPOCH && known_epoch > Some(self.epoch) {
                    // Send no previous epoch, because a clean shutdown cannot be proven now. If another live
                    // process has this broker id, the controller rejects the registration.
                    return Some(LifecycleRequest::Registration { previous_epoch: -1 });
                }

                if code.is_error() && self.may_warn(now_ms) {
                    tracing::warn!("heartbeat refused: {}", code.name());
                } else if !code.is_error() && !response.is_fenced {
                    self.state = Running;
                }
                self.pause(now_ms);
            }
            (LifecycleInput::NoResponse(why), _) => {
                match self.may_warn(now_ms) {
                    true => tracing::warn!("heartbeat failed: {why}"),
                    false => tracing::debug!("no response from the controller, retrying: {why}"),
                }
                self.pause(now_ms);
            }
            _ => {}
        }

        self.due(now_ms)
    }

    /// Whether to log a failed heartbeat as a warning. A fenced broker retries often and its first attempts
    /// may fail, so it warns at most once per heartbeat interval.
    fn may_warn(&mut self, now_ms: i64) -> bool {
        let is_due = self.state == BrokerState::Fenced && now_ms >= self.warned_ms + self.interval_ms;
        if is_due {
            self.warned_ms = now_ms;
        }
        is_due || self.state == BrokerState::Running
    }

    fn enter(&mut self, state: BrokerState, due_ms: Option<i64>) {
        (self.state, self.due_ms, self.pause_ms) = (state, due_ms, RETRY_MIN_MS);
    }

    /// The time at which the controlled shutdown stops waiting for the controller. `None` in other states.
    fn gives_up_at(&self) -> Option<i64> {
        let is_leaving = self.state == BrokerState::PendingControlledShutdown;
        is_leaving.then(|| {
            (self.deadline_ms + self.allowance_ms)
                .min(self.heard_ms + CONTROLLER_LOST_MS + self.allowance_ms / 4)
        })
    }

    /// Returns the request that is due now, if any. Also ends a controlled shutdown that has timed out.
    fn due(&mut self, now_ms: i64) -> Option<LifecycleRequest> {
        if self.gives_up_at().is_some_and(|at| at <= now_ms) {
            let waited = now_ms + SHUTDOWN_TIMEOUT_MS - self.deadline_ms;
            tracing::warn!("no controller approved the controlled shutdown within {waited} ms");
            self.enter(BrokerState::ShuttingDown, None);
        }

        self.due_ms.take_if(|at| *at <= now_ms)?;
        Some(match self.state {
            BrokerState::Registering => {
                LifecycleRequest::Registration { previous_epoch: self.previous_epoch }
            }
            state => LifecycleRequest::Heartbeat {
                want_shut_down: state == BrokerState::PendingControlledShutdown,
            },
        })
    }

    /// Schedules the next request after the previous one has completed. If the broker is still registering
    /// and the registration timeout has expired, enters the `Failed` state instead.
    fn pause(&mut self, now_ms: i64) {
        let pause_ms = match self.state {
            BrokerState::Registering if now_ms >= self.deadline_ms => {
                return self.enter(BrokerState::Failed(None), None);
            }
            BrokerState::Running => self.interval_ms,
            BrokerState::PendingControlledShutdown => SHUTDOWN_HEARTBEAT_MS,
            _ => self.pause_ms,
        };
        self.pause_ms = (self.pause_ms * 2).min(self.interval_ms).min(RETRY_MAX_MS);
        self.due_ms = Some(now_ms + pause_ms);
    }

    /// Handles the response to a registration. Only the first registration can fail permanently. A running
    /// broker whose registration was replaced keeps retrying.
    fn registered(&mut self, response: &BrokerRegistrationResponse, now_ms: i64) {
        let (id, epoch, code) = (self.id, response.broker_epoch, ErrorCode(response.error_code));
        let (is_first, error) = (self.state == BrokerState::Registering, code.name());
        match code {
            ErrorCode::NONE if is_first => {
                tracing::info!(
                    target: "kafka.server.BrokerLifecycleManager",
                    "[BrokerLifecycleManager id={id}] Successfully registered broker {id} with broker epoch {epoch}"
                );
                self.epoch = epoch;
                return self.enter(BrokerState::Recovery, None);
            }
            ErrorCode::NONE => {
                tracing::warn!(
                    epoch,
                    "the registration of broker {id} was replaced, and it has registered again"
                );
                self.epoch = epoch.max(self.epoch);
            }
            _ if is_first && FATAL_ERRORS.contains(&code) => {
                return self.enter(BrokerState::Failed(Some(code)), None);
            }
            _ if is_first => tracing::info!(
                target: "kafka.server.BrokerLifecycleManager",
                "[BrokerLifecycleManager id={id}] Unable to register broker {id} because the controller returned error {error}"
            ),
            _ => tracing::warn!(
                "the registration of broker {id} was replaced, and it cannot register again: {error}"
            ),
        }
        self.pause(now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::LifecycleInput::{CaughtUp, Heartbeat, NoResponse, Registration, ShutDown, Tick};
    use super::*;

    const HEARTBEAT: Option<LifecycleRequest> = Some(LifecycleRequest::Heartbeat { want_shut_down: false });

    fn registering() -> LifecycleRules {
        let mut rules = LifecycleRules {
            allowance_ms: 0,
            id: 1,
            state: BrokerState::Registering,
            epoch: -1,
            previous_epoch: 3,
            interval_ms: 2_000,
            pause_ms: RETRY_MIN_MS,
            due_ms: Some(0),
            deadline_ms: 60_000,
            heard_ms: 0,
            last_gap_ms: 0,
            warned_ms: 0,
        };
        assert_eq!(rules.step(Tick, 0), Some(LifecycleRequest::Registration { previous_epoch: 3 }));
        rules
    }

    fn registration(code: ErrorCode) -> LifecycleInput {
        Registration(BrokerRegistrationResponse::default().with_error_code(code.code()).with_broker_epoch(7))
    }

    fn heartbeat(code: ErrorCode, known_epoch: Option<i64>) -> LifecycleInput {
        Heartbeat(
            BrokerHeartbeatResponse::default().with_error_code(code.code()).with_is_fenced(false),
            known_epoch,
        )
    }

    fn running() -> LifecycleRules {
        let mut rules = registering();
        assert_eq!(rules.step(registration(ErrorCode::NONE), 0), None);
        assert_eq!(rules.step(CaughtUp, 0), HEARTBEAT);
        assert_eq!(rules.step(heartbeat(ErrorCode::NONE, Some(7)), 0), None);
        assert_eq!((rules.state(), rules.next_deadline()), (BrokerState::Running, Some(2_000)));
        rules
    }

    /// A fatal error, such as INCONSISTENT_CLUSTER_ID, is not retried.
    #[test]
    fn registration_is_retried_with_backoff_until_it_times_out() {
        let (mut rules, mut now_ms) = (registering(), 0);
        for pause_ms in [10, 20, 40, 80, 160, 200, 200] {
            rules.step(registration(ErrorCode::DUPLICATE_BROKER_REGISTRATION), now_ms);
            now_ms += pause_ms;
            assert_eq!(rules.next_deadline(), Some(now_ms));
            assert!(rules.step(Tick, now_ms).is_some());
        }
        rules.step(NoResponse(String::new()), 60_000);
        assert_eq!(rules.state(), BrokerState::Failed(None));
        let mut refused = registering();
        refused.step(registration(ErrorCode::INCONSISTENT_CLUSTER_ID), 0);
        assert_eq!(refused.state(), BrokerState::Failed(Some(ErrorCode::INCONSISTENT_CLUSTER_ID)));
    }

    #[test]
    fn broker_registers_again_only_if_its_registration_was_replaced() {
        let again = Some(LifecycleRequest::Registration { previous_epoch: -1 });
        for (known_epoch, request) in [(None, None), (Some(7), None), (Some(8), again)] {
            let mut rules = running();
            assert_eq!(rules.step(Tick, 2_000), HEARTBEAT);
            assert_eq!(rules.step(heartbeat(ErrorCode::STALE_BROKER_EPOCH, known_epoch), 2_000), request);
        }
    }

    #[test]
    fn controlled_shutdown_waits_longer_if_the_controller_responds_to_heartbeats() {
        let (mut unheard, mut heard) = (running(), running());
        assert_eq!(
            unheard.step(ShutDown { replicas: 0 }, 0),
            Some(LifecycleRequest::Heartbeat { want_shut_down: true })
        );
        assert_eq!(unheard.next_deadline(), Some(1_500));
        assert_eq!((unheard.step(Tick, 1_500), unheard.state()), (None, BrokerState::ShuttingDown));
        heard.step(ShutDown { replicas: 0 }, 0);
        for now_ms in [1_000, 2_000, 3_000, 4_000] {
            heard.step(heartbeat(ErrorCode::NONE, Some(7)), now_ms);
            assert!(heard.step(Tick, now_ms + 20).is_some());
        }
        assert_eq!(heard.next_deadline(), Some(5_000));
    }

    #[test]
    fn controlled_shutdown_waits_longer_for_many_replicas() {
        let mut rules = running();
        rules.step(ShutDown { replicas: 20_000 }, 0);
        assert_eq!(rules.next_deadline(), Some(11_500));

        for now_ms in [10_000, 20_000, 30_000, 40_000] {
            rules.step(heartbeat(ErrorCode::NONE, Some(7)), now_ms);
            assert!(rules.step(Tick, now_ms + 20).is_some());
        }
        assert_eq!(rules.next_deadline(), Some(45_000));
    }
}
