//! Reads the YAML file, and checks what can be checked without a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use client::{Acl, Operation, PatternType, Principal, ResourceType};
use registry::Format;
use serde::Deserialize;
use serde_saphyr::{Spanned, TagPolicy};

use super::yaml_errors::WithoutContent;
use crate::schemas::Schema;
use crate::topics::Topic;
use crate::{Error, Result};

/// The endings of schema files.
const ENDINGS: [(&str, Format); 3] =
    [("avsc", Format::Avro), ("proto", Format::Protobuf), ("json", Format::Json)];

/// A list whose items may all be commented out.
type List<T> = Option<Vec<Spanned<T>>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    topics: List<TopicEntry>,
    schemas: List<SchemaEntry>,
    users: List<UserEntry>,
    acls: List<AclEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TopicEntry {
    name: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    config: Option<BTreeMap<String, String>>,
    records: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SchemaEntry {
    subject: String,
    file: String,
    references: Option<Vec<DeclaredReference>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeclaredReference {
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) version: Option<i32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UserEntry {
    name: String,
    password: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct AclEntry {
    principal: String,
    topic: Option<String>,
    group: Option<String>,
    transactional_id: Option<String>,
    #[serde(default)]
    cluster: bool,
    #[serde(default)]
    prefix: bool,
    operations: Vec<String>,
}

pub(super) struct DeclaredTopic {
    pub(super) line: u64,
    pub(super) topic: Topic,
    pub(super) records: Option<PathBuf>,
}

pub(super) struct DeclaredSchema {
    pub(super) line: u64,
    pub(super) schema: Schema,
    pub(super) references: Vec<DeclaredReference>,
}

pub(super) struct User {
    pub(super) line: u64,
    pub(super) name: String,
    pub(super) password: String,
}

/// What a file declares. Each item has its line.
pub struct Declaration {
    path: PathBuf,
    pub(super) topics: Vec<DeclaredTopic>,
    pub(super) schemas: Vec<DeclaredSchema>,
    pub(super) users: Vec<User>,
    pub(super) acls: Vec<(u64, Acl)>,
}

impl Declaration {
    /// Reads a file and its schemas.
    ///
    /// # Errors
    ///
    /// A file cannot be read or is invalid. The message has its name, the line and the cause.
    pub fn read(path: &Path) -> Result<Self> {
        let text = text::read(path).map_err(|error| Error::from(error).at(path.display()))?;
        Self::parse(path, &text)
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn place(&self, line: u64) -> String {
        format!("{}, line {line}", self.path.display())
    }

    fn parse(path: &Path, text: &str) -> Result<Self> {
        // A snippet could show a password.
        let file = serde_saphyr::from_str_with_options::<Option<File>>(
            text,
            serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true, tag_policy: TagPolicy::RejectUnsupported },
        );
        let file = file
            .map_err(|error| Error::from(error.render_with_formatter(&WithoutContent)).at(path.display()))?;
        let file = file
            .ok_or_else(|| Error::from("it declares no topics, schemas, users or acls").at(path.display()))?;

        let mut this = Self {
            path: path.to_owned(),
            topics: Vec::new(),
            schemas: Vec::new(),
            users: Vec::new(),
            acls: Vec::new(),
        };
        this.topics = this.each(file.topics, |entry, line| this.topic(entry, line))?;
        this.schemas = this.each(file.schemas, |entry, line| this.schema(entry, line))?;
        this.users = this.each(file.users, user)?;
        this.acls = this.each(file.acls, acls)?.concat();

        this.check_unique(
            "topic",
            this.topics.iter().map(|declared| (&*declared.topic.name, declared.line)),
        )?;
        this.check_unique("user", this.users.iter().map(|user| (&*user.name, user.line)))?;
        Ok(this)
    }

    fn each<E, T>(
        &self,
        list: List<E>,
        read: impl Fn(E, u64) -> std::result::Result<T, String>,
    ) -> Result<Vec<T>> {
        let item = |entry: Spanned<E>| {
            let line = entry.referenced.line();
            read(entry.value, line).map_err(|why| Error::from(why).at(self.place(line)))
        };
        list.into_iter().flatten().map(item).collect()
    }

    fn check_unique<'a>(&self, kind: &str, mut names: impl Iterator<Item = (&'a str, u64)>) -> Result<()> {
        let mut seen = BTreeSet::new();
        match names.find(|(name, _)| !seen.insert(*name)) {
            Some((name, line)) => {
                Err(Error::from(format!("{kind} {name} is declared twice")).at(self.place(line)))
            }
            None => Ok(()),
        }
    }

    /// A path that is relative to the file.
    fn beside(&self, name: &str) -> PathBuf {
        self.path.parent().unwrap_or(Path::new("")).join(name)
    }

    fn topic(&self, entry: TopicEntry, line: u64) -> std::result::Result<DeclaredTopic, String> {
        let TopicEntry { name, partitions, replicas, config, records } = entry;
        if partitions.into_iter().chain(replicas.map(i32::from)).any(|number| number < 1) {
            return Err(
                "partitions and replicas must be at least 1. Omit them for the cluster's defaults".to_owned()
            );
        }

        // The records are read twice, and again by each run.
        let records = records.map(|name| self.beside(&name));
        if let Some(path) = records.as_ref().filter(|path| !path.is_file()) {
            return Err(format!("there is no file {}", path.display()));
        }
        Ok(DeclaredTopic {
            line,
            topic: Topic { name, partitions, replicas, config: config.unwrap_or_default() },
            records,
        })
    }

    fn schema(&self, entry: SchemaEntry, line: u64) -> std::result::Result<DeclaredSchema, String> {
        let path = self.beside(&entry.file);
        let ending = path.extension().unwrap_or_default();
        let format = ENDINGS.iter().find(|(known, _)| ending.eq_ignore_ascii_case(known));
        let (_, schema_type) =
            *format.ok_or("a schema's file must end in .avsc, .proto or, for JSON Schema, .json")?;
        let schema = text::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        if schema.trim().is_empty() {
            return Err(format!("{} is empty", path.display()));
        }

        // For Protobuf, a carriage return does not end a comment.
        let schema = schema.replace("\r\n", "\n").replace('\r', "\n");
        let schema = Schema { subject: plain(entry.subject)?, schema_type, schema, ..Schema::default() };
        Ok(DeclaredSchema { line, schema, references: entry.references.unwrap_or_default() })
    }
}

/// Any text is a valid subject, user or resource, so the cluster would not notice these mistakes.
fn plain(name: String) -> std::result::Result<String, String> {
    let is_quoted = name.starts_with(text::CURLY_QUOTES) || name.ends_with(text::CURLY_QUOTES);
    match name {
        name if name.is_empty() => Err("a name is empty".to_owned()),
        name if is_quoted => Err(format!("{name} has curly quotes, but YAML needs straight ones")),
        name if name.trim() != name => Err(format!("{name:?} begins or ends with a space")),
        name if name.contains("${") => {
            Err(format!("{name} has a placeholder, which only a password can have"))
        }
        name => Ok(name),
    }
}

fn user(UserEntry { name, password }: UserEntry, line: u64) -> std::result::Result<User, String> {
    if password.starts_with(text::CURLY_QUOTES) && password.ends_with(text::CURLY_QUOTES) {
        return Err("the password has curly quotes, but YAML needs straight ones".to_owned());
    }
    let is_variable =
        |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    if password.strip_prefix('$').is_some_and(is_variable) {
        return Err("the password looks like a variable. Write that as ${env:NAME}".to_owned());
    }
    let password =
        settings::providers::resolve_built_in(&password).map_err(|why| format!("password: {why}"))?;
    if password.is_empty() || password.ends_with(['\r', '\n']) {
        return Err("the password is empty or ends with a line break".to_owned());
    }
    Ok(User { line, name: plain(name)?, password })
}

fn acls(entry: AclEntry, line: u64) -> std::result::Result<Vec<(u64, Acl)>, String> {
    let AclEntry { principal, topic, group, transactional_id, cluster, prefix, operations } = entry;
    let principal = plain(principal)?;
    if Principal::parse(&principal).is_none() || principal.starts_with("user:") || principal.contains(": ") {
        return Err(format!("the principal {principal} must have a form such as User:billing"));
    }

    let resources = [
        (ResourceType::Topic, topic),
        (ResourceType::Group, group),
        (ResourceType::TransactionalId, transactional_id),
        (ResourceType::Cluster, cluster.then(|| protocol::acl::CLUSTER.to_owned())),
    ];
    let mut resources = resources.into_iter().filter_map(|(kind, name)| Some((kind, name?)));
    let (Some((kind, name)), None) = (resources.next(), resources.next()) else {
        return Err(
            "an ACL needs exactly one of topic, group, transactionalId and `cluster: true`".to_owned()
        );
    };
    let name = plain(name)?;
    if name.ends_with('*') && (prefix || name != protocol::acl::WILDCARD) || prefix && cluster {
        return Err("for names with a common start, write it without * and add `prefix: true`".to_owned());
    }
    if operations.is_empty() {
        return Err("an ACL needs at least one operation".to_owned());
    }

    let pattern = if prefix { PatternType::Prefixed } else { PatternType::Literal };
    let acl = |word: &String| {
        Ok((line, Acl { pattern, ..Acl::allow(&principal, operation(word, kind)?, kind, &name) }))
    };
    operations.iter().map(acl).collect()
}

/// Reads `describeConfigs`, `DESCRIBE_CONFIGS` and the like.
fn operation(word: &str, kind: ResourceType) -> std::result::Result<Operation, String> {
    let known = || kind.operations().iter().copied().chain([Operation::All]);
    known().find(|operation| operation.name().eq_ignore_ascii_case(&word.replace(['_', '-'], ""))).ok_or_else(
        || {
            let names = Vec::from_iter(known().map(Operation::name)).join(", ");
            format!("{word} is not an operation on a {}. Those are {names}", kind.name())
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Declaration> {
        Declaration::parse(Path::new("stack.yaml"), text)
    }

    #[test]
    fn scalars_keep_the_text_that_was_typed() {
        let file = "topics:\n- {name: 2024, config: {a: 0.50, b: true, c: 86400000}}\nusers:\n- {name: no, password: 0123}\nacls:\n";
        let file = parse(file).unwrap();
        assert_eq!(file.topics[0].topic.name, "2024");
        assert_eq!(Vec::from_iter(file.topics[0].topic.config.values()), ["0.50", "true", "86400000"]);
        assert_eq!((&*file.users[0].name, &*file.users[0].password), ("no", "0123"));
    }

    #[test]
    fn mistake_is_reported_with_the_file_the_line_and_the_cause() {
        for (text, why) in [
            ("topics:\n- name: a\n  partition: 3\n", "partition"),
            ("topics:\n- name: a\n  name: b\n", "name"),
            ("topics:\n- name: a\n- name: a\n", "declared twice"),
            ("topics:\n- name: a\n- {name: b, replicas: 0}\n", "at least 1"),
            ("topics:\n- name: a\n- {name: b, records: absent.jsonl}\n", "no file absent.jsonl"),
            ("\nschemas:\n- {subject: a, file: a.txt}\n", ".avsc"),
            ("\nusers:\n- {name: a, password: '${env:NOT_SET_BY_ANY_TEST}'}\n", "not set"),
            ("\nusers:\n- {name: a, password: '${PASSWORD}'}\n", "${env:"),
            ("\nusers:\n- {name: a, password: $PASSWORD}\n", "${env:"),
            ("\nusers:\n- {name: a, password: !vault abc}\n", "tag"),
            ("\nacls:\n- {principal: a, topic: t, operations: [read]}\n", "User:billing"),
            ("\nacls:\n- {principal: 'User:a', topic: t, group: g, operations: [read]}\n", "exactly one"),
            ("\nacls:\n- {principal: 'User:a', topic: t*, operations: [read]}\n", "prefix"),
            (
                "\nacls:\n- {principal: 'User:a', group: g, operations: [write]}\n",
                "not an operation on a Group",
            ),
        ] {
            let error = parse(text).err().unwrap().to_string();
            assert!(
                error.starts_with("stack.yaml") && error.contains("line 3") && error.contains(why),
                "{text}: {error}"
            );
        }
    }

    #[test]
    fn syntax_error_does_not_show_a_password() {
        let in_block =
            ["secret\n   oops: [", "!secret", "!!secret", "!a!secret b", "*secret", "&secret", "@secret"];
        let more =
            ["[secret]", "{secret: a}", "a: secret", "'secret", "|secret", "!!int secret", "a\n  secret: b"];
        let in_flow = ["{name: a, password:secret}", "{name: a, password: b,secret}", "a:secret"];

        let users = in_block.iter().chain(&more).map(|value| format!("name: a\n  password: {value}"));
        for user in users.chain(in_flow.map(str::to_owned)) {
            let error = parse(&format!("users:\n- {user}\n")).err().expect(&user).to_string();
            assert!(error.contains("line ") && !error.contains("secret"), "{error}");
        }
    }
}
