//! Tests what a client sends before anybody knows it, and the texts and files of operators that say who may come.
//!
//! Invariants: nobody logs in without the password, or with a token that nobody has signed. After a refusal, nothing more is
//! served. No text and no store makes the process panic. PKCS12 stores that ask for many rounds of hashing are left out: only
//! the operator has stores.

use std::sync::{Arc, LazyLock};

use protocol::records::{DelegationTokenRecord, UserScramCredentialRecord};
use protocol::scram::{ScramMechanism, TokenLogin};
use security::old_certificate::{OldCertificate, has_common_name, is_authority, validity};
use security::principal_rules::PrincipalRules;
use security::sasl::client::{parse_token_answer, token_end_ms};
use security::sasl::server::{Circumstances, Credentials, Login, Offer, SaslRules, Session, Step, Way};
use security::sasl::{BearerRules, KeySet, KeySource, PlainUsers, SignedTokens};
use security::stores::{self, Passwords};
use security::{certificate_name, jaas};

use crate::source::Source;

const PASSWORD: &str = "correct horse";

/// The first byte chooses what the rest is.
pub(super) fn run(input: &[u8]) {
    let mut source = Source::new(input);
    match source.byte() % 4 {
        0 | 1 => log_in(source.rest()),
        2 => texts(source.rest()),
        _ => files(source.rest()),
    }
}

struct Ann(Arc<UserScramCredentialRecord>);

impl Credentials for Ann {
    fn scram(&self, _mechanism: ScramMechanism, user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        (user == "ann").then(|| self.0.clone())
    }

    fn token(&self, _mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        let token =
            DelegationTokenRecord { owner: "User:ann".to_owned(), ..DelegationTokenRecord::default() };
        (id == "t").then(|| (Arc::new(token), self.0.clone()))
    }
}

static ANN: LazyLock<Ann> = LazyLock::new(|| {
    let mechanism = ScramMechanism::Sha256;
    let salted = mechanism.salted_password(PASSWORD.as_bytes(), b"salt", 4096);
    Ann(Arc::new(mechanism.credential("ann".to_owned(), b"salt"[..].into(), &salted, 4096)))
});

static RULES: LazyLock<Arc<SaslRules>> = LazyLock::new(|| {
    let entry = jaas::parse_entry(&format!("a.B required user_ann=\"{PASSWORD}\";")).expect("a valid text");
    let plain = Way::Plain(PlainUsers::of(&[entry]));
    let ways = [plain, Way::Scram(ScramMechanism::Sha256), Way::OauthBearer(signed())];
    Arc::new(SaslRules { offers: ways.map(|way| Offer { way, max_session_ms: Some(5000) }).into() })
});

/// Somebody whose keys nobody knows.
struct Unknown;

impl KeySource for Unknown {
    fn keys(&self) -> Arc<KeySet> {
        Arc::default()
    }
}

fn signed() -> BearerRules {
    let keys = Arc::new(Unknown);
    BearerRules {
        user_claim: "sub".to_owned(),
        scope_claim: "scope".to_owned(),
        required_scope: Vec::new(),
        clock_skew_ms: 0,
        signed: Some(SignedTokens { keys, audience: Vec::new(), issuer: None }),
    }
}

/// Frames, each behind two bytes with its length.
fn log_in(mut rest: &[u8]) {
    let (mut login, mut session, mut now_ms) = (Some(Login::new(RULES.clone())), None::<Session>, 0);
    while let Some((len, after)) = rest.split_first_chunk::<2>() {
        let (frame, after) = after.split_at(after.len().min(u16::from_be_bytes(*len).into()));
        rest = after;
        now_ms += 700;
        if let (None, Some(open)) = (&login, &mut session) {
            login = Login::again(&RULES, open, now_ms);
        }
        let Some(going) = &mut login else { continue };
        match going.step(frame, &Circumstances { now_ms, nonce: "nonce", credentials: &*ANN }) {
            Step::AskVersions => going.versions_answered(frame.len() % 2 == 0),
            Step::Answer(_) => {}
            Step::LoggedIn(_, logged_in) => {
                let is_known = frame.windows(PASSWORD.len()).any(|bytes| bytes == PASSWORD.as_bytes());
                assert!(is_known, "somebody logged in without the password");
                assert_eq!(logged_in.principal.name, "ann");
                (login, session) = (None, Some(logged_in));
            }
            Step::Refused(..) | Step::Closed(_) => return,
        }
    }
}

fn texts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(entry) = jaas::parse_entry(&text) {
        assert!(!entry.module.is_empty());
    }
    let _ = jaas::parse_file(&text, &|_| Some("x".to_owned()));
    let _ = (token_end_ms(&text), parse_token_answer(bytes));
    if let Ok(rules) = PrincipalRules::parse(&text) {
        let _ = rules.name("CN=ann,O=minikafka");
    }
}

fn files(bytes: &[u8]) {
    let _ = (certificate_name::subject(bytes), certificate_name::alternative_names(bytes));
    let _ = (KeySet::parse(bytes), stores::key_of_pem(bytes, bytes, None));
    let _ = (OldCertificate::parse(bytes).is_some(), has_common_name(bytes, "localhost"));
    let _ = (is_authority(bytes), validity(bytes));
    let _ = stores::certificates_of_pem(bytes);
    if !bytes.starts_with(&[0x30]) || !asks_for_many_rounds(bytes) {
        let passwords = Passwords { store: Some("store-pw"), key: Some("key-pw") };
        let _ = (stores::key_of_store(bytes, passwords), stores::certificates_of_store(bytes, None));
    }
}

/// Whether there may be a number above 32,767 in a store.
fn asks_for_many_rounds(store: &[u8]) -> bool {
    store.windows(2).any(|bytes| bytes[0] == 2 && bytes[1] > 2)
}
