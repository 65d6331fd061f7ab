//! The tools that administer groups of all types.

mod common;
pub(crate) mod consumer_groups;
mod group_options;
pub(crate) mod group_type;
pub(crate) mod groups;
mod leaders;
pub(crate) mod share_groups;
pub(crate) mod streams_application_reset;
pub(crate) mod streams_groups;
