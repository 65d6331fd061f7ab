//! Detects whether a listener disconnects because its `security.protocol` differs from the client's.
//!
//! A disconnect alone does not prove a mismatch: a broker that is shutting down also disconnects, and that
//! case should be retried. A mismatch is therefore reported only if the listener responds to a probe.

use std::sync::Arc;

use net::client::{ClientError, ClientSecurity};
use protocol::messages::SaslHandshakeRequest;
use protocol::{ErrorCode, StrBytes};

use crate::config::Config;
use crate::connections::Connections;
use crate::error::Error;
use crate::node::Node;

/// Probes the listener without sending credentials. If that proves a mismatch, returns an error that names
/// the correct protocol.
pub(crate) async fn find(config: &Config, security: &ClientSecurity, node: &Arc<Node>) -> Option<Error> {
    let has_tls = security.tls().is_some();
    if !security.has_sasl()
        && let Some(mechanisms) = mechanisms(&Connections::new(config, security.clone()), node).await
    {
        let protocol = if has_tls { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let reason = format!(
            "the listener at {}:{} requires SASL, but this client is not configured for it. Set \
             security.protocol={protocol}, sasl.mechanism ({mechanisms}) and sasl.jaas.config",
            node.host, node.port
        );
        return Some(Error::connection(node, ClientError::Authentication(reason)));
    }

    if has_tls && Connections::new(config, ClientSecurity::default()).to(node).await.is_ok() {
        let reason = "the listener has no TLS. Set security.protocol=PLAINTEXT or SASL_PLAINTEXT";
        return Some(Error::connection(node, ClientError::Tls(reason.to_owned())));
    }
    None
}

/// Returns the listener's enabled SASL mechanisms, which it lists in response to a handshake with an invalid
/// mechanism. Returns `None` if the listener does not use SASL or the probe fails.
async fn mechanisms(connections: &Connections, node: &Arc<Node>) -> Option<String> {
    let request = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("NONE"));
    let (_, response) = connections.to(node).await.ok()?.request(1..=1, |_| request).await.ok()?;
    let names: Vec<&str> = response.mechanisms.iter().map(|name| &**name).collect();
    (response.error_code == ErrorCode::UNSUPPORTED_SASL_MECHANISM.code()).then(|| names.join(" or "))
}
