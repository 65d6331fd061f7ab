//! The handle of a cluster, what concerns it as a whole, and the checks at the end of a test.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, thread};

use serde_json::{Value, json};

use crate::error::{Error, ErrorKind, Result, printable};
use crate::http::{Api, escaped, span};
use crate::ledger::Ledger;
use crate::report::report;
use crate::views::{Advanced, ClusterInfo, ClusterSettings, Event, Settings};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A running cluster. Dropping it stops the nodes and deletes their data. Dropping an attached cluster only deletes the
/// rules added through this handle.
///
/// If the test has failed, dropping also prints [`Cluster::report`]. The test is considered failed if its thread is
/// panicking, or if an [`Error`] from this cluster is still alive, for example because the test is returning it.
///
/// # Panics
///
/// Dropping panics if a rule never fired, unless the rule is optional or the test has already failed.
pub struct Cluster {
    pub(crate) api: Arc<Api>,
    pub(crate) ledger: Arc<Ledger>,
    bootstrap: String,
    client: Settings,
    admin: Settings,
    own: Option<minikafka::Cluster>,
    explored_test: Option<String>,
}

/// The name of the running test, if `minikafka explore` needs it. The test harness names each thread after its test.
fn explored_test() -> Option<String> {
    std::env::var_os(minikafka::EXPLORE_VARIABLE)?;
    let file = std::env::current_exe().ok()?.file_name()?.to_string_lossy().into_owned();
    let program = file.rsplit_once('-').map_or(&*file, |(program, _hash)| program);
    Some(format!("{program}::{}", thread::current().name()?))
}

impl Cluster {
    /// Attaches to a running `minikafka dev`, such as `http://localhost:9092`, without resetting it.
    pub async fn attach(url: &str) -> Result<Self> {
        let address = url.strip_prefix("http://").map(|rest| rest.trim_end_matches('/'));
        let address = address.filter(|address| address.contains(':') && !address.contains(['/', '@']));
        let wrong = || Error::start("the cluster URL must have the form http://HOST:PORT");
        Self::connect(address.ok_or_else(wrong)?, None).await
    }

    pub(crate) async fn connect(address: &str, own: Option<minikafka::Cluster>) -> Result<Self> {
        let mut api = Api::new(address);
        let view: Value = api.get("cluster").await?;
        // Later releases keep the control API, so any version is accepted.
        if !view["version"].is_string() {
            let message =
                format!("the cluster at {address} reports no version; this kit needs {VERSION} or later");
            return Err(Error::start(message));
        }
        let bootstrap: String = api.field(view.clone(), "bootstrap")?;
        let (client, admin) = (api.field(view.clone(), "client")?, api.field(view, "admin")?);
        api.addresses.extend(bootstrap.split(',').filter(|other| *other != address).map(str::to_owned));
        let (api, explored_test) = (Arc::new(api), explored_test());
        if let Some(name) = &explored_test {
            api.order("PUT", "test", json!({"name": name, "kit": "rust"})).await?;
        }
        Ok(Self {
            ledger: Arc::new(Ledger::new(api.clone())),
            api,
            bootstrap,
            client,
            admin,
            own,
            explored_test,
        })
    }

    /// The value of `bootstrap.servers`.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// The URL of the dashboard and control API, as accepted by [`Cluster::attach`].
    pub fn url(&self) -> String {
        format!("http://{}", self.api.addresses[0])
    }

    /// The value of `schema.registry.url`.
    pub fn schema_registry_url(&self) -> String {
        // An attached cluster may be behind a port mapping, which only its URL is known to pass.
        self.own.as_ref().map_or_else(
            || format!("{}/schema-registry", self.url()),
            minikafka::Cluster::schema_registry_url,
        )
    }

    /// The connection settings for your application's Kafka clients.
    pub fn settings(&self) -> &Settings {
        &self.client
    }

    /// The connection settings for the super user.
    pub fn admin_settings(&self) -> &Settings {
        &self.admin
    }

    /// Returns the metadata mode, the active controller and the state of each node.
    pub async fn info(&self) -> Result<ClusterInfo> {
        self.api.get("cluster").await
    }

    /// Returns recent cluster events, such as leader changes, oldest first.
    pub async fn events(&self) -> Result<Vec<Event>> {
        self.api.field(self.api.get("events").await?, "events")
    }

    /// Returns a group's recent events, such as joins, leaves and rebalances, oldest first.
    pub async fn group_events(&self, group: &str) -> Result<Vec<Event>> {
        self.api.field(self.api.get(&format!("events?group={}", escaped(group))).await?, "events")
    }

    /// Returns the settings that make the cluster more lenient than Apache Kafka.
    pub async fn cluster_settings(&self) -> Result<ClusterSettings> {
        self.api.get("settings").await
    }

    /// Sets whether an unresponsive broker is treated as slow (the default), or as dead as in Apache Kafka.
    pub async fn set_wait_for_slow_nodes(&self, wait: bool) -> Result<()> {
        self.api.order("PUT", "settings", json!({"waitForSlowNodes": wait})).await
    }

    /// Sets whether the first Metadata response for an auto-created topic has leaders (the default), or an error as in
    /// Apache Kafka.
    pub async fn set_wait_for_auto_created_topics(&self, wait: bool) -> Result<()> {
        self.api.order("PUT", "settings", json!({"waitForAutoCreatedTopics": wait})).await
    }

    /// Ages existing records, offsets and transactions. Heartbeats and timestamps are unaffected.
    pub async fn advance(&self, by: Duration) -> Result<Advanced> {
        self.api.call("POST", "clock/advance", json!({"by": span(by)})).await
    }

    /// Like [`Cluster::advance`], but a running producer whose transactional id expires gets Kafka's fatal error.
    pub async fn advance_and_expire_producers(&self, by: Duration) -> Result<Advanced> {
        self.api.call("POST", "clock/advance", json!({"by": span(by), "producers": "expire"})).await
    }

    /// Suspends or resumes the timeouts of group members, for example while you are at a breakpoint.
    pub async fn hold_sessions(&self, held: bool) -> Result<()> {
        self.api.order("PUT", "clock", json!({"sessions": if held { "held" } else { "running" }})).await
    }

    /// Saves the cluster's data in memory, for use with [`Cluster::reset_to`] and [`Cluster::save_snapshot`].
    pub async fn snapshot(&self, name: &str) -> Result<()> {
        self.api.order("POST", "snapshots", json!({"name": name})).await
    }

    /// Writes an existing snapshot to a tar file, for [`Builder::from_snapshot`](crate::Builder::from_snapshot).
    pub async fn save_snapshot(&self, name: &str, file: impl AsRef<Path>) -> Result<()> {
        let (route, file) = (format!("snapshots/{}.tar", escaped(name)), file.as_ref());
        let archive = self.api.bytes("GET", &route, Value::Null, Duration::ZERO).await?;
        std::fs::write(file, archive)
            .map_err(|why| self.api.error(ErrorKind::Io, format!("{}: {why}", file.display())))
    }

    /// Restores the cluster's initial state, starts all nodes, and clears all rules and faults.
    pub async fn reset(&self) -> Result<()> {
        self.call("POST", "reset", json!({})).await.map(drop)
    }

    /// Restores a snapshot, starts all nodes, and clears all rules and faults.
    pub async fn reset_to(&self, snapshot: &str) -> Result<()> {
        self.call("POST", "reset", json!({"to": snapshot})).await.map(drop)
    }

    /// Calls any control API route under `/v1/`, such as `groups/billing`. Pass [`Value::Null`] to send no body.
    pub async fn call(&self, method: &str, path: &str, body: Value) -> Result<Value> {
        // The call may delete rules, and their hits with them.
        self.ledger.refresh().await?;
        let response = self.api.call(method, path, body).await?;
        self.ledger.refresh().await?;
        Ok(response)
    }

    /// Returns the failure report: the rules and the last 50 events and requests.
    pub async fn report(&self) -> String {
        report(&self.api).await
    }

    /// Returns what fails the test, and the report if one is due.
    async fn end(&self, has_failed: bool) -> (Vec<String>, Option<String>) {
        if let Some(name) = &self.explored_test {
            // If this fails, the exploration reports that the test never ended.
            let _ = self.api.order("PUT", "test", json!({"name": name, "passed": !has_failed})).await;
        }
        let refreshed = self.ledger.refresh().await;
        let faults = refreshed.map_or_else(|error| vec![error.to_string()], |()| self.ledger.unfired());
        let report = if has_failed || !faults.is_empty() { Some(self.report().await) } else { None };
        let released = if self.own.is_none() { self.ledger.release_all().await } else { Ok(()) };
        (faults.into_iter().chain(released.err().map(|error| error.to_string())).collect(), report)
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("bootstrap", &self.bootstrap).finish_non_exhaustive()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let has_failed = thread::panicking() || self.api.has_living_error();
        // A drop cannot await, and a thread of the test's runtime may not run a second runtime.
        let end = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
            Some(runtime.block_on(self.end(has_failed)))
        };
        let ended =
            thread::scope(|scope| thread::Builder::new().spawn_scoped(scope, end).ok()?.join().ok()?);
        let (faults, report) =
            ended.unwrap_or_else(|| (vec!["the rules could not be checked".to_owned()], None));
        drop(self.own.take());
        if let Some(report) = report {
            eprintln!("{report}");
        }
        assert!(has_failed || faults.is_empty(), "{}", printable(&faults.join("; ")));
    }
}
