//! Shows and changes the settings that make the cluster more lenient than Apache Kafka.

use hyper::Method;
use net::dev::Waits;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Cluster;
use super::route::{NoParameters, Route};

/// The settings that make the cluster more lenient than Apache Kafka. A snapshot includes them, and a reset restores them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Whether an unresponsive broker is treated as slow rather than dead. Every node, network, disk or ZooKeeper fault sets this
    /// to false, so that the fault leads to a failover.
    pub wait_for_slow_nodes: bool,
    /// Whether a request that auto-creates a topic waits until the topic is ready. If false, it gets Kafka's retriable error.
    pub wait_for_auto_created_topics: bool,
}

/// The settings to change. Omitted fields are left unchanged.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SettingsChange {
    /// Whether an unresponsive broker is treated as slow rather than dead, until the next injected fault.
    pub wait_for_slow_nodes: Option<bool>,
    /// Whether a request that auto-creates a topic waits until the topic is ready. If false, it gets Kafka's retriable error.
    pub wait_for_auto_created_topics: Option<bool>,
}

impl Default for Settings {
    fn default() -> Self {
        Self { wait_for_slow_nodes: true, wait_for_auto_created_topics: true }
    }
}

impl Settings {
    /// Returns these settings with a change applied.
    pub(super) fn with(self, change: SettingsChange) -> Self {
        Self {
            wait_for_slow_nodes: change.wait_for_slow_nodes.unwrap_or(self.wait_for_slow_nodes),
            wait_for_auto_created_topics: change
                .wait_for_auto_created_topics
                .unwrap_or(self.wait_for_auto_created_topics),
        }
    }

    fn of(waits: Waits) -> Self {
        Self {
            wait_for_slow_nodes: waits.for_slow_nodes,
            wait_for_auto_created_topics: waits.for_auto_created_topics,
        }
    }

    fn waits(self) -> Waits {
        Waits {
            for_slow_nodes: self.wait_for_slow_nodes,
            for_auto_created_topics: self.wait_for_auto_created_topics,
        }
    }
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(
            (Method::GET, "/v1/settings"),
            "Get the settings that make the cluster more lenient than Kafka",
            |cluster, _: NoParameters| async move { Ok(cluster.settings()) },
        ),
        Route::with_body(
            (Method::PUT, "/v1/settings"),
            "Change the settings that make the cluster more lenient than Kafka",
            |cluster, _: NoParameters, change: SettingsChange| async move { Ok(cluster.set_settings(change)) },
        ),
    ]
}

impl Cluster {
    /// The current settings.
    pub fn settings(&self) -> Settings {
        Settings::of(self.links.network.waits())
    }

    /// Changes the settings on all nodes.
    pub fn set_settings(&self, change: SettingsChange) -> Settings {
        self.links.network.change_waits(|waits| Settings::of(waits).with(change).waits());
        let settings = self.settings();

        let verb = |waits: bool| if waits { "waits" } else { "does not wait" };
        self.note_event(format!(
            "The cluster {} for slow nodes, and {} for auto-created topics",
            verb(settings.wait_for_slow_nodes),
            verb(settings.wait_for_auto_created_topics)
        ));
        settings
    }

    /// Sets the settings that the nodes start with. No node may be running.
    pub(super) fn restore_settings(&self, settings: Settings) {
        self.links.network.restore(settings.waits());
    }
}
