//! `/latest_producer_id_block`: the most recently allocated block of producer ids.
//!
//! Apache Kafka creates the znode with null data, which means "no block yet". Empty (zero-length) data would
//! make every producer id allocation in Apache Kafka fail.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, number, to_json};

/// A block of producer ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdBlockZnode {
    /// The broker that got the block.
    pub broker_id: i32,
    /// The first id.
    pub first: i64,
    /// The last id.
    pub last: i64,
}

#[derive(Serialize, Deserialize)]
struct Json {
    version: i32,
    broker: i32,
    block_start: String,
    block_end: String,
}

impl ProducerIdBlockZnode {
    /// The path.
    pub const PATH: &str = "/latest_producer_id_block";

    /// Encodes the data of the znode.
    pub fn encode(self) -> Bytes {
        let (block_start, block_end) = (self.first.to_string(), self.last.to_string());
        to_json(&Json { version: 1, broker: self.broker_id, block_start, block_end })
    }

    /// Decodes the data of the znode, which must not be empty.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Json = from_json(Self::PATH, data)?;
        let (first, last) = (number(Self::PATH, &json.block_start)?, number(Self::PATH, &json.block_end)?);
        Ok(Self { broker_id: json.broker, first, last })
    }
}
