//! Whether the process is live, and whether it is ready for clients.
//!
//! - Live: the data runtime, the control runtime and the controller's event loop all respond to a probe.
//! - Ready: the broker has been unfenced since startup, and has applied all metadata that this node knows to
//!   be committed. All its replicas are open, and all its log directories work. A controller-only node is
//!   ready while the quorum has a leader. In ZooKeeper mode, the broker must also be registered in ZooKeeper.
//!   After losing its connection, it is considered registered until its session would time out.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker::Stage;
use container::health::APPLY_VARIABLE;
use serde_json::json;
use tokio::runtime::Handle;

use super::Observed;

/// An event loop that does not respond within this time is considered stuck.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a readiness check waits for the broker to apply the metadata that was committed when the check
/// began.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long after startup a controller without a leader begins to list the voters that it is waiting for. The
/// delay gives the host names of containers that start together time to become resolvable.
const START_GRACE_PERIOD: Duration = Duration::from_secs(4);

/// The result of a health check.
pub(super) struct HealthResult {
    good: &'static str,
    bad: &'static str,
    /// The problems found. Empty if the check passed.
    pub(super) reasons: Vec<String>,
    /// The state of the ZooKeeper session. Present only for a readiness check in ZooKeeper mode.
    session: Option<&'static str>,
    /// The hosts of the voters, while this controller waits for an election.
    waits_for: Vec<String>,
}

impl HealthResult {
    /// Returns the body of the HTTP response.
    pub(super) fn to_json(&self) -> String {
        let status = if self.reasons.is_empty() { self.good } else { self.bad };
        let mut body = json!({ "status": status, "reasons": self.reasons });
        if let Some(session) = self.session {
            body["zookeeper"] = session.into();
        }
        if !self.waits_for.is_empty() {
            body["waits_for"] = json!(self.waits_for);
        }
        format!("{body}\n")
    }
}

/// Checks that the node's runtimes and its controller respond.
pub(super) async fn live(observed: &Observed) -> HealthResult {
    let controller = async {
        match observed.controller.get() {
            None => None,
            Some(controller) => match tokio::time::timeout(LIVENESS_TIMEOUT, controller.ping()).await {
                Ok(true) => None,
                Ok(false) => Some("the controller has stopped".to_owned()),
                Err(_) => Some(stuck("the controller")),
            },
        }
    };
    let (data, control, controller) = tokio::join!(
        check_runtime("the clients' runtime", &observed.data),
        check_runtime("the heartbeats' runtime", &observed.control),
        controller,
    );
    let reasons = [data, control, controller].into_iter().flatten().collect();
    HealthResult { good: "live", bad: "not live", reasons, session: None, waits_for: Vec::new() }
}

/// Checks that a runtime runs a new task.
fn check_runtime(name: &'static str, runtime: &Handle) -> impl Future<Output = Option<String>> {
    let task = runtime.spawn(async {});
    async move {
        let abort = task.abort_handle();
        let completed = tokio::time::timeout(LIVENESS_TIMEOUT, task).await;
        abort.abort();
        completed.is_err().then(|| stuck(name))
    }
}

fn stuck(name: &str) -> String {
    format!("{name} has not responded for {} s", LIVENESS_TIMEOUT.as_secs())
}

/// Checks that clients can use the node.
pub(super) async fn ready(observed: &Observed) -> HealthResult {
    let (mut reasons, mut waits_for) = (Vec::new(), Vec::new());
    match observed.controller.get() {
        None => reasons.push("the controller is not started".to_owned()),
        Some(controller) => {
            if controller.ended().borrow().is_some() {
                reasons.push("the controller has stopped".to_owned());
            }

            // A broker that is already running can serve clients without a quorum leader.
            let needs_leader = !observed.is_broker || observed.probe.stage() < Stage::Running;
            if needs_leader && controller.leader().borrow().leader_id.is_none() {
                reasons.push("the quorum has no leader".to_owned());
                if observed.started.elapsed().is_ok_and(|time| time >= START_GRACE_PERIOD) {
                    waits_for.clone_from(&observed.voters);
                }
            }

            // Wait briefly for the broker to apply the committed metadata. ZooKeeper mode has no metadata
            // log, so the controller has no offset to wait for.
            let has_offsets = controller.metrics().raft.is_some();
            let committed = if has_offsets { controller.image().provenance.last_offset } else { -1 };
            let caught_up = observed.probe.wait_for_metadata(committed);
            if observed.is_broker && tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await.is_err() {
                reasons.push(format!("metadata offset {committed} is committed but not applied"));
            }
        }
    }

    if observed.is_broker {
        reasons.extend(observed.probe.unready());
        reasons.extend(
            crate::declared::is_pending().then(|| format!("{APPLY_VARIABLE} has not been applied yet")),
        );
    }

    // Only a node in ZooKeeper mode has a session.
    let session = observed.controller.get().and_then(|controller| controller.metrics().session);
    if let Some(session) = session.filter(|session| !session.is_registered) {
        reasons.push(match session.is_connected {
            true => "the broker is not registered in ZooKeeper".to_owned(),
            false => "the broker has no session with ZooKeeper".to_owned(),
        });
    }

    HealthResult {
        good: "ready",
        bad: "not ready",
        reasons,
        session: session.map(|session| session.state()),
        waits_for,
    }
}

/// Like [`ready`], but also requires that the replicas have rejoined their ISRs since startup. A rolling
/// restart can then move on to the next node.
///
/// Once the replicas have been in sync, they are not checked again. Otherwise, replicas that fall behind
/// under load could take all brokers out of service at once.
pub(super) async fn caught_up(observed: &Observed) -> HealthResult {
    let mut result = ready(observed).await;
    if result.reasons.is_empty() && !observed.has_caught_up.load(Ordering::Relaxed) {
        match observed.probe.replicas_out_of_sync() {
            0 => observed.has_caught_up.store(true, Ordering::Relaxed),
            count => result.reasons.push(format!("replicas that are not in sync yet: {count}")),
        }
    }
    result
}

/// Returns the problems that keep this node from working with its peers, for `/health/ready?peers`. Once a
/// check has found no problem, later calls skip the check, as in [`caught_up`].
pub(super) async fn peer_problems(observed: &Observed) -> Vec<String> {
    let parts = observed.controller.get().zip(observed.peer_access.get());
    let Some((controller, access)) = parts.filter(|_| !observed.is_accepted.load(Ordering::Relaxed)) else {
        return Vec::new();
    };
    let raft = controller.metrics().raft;
    if raft.is_some_and(|raft| !raft.has_caught_up) {
        return vec![
            "this node has not caught up with the quorum's leader, or the leader refuses it".to_owned(),
        ];
    }

    let image = observed.probe.image().unwrap_or_else(|| Arc::unwrap_or_clone(controller.image()));
    let rejections = access.rejections(&image, raft.and_then(|raft| raft.leader_id)).await;
    observed.is_accepted.fetch_or(rejections.is_empty(), Ordering::Relaxed);
    rejections
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use broker::Probe;

    use super::*;

    #[tokio::test]
    async fn liveness_check_reports_a_stuck_runtime() {
        let one = || tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let (data, control) = (one(), one());
        let observed = Observed::new(Probe::new(true), true, data.handle().clone(), control.handle().clone());
        assert_eq!(live(&observed).await.to_json(), "{\"reasons\":[],\"status\":\"live\"}\n");
        let (release, held) = mpsc::channel::<()>();
        let (holds, held_now) = mpsc::channel();
        data.spawn(async move {
            holds.send(()).unwrap();
            let _ = held.recv();
        });
        held_now.recv().unwrap();
        // Only the stuck runtime is named. The test waits for the real time limit, because another thread is
        // involved.
        let result = live(&observed).await;
        assert_eq!(result.reasons, ["the clients' runtime has not responded for 5 s"]);
        assert!(result.to_json().contains("\"status\":\"not live\""));
        drop(release);
        assert!(live(&observed).await.reasons.is_empty());
        assert_eq!(
            ready(&observed).await.reasons,
            ["the controller is not started", "the broker is starting"]
        );
        data.shutdown_background();
        control.shutdown_background();
    }
}
