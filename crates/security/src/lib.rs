//! Authentication of clients, brokers and controllers.
//!
//! ```text
//!   JAAS texts ──▶ SASL exchanges ─────────────────────────────┐
//!   key stores ──▶ TLS (in `net`) ──▶ subject ──▶ rules ───────┴──▶ Principal
//! ```
//!
//! Everything here is a pure function of its arguments, or a state machine that gets bytes and the time. `net` reads, waits
//! and writes. Secrets never appear in `Debug` and in errors.

pub mod certificate_name;
mod der;
pub mod jaas;
pub mod java_options;
pub mod key_usage;
pub mod old_certificate;
pub mod principal_rules;
pub mod sasl;
pub mod stores;
