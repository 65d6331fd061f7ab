//! SCRAM credentials as text, as in the configuration of a user.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol::records::UserScramCredentialRecord;

use crate::scram::ScramMechanism;

/// The text of a credential: `salt=…,stored_key=…,server_key=…,iterations=…`.
pub fn format(credential: &UserScramCredentialRecord) -> String {
    format!(
        "salt={},stored_key={},server_key={},iterations={}",
        STANDARD.encode(&credential.salt),
        STANDARD.encode(&credential.stored_key),
        STANDARD.encode(&credential.server_key),
        credential.iterations
    )
}

/// The credential of `user` with this text. `None` if the text is wrong.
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
