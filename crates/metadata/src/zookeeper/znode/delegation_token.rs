//! `/delegation_token/tokens/ID`: a delegation token without its secret (KIP-48).
//!
//! A change to a token is announced in `/delegation_token/token_changes/token_change_…`. The data of that
//! notification is the token id as text.

use bytes::Bytes;
use protocol::records::DelegationTokenRecord;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, sanitized, to_json};

const KIND: &str = "delegation token";

/// A delegation token.
#[derive(Clone, Debug, PartialEq)]
pub struct DelegationTokenZnode(pub DelegationTokenRecord);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Json {
    issue_timestamp: i64,
    renewers: Vec<String>,
    // This field is absent before version 3 (Kafka 3.3), where the requester is always the owner.
    #[serde(default)]
    token_requester: Option<String>,
    token_id: String,
    owner: String,
    expiry_timestamp: i64,
    max_timestamp: i64,
    version: i32,
}

impl DelegationTokenZnode {
    /// The path prefix of a notification, to which ZooKeeper appends a sequence number.
    pub const CHANGE: &str = "/delegation_token/token_changes/token_change_";

    /// Returns the path of the token `id`.
    pub fn path(id: &str) -> String {
        format!("/delegation_token/tokens/{id}")
    }

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let token = &self.0;
        to_json(&Json {
            issue_timestamp: token.issue_timestamp,
            renewers: token.renewers.iter().map(|name| sanitized::sanitize(name)).collect(),
            token_requester: Some(sanitized::sanitize(&token.requester)),
            token_id: token.token_id.clone(),
            owner: sanitized::sanitize(&token.owner),
            expiry_timestamp: token.expiration_timestamp,
            max_timestamp: token.max_timestamp,
            version: 3,
        })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Json = from_json(KIND, data)?;
        let name = |text: &str| {
            let name = sanitized::desanitize(text);
            name.ok_or_else(|| ZnodeError::new(KIND, format!("{text:?} is not a principal")))
        };
        let requester = json.token_requester.as_ref().filter(|_| json.version >= 3).unwrap_or(&json.owner);
        Ok(Self(DelegationTokenRecord {
            owner: name(&json.owner)?,
            requester: name(requester)?,
            renewers: json.renewers.iter().map(|text| name(text)).collect::<Result<_, _>>()?,
            issue_timestamp: json.issue_timestamp,
            max_timestamp: json.max_timestamp,
            expiration_timestamp: json.expiry_timestamp,
            token_id: json.token_id,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principals_are_url_encoded() {
        let token = DelegationTokenRecord {
            owner: "User:ann".into(),
            requester: "User:bob".into(),
            renewers: vec!["User:eve".into()],
            issue_timestamp: 1,
            max_timestamp: 3,
            expiration_timestamp: 2,
            token_id: "t".into(),
        };
        let data = DelegationTokenZnode(token.clone()).encode();
        assert!(
            data.starts_with(
                br#"{"issueTimestamp":1,"renewers":["User%3Aeve"],"tokenRequester":"User%3Abob""#
            )
        );
        assert_eq!(DelegationTokenZnode::decode(&data).unwrap().0, token);
    }
}
