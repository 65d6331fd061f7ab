//! What Java prints, so that the output of a tool equals that of Apache Kafka's.

pub(crate) mod exception;
pub(crate) mod hash_order;
pub(crate) mod numbers;
pub(crate) mod time;
