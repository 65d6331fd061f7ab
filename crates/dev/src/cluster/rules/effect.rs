//! Applies rules to the requests of one connection.
//!
//! A rule acts either at `arrival`, before the request is handled, or at `answer`, just before the response
//! is sent. A request that is delayed at `arrival` stays in the connection's buffer
//! ([`RequestOutcome::Early`]). If a rule may fire at `answer`, the request is handled and its response is
//! parked ([`RequestOutcome::Exclusive`]). In both cases, later requests on the connection wait, which
//! preserves their order.
//!
//! Invariant: if the client disconnects while a rule blocks its request, the request is discarded. The
//! exceptions are a rule with `serveAbandoned`, and a Produce with acks=0, whose sender expects no response.

use std::future::{pending, poll_fn, ready};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use broker::injection::{self, DeferredError, Partitions, observe};
use broker::request_log::{Fired, Interceptor, Recorder, awaits_response, weak_acks};
use broker::selector::RequestInfo;
use broker::{BrokerService, ConnectionState};
use metadata::MetadataImage;
use net::{EarlyResponse, Outbox, PendingResponse, RequestOutcome, RetainedMemory, Service};
use protocol::ErrorCode;
use protocol::request::HeaderView;
use protocol::versions::ApiKey;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::amend::fail_partitions;
use super::cause::{Affected, Cause};
use super::matching::{Arrival, Match, Matches};
use super::rule::{ActiveRule, Effect};
use super::shorten::Positions;
use crate::cluster::Cluster;

/// Passes the requests of one connection through the rules and the request log to the broker.
pub(in crate::cluster) struct Requester {
    cluster: Arc<Cluster>,
    broker: Arc<BrokerService>,
    node: i32,
    is_node: bool,
    recorder: Recorder,
    /// The latest request, if it matched a rule.
    last: Option<Arc<Intercepted>>,
}

impl Requester {
    /// Creates the state for a connection to the broker of `node`. `from` is the node that opened the
    /// connection, or `None` for a client.
    pub(in crate::cluster) fn new(
        cluster: Arc<Cluster>,
        broker: Arc<BrokerService>,
        node: i32,
        from: Option<i32>,
    ) -> Self {
        let recorder = Recorder::new(cluster.request_log.clone(), broker.clone(), node, from);
        Self { cluster, broker, node, is_node: from.is_some(), recorder, last: None }
    }

    /// Handles a request in place of the broker's [`Service::call`].
    pub(in crate::cluster) fn call(
        &mut self,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome {
        // Hold this lock until a client's fetch is completed or parked. A rule that is added in the meantime
        // misses this fetch, so `hurry_fetches` waits for the lock and then completes the fetch.
        let api = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
        let is_fetch = !self.is_node && matches!(api, Some(ApiKey::FETCH | ApiKey::SHARE_FETCH));
        let _arriving = is_fetch.then(|| self.cluster.rules.arriving_fetches.read());

        // A delayed request is passed to this method again, but must be matched only once. Before matching a
        // new request, wait if the rule that fired for the previous request has muted the connection.
        let has_rules = self.last.is_some() || self.cluster.rules.has_any.load(Ordering::Relaxed);
        if has_rules && !self.recorder.is_redispatch(frame) {
            if let Some(throttled) = self.last.as_ref().filter(|last| last.mutes()) {
                return throttled.clone().early();
            }
            if self.last.take().is_some_and(|last| last.left.is_cancelled()) {
                return RequestOutcome::Close(LEFT.to_owned());
            }
            self.last = match self.intercept(frame) {
                Ok(intercepted) => intercepted,
                Err(wait) => return wait,
            };
        }

        self.recorder.call(connection, frame, out, self.last.clone().map(|last| last as Arc<dyn Interceptor>))
    }

    /// Implements [`Service::closes_with_reset`]. A bootstrap outage resets the connection, because after an
    /// orderly close, kafkajs would not try its next bootstrap server.
    pub(in crate::cluster) fn closes_with_reset(&self) -> bool {
        let fired = self.last.as_ref().and_then(|last| last.fired.get());
        fired.is_some_and(|(rule, _)| {
            matches!(rule.effect, Effect::Cause(Cause::BootstrapOutage | Cause::FirstContactOutage))
        })
    }

    /// Implements [`Service::turn_ended`].
    pub(in crate::cluster) fn turn_ended(&mut self) {
        self.recorder.turn_ended();
    }

    /// Wraps the handle that completes a parked request early, so that the request's rule is notified when
    /// the peer disconnects.
    pub(in crate::cluster) fn retained(&self, retained: RetainedMemory) -> RetainedMemory {
        match &self.last {
            Some(last) if last.ends_with_peer => RetainedMemory {
                wait: Some(Arc::new(Leaving { left: last.left.clone(), wait: retained.wait })),
                ..retained
            },
            _ => retained,
        }
    }

    /// Matches a request against the rules. `Err` means that the request must wait, and then be matched
    /// again.
    fn intercept(&self, frame: &[u8]) -> Result<Option<Arc<Intercepted>>, RequestOutcome> {
        let Ok(header) = HeaderView::parse(frame) else { return Ok(None) };
        let (api, node, client) = (header.api_key, self.node, header.client_id(frame).unwrap_or_default());
        // Skip a broker's fetch that only requests the high watermark. It replicates no records, so it would
        // count toward a rule's `times` without having the effect that the test expects.
        if self.is_node && client.ends_with(broker::HIGH_WATERMARK_CLIENT) {
            return Ok(None);
        }

        let request =
            RequestInfo { api, node, client: &client, subjects: &|found| self.broker.subjects(frame, found) };
        let all = self.cluster.rules.all();
        let live = all.iter().filter(|rule| rule.rule.between == self.is_node && !rule.is_used_up());
        let mut rules: Vec<_> = live.filter(|rule| rule.selector.matches(request)).collect();
        rules.retain(|rule| {
            !rule.rule.then.cause.is_some_and(|cause| self.cluster.escapes_outage(cause, request))
        });
        let matches =
            Matches::new(&rules, &Arrival { broker: &self.broker, header: &header, frame, request })?;
        if matches.rules().next().is_none() {
            return Ok(None);
        }

        // The request is discarded if the peer disconnects, with three exceptions: all its rules only
        // throttle, one of them has `serveAbandoned`, or the sender expects no response.
        let ends_with_peer = matches.rules().any(|rule| !matches!(rule.effect, Effect::Throttle(_)))
            && !matches.rules().any(|rule| rule.rule.serve_abandoned)
            && awaits_response(&header, frame);
        Ok(Some(Arc::new(Intercepted {
            cluster: self.cluster.clone(),
            broker: self.broker.clone(),
            image: self.broker.image(),
            matches: Arc::new(matches),
            client: format!("{client:.255}"),
            node,
            ends_with_peer,
            header,
            has_arrived: false.into(),
            fired: OnceLock::new(),
            left: CancellationToken::new(),
        })))
    }
}

/// The reason for closing a connection whose peer has disconnected while a rule blocked its request.
const LEFT: &str = "the peer has left while a rule kept its request";

/// A request that rules have matched.
struct Intercepted {
    cluster: Arc<Cluster>,
    broker: Arc<BrokerService>,
    /// The metadata when the request arrived.
    image: Arc<MetadataImage>,
    matches: Arc<Matches>,
    client: String,
    node: i32,
    header: HeaderView,
    /// Whether the request is discarded if the peer disconnects.
    ends_with_peer: bool,
    /// Whether `serve` has already been called for this request.
    has_arrived: AtomicBool,
    /// The rule that has fired, and when.
    fired: OnceLock<(Arc<ActiveRule>, Instant)>,
    /// Cancelled when the peer disconnects.
    left: CancellationToken,
}

impl Interceptor for Intercepted {
    fn reserved_by(&self) -> Option<u64> {
        self.matches.reserved_by
    }

    /// Applies the rules to the request. This is called again after each [`RequestOutcome::Early`], whether a
    /// rule or the broker returned it.
    fn serve(
        self: Arc<Self>,
        seq: u64,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome {
        if self.left.is_cancelled() {
            return RequestOutcome::Close(LEFT.to_owned());
        }

        // Apply the rule that acts at `arrival`, if any. An effect that delays the request starts only in the
        // first call to `serve`. In the next call, the delay is over and the request goes on to the broker.
        let is_first = !self.has_arrived.swap(true, Ordering::Relaxed);
        if let Some(taken) = &self.matches.at_arrival {
            match taken.rule.effect {
                Effect::Error(code) => {
                    self.fire(seq, taken);
                    let only: Partitions<'_> = &|topic, index| taken.has_partition(topic, index);
                    return self.broker.inject_error(
                        connection,
                        frame,
                        out,
                        code,
                        taken.names_partitions().then_some(only),
                    );
                }
                Effect::Close | Effect::Cause(Cause::BootstrapOutage | Cause::FirstContactOutage) => {
                    self.fire(seq, taken);
                    return RequestOutcome::Close(format!("rule {} says so", taken.rule.id));
                }
                Effect::Wait(_) if is_first => {
                    self.fire(seq, taken);
                    return self.early();
                }
                Effect::RemoveMember if is_first => {
                    return RequestOutcome::Early(Box::pin(self.clone().remove_member(seq, taken.clone())));
                }
                Effect::Cause(cause) if is_first => {
                    return self.clone().cause(seq, cause, taken.clone(), frame);
                }
                Effect::Cause(Cause::LeaderLoss) if self.fired.get().is_some() => {
                    if weak_acks(&self.header, frame).is_none() {
                        return RequestOutcome::Close(format!("rule {} says so", taken.rule.id));
                    }
                    // With acks=0 or acks=1, report success without appending the records, as if the lost
                    // leader had acknowledged but not replicated them.
                    let only: Partitions<'_> = &|topic, index| taken.has_partition(topic, index);
                    return self.broker.inject_error(connection, frame, out, ErrorCode::NONE, Some(only));
                }
                Effect::Wait(_) | Effect::RemoveMember | Effect::Cause(_)
                    if self.matches.candidates.is_empty() =>
                {
                    return self.broker.call(connection, frame, out);
                }
                _ => {}
            }
        }

        // A rule may act on the response. Save now what it will need from the request, because the frame is
        // gone by the time the response is ready.
        let may_fail = self.matches.rules().any(|rule| matches!(rule.effect, Effect::Error(_)));
        let error_response = may_fail.then(|| self.broker.deferred_error(connection, frame));
        let may_shorten = self.matches.rules().any(ActiveRule::shortens_fetches);
        let positions = if may_shorten { Positions::of(&self.broker, frame) } else { Positions::default() };
        match self.observe(|| into_pending(|out| self.broker.call(connection, frame, out))) {
            Ok(response) => RequestOutcome::Exclusive(Box::pin(self.at_response(
                seq,
                response,
                error_response,
                positions,
            ))),
            Err(outcome) => outcome,
        }
    }
}

impl Intercepted {
    fn observe<T>(&self, write: impl FnOnce() -> T) -> T {
        observe(self.matches.clone(), self.image.clone(), write).0
    }

    /// Waits for the broker's response, and applies the rule that fires for it. `None` closes the connection.
    async fn at_response(
        self: Arc<Self>,
        seq: u64,
        mut response: PendingResponse,
        error_response: Option<DeferredError>,
        positions: Positions,
    ) -> Option<Outbox> {
        let mut out = poll_fn(|cx| self.observe(|| response.as_mut().poll(cx))).await?;
        if self.left.is_cancelled() {
            return Some(out);
        }

        // A `ShortFetch` rule ignores a response without records, because there is nothing to shorten.
        let shortened = |found: &Match, out: &Outbox| {
            let only = |topic: &str, index| found.has_partition(topic, index);
            positions.shorten(out, self.header.api_version, &only, &self.image)
        };
        for found in self.matches.candidates.iter().filter(|found| found.rule.shortens_fetches()) {
            if shortened(found, &out).is_none() {
                found.skip();
            }
        }

        // A throttle time is a field of the response, so a throttle rule is applied here even if it acts at
        // `arrival`.
        let throttle = self.matches.at_arrival.as_ref().filter(|taken| {
            matches!(taken.rule.effect, Effect::Throttle(_)) && !taken.rule.deleted.is_cancelled()
        });
        let Some(taken) = self.matches.at_response().or(throttle) else { return Some(out) };
        // A rule that removes a member fires in `remove_member`, and only if the removal succeeds.
        if taken.member.is_none() {
            self.fire(seq, taken);
        }

        match taken.rule.effect {
            Effect::Error(code) => {
                // Fail only the selected partitions if possible. Otherwise replace the whole response.
                let is_amended = taken.names_partitions() && {
                    let only = |topic: &str, index| taken.has_partition(topic, index);
                    fail_partitions(&self.header, out.buffer(), code, &only, &self.image).is_some()
                };
                if is_amended { Some(out) } else { error_response?(code).await }
            }
            Effect::Close | Effect::HttpStatus(_) => None,
            Effect::Cause(_) => {
                if let Some(bytes) = shortened(taken, &out) {
                    out = Outbox::new();
                    *out.buffer() = bytes;
                }
                Some(out)
            }
            Effect::Wait(_) => {
                self.wait().await;
                (!self.left.is_cancelled()).then_some(out)
            }
            Effect::Throttle(time) => {
                let HeaderView { api_key, api_version, .. } = self.header;
                let throttle_ms = i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
                injection::set_throttle(api_key, api_version, out.buffer(), throttle_ms);
                Some(out)
            }
            Effect::RemoveMember => {
                self.clone().remove_member(seq, taken.clone()).await;
                Some(out)
            }
        }
    }

    /// Causes an incident, such as a leader move, and delays the request until that is done. If the cluster's
    /// state does not allow the incident, the rule does not count a hit.
    fn cause(self: Arc<Self>, seq: u64, cause: Cause, taken: Arc<Match>, frame: &[u8]) -> RequestOutcome {
        let mut affected = Affected::default();
        let is_selected = |topic: &str, index| taken.has_partition(topic, index);
        self.broker.subjects(frame, &mut |subject| affected.record(subject, is_selected));
        let incident = self.cluster.runtime.clone().spawn(async move {
            match Box::pin(self.cluster.cause(cause, self.node, affected, &taken.rule.deleted)).await {
                Some(()) => self.fire(seq, &taken),
                None => taken.release(),
            }
        });
        RequestOutcome::Early(Box::pin(async move { drop(incident.await) }))
    }

    /// Removes the sender from its group, whose coordinator may be another broker. The rule fires only if the
    /// sender was still a member.
    async fn remove_member(self: Arc<Self>, seq: u64, taken: Arc<Match>) {
        let runtime = self.cluster.runtime.clone();
        // Use a separate task, so that the removal is counted even if the connection closes in the meantime.
        let removal = runtime.spawn(async move {
            match &taken.member {
                Some((group, id)) if self.cluster.expire(group, Some(id)).await.is_ok() => {
                    self.fire(seq, &taken)
                }
                _ => taken.release(),
            }
        });
        let _ = removal.await;
    }

    /// Records that a rule has fired for this request, at most once per request. The first and the last hit
    /// of a rule are also reported as events.
    fn fire(&self, seq: u64, taken: &Match) {
        let rule = &taken.rule;
        if self.fired.set((rule.clone(), Instant::now())).is_err() {
            return;
        }
        let error = if let Effect::Error(code) = rule.effect { Some(code) } else { None };
        self.cluster.request_log.set_fired(seq, Fired { rule: rule.number, error });
        let name = injection::api_name(self.header.api_key).unwrap_or("a request");
        let (id, request) = (&rule.id, format!("{name} of {} at node {}", self.client, self.node));
        self.cluster.record_hit(id, &self.client);
        self.cluster.change_with_event(|| match taken.hit() {
            1 => Some(format!("Rule {id} fired: {request}")),
            hits if Some(hits) == rule.rule.times => {
                Some(format!("Rule {id} fired for the last time: {request}"))
            }
            _ => None,
        });
    }

    /// Whether the next request must wait, because the connection is muted.
    fn mutes(&self) -> bool {
        self.fired.get().is_some_and(|(rule, fired)| {
            rule.effect.muted_for().is_some_and(|time| fired.elapsed() < time)
                && !rule.deleted.is_cancelled()
                && !self.left.is_cancelled()
        })
    }

    async fn wait(&self) {
        let Some((rule, fired)) = self.fired.get() else { return };
        let time_is_up = async {
            match (rule.effect, rule.effect.muted_for()) {
                (Effect::Wait(Some(time)), _) | (_, Some(time)) => sleep_until(*fired + time).await,
                _ => pending().await,
            }
        };
        tokio::select! {
            () = time_is_up => {}
            () = rule.deleted.cancelled() => {}
            () = self.left.cancelled() => {}
        }
    }

    fn early(self: Arc<Self>) -> RequestOutcome {
        RequestOutcome::Early(Box::pin(async move { self.wait().await }))
    }
}

/// Runs `serve`, and returns its response as a future, whether or not it is ready. Any other outcome is
/// returned as `Err`.
fn into_pending(
    serve: impl FnOnce(&mut Outbox) -> RequestOutcome,
) -> Result<PendingResponse, RequestOutcome> {
    let mut out = Outbox::new();
    match serve(&mut out) {
        RequestOutcome::Responded | RequestOutcome::NoResponse => Ok(Box::pin(ready(Some(out)))),
        RequestOutcome::Pending(response) | RequestOutcome::Exclusive(response) => Ok(response),
        other => Err(other),
    }
}

/// Notifies an [`Intercepted`] when the peer disconnects, and forwards all calls to the broker's wait handle.
struct Leaving {
    left: CancellationToken,
    wait: Option<Arc<dyn EarlyResponse>>,
}

impl EarlyResponse for Leaving {
    fn respond_now(&self) {
        self.wait.iter().for_each(|wait| wait.respond_now());
    }

    fn peer_left(&self) {
        self.left.cancel();
        self.wait.iter().for_each(|wait| wait.peer_left());
    }

    fn is_ended(&self) -> bool {
        self.wait.as_ref().is_none_or(|wait| wait.is_ended())
    }
}
