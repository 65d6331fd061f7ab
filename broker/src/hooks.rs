//! Hooks for fault injection and the request log. Under `minikafka start`, each costs one memory load.

pub(crate) mod faults;
pub(crate) mod results;

pub(crate) use net::tasks::changes;
