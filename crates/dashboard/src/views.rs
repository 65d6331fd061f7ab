//! The views of a [`Source`](crate::source::Source). The dashboard and the control API both return them.

pub(crate) mod brokers;
pub mod counts;
mod decoded;
pub mod groups;
pub(crate) mod overview;
pub mod record;
pub mod records;
pub(crate) mod replicas;
pub(crate) mod sizes;
pub mod topics;
