//! TLS, SASL, tokens, ACLs and quotas.

mod authorization;
mod client_quotas;
mod key_usage;
mod logins;
mod rights_first;
mod tokens;
mod told;
