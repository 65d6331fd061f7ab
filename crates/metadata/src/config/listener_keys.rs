//! Looks up the security properties of one listener. A property with the prefix `listener.name.<name>.` takes
//! precedence over the same property without the prefix.

use super::Layers;
use super::listeners::SecurityProtocol;

/// A view of the configuration that applies one listener's overrides.
pub struct ListenerKeys<'a> {
    layers: Layers<'a>,
    prefix: String,
    protocol: SecurityProtocol,
}

impl<'a> ListenerKeys<'a> {
    /// Creates the view for the listener with this name. The name is case-insensitive.
    pub fn new(layers: Layers<'a>, name: &str, protocol: SecurityProtocol) -> Self {
        Self { layers, prefix: format!("listener.name.{}.", name.to_lowercase()), protocol }
    }

    /// Whether the listener uses TLS.
    pub fn has_tls(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    /// Whether clients authenticate with SASL.
    pub fn has_sasl(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    /// Returns `key` with this listener's prefix prepended.
    pub fn name_of(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    /// The value that is set with this listener's prefix. A dynamic value takes precedence over a static one.
    pub fn own(&self, key: &str) -> Option<&'a str> {
        let name = self.name_of(key);
        self.layers.broker.get(&name).or_else(|| self.layers.fixed.original(&name))
    }

    /// The value that is set with this listener's prefix, or else the static value without a prefix.
    pub fn get(&self, key: &str) -> Option<&'a str> {
        if let Some(value) = self.own(key) {
            return Some(value);
        }

        // As in Kafka, SASL listeners ignore an unprefixed ssl.client.auth, because SASL already identifies
        // the client.
        if key == "ssl.client.auth" && self.has_sasl() {
            return None;
        }
        self.layers.fixed.original(key)
    }
}
