//! Turns schemas into struct definitions for the macros in `crates/protocol/src/message.rs`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::Value;

use super::modules::{APIS, Change, Module, RECORDS};
use super::schemas::{Schemas, default_of, fields_of, snake_case, struct_of, text_of, versions_of};

/// The path, the purpose and the source of each file.
pub(super) fn files(
    kraft: &Schemas,
    zookeeper: &Schemas,
) -> Result<[(&'static str, &'static str, String); 2], String> {
    let mut generator = Generator {
        kraft,
        zookeeper,
        comments: comments(),
        layouts: BTreeMap::new(),
        nullable: BTreeSet::new(),
    };
    let mut records = String::from("use bytes::Bytes;\nuse uuid::Uuid;\n");
    let mut apis = format!("{records}\nuse super::records::{{offsets, share_state}};\n");
    for module in RECORDS {
        records += &generator.module(*module, "pub(crate)")?;
    }
    for module in APIS {
        apis += &generator.module(*module, "pub")?;
    }
    if let Some((module, item)) = generator.comments.keys().next() {
        return Err(format!("comments.txt: {module} has no item {item}"));
    }
    Ok([
        (
            "generated/records",
            "The records of the metadata log and the internal topics, control records and principals.",
            records,
        ),
        ("generated/apis", "Plain structs for the APIs that do not use those of `kafka-protocol`.", apis),
    ])
}

/// The doc comments by module and item.
fn comments() -> BTreeMap<(String, String), &'static str> {
    let mut comments = BTreeMap::new();
    let mut module = "";
    for line in include_str!("comments.txt").lines().filter(|line| !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('[') {
            module = name.trim_end_matches(']');
        } else if let Some((item, text)) = line.split_once(": ") {
            comments.insert((module.to_owned(), item.to_owned()), text);
        }
    }
    comments
}

struct Generator<'a> {
    kraft: &'a Schemas,
    zookeeper: &'a Schemas,
    /// The comments that have not been used yet.
    comments: BTreeMap<(String, String), &'static str>,
    /// The layout of each struct so far, by module and name.
    layouts: BTreeMap<(String, String), String>,
    /// The structs that already have a nullable encoding, by module and name.
    nullable: BTreeSet<(String, String)>,
}

impl Generator<'_> {
    fn module(&mut self, module: Module<'_>, visibility: &str) -> Result<String, String> {
        let release = if module.is_from_zookeeper_release { self.zookeeper } else { self.kraft };
        let mut structs = Vec::new();
        let mut impls = String::new();
        for name in module.schemas {
            for schema in release.select(name)? {
                if !module.changes.contains(&(text_of(schema, "name"), Change::Exclude)) {
                    let (min, max) = versions_of(schema, "validVersions")?;
                    let message = Message { module, schema, versions: (min, max.min(module.max_version)) };
                    self.message(&message, &mut structs, &mut impls)?;
                }
            }
        }
        let structs = structs.join("\n");
        let mut text = format!("\n{}", self.comment(module, "module", 0));
        text += &format!("{visibility} mod {} {{\n", module.name);
        text += "    use super::*;\n";
        for (from, names) in module.imports {
            text += &format!("    use super::{from}::{{{}}};\n", names.join(", "));
        }
        Ok(format!("{text}\n    message! {{\n{structs}    }}\n{impls}}}\n"))
    }

    /// Adds a message and the structs in it, except those that the module already has.
    fn message(
        &mut self,
        message: &Message<'_>,
        structs: &mut Vec<String>,
        impls: &mut String,
    ) -> Result<(), String> {
        let Message { module, schema, .. } = *message;
        let mut pending = VecDeque::from([(text_of(schema, "name"), schema)]);
        while let Some((owner, definition)) = pending.pop_front() {
            let (home, name) = message.struct_path(owner);
            let layout = layout(schema, definition);
            match self.layouts.insert((home.clone(), name.clone()), layout.clone()) {
                Some(known) if known == layout => continue,
                None if home == module.name => {}
                _ => return Err(format!("{}: {owner} does not match {home}::{name}", schema["name"])),
            }
            let mut fields = String::new();
            for field in fields_of(definition) {
                let Some(line) = message.field(owner, field)? else { continue };
                fields += &self.comment(module, &format!("{name}.{}", message.field_name(owner, field)), 3);
                fields += &format!("            {line};\n");
                let Some(inner) = struct_of(schema, field) else { continue };
                let kind = text_of(field, "type");
                pending.push_back((kind.trim_start_matches("[]"), inner));
                // A nullable struct in a tagged field has another encoding, which is written by hand.
                let is_nullable = is_nullable(field) && !kind.starts_with("[]") && field["tag"].is_null();
                if is_nullable && self.nullable.insert(message.struct_path(kind)) {
                    *impls += &format!("    nullable_struct!({});\n", message.struct_path(kind).1);
                }
            }
            let versions = if definition == schema { message.version_list()? } else { String::new() };
            let body = if fields.is_empty() { fields } else { format!("\n{fields}        ") };
            structs.push(format!(
                "{}        pub struct {name}{versions} {{{body}}}\n",
                self.comment(module, &name, 2)
            ));
        }
        *impls += &message.traits();
        Ok(())
    }

    fn comment(&mut self, module: Module<'_>, item: &str, depth: usize) -> String {
        let comment = self.comments.remove(&(module.name.to_owned(), item.to_owned()));
        comment.map(|text| format!("{}/// {text}\n", "    ".repeat(depth))).unwrap_or_default()
    }
}

/// The names and types of the untagged fields. Two schemas can share a struct only if these agree.
fn layout(schema: &Value, definition: &Value) -> String {
    let describe = |field: &Value| {
        let kind =
            struct_of(schema, field).map_or_else(|| field["type"].to_string(), |inner| layout(schema, inner));
        format!("{}({kind})", snake_case(text_of(field, "name")))
    };
    fields_of(definition).filter(|field| field["tag"].is_null()).map(describe).collect()
}

fn is_nullable(field: &Value) -> bool {
    field["nullableVersions"].is_string() || field["type"] == "records"
}

/// One schema in a module.
struct Message<'a> {
    module: Module<'a>,
    schema: &'a Value,
    versions: (i16, i16),
}

impl Message<'_> {
    fn version_list(&self) -> Result<String, String> {
        let (min, max) = self.versions;
        let (flexible, _) = versions_of(self.schema, "flexibleVersions")?;
        Ok(if flexible > max {
            format!("({min}..={max})")
        } else {
            format!("({min}..={max}, flexible {flexible}..)")
        })
    }

    /// The macro call that implements the traits of `kafka-protocol`, for a request or a response.
    fn traits(&self) -> String {
        let name = text_of(self.schema, "name");
        let key = |api| snake_case(api).to_ascii_uppercase();
        match (name.strip_suffix("Request"), name.strip_suffix("Response")) {
            (Some(api), _) => format!("    request!({}, {name}, {api}Response);\n", key(api)),
            (_, Some(api)) => format!("    response!({}, {name});\n", key(api)),
            _ => String::new(),
        }
    }

    fn changes(&self, keys: [String; 2]) -> Vec<Change> {
        let matching = self.module.changes.iter().filter(|(key, _)| keys.iter().any(|own| own == key));
        matching.map(|(_, change)| *change).collect()
    }

    fn field_changes(&self, owner: &str, field: &Value) -> Vec<Change> {
        self.changes([owner, "*"].map(|owner| format!("{owner}.{}", text_of(field, "name"))))
    }

    /// The module that defines a struct, and its name there.
    fn struct_path(&self, kind: &str) -> (String, String) {
        let changes = self.changes([kind.to_owned(), format!("{}/{kind}", text_of(self.schema, "name"))]);
        let name = new_name(&changes).unwrap_or(kind);
        let import = self.module.imports.iter().find(|(_, names)| names.contains(&name));
        (import.map_or(self.module.name, |(from, _)| from).to_owned(), name.to_owned())
    }

    fn field_name(&self, owner: &str, field: &Value) -> String {
        new_name(&self.field_changes(owner, field))
            .map_or_else(|| snake_case(text_of(field, "name")), str::to_owned)
    }

    /// The definition of a field, unless it is left out.
    fn field(&self, owner: &str, field: &Value) -> Result<Option<String>, String> {
        let changes = self.field_changes(owner, field);
        let is_tagged = !field["tag"].is_null();
        let is_omitted = changes.contains(&Change::Omit);
        let (min, max) = versions_of(field, if is_tagged { "taggedVersions" } else { "versions" })?;
        let (lowest, highest) = self.versions;
        if max < lowest || min > highest || changes.contains(&Change::Exclude) || is_omitted && is_tagged {
            return Ok(None);
        }
        let name = if is_omitted { "_".to_owned() } else { self.field_name(owner, field) };
        let mut line = format!("{name}: {}", self.field_type(field));
        let default = self.default(field, &changes)?;
        if let Some(default) =
            default.filter(|value| is_omitted || !["0", "false", "None"].contains(&&**value))
        {
            line += &format!(" = {default}");
        }
        if min > lowest || max < highest {
            let is_ignorable = field["ignorable"] == true
                || field["ignorable"] == "true"
                || changes.contains(&Change::Ignorable);
            let rule = if is_ignorable && !is_omitted { "ignorable" } else { "in" };
            line +=
                &if max < highest { format!(", {rule} {min}..={max}") } else { format!(", {rule} {min}..") };
        }
        if is_tagged {
            line += &format!(", tag {}", field["tag"].to_string().trim_matches('"'));
        }
        Ok(Some(line))
    }

    fn field_type(&self, field: &Value) -> String {
        let kind = text_of(field, "type");
        let element = match kind.trim_start_matches("[]") {
            "string" => "String".to_owned(),
            "bytes" | "records" => "Bytes".to_owned(),
            "uuid" => "Uuid".to_owned(),
            name if name.starts_with(char::is_uppercase) => self.struct_path(name).1,
            number => number.replace("uint", "u").replace("int", "i").replace("float", "f"),
        };
        let value = if kind.starts_with("[]") { format!("Vec<{element}>") } else { element };
        if is_nullable(field) { format!("Option<{value}>") } else { value }
    }

    /// A Rust expression for the default. `None` stands for that of the type.
    fn default(&self, field: &Value, changes: &[Change]) -> Result<Option<String>, String> {
        for change in changes {
            if let Change::DefaultTo(value) = change {
                return Ok(Some((*value).to_owned()));
            }
        }
        Ok(match default_of(field).as_str() {
            "" => None,
            "null" => Some("None".to_owned()),
            value if field["type"] == "bool" || text_of(field, "type").contains("int") => {
                Some(value.to_owned())
            }
            value => return Err(format!("{}: unsupported default {value}", field["name"])),
        })
    }
}

fn new_name(changes: &[Change]) -> Option<&'static str> {
    changes.iter().find_map(|change| if let Change::Rename(name) = change { Some(*name) } else { None })
}
