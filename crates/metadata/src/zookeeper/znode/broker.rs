//! `/brokers/ids/N`, ephemeral: the registration of a broker.
//!
//! Version 1 of the format has a single PLAINTEXT address. Version 2 adds `endpoints`, version 3 adds `rack`,
//! version 4 adds the listeners' security protocols, and version 5 (Kafka 2.7) adds `features`. The encoder
//! always writes version 5.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::ordered::Ordered;
use super::{ZnodeError, from_json, number, to_json};
use crate::config::listeners::SecurityProtocol;
use crate::image::{Endpoint, FeatureRange};

const KIND: &str = "registration of a broker";

/// The registration of a broker. The broker epoch is the znode's czxid (the id of the creating transaction).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerZnode {
    /// The listeners, in their configured order. Listener names must be in upper case, or Kafka cannot read
    /// the registration.
    pub listeners: Vec<Endpoint>,
    /// The supported features. Brokers of Kafka 3.9 register none.
    pub features: Vec<FeatureRange>,
    /// The rack, if one is configured.
    pub rack: Option<String>,
    /// The JMX port; -1 for none.
    pub jmx_port: i32,
    /// The time of the registration, in ms since 1970.
    pub timestamp_ms: i64,
}

#[derive(Serialize, Deserialize)]
struct Json {
    #[serde(default)]
    features: Ordered<String, BTreeMap<String, i16>>,
    #[serde(default)]
    listener_security_protocol_map: Option<Ordered<String, String>>,
    #[serde(default)]
    endpoints: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rack: Option<String>,
    jmx_port: i32,
    #[serde(default)]
    port: i32,
    #[serde(default)]
    host: Option<String>,
    version: i32,
    #[serde(default)]
    timestamp: String,
}

impl BrokerZnode {
    /// Returns the path of the registration of broker `id`.
    pub fn path(id: i32) -> String {
        format!("/brokers/ids/{id}")
    }

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        // Clients before Kafka 0.9 read only the first PLAINTEXT address.
        let plaintext =
            self.listeners.iter().find(|end| end.security_protocol == SecurityProtocol::Plaintext.code());
        let protocols = self.listeners.iter().map(|end| (end.name.clone(), protocol_name(end)));
        let features = self.features.iter().map(|range| {
            let levels = [("max_version".to_owned(), range.max), ("min_version".to_owned(), range.min)];
            (range.name.clone(), levels.into())
        });

        to_json(&Json {
            features: Ordered(features.collect()),
            listener_security_protocol_map: Some(Ordered(protocols.collect())),
            endpoints: self.listeners.iter().map(connection_string).collect(),
            rack: self.rack.clone(),
            jmx_port: self.jmx_port,
            port: plaintext.map_or(-1, |end| end.port.into()),
            host: plaintext.map(|end| end.host.clone()),
            version: 5,
            timestamp: self.timestamp_ms.to_string(),
        })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Json = from_json(KIND, data)?;
        let listeners = match json.version {
            ..1 => return Err(ZnodeError::new(KIND, format!("unknown version {}", json.version))),
            1 => {
                let host = json.host.clone().ok_or_else(|| ZnodeError::new(KIND, "no host"))?;
                let port = number(KIND, &json.port.to_string())?;
                vec![Endpoint { name: "PLAINTEXT".to_owned(), host, port, security_protocol: 0 }]
            }
            _ => {
                let protocols = json.listener_security_protocol_map.as_ref();
                json.endpoints.iter().map(|text| endpoint(text, protocols)).collect::<Result<_, _>>()?
            }
        };

        let level = |levels: &BTreeMap<String, i16>, key: &str| levels.get(key).copied().unwrap_or(0);
        let features = json.features.0.into_iter().map(|(name, levels)| FeatureRange {
            min: level(&levels, "min_version"),
            max: level(&levels, "max_version"),
            name,
        });

        Ok(Self {
            listeners,
            features: features.collect(),
            rack: json.rack,
            jmx_port: json.jmx_port,
            // Tolerate an invalid timestamp, because Kafka does not read this field.
            timestamp_ms: json.timestamp.parse().unwrap_or(-1),
        })
    }
}

fn protocol_name(end: &Endpoint) -> String {
    let protocol = SecurityProtocol::for_code(end.security_protocol);
    protocol.unwrap_or(SecurityProtocol::Plaintext).name().to_owned()
}

fn connection_string(end: &Endpoint) -> String {
    match end.host.contains(':') {
        true => format!("{}://[{}]:{}", end.name, end.host, end.port),
        false => format!("{}://{}:{}", end.name, end.host, end.port),
    }
}

/// Parses `NAME://host:port`. If `protocols` is `None`, the listener name is taken as the security protocol.
fn endpoint(text: &str, protocols: Option<&Ordered<String, String>>) -> Result<Endpoint, ZnodeError> {
    let wrong = || ZnodeError::new(KIND, format!("{text:?} is not an address of a listener"));
    let (name, address) = text.split_once("://").ok_or_else(wrong)?;
    let (host, port) = address.rsplit_once(':').ok_or_else(wrong)?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let name = name.to_uppercase();

    let protocol = match protocols {
        Some(protocols) => protocols.0.iter().find(|(listener, _)| *listener == name).map(|(_, name)| name),
        None => Some(&name),
    };
    let protocol = protocol.and_then(|name| SecurityProtocol::for_name(name));
    let security_protocol =
        protocol.ok_or_else(|| ZnodeError::new(KIND, format!("no security protocol for {name}")))?.code();
    Ok(Endpoint { host: host.to_owned(), port: number(KIND, port)?, security_protocol, name })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registration_versions_1_and_2_are_decoded() {
        let first = br#"{"version":1,"host":"b","port":9092,"jmx_port":9999,"timestamp":"2"}"#;
        let listener = |name: &str, port, security_protocol| Endpoint {
            name: name.to_owned(),
            host: "b".to_owned(),
            port,
            security_protocol,
        };
        assert_eq!(BrokerZnode::decode(first).unwrap().listeners, [listener("PLAINTEXT", 9092, 0)]);
        let second = br#"{"version":2,"jmx_port":-1,"endpoints":["PLAINTEXT://b:9092","ssl://b:9093"]}"#;
        let listeners = BrokerZnode::decode(second).unwrap().listeners;
        assert_eq!(listeners, [listener("PLAINTEXT", 9092, 0), listener("SSL", 9093, 1)]);
    }

    #[test]
    fn broker_registrations_that_are_invalid_in_kafka_are_rejected() {
        for data in [
            r#"{"version":5,"jmx_port":"-1","endpoints":[]}"#,
            r#"{"version":0,"jmx_port":-1,"endpoints":[]}"#,
            r#"{"version":5,"jmx_port":-1,"endpoints":["IN://b:1"],"listener_security_protocol_map":{"in":"SSL"}}"#,
        ] {
            assert!(BrokerZnode::decode(data.as_bytes()).is_err(), "{data}");
        }
    }

    #[test]
    fn ipv6_addresses_and_features_round_trip() {
        let end = Endpoint { name: "IN".into(), host: "::1".into(), port: 9, security_protocol: 3 };
        let features = vec![FeatureRange { name: "f".into(), min: 1, max: 3 }];
        let broker =
            BrokerZnode { listeners: vec![end], features, rack: None, jmx_port: -1, timestamp_ms: 5 };
        assert_eq!(BrokerZnode::decode(&broker.encode()).unwrap(), broker);
    }
}
