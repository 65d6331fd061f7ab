//! Replays what a client sent to Apache Kafka 4.1, and compares every response byte for byte.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::*;
use crate::jaas::parse_entry;
use protocol::records::DelegationTokenRecord;

const PASSWORD: &str = "golden-secret";
const TOKEN_SECRET: &str =
    "DhqZeg6HWDGl0fFjjzWS+E4uqhuuJ3MO0G8QJmqEMS8aQ8AdJqKsp/yeTOL+XzMPumP/WtaYgPgrWHsiWfSozg==";
const TOKEN_ENDS_MS: i64 = 1_797_576_985_960;

/// The users of the recorded broker. Their salt is in the answers.
struct Users {
    salt: Vec<u8>,
}

impl Credentials for Users {
    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        let salted = mechanism.salted_password(PASSWORD.as_bytes(), &self.salt, 4096);
        let credential = mechanism.credential(user.to_owned(), self.salt.clone().into(), &salted, 4096);
        ["bob", "dan"].contains(&user).then(|| Arc::new(credential))
    }

    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        let salted = mechanism.salted_password(TOKEN_SECRET.as_bytes(), &self.salt, 4096);
        let credential = mechanism.credential(id.to_owned(), self.salt.clone().into(), &salted, 4096);
        let token = DelegationTokenRecord {
            owner: "User:ann".to_owned(),
            expiration_timestamp: TOKEN_ENDS_MS,
            ..DelegationTokenRecord::default()
        };
        (id == "gBAU5rFiR8qiBXI43YdGJw").then(|| (Arc::new(token), Arc::new(credential)))
    }
}

fn rules() -> Arc<SaslRules> {
    let plain = parse_entry("a.B required user_ann=\"golden-secret\";").unwrap();
    let bearer = BearerRules::of(&parse_entry("a.B required;").unwrap()).unwrap();
    let ways = [
        (ServerMechanism::Plain(PlainUsers::of(&[plain])), None),
        (ServerMechanism::Scram(ScramMechanism::Sha512), Some(3000)),
        (ServerMechanism::Scram(ScramMechanism::Sha256), None),
        (ServerMechanism::OauthBearer(bearer), None),
    ];
    Arc::new(SaslRules {
        offers: ways.map(|(way, max_session_ms)| Offer { mechanism: way, max_session_ms }).into(),
    })
}

fn bytes(hex: &str) -> Vec<u8> {
    hex::decode(hex).unwrap()
}

/// The nonce and the salt that a recorded answer has added, and the rest of a token's life.
fn chosen(step: &Value) -> Option<(String, Vec<u8>)> {
    let got = bytes(step["got"].as_str()?);
    let text = String::from_utf8_lossy(&got).into_owned();
    let (_, rest) = text.split_once("r=golden-client-nonce")?;
    let (nonce, rest) = rest.split_once(",s=")?;
    Some((nonce.to_owned(), STANDARD.decode(rest.split_once(",i=")?.0).unwrap()))
}

/// The time of the recording: a token was issued then.
fn recorded_ms(step: &Value) -> i64 {
    let token = step["token"].as_str().and_then(|token| token.split('.').nth(1)).unwrap_or_default();
    let claims = base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
    let claims: Value = serde_json::from_slice(&claims).unwrap_or_default();
    let lifetime = step["answer"]["SessionLifetimeMs"].as_i64().filter(|ms| *ms > 0);
    match (claims["exp"].as_i64(), lifetime) {
        (Some(exp), Some(lifetime)) => exp * 1000 - lifetime,
        // Only a delegation token gives a session of hours without any claims.
        (None, Some(lifetime)) if lifetime > 3_600_000 => TOKEN_ENDS_MS - lifetime,
        _ => 1_797_490_587_000,
    }
}

/// Sends the recorded frames of one connection.
fn replay(case: &Value) {
    let name = case["case"].as_str().unwrap();
    let rules = rules();
    let (mut login, mut session) = (Some(Login::new(rules.clone())), None::<Session>);
    let mut now_ms = 0;
    for step in case["steps"].as_array().unwrap() {
        let sent = bytes(step["sent"].as_str().unwrap());
        now_ms = recorded_ms(step).max(now_ms);
        let (nonce, salt) = chosen(step).unwrap_or_default();
        let credentials = Users { salt };
        let at = LoginContext { now_ms, nonce: &nonce, credentials: &credentials };
        let got = step["got"].as_str().map(bytes);
        if let Some(open) = &mut session
            && login.is_none()
        {
            let header = HeaderView::parse(&sent).unwrap();
            if header.api_key == ApiKey::SASL_HANDSHAKE {
                login = Login::again(&rules, open, now_ms);
            }
            if login.is_none() {
                if ![ApiKey::METADATA, ApiKey::CREATE_DELEGATION_TOKEN].contains(&header.api_key) {
                    assert_eq!(illegal_state_response(&header).as_deref(), got.as_deref(), "{name}");
                }
                continue;
            }
        }
        let response = match login.as_mut().unwrap().step(&sent, &at) {
            Step::ServeApiVersions => {
                login.as_mut().unwrap().api_versions_served(step["answer"]["ErrorCode"] == 0);
                continue;
            }
            Step::Respond(response) => Some(response),
            Step::LoggedIn(response, logged_in) => {
                (login, session) = (None, Some(logged_in));
                Some(response)
            }
            Step::Rejected(response, _) => {
                assert_eq!(case["closed_by_server"], true, "{name}");
                response
            }
            Step::Closed(_) => {
                assert_eq!(case["closed_by_server"], true, "{name}");
                None
            }
        };
        assert_eq!(response.as_deref(), got.as_deref(), "{name}: {}", step["what"]);
    }
}

#[test]
fn sasl_exchanges_match_those_recorded_from_kafka() {
    let mut replayed = 0;
    for line in include_str!("../../../testdata/sasl.jsonl").lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let name = case["case"].as_str().unwrap();
        // Frames that are too large never come here, and neither do requests after the end of a session. The
        // first line about a delegation token is how it was made.
        let others = ["HTTP", "max.receive.size", "a request after"];
        if name == "delegation token" || others.iter().any(|other| name.contains(other)) {
            continue;
        }
        replay(&case);
        replayed += 1;
    }
    assert_eq!(replayed, 56);
}

#[test]
fn long_mechanism_name_is_truncated_in_the_log() {
    // SaslHandshake version 1 without a client id, and the length of the name.
    let frame = [bytes("0011000100000001ffff7000"), vec![b'x'; 0x7000]].concat();
    let at = LoginContext { now_ms: 0, nonce: "n", credentials: &Users { salt: Vec::new() } };
    let Step::Rejected(_, logged) = Login::new(rules()).step(&frame, &at) else { panic!("not refused") };
    assert!(logged.len() < 100, "{} bytes", logged.len());
}

#[test]
fn reauthenticating_with_a_token_marks_the_session_as_token_authenticated() {
    let (rules, mechanism) = (rules(), Mechanism::Scram(ScramMechanism::Sha512));
    let mut first =
        Login::new(rules.clone()).session(mechanism, Some(3000), Proof::of("ann"), 0).ok().unwrap();
    let again = Login::again(&rules, &mut first, 2000).unwrap();
    let by_token = Proof { is_token: true, ..Proof::of("ann") };
    assert!(again.session(mechanism, Some(3000), by_token, 2000).ok().unwrap().principal.token_authenticated);
}
