//! Fuzzes unauthenticated input from clients, and the security files of operators: JAAS texts, certificates and keystores.
//!
//! Invariants: no client authenticates without the password or with an unsigned token, and no input causes a panic. PKCS12
//! stores with a high iteration count are skipped, because they are slow to open and only the operator can supply one.

use std::sync::{Arc, LazyLock};

use protocol::records::{DelegationTokenRecord, UserScramCredentialRecord};
use protocol::scram::{ScramMechanism, TokenLogin};
use security::host_name::HostNames;
use security::lifetime::Lifetime;
use security::old_certificate::{OldCertificate, is_authority};
use security::principal_rules::PrincipalRules;
use security::sasl::client::{parse_token_response, token_end_ms};
use security::sasl::server::{
    Credentials, Login, LoginContext, Offer, SaslRules, ServerMechanism, Session, Step,
};
use security::sasl::{BearerRules, KeySet, KeySource, PlainUsers, SignedTokens};
use security::stores::{self, Passwords};
use security::{certificate_name, jaas};

use crate::source::Source;

const PASSWORD: &str = "correct horse";

/// The first byte selects how the rest of the input is interpreted.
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
    let plain = ServerMechanism::Plain(PlainUsers::of(&[entry]));
    let ways =
        [plain, ServerMechanism::Scram(ScramMechanism::Sha256), ServerMechanism::OauthBearer(signed())];
    Arc::new(SaslRules {
        offers: ways.map(|way| Offer { mechanism: way, max_session_ms: Some(5000) }).into(),
    })
});

/// A token issuer whose key has signed none of the tokens in the corpus.
struct Issuer(Arc<KeySet>);

impl KeySource for Issuer {
    fn keys(&self) -> Arc<KeySet> {
        self.0.clone()
    }
}

fn signed() -> BearerRules {
    let keys =
        r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
    let keys = Arc::new(Issuer(Arc::new(KeySet::parse(keys.as_bytes()).expect("a valid key set"))));
    BearerRules {
        user_claim: "sub".to_owned(),
        scope_claim: "scope".to_owned(),
        required_scope: Vec::new(),
        clock_skew_ms: 0,
        signed: Some(SignedTokens { allows_any_audience: false, keys, audience: Vec::new(), issuer: None }),
    }
}

/// Runs a SASL exchange. The input is a sequence of frames, each with a two-byte length prefix.
fn log_in(mut rest: &[u8]) {
    let mut login = Some(Login::new(RULES.clone()));
    let mut session = None::<Session>;
    let mut now_ms = 0;

    while let Some((len, after)) = rest.split_first_chunk::<2>() {
        let (frame, after) = after.split_at(after.len().min(u16::from_be_bytes(*len).into()));
        rest = after;
        now_ms += 700;

        // Once the client is authenticated, further frames are attempts to reauthenticate.
        if let (None, Some(open)) = (&login, &mut session) {
            login = Login::again(&RULES, open, now_ms);
        }
        let Some(exchange) = &mut login else { continue };

        match exchange.step(frame, &LoginContext { now_ms, nonce: "nonce", credentials: &*ANN }) {
            Step::ServeApiVersions => exchange.api_versions_served(frame.len() % 2 == 0),
            Step::Respond(_) => {}
            Step::LoggedIn(_, logged_in) => {
                let has_password = frame.windows(PASSWORD.len()).any(|bytes| bytes == PASSWORD.as_bytes());
                assert!(has_password, "somebody logged in without the password");
                assert_eq!(logged_in.principal.name, "ann");
                (login, session) = (None, Some(logged_in));
            }
            Step::Rejected(..) | Step::Closed(_) => return,
        }
    }
}

fn texts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Ok(entry) = jaas::parse_entry(&text) {
        assert!(!entry.module.is_empty());
    }
    let _ = jaas::parse_file(&text, &|_| Some("x".to_owned()));
    let _ = (token_end_ms(&text), parse_token_response(bytes));
    assert!(NAMES.name(&text).is_some(), "the last rule applies to every subject");
}

/// The rules are fixed, because even a short regular expression can take many MiB to compile. Clients control only the subject.
static NAMES: LazyLock<PrincipalRules> = LazyLock::new(|| {
    PrincipalRules::parse(r"RULE:^CN=(\w+),OU=(?<unit>.*?),.*$/$1@${unit}/L,DEFAULT").expect("valid rules")
});

fn files(bytes: &[u8]) {
    let _ = (certificate_name::subject(bytes), certificate_name::alternative_names(bytes));
    let _ = (KeySet::parse(bytes), stores::key_of_pem(bytes, bytes, None));
    let _ = (OldCertificate::parse(bytes).is_some(), HostNames::of(bytes).matches("localhost"));
    let _ = (is_authority(bytes), Lifetime::of(bytes).map(|lifetime| lifetime.describe(0)));
    let _ = stores::certificates_of_pem(bytes);
    if !bytes.starts_with(&[0x30]) || !asks_for_many_rounds(bytes) {
        let passwords = Passwords { store: Some("store-pw"), key: Some("key-pw") };
        let _ = (stores::keys_of_store(bytes, passwords), stores::certificates_of_store(bytes, None));
    }
}

/// Whether a DER octet string is followed by a multi-byte integer. In a keystore, these are a salt and its iteration count.
fn asks_for_many_rounds(store: &[u8]) -> bool {
    (0..store.len()).any(|at| {
        let (len, rest) = match store[at..] {
            [4, len @ 0..=127, ref rest @ ..] | [4, 0x81, len, ref rest @ ..] => (u16::from(len), rest),
            [4, 0x82, high, low, ref rest @ ..] => (u16::from_be_bytes([high, low]), rest),
            _ => return false,
        };
        matches!(rest.get(len.into()..), Some([2, 2..=255, ..]))
    })
}
