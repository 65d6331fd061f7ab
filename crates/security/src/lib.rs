//! Authentication of clients, brokers and controllers.
//!
//! ```text
//!   JAAS texts ──▶ SASL exchanges ─────────────────────────────┐
//!   key stores ──▶ TLS (in `net`) ──▶ subject ──▶ rules ───────┴──▶ Principal
//! ```
//!
//! Everything here is a pure function, or a state machine whose inputs are bytes and the current time. The
//! `net` crate does the IO and the waiting. Secrets never appear in `Debug` output or in errors.

pub mod certificate_name;
mod der;
pub mod jaas;
pub mod java_options;
pub mod key_usage;
pub mod old_certificate;
pub mod principal_rules;
pub mod sasl;
pub mod stores;
