//! Keeps passwords out of messages, which end up in the logs of CI and of containers.
//!
//! A secret is recognized by its place: after a name such as `ssl.key.password`, or in the login of a URL. A
//! message may quote it in pieces, so its words are hidden too. In doubt, too much is hidden.

use std::collections::BTreeSet;
use std::sync::LazyLock;

/// What stands in the place of a secret.
pub const HIDDEN: &str = "[hidden]";

/// How the names of secrets end.
const SECRET_NAMES: [&str; 13] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "secret.key",
    "master.key",
    "keystore.key",
    "key.pem",
    "user.info",
    "auth.token",
    "access.token",
    "hmac",
    "oauthbearer.config",
];
/// How the names end whose value is a list of options, most of which are secret.
const OPTION_LISTS: [&str; 3] = ["jaas.config", "scram.sha.256", "scram.sha.512"];
/// The options of such a list that are not secret.
const PUBLIC_OPTIONS: [&str; 3] = ["iterations", "name", "username"];

/// The secrets that a message must not repeat.
#[derive(Default)]
pub struct Secrets(BTreeSet<String>);

impl Secrets {
    /// The secrets in a command line.
    pub fn of_arguments(arguments: &[String]) -> Self {
        let mut secrets = Self::default();
        arguments.iter().for_each(|argument| secrets.add_text(argument));

        // `--hmac VALUE`, or a property with a space in the place of its equal sign.
        for [name, value] in arguments.array_windows() {
            let is_name = name.starts_with("--") || name.contains('.');
            if is_name && !value.starts_with("--") {
                secrets.add_value(name.trim_end_matches('='), value);
            }
        }
        secrets
    }

    /// Adds the secrets in a property. Any value can have one, after a missing line break or a wrong separator.
    pub fn add_property(&mut self, name: &str, value: &str) {
        self.add_value(name, value);
        self.add_text(value);
    }

    /// Replaces each secret in `message`, unless it is only a part of a longer word.
    pub fn hide(&self, message: &str) -> String {
        let mut shown = String::new();
        let mut rest = message;
        let mut is_inside_word = false;
        while let Some(next) = rest.chars().next() {
            // Of the secrets that start here, the longest is the last.
            let mut after_secrets = self.0.iter().rev().filter_map(|secret| rest.strip_prefix(&**secret));
            if !is_inside_word && let Some(after) = after_secrets.find(|after| !continues_word(after)) {
                shown += HIDDEN;
                rest = after;
                continue;
            }

            shown.push(next);
            is_inside_word = next.is_alphanumeric() || is_inside_word && is_in_name(next);
            rest = &rest[next.len_utf8()..];
        }
        shown
    }

    fn add_text(&mut self, text: &str) {
        for (at, separator) in text.match_indices(['=', ':']) {
            let before = text[..at].trim_end_matches([' ', '"', '\'']);
            let name = before.rsplit(|c| !is_in_name(c)).next().unwrap_or_default();

            // `secret:0` is a partition, and `User:secret` a principal.
            if separator == "=" || name.contains('.') {
                self.add_value(name, up_to_next_property(&text[at + 1..]));
            }
        }
        logins(text).for_each(|password| self.add(password));
    }

    fn add_value(&mut self, name: &str, value: &str) {
        if has_ending(name, &SECRET_NAMES) {
            self.add(value);
        } else if has_ending(name, &OPTION_LISTS) {
            self.add_options(value);
        }
    }

    /// Adds the words of a JAAS entry or a SCRAM credential, except for those that a message needs.
    fn add_options(&mut self, list: &str) {
        let mut is_public = false;
        for piece in list.split_inclusive(is_separator) {
            let word = piece.trim_end_matches(is_separator);
            if word.is_empty() {
                continue;
            }

            let is_option = piece.ends_with('=');
            let is_syntax = is_option || word == "required" || word.ends_with("LoginModule");
            if !is_syntax && !is_public {
                self.0.insert(word.to_owned());
            }
            is_public = is_option && PUBLIC_OPTIONS.contains(&word);
        }
    }

    fn add(&mut self, secret: &str) {
        let whole = secret.trim_matches(|c| c != '=' && is_separator(c));
        let parts = whole.split(is_separator).chain([whole]);
        self.0.extend(parts.filter(|part| !part.is_empty()).map(str::to_owned));
    }
}

/// Hides the secrets of this process's command line in `message`.
pub fn hide_arguments(message: impl ToString) -> String {
    static SECRETS: LazyLock<Secrets> = LazyLock::new(|| {
        let arguments = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned());
        Secrets::of_arguments(&Vec::from_iter(arguments))
    });
    SECRETS.hide(&message.to_string())
}

/// The value of a property as a message may quote it.
pub fn shown_value(name: &str, value: &str) -> String {
    let mut secrets = Secrets::default();
    secrets.add_property(name, value);
    secrets.hide(value)
}

/// The name of an unknown property as a message may quote it.
///
/// A password or a piece of a private key on a line of its own is read as a name without a value. Base64 ends
/// with equal signs.
pub fn shown_key<'a>(name: &'a str, value: &str) -> &'a str {
    if value.trim_matches(['=', ' ']).is_empty() { HIDDEN } else { name }
}

/// Compares without regard to case and separators, so that variables and options count too.
fn has_ending(name: &str, endings: &[&str]) -> bool {
    let name = name.to_ascii_lowercase().replace(['_', '-'], ".");
    endings.iter().any(|ending| name.ends_with(ending))
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || "._-".contains(c)
}

/// Whether a parser may split a value at this character.
fn is_separator(c: char) -> bool {
    c.is_whitespace() || "=,;[]\"'".contains(c)
}

/// A full stop at the end of a sentence does not continue a word.
fn continues_word(text: &str) -> bool {
    text.strip_prefix(['.', '_', '-']).unwrap_or(text).starts_with(char::is_alphanumeric)
}

/// The start of `text`, up to the next property of a list such as `a.b=1,c.d=2`. Any other comma may belong to
/// a password.
fn up_to_next_property(text: &str) -> &str {
    let starts_property = |rest: &str| {
        rest.split_once('=')
            .is_some_and(|(name, _)| name.contains('.') && name.trim().chars().all(is_in_name))
    };
    let mut commas = text.match_indices(',').map(|(at, _)| at);
    commas.find(|at| starts_property(&text[at + 1..])).map_or(text, |at| &text[..at])
}

/// The passwords in the URLs and addresses of `text`. A login without a colon is a token.
fn logins(text: &str) -> impl Iterator<Item = &str> {
    text.split("://").enumerate().filter_map(|(index, part)| {
        let (login, address) = part.rsplit_once('@')?;
        let credentials = login.split_once(':');
        if index > 0 {
            return Some(credentials.map_or(login, |(_, password)| password));
        }

        // Without a scheme, `User:ann@REALM` is a principal, and `1@a:9093,2@b:9093` are voters.
        let (user, password) = credentials?;
        (address.contains(':') && !user.contains('@')).then_some(password)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(line: &str) -> String {
        Secrets::of_arguments(&Vec::from_iter(line.split(' ').map(str::to_owned))).hide(line)
    }

    #[test]
    fn secret_is_hidden_and_the_rest_of_the_command_line_stays() {
        for line in [
            "--add-config SCRAM-SHA-512=[iterations=8192,password={}]",
            "--add-config SCRAM-SHA-512={}",
            "--add-scram SCRAM-SHA-512=[name=ann,pasword={}]",
            "--add-config ssl.key.password={},ssl.keystore.location=/a",
            "--add-config retention.ms=1;ssl.key.password={}",
            "--override=ssl.key.password:{}",
            "--override ssl.key.password {}",
            "--hmac {} --renew",
            "-Djavax.net.ssl.keyStorePassword={}",
            "KAFKA_SSL_KEY_PASSWORD={}",
            "--property schema.registry.url=http://ann:{}@a:8081,https://{}@b",
            "--bootstrap-server ann:{}@a:9092",
        ] {
            for secret in ["Sesame42", "x", "_$ö/b+!"] {
                assert_eq!(shown(&line.replace("{}", secret)), line.replace("{}", HIDDEN));
            }
        }
    }

    #[test]
    fn command_line_without_a_secret_is_unchanged() {
        for line in [
            "--topic secret --partition 0 --topic-partitions secret:0",
            "--password-file /run/password --no-password --port 0",
            "--allow-principal User:ann@REALM --initial-controllers 1@a:9093:x,2@b:9093:y",
            "--delete-config ssl.key.password --broker 1",
            "--add-config password.encoder.iterations=4096,listeners=SSL://a:1",
        ] {
            assert_eq!(shown(line), line);
        }
    }

    #[test]
    fn pieces_of_a_secret_are_hidden_but_not_inside_other_words() {
        let mut secrets = Secrets::default();
        secrets.add_property("ssl.key.password", "kafka,cd=ef");
        let message = secrets.hide("org.apache.kafka.Error: kafka,cd=ef has the key 'cd' and the value ef.");
        assert_eq!(
            message,
            "org.apache.kafka.Error: [hidden] has the key '[hidden]' and the value [hidden]."
        );
    }

    #[test]
    fn jaas_entry_shows_only_its_syntax_and_its_user() {
        let entry = r#"a.PlainLoginModule required username="ann" user_bob="{}" password="{}";"#;
        assert_eq!(shown_value("sasl.jaas.config", &entry.replace("{}", "a@b")), entry.replace("{}", HIDDEN));
    }
}
