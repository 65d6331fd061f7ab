//! Client quotas and SCRAM credentials.

use std::collections::BTreeMap;

use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use protocol::messages::describe_client_quotas_request::ComponentData;
use protocol::messages::describe_user_scram_credentials_request::UserName;
use protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, DescribeClientQuotasRequest,
    DescribeUserScramCredentialsRequest,
};
use protocol::scram::{ITERATIONS, ScramMechanism};

use super::{Admin, Each};
use crate::client::accepted;
use crate::config::ConfigError;
use crate::error::Result;
use crate::target::Target;
use crate::text::text;

/// The entity that a quota applies to. Maps each entity type (`user`, `client-id` or `ip`) to a name, or to
/// `None` for the default entity.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// The parameters of a SCRAM credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScramCredential {
    /// The SCRAM mechanism.
    pub mechanism: ScramMechanism,
    /// The iteration count.
    pub iterations: i32,
}

impl Admin {
    /// Sets the quotas of an entity. A value of `None` removes that quota.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::QuotaEntity;
    ///
    /// let ada = QuotaEntity::from([("user".to_owned(), Some("ada".to_owned()))]);
    /// admin.alter_quotas(&ada, &[("producer_byte_rate", Some(1e6))]).await?;
    /// for (entity, quotas) in admin.describe_quotas(&ada).await? {
    ///     println!("{entity:?}: {quotas:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn alter_quotas(&self, entity: &QuotaEntity, quotas: &[(&str, Option<f64>)]) -> Result<()> {
        let entity = entity.iter().map(|(kind, name)| {
            EntityData::default().with_entity_type(text(kind)).with_entity_name(name.as_deref().map(text))
        });
        let changes = quotas.iter().map(|(key, value)| {
            OpData::default()
                .with_key(text(key))
                .with_value(value.unwrap_or(0.0))
                .with_remove(value.is_none())
        });
        let entry = EntryData::default().with_entity(entity.collect()).with_ops(changes.collect());
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);

        let response = self.client.send(Target::Controller, &request).await?;
        response.body.entries.iter().try_for_each(|entry| {
            accepted("AlterClientQuotas", &response.node, entry.error_code, entry.error_message.as_deref())
        })
    }

    /// Lists the quotas of every entity that contains all of `parts`. An empty filter matches all entities.
    ///
    /// # Errors
    ///
    /// The broker rejects the request, or does not respond in time.
    pub async fn describe_quotas(
        &self,
        parts: &QuotaEntity,
    ) -> Result<BTreeMap<QuotaEntity, BTreeMap<String, f64>>> {
        let components = parts.iter().map(|(kind, name)| {
            // Match type 0 is an exact name, and 1 is the default entity.
            ComponentData::default()
                .with_entity_type(text(kind))
                .with_match_type(i8::from(name.is_none()))
                .with_match(name.as_deref().map(text))
        });
        let request = DescribeClientQuotasRequest::default().with_components(components.collect());
        let response = self.client.send(Target::Any, &request).await?;
        let body = response.body;
        accepted("DescribeClientQuotas", &response.node, body.error_code, body.error_message.as_deref())?;

        let entries = body.entries.into_iter().flatten().map(|entry| {
            let entity = entry.entity.iter();
            let entity =
                entity.map(|e| (e.entity_type.to_string(), e.entity_name.as_deref().map(str::to_owned)));
            (
                entity.collect(),
                entry.values.iter().map(|quota| (quota.key.to_string(), quota.value)).collect(),
            )
        });
        Ok(entries.collect())
    }

    /// Creates or replaces a user's SCRAM credential, with 4,096 to 16,384 iterations. Only the salted hash
    /// of the password is sent.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::{ScramCredential, ScramMechanism};
    ///
    /// let credential = ScramCredential { mechanism: ScramMechanism::Sha512, iterations: 4096 };
    /// admin.set_scram_credential("ada", credential, "secret").await?;
    /// admin.delete_scram_credential("bob", ScramMechanism::Sha512).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The iteration count is out of range, or the controller rejects the request or does not respond in
    /// time.
    pub async fn set_scram_credential(
        &self,
        user: &str,
        credential: ScramCredential,
        password: &str,
    ) -> Result<()> {
        let (ScramCredential { mechanism, iterations }, (min, max)) = (credential, ITERATIONS);
        if !(min..=max).contains(&iterations) {
            let reason = format!("must be between {min} and {max}");
            return Err(
                ConfigError::Value { key: "iterations", value: iterations.to_string(), reason }.into()
            );
        }

        let mut salt = [0; 24];
        getrandom::fill(&mut salt)
            .map_err(|error| ConfigError::Security(format!("cannot generate a salt: {error}")))?;

        let upsertion = ScramCredentialUpsertion::default()
            .with_name(text(user))
            .with_mechanism(mechanism.code())
            .with_iterations(iterations)
            .with_salt(salt.to_vec().into())
            .with_salted_password(mechanism.salted_password(password.as_bytes(), &salt, iterations).into());
        self.alter_scram(AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])).await
    }

    /// Deletes a user's SCRAM credential for one mechanism.
    ///
    /// # Errors
    ///
    /// There is no such credential, or the controller does not respond in time.
    pub async fn delete_scram_credential(&self, user: &str, mechanism: ScramMechanism) -> Result<()> {
        let deletion =
            ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(mechanism.code());
        self.alter_scram(AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await
    }

    async fn alter_scram(&self, request: AlterUserScramCredentialsRequest) -> Result<()> {
        let response = self.client.send(Target::Controller, &request).await?;
        response.body.results.iter().try_for_each(|user| {
            accepted(
                "AlterUserScramCredentials",
                &response.node,
                user.error_code,
                user.error_message.as_deref(),
            )
        })
    }

    /// Lists each user's SCRAM mechanisms and iteration counts. `None` selects all users.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (user, credentials) in admin.describe_scram_credentials(None).await?.all()? {
    ///     println!("{user}: {credentials:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The broker rejects the request, or does not respond in time.
    pub async fn describe_scram_credentials(
        &self,
        users: Option<&[&str]>,
    ) -> Result<Each<String, Vec<ScramCredential>>> {
        let users =
            users.map(|all| all.iter().map(|user| UserName::default().with_name(text(user))).collect());
        let request = DescribeUserScramCredentialsRequest::default().with_users(users);
        let response = self.client.send(Target::Any, &request).await?;
        let (api, body) = ("DescribeUserScramCredentials", response.body);
        accepted(api, &response.node, body.error_code, body.error_message.as_deref())?;

        let each = body.results.iter().map(|found| {
            let credentials = found.credential_infos.iter().filter_map(|info| {
                let mechanism = ScramMechanism::from_code(info.mechanism)?;
                Some(ScramCredential { mechanism, iterations: info.iterations })
            });
            let result = accepted(api, &response.node, found.error_code, found.error_message.as_deref());
            (found.user.to_string(), result.map(|()| credentials.collect()))
        });
        Ok(each.collect())
    }
}
