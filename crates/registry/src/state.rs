//! What the registry knows, as the result of replaying its topic. It is cheap to clone.

mod repair;

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use imbl::{OrdMap, OrdSet};
use md5::{Digest, Md5};
use serde::de::DeserializeOwned;
use serde_json::Value;
use uuid::Uuid;

use crate::limits::{Budget, REFERENCES, TOO_LARGE_SCHEMA};
use crate::record::{
    ConfigValue, DeleteSubjectValue, HIGHEST_ID_SUBJECT, Key, Level, Mode, ModeValue, Record, Reference,
    SchemaValue, contract_field, is_set,
};
use crate::schema::{Format, Import, Parsed};

/// The start of the subject that stands in for a schema's id.
const STAND_IN: &str = "__minikafka_id_";

/// A subject and a version.
pub(crate) type VersionKey = (Arc<str>, i32);

/// What makes two schemas the same one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) format: Format,
    pub(crate) references: Vec<Reference>,
    pub(crate) text: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Schema {
    pub(crate) id: i32,
    pub(crate) guid: Uuid,
    pub(crate) content: Content,
    /// A hash of [`Parsed::canonical`], made by the first lookup that needs it. `None` if the schema cannot
    /// be parsed.
    pub(crate) fingerprint: OnceLock<Option<Uuid>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) subject: Arc<str>,
    pub(crate) number: i32,
    pub(crate) schema: Arc<Schema>,
    pub(crate) timestamp: i64,
    pub(crate) is_deleted: bool,
}

#[derive(Clone, Default)]
pub(crate) struct State {
    ids: Ids,
    versions: OrdMap<VersionKey, Version>,
    /// The versions that have each id.
    uses: OrdSet<(i32, VersionKey)>,
    /// A version, and one that refers to it.
    referrers: OrdSet<(VersionKey, VersionKey)>,
    pub(crate) configs: OrdMap<Option<String>, ConfigValue>,
    pub(crate) modes: OrdMap<Option<String>, Mode>,
    /// The level that applies unless one is stored.
    pub(crate) default_level: Level,
    /// Keys that another server has written with other bytes. Compaction needs a tombstone with exactly
    /// those.
    spellings: OrdMap<Key, OrdSet<Vec<u8>>>,
    /// The current records that cannot be honoured, by key, with the reason.
    unsupported: OrdMap<Vec<u8>, String>,
    /// The keys whose last record was skipped. See [`repair`].
    overwritten: OrdSet<Key>,
}

/// The part of the state that outlives its topic, because running serializers have cached these ids.
#[derive(Clone, Default)]
struct Ids {
    schemas: OrdMap<i32, Arc<Schema>>,
    by_guid: OrdSet<(Uuid, i32)>,
    highest: i32,
    /// What the references of these schemas led to, under subjects that are named after the ids.
    stand_ins: OrdMap<Arc<str>, Version>,
}

impl Content {
    pub(crate) fn guid(&self) -> Uuid {
        let mut hash = Md5::new_with_prefix(&self.text);
        for Reference { name, subject, version } in &self.references {
            [name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()]
                .iter()
                .for_each(|part| hash.update(part));
        }
        Uuid::from_bytes(hash.finalize().into())
    }
}

impl Schema {
    pub(crate) fn new(id: i32, content: Content) -> Self {
        Self { id, guid: content.guid(), content, fingerprint: OnceLock::new() }
    }
}

impl Version {
    pub(crate) fn key(&self) -> Key {
        Key::Schema { subject: (*self.subject).to_owned(), version: self.number }
    }

    pub(crate) fn record(&self) -> Record {
        let Content { format, references, text } = self.schema.content.clone();
        self.key().with(&SchemaValue {
            subject: (*self.subject).to_owned(),
            version: self.number,
            id: self.schema.id,
            schema_type: Some(format),
            references: Some(references).filter(|references| !references.is_empty()),
            schema: text,
            deleted: self.is_deleted,
            others: serde_json::Map::new(),
        })
    }

    fn version_key(&self) -> VersionKey {
        (self.subject.clone(), self.number)
    }

    fn targets(&self) -> impl Iterator<Item = VersionKey> {
        self.schema
            .content
            .references
            .iter()
            .map(|reference| (reference.subject.as_str().into(), reference.version))
    }
}

fn version_keys_of(subject: &str) -> RangeInclusive<VersionKey> {
    let subject: Arc<str> = subject.into();
    (subject.clone(), i32::MIN)..=(subject, i32::MAX)
}

/// Queries.
impl State {
    /// Serving the other records without an unsupported one could skip a rule that encrypts a field, or reuse
    /// an id.
    pub(crate) fn check_supported(&self) -> Result<(), String> {
        self.unsupported.get_min().map_or(Ok(()), |(key, why)| {
            let remedy = "Remove it with the server that wrote it, or produce a null value for its key";
            Err(format!(
                "The topic has a record with the key {}, and {why}. {remedy}",
                String::from_utf8_lossy(key)
            ))
        })
    }

    pub(crate) fn highest_id(&self) -> i32 {
        self.ids.highest
    }

    pub(crate) fn schema(&self, id: i32) -> Option<&Arc<Schema>> {
        self.ids.schemas.get(&id)
    }

    /// An import can give one schema several ids, and so can a reset if it has references.
    pub(crate) fn with_guid(&self, guid: Uuid) -> impl Iterator<Item = &Arc<Schema>> {
        self.ids.by_guid.range((guid, i32::MIN)..=(guid, i32::MAX)).filter_map(|(_, id)| self.schema(*id))
    }

    pub(crate) fn with_content(&self, content: &Content) -> impl Iterator<Item = &Arc<Schema>> {
        self.with_guid(content.guid()).filter(move |schema| schema.content == *content)
    }

    /// This and the following queries include soft-deleted versions.
    pub(crate) fn version(&self, subject: &str, number: i32) -> Option<&Version> {
        self.versions.get(&(subject.into(), number))
    }

    /// The only version of a subject that exists just to be referred to. See [`Self::restarted`].
    pub(crate) fn stand_in(&self, subject: &str) -> Option<&Version> {
        self.ids.stand_ins.get(subject)
    }

    pub(crate) fn versions(&self, subject: &str) -> impl DoubleEndedIterator<Item = &Version> + use<'_> {
        self.versions.range(version_keys_of(subject)).map(|(_, version)| version)
    }

    /// The versions of all subjects with a prefix, in order.
    pub(crate) fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = &Version> {
        let from = self.versions.range(version_keys_of(prefix).start().clone()..).map(|(_, version)| version);
        from.take_while(move |version| version.subject.starts_with(prefix))
    }

    pub(crate) fn uses(&self, id: i32) -> impl Iterator<Item = &Version> {
        let from = self.uses.range((id, version_keys_of("").start().clone())..);
        from.take_while(move |(used, _)| *used == id)
            .filter_map(|(_, version_key)| self.versions.get(version_key))
    }

    pub(crate) fn uses_in(&self, id: i32, subject: &str) -> impl Iterator<Item = &Version> + use<'_> {
        let (first, last) = version_keys_of(subject).into_inner();
        self.uses
            .range((id, first)..=(id, last))
            .filter_map(|(_, version_key)| self.versions.get(version_key))
    }

    pub(crate) fn referrers(&self, version: &Version) -> impl Iterator<Item = &Version> + use<'_> {
        let version_key = version.version_key();
        let from = self.referrers.range((version_key.clone(), version_keys_of("").start().clone())..);
        from.take_while(move |(target, _)| *target == version_key)
            .filter_map(|(_, version_key)| self.versions.get(version_key))
    }

    /// A setting of the subject, or else the global one.
    fn setting<T>(&self, subject: Option<&str>, of: impl Fn(&ConfigValue) -> Option<T>) -> Option<T> {
        [subject.map(str::to_owned), None].iter().find_map(|key| of(self.configs.get(key)?))
    }

    pub(crate) fn level(&self, subject: Option<&str>) -> Level {
        self.setting(subject, |config| config.compatibility_level).unwrap_or(self.default_level)
    }

    pub(crate) fn normalizes(&self, subject: &str) -> bool {
        self.setting(Some(subject), |config| config.normalize).unwrap_or(false)
    }

    pub(crate) fn validates_new_schemas(&self, subject: &str) -> bool {
        self.setting(Some(subject), |config| config.validate_new_schemas).unwrap_or(true)
    }

    pub(crate) fn mode(&self, subject: Option<&str>) -> Mode {
        [subject.map(str::to_owned), None]
            .iter()
            .find_map(|key| self.modes.get(key).copied())
            .unwrap_or_default()
    }

    /// The records that remove a key for good.
    pub(crate) fn tombstones(&self, key: &Key) -> Vec<Record> {
        let others = self.spellings.get(key).into_iter().flatten().cloned();
        others.chain([key.encode()]).map(|key| Record { key, value: None }).collect()
    }

    /// Parses a stored schema together with all that it refers to.
    pub(crate) fn parse(&self, content: &Content, budget: &Budget) -> Result<Parsed, String> {
        budget.for_stored(|| self.parse_within_limits(content, budget))
    }

    /// Parses the schema of a request. It may exceed the size limits only if the subject's latest version
    /// does.
    pub(crate) fn parse_new(
        &self,
        subject: &str,
        content: &Content,
        budget: &Budget,
    ) -> Result<Parsed, String> {
        let is_too_large = |parsed: &Result<Parsed, String>| {
            parsed.as_ref().is_err_and(|why| why.contains(TOO_LARGE_SCHEMA))
        };
        let parsed = self.parse_within_limits(content, budget);

        match self.versions(subject).next_back().filter(|_| is_too_large(&parsed)) {
            Some(latest) if is_too_large(&self.parse_within_limits(&latest.schema.content, budget)) => {
                self.parse(content, budget)
            }
            _ => parsed,
        }
    }

    fn parse_within_limits(&self, content: &Content, budget: &Budget) -> Result<Parsed, String> {
        let mut imports = Vec::new();
        self.collect_imports(&content.references, &mut OrdSet::new(), &mut imports)?;
        Parsed::new(content.format, &content.text, &imports, budget)
    }

    fn collect_imports<'a>(
        &'a self,
        references: &'a [Reference],
        seen: &mut OrdSet<&'a Reference>,
        imports: &mut Vec<Import<'a>>,
    ) -> Result<(), String> {
        for reference @ Reference { name, subject, version } in references {
            if seen.insert(reference).is_some() {
                continue;
            }
            if seen.len() > REFERENCES {
                return Err(format!("the schema refers to more than {REFERENCES} others"));
            }

            let missing =
                || format!("the reference {name} is to version {version} of {subject}, which does not exist");
            let target = self.version(subject, *version).or_else(|| self.stand_in(subject));
            let content = &target.ok_or_else(missing)?.schema.content;
            self.collect_imports(&content.references, seen, imports)?;
            imports.push(Import { name, text: &content.text });
        }
        Ok(())
    }
}

/// Replay.
impl State {
    /// The state before the first record of another topic, or of the same one from the start.
    ///
    /// There, a subject and a version may mean another schema. So the schemas that are kept refer to
    /// stand-ins instead.
    pub(crate) fn restarted(&self) -> Self {
        let (mut ids, mut targets) = (self.ids.clone(), Vec::new());
        for Schema { id, guid, content, .. } in self.ids.schemas.values().map(Arc::as_ref) {
            if content.references.is_empty() {
                continue;
            }

            let mut content = content.clone();
            for reference in &mut content.references {
                if let Some(target) = self.version(&reference.subject, reference.version) {
                    (reference.subject, reference.version) = (format!("{STAND_IN}{}", target.schema.id), 1);
                    targets.push((Arc::<str>::from(&*reference.subject), target));
                }
            }
            ids.schemas.insert(*id, Arc::new(Schema { guid: *guid, ..Schema::new(*id, content) }));
        }

        for (subject, target) in targets {
            let schema = ids.schemas.get(&target.schema.id).unwrap_or(&target.schema).clone();
            let stand_in =
                Version { subject: subject.clone(), number: 1, schema, timestamp: 0, is_deleted: false };
            ids.stand_ins.insert(subject, stand_in);
        }
        Self { ids, default_level: self.default_level, ..Self::default() }
    }

    /// Returns false if the record does not come from a registry.
    pub(crate) fn apply(&mut self, key_bytes: &[u8], value: Option<&[u8]>, timestamp: i64) -> bool {
        let Some(json) = decode::<Value>(key_bytes).ok().filter(|json| json.get("keytype").is_some()) else {
            return false;
        };

        let applied = match serde_json::from_value::<Key>(json) {
            Ok(key) => {
                self.record_spelling(&key, key_bytes, value.is_some());
                self.overwritten.remove(&key);
                self.change(key, value, timestamp)
            }
            Err(_) => value.map_or(Ok(()), |_| Err("its type is not supported".to_owned())),
        };
        match applied {
            Ok(()) => self.unsupported.remove(key_bytes),
            Err(why) => self.unsupported.insert(key_bytes.to_vec(), why),
        };
        true
    }

    fn record_spelling(&mut self, key: &Key, bytes: &[u8], has_value: bool) {
        if has_value && key.encode() != bytes {
            self.spellings.entry(key.clone()).or_default().insert(bytes.to_vec());
        } else if !has_value && let Some(spellings) = self.spellings.get_mut(key) {
            spellings.remove(bytes);
        }
    }

    fn change(&mut self, key: Key, value: Option<&[u8]>, timestamp: i64) -> Result<(), String> {
        match (key, value) {
            (Key::Schema { subject, version }, Some(value)) => {
                return self.insert(&subject, version, decode(value)?, timestamp);
            }
            (Key::Schema { subject, version }, None) => self.remove(&(subject.into(), version)),
            (Key::Config { subject }, Some(value)) => {
                let config: ConfigValue = decode(value)?;
                if let Some((name, _)) = config.others.iter().find(|(_, value)| is_set(value)) {
                    return Err(format!("the setting {name} is not supported"));
                }
                self.configs.insert(subject, ConfigValue { others: serde_json::Map::new(), ..config });
            }
            (Key::Config { subject }, None) => drop(self.configs.remove(&subject)),
            (Key::Mode { subject }, Some(value)) => {
                self.modes.insert(subject, decode::<ModeValue>(value)?.mode);
            }
            (Key::Mode { subject }, None) => {
                self.modes.remove(&subject);
            }
            (Key::DeleteSubject { subject }, Some(value)) => {
                let last = decode::<DeleteSubjectValue>(value)?.version;
                if subject == HIGHEST_ID_SUBJECT {
                    self.ids.highest = self.ids.highest.max(last);
                }
                for version in
                    Vec::from_iter(self.versions(&subject).filter(|one| one.number <= last).cloned())
                {
                    self.versions.insert(version.version_key(), Version { is_deleted: true, ..version });
                }
            }
            (Key::ClearSubject { subject }, Some(_)) => {
                let all = self.with_prefix(subject.as_deref().unwrap_or_default());
                let cleared = all.filter(|one| {
                    one.is_deleted && subject.as_ref().is_none_or(|name| **name == *one.subject)
                });
                Vec::from_iter(cleared.map(Version::version_key))
                    .iter()
                    .for_each(|version_key| self.remove(version_key));
            }
            (Key::DeleteSubject { .. } | Key::ClearSubject { .. }, None) | (Key::Noop {}, _) => {}
        }
        Ok(())
    }

    fn insert(
        &mut self,
        subject: &str,
        number: i32,
        value: SchemaValue,
        timestamp: i64,
    ) -> Result<(), String> {
        self.ids.highest = self.ids.highest.max(value.id);
        if let Some(field) = contract_field(&value.others) {
            return Err(format!("it has {field}, and data contracts are not supported"));
        }

        let (format, references) =
            (value.schema_type.unwrap_or_default(), value.references.unwrap_or_default());
        let content = Content { format, references, text: value.schema };
        let known = self.schema(value.id).filter(|known| known.content == content).cloned();
        let schema = known.unwrap_or_else(|| Arc::new(Schema::new(value.id, content)));
        let version =
            Version { subject: subject.into(), number, schema, timestamp, is_deleted: value.deleted };

        let version_key = version.version_key();
        self.remove(&version_key);
        self.ids.by_guid.insert((version.schema.guid, value.id));
        self.ids.schemas.insert(value.id, version.schema.clone());
        self.uses.insert((value.id, version_key.clone()));
        self.referrers.extend(version.targets().map(|target| (target, version_key.clone())));
        self.versions.insert(version_key, version);
        Ok(())
    }

    fn remove(&mut self, version_key: &VersionKey) {
        let Some(version) = self.versions.remove(version_key) else { return };
        let Schema { id, guid, .. } = *version.schema;

        self.uses.remove(&(id, version_key.clone()));
        for target in version.targets() {
            self.referrers.remove(&(target, version_key.clone()));
        }
        if self.uses(id).next().is_none() {
            self.ids.schemas.remove(&id);
            self.ids.by_guid.remove(&(guid, id));
        }
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    serde_json::from_slice(bytes).map_err(|error| format!("its value cannot be read: {error}"))
}
