//! The text format in which a user's config znode stores SCRAM credentials.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol::records::UserScramCredentialRecord;

use crate::scram::ScramMechanism;

/// Formats a credential as `salt=…,stored_key=…,server_key=…,iterations=…`.
pub fn format(credential: &UserScramCredentialRecord) -> String {
    format!(
        "salt={},stored_key={},server_key={},iterations={}",
        STANDARD.encode(&credential.salt),
        STANDARD.encode(&credential.stored_key),
        STANDARD.encode(&credential.server_key),
        credential.iterations
    )
}

/// Parses `text` as a credential of `user`. Returns `None` if the text is malformed.
pub(super) fn parse(user: &str, mechanism: ScramMechanism, text: &str) -> Option<UserScramCredentialRecord> {
    let value = |key: &str| {
        let mut pairs = text.split(',').filter_map(|pair| pair.split_once('='));
        pairs.find(|(name, _)| *name == key).map(|(_, value)| value)
    };
    let bytes = |key| STANDARD.decode(value(key)?).ok().map(Into::into);
    Some(UserScramCredentialRecord {
        name: user.to_owned(),
        mechanism: mechanism.code(),
        salt: bytes("salt")?,
        stored_key: bytes("stored_key")?,
        server_key: bytes("server_key")?,
        iterations: value("iterations")?.parse().ok()?,
    })
}
