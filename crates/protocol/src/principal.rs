//! Who sends a request: Kafka's principal, such as `User:alice`.
//!
//! A connection without authentication has [`Principal::anonymous`]. A broker hands the principal on when it
//! forwards a request in an Envelope.

use std::fmt;

use bytes::{BufMut, Bytes, BytesMut};

pub use crate::generated::records::principal::*;
use crate::wire::{DecodeError, Reader};

impl Eq for Principal {}

impl Principal {
    /// The principal of a connection without authentication.
    pub fn anonymous() -> Principal {
        Principal::default()
    }

    /// A user with this name.
    pub fn user(name: impl Into<String>) -> Principal {
        Principal { name: name.into(), ..Principal::default() }
    }

    /// Reads the text form `Type:name`. The name may contain colons.
    pub fn parse(text: &str) -> Option<Principal> {
        let (kind, name) = text.split_once(':').filter(|(kind, _)| !kind.is_empty())?;
        Some(Principal { kind: kind.to_owned(), ..Principal::user(name) })
    }

    /// The form in an Envelope: the version, then the message.
    pub fn to_envelope(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_i16(*Self::VERSIONS.end());
        // Strings of a connection are far below the limit of their length field.
        let _ = self.encode(*Self::VERSIONS.end(), &mut out);
        out.freeze()
    }

    /// Reads the form in an Envelope.
    pub fn from_envelope(bytes: &[u8]) -> Result<Principal, DecodeError> {
        let mut input = Reader::new(bytes);
        let version = input.i16()?;
        Self::decode(version, &mut input)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn principal_is_parsed_and_printed_as_type_and_name() {
        let distinguished = Principal::parse("User:CN=a:b,O=c").unwrap();
        assert_eq!((&*distinguished.kind, &*distinguished.name), ("User", "CN=a:b,O=c"));
        assert_eq!(distinguished.to_string(), "User:CN=a:b,O=c");
        assert_eq!(Principal::anonymous().to_string(), "User:ANONYMOUS");
        assert_eq!(Principal::parse("alice"), None);
        assert_eq!(Principal::parse(":alice"), None);
    }

    #[test]
    fn principal_round_trips_through_an_envelope() {
        let bytes = Principal::anonymous().to_envelope();
        assert_eq!(bytes, &b"\0\0\x05User\x0aANONYMOUS\0\0"[..]);
        assert_eq!(Principal::from_envelope(&bytes), Ok(Principal::anonymous()));
        assert!(Principal::from_envelope(&bytes[..5]).is_err());
    }
}
