//! Converts quotas and SCRAM credentials to and from the config znodes of users, client ids and IP addresses.

use std::collections::BTreeMap;

use protocol::records::{
    ClientQuotaRecord, QuotaEntity as EntityPart, Record, RemoveUserScramCredentialRecord,
    UserScramCredentialRecord,
};

use super::scram_text;
use super::znode::{ConfigZnode, parse_quota, quota_text};
use crate::image::{MetadataImage, QuotaEntity};
use crate::scram::ScramMechanism;

const MECHANISMS: [(ScramMechanism, &str); 2] =
    [(ScramMechanism::Sha256, "SCRAM-SHA-256"), (ScramMechanism::Sha512, "SCRAM-SHA-512")];

/// Returns the user name if the entity consists only of a named (non-default) user. No other entity can have
/// SCRAM credentials.
fn named_user(entity: &QuotaEntity) -> Option<&str> {
    match entity.parts() {
        [(kind, Some(name))] if kind == "user" => Some(name),
        _ => None,
    }
}

/// Returns the quota entity for the user `name`, or for the default user if `name` is `None`.
pub(super) fn user(name: Option<&str>) -> QuotaEntity {
    QuotaEntity::new(vec![("user".to_owned(), name.map(ToOwned::to_owned))])
}

/// Builds the entity's config znode from its SCRAM credentials and quotas in `image`.
pub(super) fn of(image: &MetadataImage, entity: &QuotaEntity) -> ConfigZnode {
    let mut keys = Vec::new();
    if let Some(user) = named_user(entity) {
        let credentials = MECHANISMS.iter().filter_map(|(mechanism, key)| {
            let credential = image.scram.get(&(mechanism.code(), user.to_owned()))?;
            Some(((*key).to_owned(), scram_text::format(credential)))
        });
        keys.extend(credentials);
    }
    let quotas = image.quotas.get(entity).into_iter().flatten();
    keys.extend(quotas.map(|(key, value)| (key.clone(), quota_text(key, *value))));
    ConfigZnode(keys)
}

/// Returns the records that update the entity in `image` to match `config`. Invalid values are treated as
/// missing.
pub(super) fn diff(image: &MetadataImage, entity: &QuotaEntity, config: &ConfigZnode) -> Vec<Record> {
    let mut quotas = BTreeMap::new();
    let mut credentials = BTreeMap::new();
    for (key, text) in &config.0 {
        let mechanism = ScramMechanism::from_name(key);
        match (mechanism, named_user(entity)) {
            (Some(mechanism), Some(user)) => {
                let credential = scram_text::parse(user, mechanism, text);
                credentials.extend(credential.map(|credential| (mechanism.code(), credential)));
            }
            (Some(_), None) => {}
            (None, _) => quotas.extend(parse_quota(text).map(|value| (key.clone(), value))),
        }
    }

    let mut records = quota_records(image, entity, &quotas);
    if let Some(user) = named_user(entity) {
        records.extend(scram_records(image, user, credentials));
    }
    records
}

fn quota_records(image: &MetadataImage, entity: &QuotaEntity, new: &BTreeMap<String, f64>) -> Vec<Record> {
    let parts = entity.parts().iter().cloned();
    let parts = parts.map(|(entity_type, entity_name)| EntityPart { entity_type, entity_name });
    let parts: Vec<_> = parts.collect();
    let record = |key: &String, value: f64, remove| {
        Record::ClientQuota(ClientQuotaRecord { entity: parts.clone(), key: key.clone(), value, remove })
    };

    let old = image.quotas.get(entity).cloned().unwrap_or_default();
    let gone = old.iter().filter(|(key, _)| !new.contains_key(*key)).map(|(key, _)| record(key, 0.0, true));
    let set = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
    gone.chain(set.map(|(key, value)| record(key, *value, false))).collect()
}

fn scram_records(
    image: &MetadataImage,
    user: &str,
    mut new: BTreeMap<i8, UserScramCredentialRecord>,
) -> Vec<Record> {
    let records = MECHANISMS.iter().filter_map(|(mechanism, _)| {
        let mechanism = mechanism.code();
        let old = image.scram.get(&(mechanism, user.to_owned()));
        match (old, new.remove(&mechanism)) {
            (Some(old), Some(new)) if **old == new => None,
            (_, Some(new)) => Some(new.into()),
            (Some(_), None) => {
                Some(RemoveUserScramCredentialRecord { name: user.to_owned(), mechanism }.into())
            }
            (None, None) => None,
        }
    });
    records.collect()
}
