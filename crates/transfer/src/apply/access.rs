//! The users and ACLs of a declaration.

use std::collections::BTreeMap;

use client::{Acl, AclFilter, Admin, ErrorCode, PatternType, ScramCredential, ScramMechanism};
use operations::words::{count, list};

use super::declaration::{Declaration, User};
use crate::{Error, Result};

/// Kafka's default.
const SCRAM_ITERATIONS: i32 = 4096;

/// What must be added.
pub(super) struct Access<'a> {
    /// Each user, with the credentials that it has.
    users: Vec<(&'a User, Vec<ScramCredential>)>,
    acls: Vec<&'a Acl>,
}

impl<'a> Access<'a> {
    pub(super) async fn plan(admin: &Admin, file: &'a Declaration) -> Result<Self> {
        let mut known = BTreeMap::new();
        if let Some(first) = file.users.first() {
            let described = async { admin.describe_scram_credentials(None).await?.all() };
            known.extend(described.await.map_err(|error| Error::from(error).at(file.place(first.line)))?);
        }
        let users =
            file.users.iter().map(|user| (user, known.remove(&user.name).unwrap_or_default())).collect();

        let mut acls = Vec::new();
        if let Some((line, _)) = file.acls.first() {
            let existing = admin.describe_acls(&AclFilter::default()).await;
            let existing = existing.map_err(|error| without_authorizer(error).at(file.place(*line)))?;
            for (_, acl) in &file.acls {
                if !existing.contains(acl) && !acls.contains(&acl) {
                    acls.push(acl);
                }
            }
        }
        Ok(Self { users, acls })
    }

    /// A line for each change.
    pub(super) fn steps(&self) -> impl Iterator<Item = String> {
        let new_users = self.users.iter().filter(|(_, credentials)| credentials.is_empty());
        let acls =
            self.acls.iter().map(|Acl { principal, operation, resource_type, pattern, name, .. }| {
                let prefix = if *pattern == PatternType::Prefixed { " prefix" } else { "" };
                format!(
                    "Allow {principal} to {} on {}{prefix} {name}",
                    operation.name(),
                    resource_type.name()
                )
            });
        new_users.map(|(user, _)| format!("Create user {}", user.name)).chain(acls)
    }

    pub(super) fn note(&self) -> Option<String> {
        let existing = self.users.iter().filter(|(_, credentials)| !credentials.is_empty());
        let names = Vec::from_iter(existing.map(|(user, _)| &user.name));
        let users = count(names.len(), "existing user");
        (!names.is_empty())
            .then(|| format!("Kafka reveals no password, so those of {users} are set again: {}", list(names)))
    }

    pub(super) async fn execute(&self, admin: &Admin) -> Result<()> {
        for (User { name, password, .. }, credentials) in &self.users {
            set_password(admin, name, password, credentials)
                .await
                .map_err(|error| error.at(format_args!("user {name}")))?;
        }
        if !self.acls.is_empty() {
            admin.create_acls(&Vec::from_iter(self.acls.iter().copied().cloned())).await?.all()?;
        }
        Ok(())
    }
}

/// Sets a user's password for both SCRAM mechanisms. Those in `existing` keep their number of iterations.
///
/// # Errors
///
/// The cluster refuses it, or does not respond.
pub async fn set_password(
    admin: &Admin,
    user: &str,
    password: &str,
    existing: &[ScramCredential],
) -> Result<()> {
    for mechanism in [ScramMechanism::Sha256, ScramMechanism::Sha512] {
        let credential = existing.iter().copied().find(|credential| credential.mechanism == mechanism);
        let credential = credential.unwrap_or(ScramCredential { mechanism, iterations: SCRAM_ITERATIONS });
        admin.set_scram_credential(user, credential, password).await?;
    }
    Ok(())
}

fn without_authorizer(error: client::Error) -> Error {
    match error.code() {
        Some(ErrorCode::SECURITY_DISABLED) => {
            "ACLs would have no effect, because the brokers have no authorizer.class.name".into()
        }
        _ => error.into(),
    }
}
