//! Listeners: `listeners`, `advertised.listeners` and `listener.security.protocol.map`.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use super::text::split_csv;
use super::{ConfigError, StaticConfig};

/// The security protocol of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SecurityProtocol {
    /// No encryption and no authentication: code 0.
    Plaintext,
    /// TLS: code 1.
    Ssl,
    /// SASL without TLS: code 2.
    SaslPlaintext,
    /// SASL over TLS: code 3.
    SaslSsl,
}

impl SecurityProtocol {
    /// The code in broker registrations.
    pub const fn code(self) -> i16 {
        match self {
            Self::Plaintext => 0,
            Self::Ssl => 1,
            Self::SaslPlaintext => 2,
            Self::SaslSsl => 3,
        }
    }

    /// The name in configurations.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        }
    }

    const ALL: [Self; 4] = [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl];

    /// The protocol with this name, in upper or lower case.
    pub fn for_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|protocol| protocol.name().eq_ignore_ascii_case(name))
    }

    /// The protocol with this code.
    pub fn for_code(code: i16) -> Option<Self> {
        Self::ALL.into_iter().find(|protocol| protocol.code() == code)
    }
}

/// The bind address or advertised address of a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The name of the listener, in upper case.
    pub name: String,
    /// The security protocol.
    pub protocol: SecurityProtocol,
    /// The host without brackets. Empty means all interfaces or, in an advertised listener, this machine's
    /// host name.
    pub host: String,
    /// The port. With 0 the system chooses one.
    pub port: u16,
}

impl Endpoint {
    /// `host:port`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// Converts a bind address to an advertised address. A wildcard address becomes the empty host, which
    /// stands for this machine's host name.
    pub(super) fn reached_by_name(mut self) -> Self {
        if matches!(&*self.host, "0.0.0.0" | "::") {
            self.host.clear();
        }
        self
    }
}

impl fmt::Display for Endpoint {
    /// Formats the address as `NAME://host:port`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.name, self.address())
    }
}

/// The security protocol of each listener name.
pub type ProtocolMap = BTreeMap<String, SecurityProtocol>;

/// Parses `listener.security.protocol.map`. If it is not set, the default map is extended to map the
/// controller listeners to PLAINTEXT, unless any listener is named SSL, SASL_SSL or SASL_PLAINTEXT.
///
/// # Errors
///
/// An entry has no colon, or its protocol does not exist.
pub fn protocol_map(
    fixed: &StaticConfig,
    controller_listener_names: &[String],
) -> Result<ProtocolMap, ConfigError> {
    const KEY: &str = "listener.security.protocol.map";
    let text = fixed.value(KEY).map(|value| value.to_string()).unwrap_or_default();
    let mut map = ProtocolMap::new();
    for entry in split_csv(&text) {
        let (name, protocol) = entry.rsplit_once(':').ok_or_else(|| {
            ConfigError::Invalid(format!("Error parsing configuration property '{KEY}': {entry} has no ':'"))
        })?;
        map.insert(name.trim().to_uppercase(), protocol_named(protocol.trim(), KEY)?);
    }

    if fixed.original(KEY).is_none() {
        let secured = |name: &str| matches!(name, "SSL" | "SASL_SSL" | "SASL_PLAINTEXT");
        if !listener_names(fixed)
            .into_iter()
            .chain(controller_listener_names.iter().cloned())
            .any(|name| secured(&name))
        {
            for name in controller_listener_names {
                map.entry(name.clone()).or_insert(SecurityProtocol::Plaintext);
            }
        }
    }
    Ok(map)
}

/// The names in `listeners`, in upper case.
fn listener_names(fixed: &StaticConfig) -> Vec<String> {
    let listeners = fixed.value("listeners").map(|value| value.to_string()).unwrap_or_default();
    split_csv(&listeners)
        .into_iter()
        .filter_map(|entry| entry.split_once(':').map(|(name, _)| name.to_uppercase()))
        .collect()
}

/// Parses the name of a security protocol. `key` is the property to mention in the error message.
///
/// # Errors
///
/// There is no protocol with this name.
pub fn protocol_named(name: &str, key: &str) -> Result<SecurityProtocol, ConfigError> {
    SecurityProtocol::for_name(name)
        .ok_or_else(|| ConfigError::Invalid(format!("Invalid security protocol `{name}` defined in {key}")))
}

/// Parses a list of listeners. Their names must differ. If `distinct_ports` is set, their ports must differ
/// too, unless they are 0, or one address is IPv4 and the other IPv6.
///
/// # Errors
///
/// An entry is not of the form `NAME://host:port`, has no security protocol, or repeats a name or a port.
pub fn parse_listeners(
    text: &str,
    map: &ProtocolMap,
    distinct_ports: bool,
) -> Result<Vec<Endpoint>, ConfigError> {
    let invalid =
        |why: String| ConfigError::Invalid(format!("Error creating broker listeners from '{text}': {why}"));
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for entry in split_csv(text) {
        let (name, host, port) = split_listener(&entry)
            .ok_or_else(|| invalid(format!("Unable to parse {entry} to a broker endpoint")))?;
        let protocol = *map
            .get(&name)
            .ok_or_else(|| invalid(format!("No security protocol defined for listener {name}")))?;

        if endpoints.iter().any(|endpoint| endpoint.name == name) {
            return Err(ConfigError::Invalid(format!(
                "Each listener must have a different name, listeners: {text}"
            )));
        }
        if distinct_ports && port != 0 {
            let mut same = endpoints.iter().filter(|endpoint| endpoint.port == port);
            if let Some(other) = same.next()
                && (same.next().is_some() || !is_dual_stack_pair(&other.host, &host))
            {
                return Err(ConfigError::Invalid(format!(
                    "Each listener must have a different port, listeners: {text}"
                )));
            }
        }

        endpoints.push(Endpoint { name, protocol, host, port });
    }
    Ok(endpoints)
}

/// Splits `NAME://host:port` into the upper-case listener name, the host and the port.
pub fn split_listener(entry: &str) -> Option<(String, String, u16)> {
    let (name, address) = entry.split_once("://")?;
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').map_or(Some(host), |bracketed| bracketed.strip_suffix(']'))?;
    if name.is_empty() || !host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-%._:".contains(&b)) {
        return None;
    }
    Some((name.to_uppercase(), host.to_owned(), port.parse().ok()?))
}

fn is_dual_stack_pair(a: &str, b: &str) -> bool {
    let v4 = |host: &str| host.parse::<Ipv4Addr>().is_ok();
    let v6 = |host: &str| host.parse::<Ipv6Addr>().is_ok();
    (v4(a) && v6(b)) || (v6(a) && v4(b))
}
