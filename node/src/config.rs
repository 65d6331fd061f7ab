//! Applies minikafka's own properties, and warns of misspelled ones.

pub(crate) mod certificate_watcher;
pub(crate) mod own_keys;
pub(crate) mod typos;
