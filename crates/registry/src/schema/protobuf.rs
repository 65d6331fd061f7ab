//! Protobuf schemas. A client sends one as text, or as a `FileDescriptorProto` in base64.

mod built_in;
mod compare;
mod decode;
mod descriptor;
mod encode;
mod example;
mod lenient;
mod options;
mod print;
mod render;
mod scan;
mod size;
mod write;

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, FileDescriptor, Kind};

use self::size::{NAME_BYTES, Size, too_long_name};
use super::Import;
use crate::limits::Budget;

/// The name of the schema's own file, as in Confluent's server.
const FILE_NAME: &str = "default";
/// The cost of linking a file, apart from its text.
const LINK_WORK: usize = 5_000;
/// The message that Kafka Connect uses for decimals.
const DECIMAL: &str = "confluent.type.Decimal";
const ANY: &str = "google.protobuf.Any";

pub(crate) struct Schema {
    text: String,
    /// The file as it is written, with source locations and uninterpreted options.
    parsed: FileDescriptorProto,
    linked: FileDescriptor,
    /// A missing import or an undeclared option. Then `linked` has no custom options.
    pub(super) flaw: Option<String>,
}

impl Schema {
    pub(super) fn parse(text: &str, imports: &[Import<'_>], budget: &Budget) -> Result<Self, String> {
        let (mut pool, size) = (DescriptorPool::new(), &mut Size::new(budget));
        for Import { name, text } in imports {
            if pool.get_file_by_name(name).is_none() {
                let parsed =
                    parse_text(name, text, size).map(|parsed| with_all_public_imports(parsed, &pool));
                let linked = parsed.and_then(|parsed| link(&mut pool, &parsed, budget));
                linked.map_err(|why| format!("in the reference {name}: {why}"))?;
            }
        }

        let text = match STANDARD.decode(text) {
            Ok(bytes) if !bytes.is_empty() => from_binary(&bytes, pool.clone(), size, budget)?,
            _ => text.trim_start_matches('\u{feff}').to_owned(),
        };
        let parsed = parse_text(FILE_NAME, &text, size)?;
        let (linked, flaw) = link(&mut pool, &parsed, budget)?;
        Ok(Self { text, parsed, linked, flaw })
    }

    pub(super) fn render(&self, normalize: bool) -> Result<String, String> {
        if !normalize || self.flaw.is_some() {
            return render::as_written(&self.parsed, &self.text);
        }
        render::normalized(&descriptor::with_full_names(&self.linked, &self.parsed)?)
    }

    pub(super) fn render_with_map_fields(&self) -> Result<String, String> {
        render::with_map_fields(&self.parsed, &self.text)
    }

    pub(super) fn has_extension(&self) -> bool {
        let pool = self.linked.parent_pool();
        pool.all_messages().any(|message| message.extension_ranges().next().is_some())
    }

    /// Whether the schema imports a built-in file, or else another file. Indirect imports count.
    pub(super) fn has_import(&self, is_built_in: bool) -> bool {
        let mut imports = self.linked.parent_pool().files().filter(|file| *file != self.linked);
        imports.any(|file| built_in::file(file.name()).is_some() == is_built_in)
    }

    /// The descriptor in base64.
    pub(super) fn serialize(&self) -> Result<String, String> {
        Ok(STANDARD.encode(descriptor::encode(&self.linked)?))
    }
}

/// A map that arrives as a descriptor is stored with its entry spelled out, as by Confluent's server. `protoc` rejects that
/// text, so this returns it with `map` fields.
pub(crate) fn with_map_fields(stored: &str, budget: &Budget) -> Option<String> {
    if !stored.contains("option map_entry = true;") {
        return None;
    }
    render::with_map_fields(&parse_text(FILE_NAME, stored, &mut Size::new(budget)).ok()?, stored).ok()
}

fn parse_text(name: &str, text: &str, size: &mut Size<'_>) -> Result<FileDescriptorProto, String> {
    let counted = size.add_text(text)?;

    let mut file = protox_parse::parse(name, text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        format!("line {}: {error}", before.matches('\n').count() + 1)
    })?;
    render::drop_unused_locations(&mut file);
    size.add_parsed(&file, counted).map(|()| file)
}

/// The library follows only one `import public`, so a file must name the whole chain itself.
fn with_all_public_imports(mut file: FileDescriptorProto, pool: &DescriptorPool) -> FileDescriptorProto {
    let public =
        file.public_dependency.iter().filter_map(|at| file.dependency.get(usize::try_from(*at).ok()?));
    let mut indirect = BTreeSet::new();
    for import in public.filter_map(|name| pool.get_file_by_name(name)) {
        indirect.extend(import.public_dependencies().map(|inner| inner.name().to_owned()));
    }

    for name in indirect {
        file.public_dependency.push(i32::try_from(file.dependency.len()).unwrap_or(i32::MAX));
        file.dependency.push(name);
    }
    file
}

/// Resolves the names and options of a file against those in `pool`, and adds it. Returns its flaw too.
fn link(
    pool: &mut DescriptorPool,
    parsed: &FileDescriptorProto,
    budget: &Budget,
) -> Result<(FileDescriptor, Option<String>), String> {
    // Each attempt makes its own copy, so that only one exists at a time.
    let file = || {
        // With locations, the library takes quadratic time for options.
        let mut file = FileDescriptorProto { source_code_info: None, ..parsed.clone() };
        if file.syntax() == "proto3" {
            descriptor::put_zero_first(&mut file.message_type, &mut file.enum_type);
        }
        file
    };

    // A failed attempt leaves only built-in files in the pool.
    let add = |pool: &mut DescriptorPool, file: FileDescriptorProto| {
        prepare(pool, &file, budget)?;
        pool.add_file_descriptor_proto(file).map_err(|error| error.to_string())
    };
    let flaw = add(pool, file()).err().filter(|_| add(pool, lenient::with_meta_import(file())).is_err());
    if let Some(flaw) = &flaw {
        let repaired = lenient::repaired(file(), pool);
        add(pool, repaired).map_err(|_| flaw)?;
    }
    Ok((checked(pool, parsed.name())?, flaw))
}

/// Adds the built-in files that a file imports.
fn prepare(pool: &mut DescriptorPool, file: &FileDescriptorProto, budget: &Budget) -> Result<(), String> {
    budget.spend(LINK_WORK)?;
    if !["", "proto2", "proto3"].contains(&file.syntax()) {
        return Err("only proto2 and proto3 are supported, and not editions".to_owned());
    }

    if size::longest_name(file) > NAME_BYTES {
        return Err(too_long_name());
    }

    for name in &file.dependency {
        if pool.get_file_by_name(name).is_none() {
            let missing = || format!("the import {name} is not in the references");
            link(pool, &built_in::file(name).ok_or_else(missing)?, budget)?;
        }
    }
    Ok(())
}

/// The library trusts a message that calls itself the entry of a map.
fn checked(pool: &DescriptorPool, name: &str) -> Result<FileDescriptor, String> {
    let file = pool.get_file_by_name(name).ok_or("the file has no name")?;

    for entry in pool.all_messages().filter(|message| message.is_map_entry() && message.parent_file() == file)
    {
        let is_key = |kind| {
            !matches!(kind, Kind::Message(_) | Kind::Enum(_) | Kind::Bytes | Kind::Float | Kind::Double)
        };
        let [key, value] =
            [1, 2].map(|number| entry.get_field(number).filter(|field| !field.is_list() && !field.is_map()));
        if !key.is_some_and(|key| is_key(key.kind())) || value.is_none() || entry.fields().len() != 2 {
            return Err(format!("{} is not a valid map entry", entry.full_name()));
        }
    }
    Ok(file)
}

fn from_binary(
    bytes: &[u8],
    mut pool: DescriptorPool,
    size: &Size<'_>,
    budget: &Budget,
) -> Result<String, String> {
    let invalid = |error| format!("the schema is neither Protobuf text nor a descriptor in base64: {error}");
    size.check_encoded(bytes)?;
    let file = FileDescriptorProto::decode(bytes).map_err(invalid)?;
    size.check_decoded(&file, bytes.len())?;
    prepare(&mut pool, &file, budget)?;

    // Only the bytes have the custom options. A second name replaces the first.
    let name = FileDescriptorProto { name: Some(FILE_NAME.to_owned()), ..FileDescriptorProto::default() };
    let renamed = [bytes, &name.encode_to_vec()].concat();
    pool.decode_file_descriptor_proto(&*renamed).map_err(|error| error.to_string())?;

    let text = render::as_written(&descriptor::with_full_names(&checked(&pool, FILE_NAME)?, &file)?, "")?;
    budget.spend(text.len()).map(|()| text)
}
