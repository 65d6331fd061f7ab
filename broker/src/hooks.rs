//! Where steering reaches into a broker. Under `minikafka start`, each of these costs one load.

pub(crate) mod faults;
pub(crate) mod results;

pub(crate) use net::tasks::changes;
