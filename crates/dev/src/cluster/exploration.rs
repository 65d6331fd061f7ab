//! The cluster's part in `minikafka explore`, which reruns tests with injected faults. When a test begins,
//! the cluster adds the fault rule that the command has planned for it. Afterwards it logs what the test did.
//!
//! Invariant: this module has no effect unless the environment variable [`VARIABLE`] names the directory that
//! the command uses to communicate with its clusters.

#[doc(hidden)]
pub mod exchange;
mod observe;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::selector::NamePattern;
use hyper::Method;
use net::RequestOutcome;
use parking_lot::Mutex;
use protocol::request::HeaderView;
use protocol::versions::ApiKey;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::exchange::{
    Event, Injection, LOG_EXTENSION, LONG_RECOVERY, PLAN_FILE, Plan, Progress, VARIABLE, WHOLE_COMMAND,
    WHOLE_COMMAND_FILE,
};
use self::observe::{Origin, Work};
use super::Cluster;
use super::changes::Changes;
use super::route::{NoParameters, Route};
use super::rules::Rule;
use crate::problem::Problem;

/// A PUT or POST to one of these routes shows that a test injects faults itself.
const FAULT_ROUTES: [&str; 12] = [
    "/v1/rules",
    "/v1/test/rule",
    "/v1/nodes/{node}",
    "/v1/nodes/{node}/disk",
    "/v1/nodes/{node}/link",
    "/v1/topics/{topic}/partitions/{partition}",
    "/v1/groups/{group}",
    "/v1/groups/{group}/expire",
    "/v1/groups/{group}/rebalance",
    "/v1/producers/fence",
    "/v1/zookeeper",
    "/v1/zookeeper/expire",
];
/// The shortest timeout that a test is assumed to have. A test that fails sooner than this after its fault has not simply run out of time while the application was recovering.
const SHORTEST_TIMEOUT: Duration = Duration::from_millis(250);

/// The beginning or the end of a test.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TestChange {
    /// The name of the test. It must be the same in every run.
    name: String,
    /// The language of the test kit. The report uses it for its example code.
    kit: Option<String>,
    /// Whether the test passed. Omit it when the test begins.
    passed: Option<bool>,
    /// Why the test failed.
    message: Option<String>,
    /// Whether the cluster was started separately from the test, so other tests may be using it at the same time.
    #[serde(default)]
    shared: bool,
}

/// The response to `PUT /v1/test`.
#[derive(Serialize, ToSchema)]
struct TestNoted {
    /// Whether the cluster was started under `minikafka explore`. If not, the call has no effect.
    exploring: bool,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::with_body(
            (Method::PUT, "/v1/test"),
            "Tell minikafka explore that a test begins or ends",
            |cluster, _: NoParameters, change: TestChange| async move {
                if let Some(exploration) = cluster.exploration.get() {
                    exploration.change_test(&cluster, change).await?;
                }
                Ok(TestNoted { exploring: cluster.exploration.get().is_some() })
            },
        ),
        Route::with_body(
            (Method::POST, "/v1/test/rule"),
            "Add a rule as minikafka explore does: its topic need not exist, and assertions wait longer after a hit",
            |cluster, _: NoParameters, rule: Rule| async move {
                cluster.add_explored_rule(rule, LONG_RECOVERY).await
            },
        ),
    ]
}

pub(super) struct Exploration {
    plan: Plan,
    /// If true, the beginning and end of tests that report a shared cluster are ignored, and the whole test command counts as one test.
    ignores_shared_tests: bool,
    log: Mutex<File>,
    /// Held while a test begins or ends.
    transition_lock: tokio::sync::Mutex<()>,
    test: Mutex<Option<Test>>,
}

#[derive(Clone, Default)]
struct Test {
    name: String,
    origin: Origin,
    before_deletions: Work,
    /// The id of the planned rule.
    rule: Option<String>,
    fired: Option<Instant>,
    has_checked: bool,
}

impl Exploration {
    fn open(dir: &Path) -> io::Result<Self> {
        let plan = serde_json::from_slice(&fs::read(dir.join(PLAN_FILE))?)?;

        // Name the log after the process id and the first unused number, because one process can run several
        // clusters. Then take a file lock on it, which shows `minikafka explore` that this cluster is still
        // running.
        let mut number = 0;
        let log = loop {
            match File::create_new(dir.join(format!("{}-{number}.{LOG_EXTENSION}", std::process::id()))) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
                created => break created?,
            }
        };
        log.lock()?;

        let ignores_shared_tests = dir.join(WHOLE_COMMAND_FILE).exists();
        Ok(Self {
            plan,
            ignores_shared_tests,
            log: log.into(),
            transition_lock: tokio::sync::Mutex::default(),
            test: None.into(),
        })
    }

    fn write(&self, test: &str, event: &Event) {
        let line = serde_json::to_string(&(test, event)).unwrap_or_default() + "\n";
        if let Err(error) = self.log.lock().write_all(line.as_bytes()) {
            tracing::error!("Cannot write the log for minikafka explore: {error}");
        }
    }

    fn current(&self) -> Option<Test> {
        self.test.lock().clone()
    }

    async fn change_test(&self, cluster: &Cluster, change: TestChange) -> Result<(), Problem> {
        let _guard = self.transition_lock.lock().await;
        let TestChange { name, kit, passed, message, shared } = change;
        match (shared, self.ignores_shared_tests) {
            (true, true) => return Ok(()),
            (true, false) if passed.is_none() => self.write(&name, &Event::Shared),
            _ => {}
        }

        // `passed` is absent when a test begins, and set when it ends.
        let running = self.current().filter(|test| test.name != WHOLE_COMMAND);
        match (running, passed) {
            (None, None) => {
                self.write(&name, &Event::Began(kit.unwrap_or_default()));
                self.arm(cluster, name).await?;
            }
            (Some(test), Some(passed)) if test.name == name => {
                self.await_recovery(cluster, &test, passed).await;
                self.observe(cluster).await;
                self.disarm(cluster);
                self.write(
                    &name,
                    &if passed { Event::Passed } else { Event::Failed(message.unwrap_or_default()) },
                );
            }
            // Another test begins while one is running, so log that they overlap. The guard excludes subtests
            // and a second call with the same name, which are part of the running test.
            (Some(test), None) if !format!("{name}/").starts_with(&format!("{}/", test.name)) => {
                self.write(&test.name, &Event::Overlapped);
                self.write(&name, &Event::Overlapped);
            }
            _ => {}
        }
        Ok(())
    }

    /// Makes `name` the running test, and adds its planned rule, if it has one.
    async fn arm(&self, cluster: &Cluster, name: String) -> Result<(), Problem> {
        self.disarm(cluster);
        let origin = cluster.origin().await;
        let injection = self.plan.get(&name);
        // Store the rule's id in advance, because the rule can fire before the call that adds it returns.
        let rule = injection.map(|_| cluster.rules.next_id());
        *self.test.lock() = Some(Test { name, origin, rule, ..Test::default() });
        match injection {
            Some(injection) => {
                cluster.add_explored_rule(injection.rule.clone(), injection.recovery).await.map(drop)
            }
            None => Ok(()),
        }
    }

    fn disarm(&self, cluster: &Cluster) {
        let rule = self.test.lock().take().and_then(|test| test.rule);
        // Ignore the error, because a reset may have deleted the rule already.
        drop(rule.map(|id| cluster.delete_rule(&id)));
    }

    /// Gives the application time to catch up if it has done less work than in the run without a fault. This distinguishes a late record from a lost one, and a slow consumer from one that has stopped.
    async fn await_recovery(&self, cluster: &Cluster, test: &Test, has_passed: bool) {
        let Some((fired, injection)) = test.fired.zip(self.plan.get(&test.name)) else { return };
        let Injection { recovery, baseline, running, .. } = *injection;
        let reach =
            |goal, time: Duration| catch_up(cluster, test, goal, time.saturating_sub(fired.elapsed()));

        if has_passed {
            reach(running, LONG_RECOVERY).await;
            reach(Progress { records: baseline.records, ..Progress::default() }, recovery).await;
        } else {
            if fired.elapsed() >= SHORTEST_TIMEOUT && reach(baseline, recovery).await {
                self.write(&test.name, &Event::CaughtUp);
            }
            reach(running, recovery).await;
        }
    }

    async fn observe(&self, cluster: &Cluster) {
        if let Some(test) = self.current() {
            self.write(
                &test.name,
                &Event::Observed(cluster.observe_since(&test.origin, test.before_deletions).await),
            );
        }
    }
}

/// Waits until a test has reached `goal`. Returns true only if it was behind at first and caught up in time.
async fn catch_up(cluster: &Cluster, test: &Test, goal: Progress, timeout: Duration) -> bool {
    let (mut changes, mut was_behind) = (Changes::within(cluster, timeout), false);
    while cluster.observe_since(&test.origin, test.before_deletions.clone()).await.progress().is_behind(goal)
    {
        was_behind = true;
        if !changes.next().await {
            return false;
        }
    }
    was_behind
}

impl Cluster {
    /// If the environment variable [`VARIABLE`] is set, reads the plan from that directory and starts logging to it. Call this once the nodes are ready.
    pub(super) async fn join_exploration(&self) -> Result<(), String> {
        let Some(dir) = std::env::var_os(VARIABLE).filter(|dir| !dir.is_empty()) else { return Ok(()) };
        let opened = Exploration::open(dir.as_ref())
            .map_err(|error| format!("{VARIABLE}={}: {error}", dir.display()))?;
        let exploration = self.exploration.get_or_init(|| opened);
        exploration.write(WHOLE_COMMAND, &Event::Began(String::new()));
        exploration.arm(self, WHOLE_COMMAND.to_owned()).await.map_err(|problem| problem.detail)
    }

    /// Logs what the running test has done, before a reset or a shutdown discards the data.
    pub(super) async fn observe_test(&self) {
        if let Some(exploration) = self.exploration.get() {
            Box::pin(exploration.observe(self)).await;
        }
    }

    /// Counts the running test's records and commits before a topic or group is deleted. Many tests delete their topics and groups before they end, and their work could not be counted afterwards.
    pub(super) async fn observe_before_deletion(&self) {
        let Some(exploration) = self.exploration.get() else { return };
        let Some(Test { name, origin, .. }) = exploration.current() else { return };
        let work = Box::pin(self.work_since(&origin)).await;
        if let Some(test) = exploration.test.lock().as_mut().filter(|test| test.name == name) {
            test.before_deletions.update(work);
        }
    }

    /// Delays a DeleteTopics or DeleteGroups request until [`Self::observe_before_deletion`] has run. After the delay, the same request reaches this method again. `last_held` stores its correlation id, so that it is not delayed twice.
    pub(super) fn hold_deletion(
        self: &Arc<Self>,
        frame: &[u8],
        last_held: &mut Option<i32>,
    ) -> Option<RequestOutcome> {
        self.exploration.get()?;
        let HeaderView { api_key, correlation_id, .. } = HeaderView::parse(frame).ok()?;
        let deletes = matches!(api_key, ApiKey::DELETE_TOPICS | ApiKey::DELETE_GROUPS);
        (deletes && last_held.replace(correlation_id) != Some(correlation_id)).then(|| {
            let cluster = self.clone();
            let observed = self.runtime.spawn(async move { cluster.observe_before_deletion().await });
            RequestOutcome::Early(Box::pin(async move { drop(observed.await) }))
        })
    }

    /// Injects the fault of the running test again after a reset.
    pub(super) async fn resume_test(&self) -> Result<(), Problem> {
        let Some(exploration) = self.exploration.get() else { return Ok(()) };
        let Some(test) = exploration.current() else { return Ok(()) };
        Box::pin(exploration.arm(self, test.name)).await
    }

    /// Logs that a rule has fired, if it is the planned rule and this is its first hit.
    pub(super) fn record_hit(&self, rule: &str, client: &str) {
        if let Some(exploration) = self.exploration.get()
            && let Some(test) = &mut *exploration.test.lock()
            && test.rule.as_deref() == Some(rule)
            && test.fired.is_none()
        {
            test.fired = Some(Instant::now());
            exploration.write(&test.name, &Event::Fired(client.to_owned()));
        }
    }

    /// Logs a call of the control API, if it injects a fault.
    pub(crate) fn record_call(&self, route: &Route) {
        if let Some(exploration) = self.exploration.get()
            && matches!(route.method, Method::PUT | Method::POST)
            && FAULT_ROUTES.contains(&route.path)
            && let Some(test) = &*exploration.test.lock()
        {
            exploration.write(&test.name, &Event::OwnFault);
        }
    }

    /// Logs that the test has inspected a topic through the control API after the planned fault fired. The inspection counts only if the fault's rule selects that topic, or names no topic at all, as a rule for a whole transaction does.
    pub(super) fn record_check(&self, topic: &str) {
        if let Some(exploration) = self.exploration.get()
            && let Some(test) = &mut *exploration.test.lock()
            && test.fired.is_some()
            && !test.has_checked
            && let Some(Injection { rule, .. }) = exploration.plan.get(&test.name)
            && rule.when.topic.clone().is_none_or(|pattern| NamePattern(pattern).matches(topic))
        {
            test.has_checked = true;
            exploration.write(&test.name, &Event::Checked);
        }
    }
}
