//! `/cluster/id`: the cluster id, which is written by the first broker that starts in a new cluster.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, to_json};

/// The id of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterIdZnode(pub String);

#[derive(Serialize, Deserialize)]
struct Json {
    // Unlike in all other znodes, the version is a JSON string.
    #[serde(default)]
    version: String,
    id: String,
}

impl ClusterIdZnode {
    /// The path.
    pub const PATH: &str = "/cluster/id";

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        to_json(&Json { version: "1".to_owned(), id: self.0.clone() })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        from_json(Self::PATH, data).map(|json: Json| Self(json.id))
    }
}
