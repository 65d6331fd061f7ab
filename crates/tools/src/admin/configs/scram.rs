//! SCRAM credentials of users.

use client::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use client::messages::describe_user_scram_credentials_request::UserName;
use client::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use client::{Admin, ErrorCode, Target};
use metadata::scram::{ITERATIONS, ScramMechanism};
use metadata::zookeeper::scram_text;
use protocol::StrBytes;
use serde_json::{Map, Value, json};
use text::secrets::HIDDEN;

use super::Changes;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::Listing;
use crate::output::screen;

/// The number of a mechanism; `None` if there is none with this name.
pub(super) fn mechanism(name: &str) -> Option<i8> {
    ScramMechanism::from_name(name).map(ScramMechanism::code)
}

/// Prints the mechanisms for which these users have credentials, or all users.
pub(super) async fn describe(admin: &Admin, users: &[String], listing: &mut Listing) -> Thrown<()> {
    let users = users.iter().map(|user| UserName::default().with_name(StrBytes::from_string(user.clone())));
    let request = DescribeUserScramCredentialsRequest::default().with_users(Some(users.collect()));
    let response = admin.call(Target::Any, &request).await?;
    Exception::check(response.error_code, response.error_message.as_deref())?;

    for user in response.results {
        // A user without credentials is nothing to report.
        if user.error_code == ErrorCode::RESOURCE_NOT_FOUND.code() {
            continue;
        }

        let name = &*user.user;
        if user.error_code != 0 {
            screen::mark_failed();
            let error = Exception::of_code(ErrorCode(user.error_code), user.error_message.as_deref());
            let message = "Error retrieving SCRAM credential configs for user-principal";
            listing.remark(format!("{message} '{name}': {}: {}", error.short_class(), error.message()));
            continue;
        }

        let infos = user.credential_infos.iter().map(|info| {
            (
                ScramMechanism::from_code(info.mechanism).map_or("UNKNOWN", ScramMechanism::name),
                info.iterations,
            )
        });
        let text = infos.clone().map(|(name, iterations)| format!("{name}=iterations={iterations}"));
        let text = text.collect::<Vec<_>>().join(", ");
        listing.add(format!("SCRAM credential configs for user-principal '{name}' are {text}"), || {
            let iterations = infos.map(|(name, iterations)| (name.to_owned(), Value::from(iterations)));
            json!({"entity": {"user": name}, "scramIterations": iterations.collect::<Map<_, _>>()})
        });
    }

    Ok(())
}

/// Sets and deletes credentials of a user.
pub(super) async fn alter(admin: &Admin, user: &str, changes: &Changes) -> Thrown<()> {
    let name = || StrBytes::from_string(user.to_owned());
    let upsertions = changes.added.iter().map(|(key, credential)| {
        let Salted { iterations, salt, password, .. } = Salted::new(key, credential)?;
        Ok(ScramCredentialUpsertion::default()
            .with_name(name())
            .with_mechanism(mechanism(key).unwrap_or_default())
            .with_iterations(iterations)
            .with_salt(salt.to_vec().into())
            .with_salted_password(password.into()))
    });

    let deletions = changes.deleted.iter().map(|key| {
        ScramCredentialDeletion::default()
            .with_name(name())
            .with_mechanism(mechanism(key).unwrap_or_default())
    });

    let request = AlterUserScramCredentialsRequest::default()
        .with_deletions(deletions.collect())
        .with_upsertions(upsertions.collect::<Thrown<_>>()?);
    let response = admin.call(Target::Controller, &request).await?;
    response
        .results
        .iter()
        .try_for_each(|result| Exception::check(result.error_code, result.error_message.as_deref()))
}

/// The credential as ZooKeeper keeps it.
pub(super) fn text(user: &str, key: &str, credential: &str) -> Thrown<String> {
    let Salted { mechanism, iterations, salt, password } = Salted::new(key, credential)?;
    // Otherwise a broker checks this.
    if iterations > ITERATIONS.1 {
        let message = format!("Iterations {iterations} is more than the maximum {} for {key}", ITERATIONS.1);
        return Err(Exception::illegal_argument(message));
    }
    Ok(scram_text::format(&mechanism.credential(
        user.to_owned(),
        salt.to_vec().into(),
        &password,
        iterations,
    )))
}

/// A password with a new salt.
struct Salted {
    mechanism: ScramMechanism,
    iterations: i32,
    salt: [u8; 24],
    password: Vec<u8>,
}

impl Salted {
    fn new(key: &str, credential: &str) -> Thrown<Self> {
        let invalid = |message: String| Exception::illegal_argument(message);
        let (mechanism, (iterations, password)) =
            ScramMechanism::from_name(key).zip(parts(credential)).ok_or_else(|| {
                invalid(format!("Invalid credential property {}={HIDDEN}", key.replace('-', "_")))
            })?;
        if iterations < ITERATIONS.0 {
            let least = ITERATIONS.0;
            return Err(invalid(format!(
                "Iterations {iterations} is less than the minimum {least} required for {key}"
            )));
        }
        let mut salt = [0; 24];
        getrandom::fill(&mut salt).map_err(|error| Exception::runtime(error.to_string()))?;
        Ok(Self {
            mechanism,
            iterations,
            salt,
            password: mechanism.salted_password(password.as_bytes(), &salt, iterations),
        })
    }
}

/// Reads `iterations=4096,password=secret`.
fn parts(credential: &str) -> Option<(i32, &str)> {
    const DEFAULT: i32 = 4096;
    let Some(rest) = credential.strip_prefix("iterations=") else {
        return Some((DEFAULT, credential.strip_prefix("password=")?));
    };
    let (iterations, password) = rest.split_once(",password=")?;
    Some((if iterations == "-1" { DEFAULT } else { iterations.parse().ok()? }, password))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credential_requires_a_password_and_defaults_the_iterations() {
        assert_eq!(parts("password=a,b"), Some((4096, "a,b")));
        assert_eq!(parts("iterations=8192,password=x"), Some((8192, "x")));
        assert_eq!(parts("iterations=8192"), None);
    }
}
