//! SCRAM (RFC 5802) without channel binding, for clients and servers. Kafka differs from the standard in
//! these ways:
//!
//! - A client that supports channel binding (flag `y`) is rejected.
//! - The server does not check that the `c=` attribute of the client's final message repeats the header of
//!   its first message. The attribute is still covered by the signature.
//! - librdkafka before 2.6.1 prefixes the combined nonce with a second copy of its own nonce. Kafka 3.9
//!   accepts that, and so does this server.
//! - An unknown user is rejected right after the first message.
//! - With the extension `tokenauth=true`, the user name is the id of a delegation token, and the password is
//!   its HMAC.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
#[cfg(feature = "server")]
use protocol::records::UserScramCredentialRecord;
use protocol::scram::{ITERATIONS, ScramMechanism};
#[cfg(feature = "server")]
use subtle::ConstantTimeEq;

#[cfg(feature = "server")]
use super::{AuthFailure, Proof, Reply, other_authorization_id};

/// The highest iteration count that the client accepts from a server. Higher counts are never needed, and
/// would occupy this process for seconds.
const MAX_ITERATIONS: i32 = 1_000_000;

/// The maximum size of a client's first message. It limits the memory that an unauthenticated client can
/// occupy, because the server keeps several copies of the message's parts.
#[cfg(feature = "server")]
const MAX_CLIENT_FIRST_BYTES: usize = 1024;

/// The extension that marks a login with a delegation token.
const TOKEN: &str = "tokenauth";

/// The client's first message.
#[cfg(feature = "server")]
struct ClientFirst<'a> {
    authorization_id: String,
    user: String,
    nonce: &'a str,
    /// Whether `user` is the id of a delegation token.
    is_token: bool,
    /// The message without its GS2 header. The signatures cover this part.
    bare: &'a str,
}

#[cfg(feature = "server")]
impl<'a> ClientFirst<'a> {
    fn parse(message: &'a str) -> Option<Self> {
        let (header, bare) = message.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match header {
            "" => String::new(),
            named => unescaped(named.strip_prefix("a=")?)?,
        };

        // The attributes have a fixed order: the reserved `m`, which is ignored, then the user, the nonce and
        // any extensions.
        let mut parts = bare.split(',').peekable();
        parts.next_if(|part| part.starts_with("m="));
        let user = unescaped(parts.next()?.strip_prefix("n=")?)?;
        let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| is_printable(nonce))?;
        let extensions = parts.map(extension).collect::<Option<Vec<_>>>()?;
        let is_token =
            extensions.iter().any(|(name, value)| *name == TOKEN && value.eq_ignore_ascii_case("true"));
        Some(Self { authorization_id, user, nonce, is_token, bare })
    }
}

#[cfg(feature = "server")]
fn is_printable(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(feature = "server")]
fn extension(part: &str) -> Option<(&str, &str)> {
    let (name, value) = part.split_once('=')?;
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_name && !value.is_empty()).then_some((name, value))
}

/// Decodes a user name, in which `=2C` stands for a comma and `=3D` for an equals sign. The name must be
/// ASCII and not empty.
#[cfg(feature = "server")]
fn unescaped(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut text = parts.next()?.to_owned();
    for part in parts {
        let (c, rest) = match part.split_at_checked(2)? {
            ("2C", rest) => (',', rest),
            ("3D", rest) => ('=', rest),
            _ => return None,
        };
        text.push(c);
        text += rest;
    }
    (!text.is_empty() && text.is_ascii()).then_some(text)
}

fn escaped(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// The server's state after the first round trip.
#[cfg(feature = "server")]
pub(super) struct ServerExchange {
    mechanism: ScramMechanism,
    /// The identity that the client gets if it proves that it knows the password.
    proof: Proof,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
    /// The combined nonce: the client's, followed by the server's.
    nonce: String,
    client_nonce: String,
    /// The first messages of the client and the server. The signatures cover them, followed by the client's
    /// final message.
    signed: String,
}

/// Omits the keys, so that they cannot appear in a log.
#[cfg(feature = "server")]
impl std::fmt::Debug for ServerExchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerExchange").field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

#[cfg(feature = "server")]
impl ServerExchange {
    /// Responds to the client's first message. `find` is called with the user name, and whether that name is
    /// the id of a delegation token. It returns the stored credential, and the identity that the client gets
    /// on success.
    pub(super) fn begin<C: AsRef<UserScramCredentialRecord>>(
        mechanism: ScramMechanism,
        message: &[u8],
        server_nonce: &str,
        find: impl FnOnce(&str, bool) -> Option<(C, Proof)>,
    ) -> Result<(Self, Vec<u8>), AuthFailure> {
        let text = str::from_utf8(message).ok().filter(|text| text.len() <= MAX_CLIENT_FIRST_BYTES);
        let first = text.and_then(ClientFirst::parse).ok_or(AuthFailure::LogOnly("invalid first message"))?;

        // An unknown user gets the same generic error message as a wrong password.
        let found = find(&first.user, first.is_token);
        let (credential, proof) = found.ok_or(AuthFailure::LogOnly("unknown user"))?;
        let credential = credential.as_ref();
        if !first.authorization_id.is_empty() && first.authorization_id != first.user {
            return Err(other_authorization_id());
        }
        if credential.iterations < ITERATIONS.0 {
            return Err(AuthFailure::LogOnly("the stored credential has too few iterations"));
        }

        // Send the salt and the iteration count, which the client needs to derive its keys. Keep the state
        // for `finish`.
        let nonce = format!("{}{server_nonce}", first.nonce);
        let response =
            format!("r={nonce},s={},i={}", STANDARD.encode(&credential.salt), credential.iterations);
        let exchange = Self {
            mechanism,
            signed: format!("{},{response}", first.bare),
            stored_key: credential.stored_key.to_vec(),
            server_key: credential.server_key.to_vec(),
            nonce,
            client_nonce: first.nonce.to_owned(),
            proof,
        };
        Ok((exchange, response.into_bytes()))
    }

    /// Verifies the proof in the client's final message.
    pub(super) fn finish(&self, message: &[u8]) -> Result<Reply, AuthFailure> {
        let parsed = || {
            let (unsigned, proof) = str::from_utf8(message).ok()?.rsplit_once(",p=")?;
            let nonce = unsigned.strip_prefix("c=")?.split(',').nth(1)?.strip_prefix("r=")?;
            Some((unsigned, nonce, STANDARD.decode(proof).ok()?))
        };
        let (unsigned, nonce, proof) = parsed().ok_or(AuthFailure::LogOnly("invalid final message"))?;

        // The nonce ties this message to this exchange. Old librdkafka versions send the client's nonce once
        // more in front of the combined nonce, so accept that too.
        if nonce != self.nonce && nonce.strip_prefix(&self.client_nonce) != Some(&self.nonce) {
            return Err(AuthFailure::LogOnly("wrong nonce"));
        }

        // The proof is the client key XOR the client's signature. Recover the client key, whose hash must be
        // the stored key.
        let signed = format!("{},{unsigned}", self.signed);
        let signature = self.mechanism.hmac(&self.stored_key, signed.as_bytes());
        let client_key = xor(&proof, &signature);
        if proof.len() != signature.len()
            || !bool::from(self.mechanism.hash(&client_key).ct_eq(&self.stored_key))
        {
            return Err(AuthFailure::LogOnly("wrong password"));
        }

        // Respond with the server's signature, which proves to the client that the server has its credential.
        let signature = self.mechanism.hmac(&self.server_key, signed.as_bytes());
        let response = format!("v={}", STANDARD.encode(signature));
        Ok(Reply::Proven(response.into_bytes(), self.proof.clone()))
    }
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}

/// The client's state after its first message.
#[derive(Debug)]
pub(super) struct ClientExchange {
    mechanism: ScramMechanism,
    nonce: String,
    bare: String,
    /// The final message that the server must send to prove that it has the user's credential. `None` until
    /// the client has sent its proof.
    expected: Option<String>,
}

impl ClientExchange {
    /// Begins an exchange. `is_token` says that `user` is the id of a delegation token.
    pub(super) fn begin(
        mechanism: ScramMechanism,
        (user, is_token): (&str, bool),
        nonce: &str,
    ) -> (Self, Vec<u8>) {
        let extension = if is_token { format!(",{TOKEN}=true") } else { String::new() };
        let bare = format!("n={},r={nonce}{extension}", escaped(user));
        let message = format!("n,,{bare}").into_bytes();
        (Self { mechanism, nonce: nonce.to_owned(), bare, expected: None }, message)
    }

    /// Returns the response to a message from the server, or `None` if the exchange is complete.
    pub(super) fn respond(&mut self, password: &str, message: &[u8]) -> Result<Option<Vec<u8>>, String> {
        let text = str::from_utf8(message)
            .map_err(|_| "the server's SCRAM message is not valid UTF-8".to_owned())?;

        // If the proof has already been sent, this is the server's final message.
        if let Some(expected) = &self.expected {
            return match text == expected {
                true => Ok(None),
                false => {
                    Err("the server does not know the password: its SCRAM signature is wrong".to_owned())
                }
            };
        }

        // Otherwise it is the server's first message. Its nonce must extend the client's. A low iteration
        // count is rejected, because it would make the password easier to guess from the proof.
        let parsed = || {
            let mut parts = text.split(',');
            let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
            let salt = STANDARD.decode(parts.next()?.strip_prefix("s=")?).ok()?;
            let iterations = parts.next()?.strip_prefix("i=")?.parse().ok()?;
            (ITERATIONS.0..=MAX_ITERATIONS).contains(&iterations).then_some((nonce, salt, iterations))
        };
        let (nonce, salt, iterations) =
            parsed().ok_or_else(|| "the server's first SCRAM message is invalid".to_owned())?;

        // Compute the client's signature. `biws` is the header `n,,` in base64.
        let salted = self.mechanism.salted_password(password.as_bytes(), &salt, iterations);
        let unsigned = format!("c=biws,r={nonce}");
        let signed = format!("{},{text},{unsigned}", self.bare);
        let client_key = self.mechanism.hmac(&salted, b"Client Key");
        let signature = self.mechanism.hmac(&self.mechanism.hash(&client_key), signed.as_bytes());

        // Compute the server's signature now too, so that its final message only needs to be compared.
        let server_key = self.mechanism.hmac(&salted, b"Server Key");
        let expected = self.mechanism.hmac(&server_key, signed.as_bytes());
        self.expected = Some(format!("v={}", STANDARD.encode(expected)));
        let proof = STANDARD.encode(xor(&client_key, &signature));
        Ok(Some(format!("{unsigned},p={proof}").into_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_first_message_is_parsed_strictly() {
        let user = |message| ClientFirst::parse(message).map(|first| first.user);
        assert_eq!(user("n,,n=a=2Cb=3Dc,r=x").as_deref(), Some("a,b=c"));
        assert_eq!(user("n,a=x,m=y,n=x,r=z,foo=bar").as_deref(), Some("x"));
        for wrong in [
            "y,,n=a,r=x",
            "n,,n=a=,r=x",
            "n,,n=a=2,r=x",
            "n,,n=,r=x",
            "n,,n=ä,r=x",
            "n,,n=a",
            "n,,n=a,r=x,1=2",
        ] {
            assert_eq!(user(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn scram_client_rejects_a_server_that_cannot_prove_it_knows_the_password() {
        let mechanism = ScramMechanism::Sha256;
        let (mut client, first) = ClientExchange::begin(mechanism, ("a=b", false), "nonce");
        assert_eq!(first, b"n,,n=a=3Db,r=nonce");
        let (_, with_token) = ClientExchange::begin(mechanism, ("id", true), "nonce");
        assert_eq!(with_token, b"n,,n=id,r=nonce,tokenauth=true");
        assert!(client.respond("secret", b"r=other,s=AAAA,i=4096").is_err());
        assert!(client.respond("secret", b"r=nonce1,s=AAAA,i=4095").is_err());
        assert!(client.respond("secret", b"r=nonce1,s=AAAA,i=2000000000").is_err());
        assert!(client.respond("secret", b"r=nonce1,s=AAAA,i=4096").unwrap().is_some());
        assert!(client.respond("secret", b"v=AAAA").is_err());
    }

    #[test]
    fn proof_with_surplus_bytes_is_rejected() {
        let mechanism = ScramMechanism::Sha256;
        let salted = mechanism.salted_password(b"secret", &[1], ITERATIONS.0);
        let credential = mechanism.credential("a".to_owned(), vec![1_u8].into(), &salted, ITERATIONS.0);
        let found = Some((std::sync::Arc::new(credential), Proof::of("a")));
        let (mut client, first) = ClientExchange::begin(mechanism, ("a", false), "x");
        let (server, challenge) = ServerExchange::begin(mechanism, &first, "y", |_, _| found).unwrap();
        let last = String::from_utf8(client.respond("secret", &challenge).unwrap().unwrap()).unwrap();
        assert!(server.finish(last.as_bytes()).is_ok());

        let (unsigned, proof) = last.rsplit_once(",p=").unwrap();
        let longer = STANDARD.encode([STANDARD.decode(proof).unwrap(), vec![0]].concat());
        assert!(server.finish(format!("{unsigned},p={longer}").as_bytes()).is_err());
    }

    #[test]
    fn oversized_client_first_message_is_rejected() {
        let mechanism = ScramMechanism::Sha256;
        let begins = |nonce_bytes: usize| {
            let credential = mechanism.credential("a".to_owned(), vec![1_u8].into(), &[2; 32], ITERATIONS.0);
            let found = Some((std::sync::Arc::new(credential), Proof::of("a")));
            let first = format!("n,,n=a,r={}", "x".repeat(nonce_bytes));
            ServerExchange::begin(mechanism, first.as_bytes(), "y", |_, _| found).is_ok()
        };
        assert!(begins(100) && !begins(60_000));
    }
}
