//! Hooks for fault injection and the request log. Under `minikafka start` they are inactive, and each costs
//! only one read from memory.

pub(crate) mod faults;
pub(crate) mod reads;
pub(crate) mod results;

pub(crate) use net::tasks::changes;
