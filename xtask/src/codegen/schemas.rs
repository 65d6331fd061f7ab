//! Reads the message schemas of one release of Apache Kafka.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use crate::shell::{Failed, Shell};

/// The schemas of a release, by their names.
pub(super) struct Schemas(BTreeMap<String, Value>);

impl Schemas {
    pub(super) fn of_release(shell: &Shell, release: &str, jars: &[&str]) -> Result<Self, Failed> {
        let mut schemas = Self(BTreeMap::new());
        jars.iter().try_for_each(|jar| schemas.read_jar(shell, release, jar))?;
        Ok(schemas)
    }

    fn read_jar(&mut self, shell: &Shell, release: &str, name: &str) -> Result<(), Failed> {
        let jar = shell.setup_dir().join(format!("kafka-{release}/libs/{name}-{release}.jar"));
        let dir = shell.target().join(format!("codegen/{name}-{release}"));
        let inside = if name == "kafka-metadata" { "common/metadata" } else { "common/message" };
        let failed = |e: std::io::Error| Failed(format!("{}: {e}", dir.display()));
        fs::create_dir_all(&dir).map_err(failed)?;
        shell.run_in(&dir, &[], "jar", &["xf", &jar.display().to_string(), inside])?;
        for entry in fs::read_dir(dir.join(inside)).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                let text = fs::read_to_string(&path).map_err(failed)?;
                // The files are JSON with comment lines.
                let json: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
                let mut schema: Value =
                    serde_json::from_str(&json).map_err(|e| Failed(format!("{}: {e}", path.display())))?;
                schema["jar"] = name.into();
                self.0.insert(text_of(&schema, "name").to_owned(), schema);
            }
        }
        Ok(())
    }

    /// Adds what Kafka 4 removed along with the oldest API versions (KIP-896).
    pub(super) fn add_old_versions(&mut self, old: &Self) {
        for (name, schema) in &mut self.0 {
            let (Some(old), Ok((min, max))) = (old.0.get(name), versions_of(schema, "validVersions")) else {
                continue;
            };
            add_removed_fields(schema, old, min);
            // Its old version is not flexible, unlike the next, so it is generated instead of translated.
            if name.starts_with("WriteTxnMarkers") {
                schema["validVersions"] = format!("0-{max}").into();
            }
        }
    }

    /// The schema with this name, or all schemas of the jar with this name.
    pub(super) fn select(&self, name: &str) -> Result<Vec<&Value>, String> {
        let all: Vec<_> = self.0.values().filter(|schema| schema["jar"] == name).collect();
        if all.is_empty() { Ok(vec![self.get(name)?]) } else { Ok(all) }
    }

    pub(super) fn get(&self, name: &str) -> Result<&Value, String> {
        self.0.get(name).ok_or_else(|| format!("there is no schema {name}"))
    }

    /// The schema of each request that has a version, by its API key.
    pub(super) fn requests(&self) -> BTreeMap<i64, &Value> {
        let requests = self.0.values().filter(|schema| schema["type"] == "request");
        let requests = requests.filter(|schema| schema["validVersions"] != "none");
        requests.filter_map(|schema| Some((schema["apiKey"].as_i64()?, schema))).collect()
    }
}

/// The text of a key. It is empty if the key is missing.
pub(super) fn text_of<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

/// The lowest and the highest version of a range such as `3`, `0-2` or `4+`. With `none`, both are `i16::MAX`.
pub(super) fn versions_of(object: &Value, key: &str) -> Result<(i16, i16), String> {
    let text = text_of(object, key);
    let number = |part: &str| part.parse().map_err(|_| format!("{}: {key} is {text:?}", object["name"]));
    match (text.strip_suffix('+'), text.split_once('-')) {
        _ if text == "none" => Ok((i16::MAX, i16::MAX)),
        (Some(min), _) => Ok((number(min)?, i16::MAX)),
        (_, Some((min, max))) => Ok((number(min)?, number(max)?)),
        _ => Ok((number(text)?, number(text)?)),
    }
}

/// The versions of a request that a node advertises: an unstable one is left out.
pub(super) fn stable_versions(request: &Value) -> Result<(i16, i16), String> {
    let (min, max) = versions_of(request, "validVersions")?;
    Ok((min, max - i16::from(request["latestVersionUnstable"] == true)))
}

pub(super) fn is_on_listener(request: &Value, listener: &str) -> bool {
    request["listeners"].as_array().is_some_and(|listeners| listeners.iter().any(|known| known == listener))
}

/// Inserts the fields of `old` that exist only below version `min`, and marks them as `removed`.
fn add_removed_fields(new: &mut Value, old: &Value, min: i16) {
    let Some(fields) = new.get_mut("fields").and_then(Value::as_array_mut) else { return };
    let mut next = 0;
    for field in fields_of(old) {
        if let Some(at) = fields.iter().position(|known| known["name"] == field["name"]) {
            add_removed_fields(&mut fields[at], field, min);
            next = at + 1;
        } else if versions_of(field, "versions").is_ok_and(|(_, max)| max < min) {
            fields.insert(next, field.clone());
            fields[next]["removed"] = true.into();
            next += 1;
        }
    }
}

pub(super) fn fields_of(definition: &Value) -> impl Iterator<Item = &Value> {
    definition["fields"].as_array().into_iter().flatten()
}

/// The definition of a field's struct, or of its elements. `None` for primitive types.
pub(super) fn struct_of<'a>(schema: &'a Value, field: &'a Value) -> Option<&'a Value> {
    let kind = text_of(field, "type").trim_start_matches("[]");
    let mut common = schema["commonStructs"].as_array().into_iter().flatten();
    if field["fields"].is_array() { Some(field) } else { common.find(|known| known["name"] == kind) }
}

/// A field's default, which schemas write with or without quotes. It is empty if there is none.
pub(super) fn default_of(field: &Value) -> String {
    field.get("default").map(|value| value.to_string().trim_matches('"').to_owned()).unwrap_or_default()
}

/// `list_offsets` for `ListOffsets`.
pub(super) fn snake_case(name: &str) -> String {
    let word = |(at, c): (usize, char)| {
        (at > 0 && c.is_ascii_uppercase()).then_some('_').into_iter().chain([c.to_ascii_lowercase()])
    };
    name.replace("KRaft", "Kraft").chars().enumerate().flat_map(word).collect()
}
