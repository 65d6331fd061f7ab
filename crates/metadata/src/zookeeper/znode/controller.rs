//! `/controller` and `/controller_epoch`: the active controller and its epoch.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, number, to_json, utf8};

/// `/controller`, ephemeral: the broker that is the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerZnode {
    /// The id of the broker.
    pub broker_id: i32,
    /// The time of the election, in ms since 1970.
    pub timestamp_ms: i64,
    /// The epoch of a KRaft controller that migrates the cluster; -1 in ZooKeeper mode.
    pub kraft_epoch: i32,
}

#[derive(Serialize, Deserialize)]
struct Json {
    version: i32,
    brokerid: i32,
    #[serde(default)]
    timestamp: String,
    #[serde(rename = "kraftControllerEpoch", default = "no_kraft_epoch")]
    kraft_epoch: i32,
}

// Kafka before 3.4 does not write `kraftControllerEpoch`.
fn no_kraft_epoch() -> i32 {
    -1
}

impl ControllerZnode {
    /// The path.
    pub const PATH: &str = "/controller";

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let timestamp = self.timestamp_ms.to_string();
        to_json(&Json { version: 2, brokerid: self.broker_id, timestamp, kraft_epoch: self.kraft_epoch })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Json = from_json(Self::PATH, data)?;
        // Tolerate an invalid timestamp, because Kafka does not read this field.
        let timestamp_ms = json.timestamp.parse().unwrap_or(-1);
        Ok(Self { broker_id: json.brokerid, timestamp_ms, kraft_epoch: json.kraft_epoch })
    }
}

/// `/controller_epoch`: the controller epoch as decimal text. Every controller election increments it.
///
/// The znode's version is distinct from the epoch. The controller makes each of its writes conditional on
/// that version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ControllerEpochZnode(pub i32);

impl ControllerEpochZnode {
    /// The path.
    pub const PATH: &str = "/controller_epoch";

    /// Encodes the data of the znode.
    pub fn encode(self) -> Bytes {
        self.0.to_string().into()
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        number(Self::PATH, utf8(Self::PATH, data)?).map(Self)
    }
}
