//! The task that talks to ZooKeeper: it keeps the session, stands for election, and writes and reads for the controller.
//!
//! ```text
//!   connect ──▶ candidate ──claims /controller──▶ reads everything ──▶ controller: writes, reads, watches
//!      ▲            ▲                                                       │
//!      │            └───────── a write was refused, or /controller changed ─┤
//!      └────────────────────── the session has ended, or is in doubt ───────┘
//! ```

mod election;
pub(crate) mod rules;

use std::time::Duration;

use net::{LogPause, steady_ms};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use zookeeper::client::{Client, Error};

use self::rules::{Command, Input, KeeperEvent, KeeperRequest, KeeperRules, Reply};
use super::controller_probe::{Candidate, until_dead};
use super::session::close;
use super::session::reader::Reader;
use super::session::writer::write_as_candidate;

/// The rules, with their channels to the store.
pub(crate) struct Keeper {
    pub(crate) rules: KeeperRules,
    commands: mpsc::UnboundedReceiver<(i32, Command)>,
    news: mpsc::UnboundedSender<KeeperEvent>,
    /// Whether this node can never be the controller.
    has_failed: bool,
}

impl Keeper {
    pub(super) fn new(
        broker_id: i32,
        commands: mpsc::UnboundedReceiver<(i32, Command)>,
        news: mpsc::UnboundedSender<KeeperEvent>,
        seed: u64,
    ) -> Self {
        Self { rules: KeeperRules::new(broker_id, seed), commands, news, has_failed: false }
    }

    /// Passes on an input and the commands that wait, and begins what is due.
    pub(crate) fn step(&mut self, input: Input, now: i64) {
        self.rules.step(input, now);
        while let Ok((epoch, command)) = self.commands.try_recv() {
            self.rules.step(Input::Command(epoch, command), now);
        }
        self.rules.step(Input::Tick, now);
        for news in self.rules.news.drain(..) {
            self.has_failed |= matches!(news, KeeperEvent::Failed(_));
            // The store was dropped, and this task ends soon.
            let _ = self.news.send(news);
        }
    }

    /// Runs until `stop`, or until this node can never be the controller.
    pub(super) async fn run(mut self, candidate: Candidate, stop: CancellationToken) {
        let (mut session, mut last, warned) = (None, None, LogPause::default());
        let work = async {
            while !self.has_failed {
                let client = last.insert(candidate.sessions.connect(&mut session).await);
                self.use_client(client, &candidate, &warned).await;
            }
        };
        stop.run_until_cancelled(work).await;
        if let Some(client) = last {
            close(client).await;
        }
        let _ = self.news.send(KeeperEvent::Stopped);
    }

    /// Asks what the rules want to know, until the client has ended.
    async fn use_client(&mut self, client: &Client, candidate: &Candidate, warned: &LogPause) {
        let mut reader = Reader::new(client.clone());
        self.rules.step(Input::Connected(client.session().id), steady_ms());
        loop {
            let has_ended = client.has_ended();
            self.step(if has_ended { Input::Disconnected } else { Input::Tick }, steady_ms());
            if let Some(reason) = self.rules.setback.take() {
                if warned.is_over(tokio::time::Instant::now()) {
                    tracing::warn!(%reason, "This broker lost the controller role in ZooKeeper, or was not elected");
                }
                reader = Reader::new(client.clone());
            }
            if has_ended || self.has_failed {
                return;
            }
            let input = match self.rules.ask() {
                Some(request) => ask(client, &mut reader, request).await,
                None => self.wait(client, &mut reader, candidate).await,
            };
            // A reply comes first: it says which watches are set.
            self.rules.step(input, steady_ms());
            reader
                .fired_so_far()
                .into_iter()
                .for_each(|target| self.rules.step(Input::Fired(target), steady_ms()));
        }
    }

    async fn wait(&mut self, client: &Client, reader: &mut Reader, candidate: &Candidate) -> Input {
        if let Some(until) = self.rules.next_deadline() {
            tokio::time::sleep(Duration::from_millis((until - steady_ms()).max(0).unsigned_abs())).await;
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
}

async fn ask(client: &Client, reader: &mut Reader, request: KeeperRequest) -> Input {
    let reply = match request {
        KeeperRequest::Read(looks) => reader.look(&looks).await.map(Reply::Read),
        KeeperRequest::Write(multi) => write_as_candidate(client, &multi).await.map(Reply::Written),
    };
    match reply {
        Ok(reply) => Input::Replied(reply),
        // The client sends the next question when it is connected.
        Err(Error::ConnectionLoss) => Input::ConnectionLost,
        Err(error) => Input::Failed(error.to_string()),
    }
}
