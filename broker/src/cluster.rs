//! The broker as a member of the cluster: its registration and heartbeats, its requests to the controller,
//! and its connections to other brokers.

pub(crate) mod auto_topics;
pub(crate) mod controller_channel;
pub(crate) mod lifecycle;
pub(crate) mod own_settings;
pub(crate) mod peers;
pub(crate) mod producer_ids;
pub(crate) mod request_queue;
