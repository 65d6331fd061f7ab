//! Compatibility of Protobuf schemas. Messages are matched by name, and fields by number.

use std::collections::{BTreeMap, HashSet};

use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, Syntax};

use super::Schema;
use crate::limits::Budget;
use crate::schema::mismatch::{Mismatch, require};

/// The cost of comparing one field.
const FIELD_WORK: usize = 16;

impl Schema {
    pub(in crate::schema) fn can_read(&self, writer: &Self, budget: &Budget) -> Result<(), Mismatch> {
        let (package, old_package) = (self.linked.package_name(), writer.linked.package_name());
        require(package == old_package, || {
            format!("the reader has the package {package:?}, but the writer has {old_package:?}")
        })?;

        // These are all messages of the writer's own file, and the imported ones that its fields lead to.
        let (mut pending, mut seen) = (Vec::from_iter(writer.linked.messages()), HashSet::new());
        pending.reverse();
        while let Some(written) = pending.pop() {
            if written.is_map_entry() || !seen.insert(written.full_name().to_owned()) {
                continue;
            }

            let missing = || Mismatch::from("the reader does not have this message".to_owned());
            let read = self.linked.parent_pool().get_message_by_name(written.full_name()).ok_or_else(missing);
            let compared = read.and_then(|read| messages(&read, &written, budget));
            pending.extend(compared.map_err(|mismatch| mismatch.within(written.full_name()))?);

            if written.parent_file() == writer.linked {
                pending.extend(written.child_messages());
            }
        }
        Ok(())
    }
}

/// Returns the writer's messages that both have as the type of a field.
fn messages(
    reader: &MessageDescriptor,
    writer: &MessageDescriptor,
    budget: &Budget,
) -> Result<Vec<MessageDescriptor>, Mismatch> {
    budget.spend(FIELD_WORK * (1 + reader.fields().len() + writer.fields().len()))?;

    let mut used = Vec::new();
    for field in reader.fields() {
        let written = writer.get_field(field.number());
        let compared = match &written {
            Some(written) => fields(&field, written),
            None => Ok(None),
        };
        used.extend(compared.map_err(|mismatch| mismatch.within(field.name()))?);

        let is_new = written.is_none_or(|written| oneof_of(&written).is_some());
        let reason = || "only the reader has this field, and requires it".to_owned();
        require(!(is_new && is_required(&field)), reason)
            .map_err(|mismatch| mismatch.within(field.name()))?;
    }

    let is_missing =
        |field: &FieldDescriptor| is_required(field) && reader.get_field(field.number()).is_none();
    if let Some(field) = writer.fields().find(is_missing) {
        return Err(
            Mismatch::from("the reader does not have this required field".to_owned()).within(field.name())
        );
    }
    oneofs(reader, writer).map(|()| used)
}

fn fields(reader: &FieldDescriptor, writer: &FieldDescriptor) -> Result<Option<MessageDescriptor>, Mismatch> {
    let (to, from) = (reader.kind(), writer.kind());
    if let (Kind::Message(to), Kind::Message(from)) = (&to, &from)
        && to.is_map_entry()
        && from.is_map_entry()
    {
        kinds(&to.map_entry_key_field().kind(), &from.map_entry_key_field().kind())?;
        return kinds(&to.map_entry_value_field().kind(), &from.map_entry_value_field().kind());
    }

    // A list of numbers is encoded differently from a single one.
    let is_number = !matches!(to, Kind::String | Kind::Bytes | Kind::Message(_));
    if let (Some(label), Some(old_label), true) = (explicit_label(reader), explicit_label(writer), is_number)
    {
        require(label == old_label, || {
            format!("the field is {label} for the reader, but {old_label} for the writer")
        })?;
    }
    kinds(&to, &from)
}

fn kinds(reader: &Kind, writer: &Kind) -> Result<Option<MessageDescriptor>, Mismatch> {
    let name = |kind: &Kind| match kind {
        Kind::Message(message) if message.is_map_entry() => "a map".to_owned(),
        Kind::Message(message) => format!("message {}", message.full_name()),
        Kind::Enum(symbols) => format!("enum {}", symbols.full_name()),
        scalar => format!("{scalar:?}"),
    };
    let encoding = |kind: &Kind| match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            name(&Kind::Int64)
        }
        Kind::Sint32 => name(&Kind::Sint64),
        Kind::Sfixed32 => name(&Kind::Fixed32),
        Kind::Sfixed64 => name(&Kind::Fixed64),
        Kind::String => name(&Kind::Bytes),
        other => name(other),
    };

    require(encoding(reader) == encoding(writer), || {
        format!("the reader has {}, but the writer has {}", name(reader), name(writer))
    })?;
    Ok(writer.as_message().cloned())
}

fn oneofs(reader: &MessageDescriptor, writer: &MessageDescriptor) -> Result<(), Mismatch> {
    let names = |message: &MessageDescriptor| -> HashSet<_> {
        message.fields().filter_map(|field| oneof_of(&field)).collect()
    };
    let (new, old) = (names(reader), names(writer));

    let mut newcomers: BTreeMap<String, usize> = BTreeMap::new();
    for field in writer.fields() {
        let now = reader.get_field(field.number()).as_ref().and_then(oneof_of);
        let reason = match (oneof_of(&field), now) {
            (Some(before), now) if new.contains(&before) && now.as_ref() != Some(&before) => {
                format!("the reader does not have this field in the oneof {before}")
            }
            (None, Some(now)) => {
                let count = newcomers.entry(now.clone()).or_default();
                *count += 1;
                if *count == 1 && !old.contains(&now) {
                    continue;
                }
                format!("the writer can set this field together with another one of the reader's oneof {now}")
            }
            _ => continue,
        };
        return Err(Mismatch::from(reason).within(field.name()));
    }
    Ok(())
}

/// A descriptor also shows `optional` in proto3 as a oneof.
fn oneof_of(field: &FieldDescriptor) -> Option<String> {
    let oneof = field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional());
    oneof.map(|oneof| oneof.name().to_owned())
}

fn is_required(field: &FieldDescriptor) -> bool {
    field.cardinality() == Cardinality::Required
}

fn explicit_label(field: &FieldDescriptor) -> Option<&'static str> {
    let is_proto2 = field.parent_file().syntax() == Syntax::Proto2;
    let is_written =
        field.field_descriptor_proto().proto3_optional() || (is_proto2 && oneof_of(field).is_none());
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional => is_written.then_some("optional"),
    }
}
