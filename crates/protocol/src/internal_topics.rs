//! The records of the topics in which the coordinators keep their state.

pub mod offsets;
pub mod share_state;
pub mod transactions;
