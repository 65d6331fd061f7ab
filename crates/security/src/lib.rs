//! Authentication of clients, brokers and controllers.
//!
//! ```text
//!   JAAS texts ──▶ SASL exchanges ─────────────────────────────┐
//!   key stores ──▶ TLS (in `net`) ──▶ subject ──▶ rules ───────┴──▶ Principal
//! ```
//!
//! Everything here is a pure function, or a state machine whose inputs are bytes and the current time. The
//! `net` crate does the IO and the waiting. Secrets never appear in `Debug` output or in errors.

#[cfg(feature = "tls")]
pub mod certificate_name;
#[cfg(feature = "tls")]
#[cfg_attr(not(feature = "server"), allow(dead_code, reason = "keystores and servers use more of it"))]
mod der;
#[cfg(feature = "tls")]
pub mod host_name;
pub mod jaas;
pub mod java_options;
#[cfg(feature = "tls")]
pub mod key_choice;
#[cfg(feature = "tls")]
pub mod key_usage;
#[cfg(feature = "tls")]
pub mod lifetime;
#[cfg(feature = "tls")]
pub mod old_certificate;
#[cfg(feature = "server")]
pub mod principal_rules;
pub mod sasl;
#[cfg(feature = "tls")]
pub mod stores;
