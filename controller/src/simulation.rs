//! The controller without threads, sockets and files, for the simulation.
//!
//! A method that returns an error means that the process has to exit: its disk has failed, or the metadata is inconsistent.

pub mod kraft;
mod requests;
pub mod zookeeper;
