//! The broker, which serves clients from the replicas that the cluster metadata assigns to this node.
//!
//! | modules | purpose |
//! |---|---|
//! | `broker`, [`config`] | [`Broker`] starts and stops the components in order; [`Probe`] reports its status |
//! | `server`, `connection_state` | the entry point for requests, and per-connection state |
//! | `api`, `context` | one file per Kafka API; `produce` and `fetch` are the hot path |
//! | `replica`, `fetch_session` | partitions with their logs and ISRs; incremental fetches |
//! | `internal_topic` | writes and loads the topics of the [`coordinator`] crate |
//! | `share` | delivers records to the members of share groups |
//! | `verification` | checks that a partition belongs to the producer's transaction |
//! | `cluster` | registration, heartbeats and other requests to the controller |
//! | `metadata_source`, `metadata_cache` | receives the metadata, and holds the latest applied image |
//! | `tasks` | background work: the metadata applier, replica fetchers, the log cleaner and more |
//! | `limits` | limits for connections, memory and work; client quotas |
//! | `dev_hooks`, `dev` | fault injection hooks, and the operations of the control API |
//! | `blocking`, `clock`, `metrics`, `wire` | helpers |
//!
//! The broker does not depend on the controller crate. It sends requests through a [`ControllerChannel`], and
//! receives the committed metadata from a [`MetadataSource`].

mod api;
mod blocking;
mod broker;
mod clock;
mod cluster;
pub mod config;
mod connection_state;
mod context;
mod dev;
mod dev_hooks;
mod fetch_session;
mod internal_topic;
mod limits;
mod metadata_cache;
mod metadata_source;
mod metrics;
mod replica;
mod server;
mod share;
mod tasks;
mod verification;
mod wire;

pub use api::fetch::RACK_AWARE_SELECTOR;
#[cfg(feature = "fuzzing")]
pub use api::fuzzing;
pub use blocking::disk_wait::DiskWait;
pub use blocking::serving_threads;
pub use broker::probe::{DirSnapshot, PartitionSnapshot, Probe, Snapshot, Stage};
pub use broker::{BoundListeners, Broker, LockedDir, NodeServices, StartError};
pub use cluster::controller_channel::{
    ControllerCall, ControllerChannel, ControllerResponse, ControllerUnavailable, Origin,
};
pub use cluster::lifecycle::RegistrationError;
pub use config::certificates::{
    KeystoreError, ListenerStores, SourceTls, StoreSources, certificates_by_listener,
};
pub use connection_state::ConnectionState;
pub use coordinator::group;
pub use dev::*;
pub use dev_hooks::faults::Faults;
pub use dev_hooks::reads::{FetchObserver, ServedFetch, ServedPartition};
pub use limits::connections::{Capacity, bounds, memory_budget};
pub use metadata_source::zookeeper::{ControllerNode, ZkMetadata, ZnodeReader, Znodes};
pub use metadata_source::{Absence, LogRules, MetadataSource, SourceRules};
pub use metrics::{
    ApiSnapshot, BUCKETS_MS, CleaningCounts, ClientCounts, ConnectionCounts, Flow, FlowCounts, Locality,
    RackBytes, SharePartitionSnapshot, ShareSnapshot, TransactionSnapshot, VerificationCounts,
};
pub use server::BrokerService;
pub use tasks::replica_fetcher::HIGH_WATERMARK_CLIENT;
