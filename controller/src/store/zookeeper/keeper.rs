//! The keeper is the task that talks to ZooKeeper. It maintains the session, takes part in the controller
//! election, and reads and writes for the controller.
//!
//! ```text
//!   connect ──▶ candidate ──claims /controller──▶ reads everything ──▶ controller: writes, reads, watches
//!      ▲            ▲                                                       │
//!      │            └───────── a write was refused, or /controller changed ─┤
//!      └────────────────────── the session has ended, or is in doubt ───────┘
//! ```

mod election;
pub(super) mod rules;

use std::time::Duration;

use net::{LogPause, monotonic_ms};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use zookeeper::client::{Client, Error};

use self::rules::{Command, Input, KeeperEvent, KeeperRequest, KeeperRules, Reply};
use super::dead_controller::{Candidate, until_dead};
use super::session::close;
use super::session::reader::Reader;
use super::session::writer::write_as_candidate;

/// The keeper's state machine, with its channels to the store.
pub(super) struct Keeper {
    rules: KeeperRules,
    commands: mpsc::UnboundedReceiver<(i32, Command)>,
    events: mpsc::UnboundedSender<KeeperEvent>,
    /// Whether the state machine has reported that this node can never become the controller, because a KRaft
    /// controller has taken over the cluster.
    has_failed: bool,
}

impl Keeper {
    pub(super) fn new(
        broker_id: i32,
        commands: mpsc::UnboundedReceiver<(i32, Command)>,
        events: mpsc::UnboundedSender<KeeperEvent>,
        seed: u64,
    ) -> Self {
        Self { rules: KeeperRules::new(broker_id, seed), commands, events, has_failed: false }
    }

    /// Passes an input and all queued commands to the state machine, starts any due work, and forwards the
    /// events to the store.
    fn step(&mut self, input: Input, now: i64) {
        self.rules.step(input, now);
        while let Ok((epoch, command)) = self.commands.try_recv() {
            self.rules.step(Input::Command(epoch, command), now);
        }
        self.rules.step(Input::Tick, now);

        for event in self.rules.events.drain(..) {
            self.has_failed |= matches!(event, KeeperEvent::Failed(_));
            // This fails only if the store was dropped, which also ends this task.
            let _ = self.events.send(event);
        }
    }

    /// Runs until `stop` is cancelled, or until the state machine reports that this node can never become the
    /// controller.
    pub(super) async fn run(mut self, candidate: Candidate, stop: CancellationToken) {
        let mut session = None;
        let mut last = None;
        let warned = LogPause::default();
        let work = async {
            while !self.has_failed {
                let client = last.insert(candidate.sessions.connect(&mut session).await);
                self.use_client(client, &candidate, &warned).await;
            }
        };
        stop.run_until_cancelled(work).await;

        // Closing the session deletes `/controller`, so another node can take over immediately.
        if let Some(client) = last {
            close(client).await;
        }
        let _ = self.events.send(KeeperEvent::Stopped);
    }

    /// Sends the state machine's requests with this client, until the client ends.
    async fn use_client(&mut self, client: &Client, candidate: &Candidate, warned: &LogPause) {
        let mut reader = Reader::new(client.clone()).skipping_denied_settings();
        self.rules.step(Input::Connected(client.session().id), monotonic_ms());
        loop {
            let has_ended = client.has_ended();
            self.step(if has_ended { Input::Disconnected } else { Input::Tick }, monotonic_ms());

            // When the state machine restarts the election, it forgets which watches are set. Create a new
            // reader, so that the old watches are dropped too.
            if let Some(reason) = self.rules.restart_reason.take() {
                if warned.is_over(tokio::time::Instant::now()) {
                    tracing::warn!(%reason, "This broker lost the controller role in ZooKeeper, or was not elected");
                }
                reader = Reader::new(client.clone()).skipping_denied_settings();
            }
            if has_ended || self.has_failed {
                return;
            }

            let input = match self.rules.next_request() {
                Some(request) => self.send_request(client, &mut reader, request).await,
                None => self.wait(client, &mut reader, candidate).await,
            };

            // Deliver the reply before any watch events. The reply tells the state machine which watches the
            // read has set, and it ignores events from watches that it does not know.
            self.rules.step(input, monotonic_ms());
            for target in reader.fired_so_far() {
                self.rules.step(Input::Fired(target), monotonic_ms());
            }
        }
    }

    /// Waits for the next input while no request is in flight.
    async fn wait(&mut self, client: &Client, reader: &mut Reader, candidate: &Candidate) -> Input {
        if let Some(until) = self.rules.next_deadline() {
            tokio::time::sleep(Duration::from_millis((until - monotonic_ms()).max(0).unsigned_abs())).await;
            return Input::Tick;
        }

        let controller = self.rules.waits_for();
        tokio::select! {
            biased;
            target = reader.fired() => Input::Fired(target),
            Some((epoch, command)) = self.commands.recv(), if controller.is_none() => Input::Command(epoch, command),
            () = until_dead(client, candidate, controller) => Input::ControllerLooksDead,
        }
    }

    async fn send_request(&mut self, client: &Client, reader: &mut Reader, request: KeeperRequest) -> Input {
        let reply = match &request {
            KeeperRequest::Read(looks) => reader.look(looks).await.map(Reply::Read),
            KeeperRequest::Write(multi) => write_as_candidate(client, multi).await.map(Reply::Written),
        };
        // The broker reports these znodes, because it is the one that needs them.
        reader.take_denied();

        if let (KeeperRequest::Write(multi), Err(Error::NoAuth(with_chroot))) = (&request, &reply)
            && let Some(op) = multi.iter().find(|op| with_chroot.ends_with(op.path()))
        {
            let _ = self.events.send(KeeperEvent::Denied(op.path().to_owned()));
        }

        match reply {
            Ok(reply) => Input::Replied(reply),
            // This does not end the session. The client reconnects by itself, and then sends the next
            // request.
            Err(Error::ConnectionLoss) => Input::ConnectionLost,
            Err(error) => Input::Failed(error.to_string()),
        }
    }
}
