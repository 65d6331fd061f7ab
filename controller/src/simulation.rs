//! The controller without threads, sockets and files, for the simulation.
//!
//! If a method in these modules returns an error, the simulated process has to exit, because its disk has failed or the
//! metadata is inconsistent.

pub mod kraft;
mod requests;
pub mod zookeeper;
