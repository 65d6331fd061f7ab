//! Schemas outside a registry, as a YAML file declares them and an export carries them.

mod registration;

use std::collections::BTreeSet;
use std::sync::Arc;

use registry::{
    Codec, Format, Reference, SchemaId, SchemaText, Schemas, in_context_of, split_context, subject_path,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::registration::{Origin, Registration};

/// One version of a subject, with the fields of the registry's API. Its references name other schemas of the same
/// list, which come before it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Schema {
    /// The id by which the records of the same file name it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<i32>,
    /// The GUID by which they name it. It depends on the versions of its references, so it can differ between registries too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) guid: Option<String>,
    #[serde(default)]
    pub(crate) subject: String,
    /// Its version in the source, or 0 if it has none. The target gives it its own.
    #[serde(default)]
    pub(crate) version: i32,
    #[serde(default)]
    pub(crate) schema_type: Format,
    pub(crate) schema: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) references: Vec<Reference>,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(crate) metadata: Value,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(crate) rule_set: Value,
    /// The subject's compatibility level in the source, which a new subject of the target gets too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility: Option<String>,
    /// Its context in the source, such as `:.shop:`. A file leaves it out, because the target may have none.
    #[serde(skip)]
    pub(crate) context: String,
}

impl Schema {
    /// Fetches a version of a subject, which may be `latest`.
    pub(crate) async fn fetch(registry: &Schemas, subject: &str, version: &str) -> Result<Self, String> {
        let deleted = if version == "latest" { "" } else { "?deleted=true" };
        let target = format!("{}/versions/{version}{deleted}", subject_path(subject));
        let schema = registry.call("GET", &target, None).await?.map(|schema| Self { guid: None, ..schema });
        schema.ok_or_else(|| format!("the registry has no version {version} of subject {subject}"))
    }

    /// Fetches all that this schema refers to, except what is in `known`. Returns them with the schema at the end.
    pub(crate) async fn with_references(
        self,
        registry: &Schemas,
        known: &mut BTreeSet<(String, i32)>,
    ) -> Result<Vec<Self>, String> {
        let mut all = Vec::new();
        for Reference { subject, version, .. } in &self.references {
            if known.insert((subject.clone(), *version)) {
                let qualified = in_context_of(&self.context, subject);
                let schema = Self::fetch(registry, &qualified, &version.to_string()).await?;
                let context = split_context(&qualified).0.to_owned();
                let schema = Self { subject: subject.clone(), context, ..schema };
                all.extend(Box::pin(schema.with_references(registry, known)).await?);
            }
        }
        all.push(self);
        Ok(all)
    }

    /// How the records of the same file may name it.
    pub(crate) fn names(&self) -> impl Iterator<Item = SchemaId> {
        let guid = self.guid.as_ref().and_then(|guid| guid.parse().ok());
        self.id.map(SchemaId::Number).into_iter().chain(guid.map(SchemaId::Guid))
    }

    fn is(&self, reference: &Reference) -> bool {
        self.subject == reference.subject && self.version == reference.version
    }
}

/// The compatibility level that applies to a subject.
pub(crate) async fn level(registry: &Schemas, subject: &str) -> Result<Option<String>, String> {
    let target = format!("{}?defaultToGlobal=true", config_path(subject));
    let config: Option<Value> = registry.call("GET", &target, None).await?;
    Ok(config.and_then(|config| Some(config["compatibilityLevel"].as_str()?.to_owned())))
}

fn config_path(subject: &str) -> String {
    subject_path(subject).replacen("/subjects", "/config", 1)
}

/// The index of the schema that the one at `index` refers to.
fn resolve(schemas: &[Schema], index: usize, reference: &Reference) -> Result<usize, String> {
    let Reference { subject, version, .. } = reference;
    let found = schemas[..index].iter().position(|schema| schema.is(reference));
    found.ok_or_else(|| {
        format!("it refers to version {version} of subject {subject}, which no earlier line has")
    })
}

/// Parses the schema at `index`, without a registry.
async fn parse(schemas: &[Schema], index: usize) -> Result<Arc<Codec>, String> {
    let mut imports = BTreeSet::new();
    let mut unvisited = vec![index];
    while let Some(user) = unvisited.pop() {
        for reference in &schemas[user].references {
            let used = resolve(schemas, user, reference)?;
            unvisited.extend(imports.insert((used, &reference.name)).then_some(used));
        }
    }

    // Sorted by index, each comes after those that it refers to.
    let imports = imports.into_iter().map(|(used, name)| (name.clone(), schemas[used].schema.clone()));
    let Schema { schema_type, schema, .. } = &schemas[index];
    Schemas::parse_with(SchemaText::new(*schema_type, schema.clone(), "[]")?, imports.collect()).await
}
