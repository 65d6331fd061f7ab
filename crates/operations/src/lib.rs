//! `minikafka cluster health`, `balance` and `drain`. They use only Kafka's admin requests, and keep no state
//! of their own, so they work with any cluster and can be interrupted at any time.
//!
//! ```text
//!   survey ─▶ Snapshot ─┬─▶ health ─▶ findings
//!      ▲                └─▶ plan ───▶ moves ─▶ execute ─┐
//!      └────────────────────────────────────────────────┘
//! ```
//!
//! [`health`] and [`plan`] are pure functions of a [`Snapshot`]. [`reset`] has the rule for resetting the
//! offsets of a group.

mod command;
mod execute;
pub mod health;
pub mod plan;
mod progress;
mod report;
pub mod reset;
pub mod snapshot;
pub mod space;
mod survey;
pub mod words;

pub use self::command::{Command, Connection, parse_rate};
pub use self::execute::{Failure, Pace, move_replicas};
pub use self::progress::Progress;
pub use self::report::Output;
pub use self::snapshot::Snapshot;
pub use self::survey::{CLIENT_DEFAULTS, quick_survey, survey};
