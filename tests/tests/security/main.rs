//! TLS, SASL, tokens, ACLs and quotas.

mod authorization;
mod authorization_order;
mod change_log;
mod client_quotas;
mod defaults;
mod expiry;
mod java_verdicts;
mod key_usage;
mod logging;
mod logins;
mod made;
mod tokens;
