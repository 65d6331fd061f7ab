//! Looks up the security properties of one listener. A property with the prefix `listener.name.<name>.` takes precedence.

use super::Layers;
use super::listeners::SecurityProtocol;

/// The configuration, as one listener sees it.
pub struct ListenerKeys<'a> {
    layers: Layers<'a>,
    prefix: String,
    protocol: SecurityProtocol,
}

impl<'a> ListenerKeys<'a> {
    /// The keys of the listener with this name, in any case.
    pub fn new(layers: Layers<'a>, name: &str, protocol: SecurityProtocol) -> Self {
        Self { layers, prefix: format!("listener.name.{}.", name.to_lowercase()), protocol }
    }

    /// Whether the listener has TLS.
    pub fn has_tls(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    /// Whether clients log in with SASL.
    pub fn has_sasl(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    /// The full name of a key for this listener.
    pub fn name_of(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    /// The text that is set for this listener.
    pub fn own(&self, key: &str) -> Option<&'a str> {
        let name = self.name_of(key);
        self.layers.broker.get(&name).or_else(|| self.layers.fixed.original(&name))
    }

    /// The text that is set for this listener or for all. `ssl.client.auth` for all does not count where clients log in with
    /// SASL: they have a name already.
    pub fn get(&self, key: &str) -> Option<&'a str> {
        let is_own_only = key == "ssl.client.auth" && self.has_sasl();
        self.own(key).or_else(|| self.layers.fixed.original(key).filter(|_| !is_own_only))
    }
}
