//! Writes a Protobuf message as JSON with its defaults.
//!
//! The library's serializer cannot be used for this: it fails at an unknown `Any`, and prints maps in a random order.
//! Each value comes with the `pieces` of bytes that it was decoded from, which have the order of its maps.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage, Value,
};

use super::scan::{Contents, packed_type};
use super::{ANY, DECIMAL};
use crate::json::write_string;
use crate::limits::{NESTING, TOO_LARGE_VALUE};
use crate::schema::notation::{Style, decimal};

/// The files whose types have a JSON form of their own, apart from `Any`.
const SPECIAL_FILES: [&str; 5] =
    ["duration.proto", "field_mask.proto", "struct.proto", "timestamp.proto", "wrappers.proto"];
pub(super) const STRUCT_FILE: &str = "google/protobuf/struct.proto";

struct Printer {
    style: Style,
    output: String,
    limit: usize,
    depth: usize,
}

pub(super) fn message(
    message: &DynamicMessage,
    bytes: &[u8],
    style: Style,
    limit: usize,
) -> Result<String, String> {
    let mut printer = Printer { style, output: String::new(), limit, depth: 0 };
    printer.message(message, &[bytes])?;
    Ok(printer.output)
}

pub(super) fn has_special_form(message: &MessageDescriptor) -> bool {
    message
        .parent_file()
        .name()
        .strip_prefix("google/protobuf/")
        .is_some_and(|name| SPECIAL_FILES.contains(&name))
}

/// The only field of a wrapper such as `DoubleValue`, which is written as that field.
pub(super) fn wrapped_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let field = message.get_field(1).filter(|field| field.kind().as_message().is_none());
    field.filter(|_| message.parent_file().name() == "google/protobuf/wrappers.proto")
}

/// The field that a `Struct`, a `ListValue`, or a `Value` with one of them is written as.
fn container_field(message: &DynamicMessage) -> Option<FieldDescriptor> {
    let descriptor = Some(message.descriptor()).filter(|one| one.parent_file().name() == STRUCT_FILE)?;
    let is_set = |field: &FieldDescriptor| !field.supports_presence() || message.has_field(field);
    descriptor.fields().find(|field| field.kind().as_message().is_some() && is_set(field))
}

/// The key of a map in JSON.
pub(super) fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::String(text) => text.clone(),
        other => Value::from(other.clone()).to_string(),
    }
}

impl Printer {
    fn message(&mut self, message: &DynamicMessage, pieces: &[&[u8]]) -> Result<(), String> {
        if let Some(field) = wrapped_field(&message.descriptor()).or_else(|| container_field(message)) {
            return self.value(
                &message.get_field(&field),
                &field.kind(),
                Contents::of(pieces).get(field.number()),
            );
        }
        if let Some(text) = self.special(message) {
            self.output.push_str(&text);
            return Ok(());
        }

        let is_any = message.descriptor().full_name() == ANY;
        self.nested(
            ['{', '}'],
            |printer| if is_any { printer.any(message) } else { printer.fields(message, pieces) },
        )
    }

    /// Returns `None` also for a value that is out of range, which is then shown with its fields.
    fn special(&self, message: &DynamicMessage) -> Option<String> {
        if self.style == Style::Readable && message.descriptor().full_name() == DECIMAL {
            return decimal(
                message.get_field_by_name("value")?.as_bytes()?,
                message.get_field_by_name("scale")?.as_i32()?,
            );
        }
        has_special_form(&message.descriptor()).then(|| serde_json::to_string(message).ok())?
    }

    fn fields(&mut self, message: &DynamicMessage, pieces: &[&[u8]]) -> Result<(), String> {
        let contents = Contents::of(pieces);
        for field in message
            .descriptor()
            .fields()
            .filter(|field| !field.supports_presence() || message.has_field(field))
        {
            self.key(if self.style == Style::Console { field.json_name() } else { field.name() });
            self.value(&message.get_field(&field), &field.kind(), contents.get(field.number()))?;
        }

        for (extension, value) in message.extensions() {
            self.key(extension.json_name());
            self.value(value, &extension.kind(), contents.get(extension.number()))?;
        }
        Ok(())
    }

    fn any(&mut self, any: &DynamicMessage) -> Result<(), String> {
        let [url, bytes] = [1, 2].map(|number| any.get_field_by_number(number));
        let (Some(Value::String(url)), Some(Value::Bytes(bytes))) = (url.as_deref(), bytes.as_deref()) else {
            return self.fields(any, &[]);
        };
        if url.is_empty() && bytes.is_empty() {
            return Ok(());
        }
        self.key("@type");
        write_string(&mut self.output, url);

        let known = packed_type(&any.descriptor(), url);
        let is_plain =
            known.as_ref().is_some_and(|known| !has_special_form(known) && known.full_name() != ANY);
        match known.and_then(|known| DynamicMessage::decode(known, bytes.clone()).ok()) {
            Some(inner) if is_plain => self.fields(&inner, &[bytes]),
            inner => {
                self.key("value");
                self.value(&inner.map_or(Value::Bytes(bytes.clone()), Value::Message), &Kind::Bytes, &[bytes])
            }
        }
    }

    fn value(&mut self, value: &Value, kind: &Kind, pieces: &[&[u8]]) -> Result<(), String> {
        if self.depth > NESTING || self.output.len() > self.limit {
            return Err(TOO_LARGE_VALUE.to_owned());
        }

        let quote = if self.style.is_console() { "\"" } else { "" };
        let text = match value {
            Value::Message(message) => return self.message(message, pieces),
            Value::List(items) => {
                return self.nested(['[', ']'], |printer| printer.items(items, kind, pieces));
            }
            Value::Map(entries) => {
                return self.nested(['{', '}'], |printer| printer.entries(entries, kind, pieces));
            }
            Value::String(text) => {
                write_string(&mut self.output, text);
                return Ok(());
            }
            Value::Bytes(bytes) => format!("\"{}\"", STANDARD.encode(bytes)),
            Value::EnumNumber(number) => {
                match kind.as_enum().and_then(|symbols| symbols.get_value(*number)) {
                    Some(symbol) if symbol.full_name() == "google.protobuf.NULL_VALUE" => "null".to_owned(),
                    Some(symbol) => format!("\"{}\"", symbol.name()),
                    None => number.to_string(),
                }
            }
            Value::Bool(value) => value.to_string(),
            Value::I32(number) => number.to_string(),
            Value::U32(number) => number.to_string(),
            Value::I64(number) => format!("{quote}{number}{quote}"),
            Value::U64(number) => format!("{quote}{number}{quote}"),
            Value::F32(number) => self.style.number(*number),
            Value::F64(number) => self.style.number(*number),
        };
        self.output.push_str(&text);
        Ok(())
    }

    fn items(&mut self, items: &[Value], kind: &Kind, pieces: &[&[u8]]) -> Result<(), String> {
        items.iter().enumerate().try_for_each(|(index, item)| {
            self.separate();
            self.value(item, kind, pieces.get(index..=index).unwrap_or_default())
        })
    }

    fn entries(
        &mut self,
        map: &HashMap<MapKey, Value>,
        entry: &Kind,
        pieces: &[&[u8]],
    ) -> Result<(), String> {
        let Some(entry) = entry.as_message() else { return Ok(()) };
        let kind = entry.map_entry_value_field().kind();

        let key_of = |piece: &[u8]| {
            let decoded = DynamicMessage::decode(entry.clone(), piece).ok()?;
            decoded.get_field(&entry.map_entry_key_field()).into_owned().into_map_key()
        };
        let positions = pieces.iter().enumerate().filter_map(|(index, piece)| Some((key_of(piece)?, index)));
        let positions: HashMap<_, _> = positions.collect();
        let mut entries = Vec::from_iter(map.iter().map(|(key, value)| (positions.get(key), key, value)));
        entries.sort_by_key(|(position, key, _)| (*position, *key));

        entries.into_iter().try_for_each(|(position, key, value)| {
            let contents = Contents::of(position.map_or(&[], |index| &pieces[*index..=*index]));
            self.key(&key_text(key));
            self.value(value, &kind, contents.get(entry.map_entry_value_field().number()))
        })
    }

    fn nested(
        &mut self,
        [open, close]: [char; 2],
        content: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.output.push(open);
        self.depth += 1;
        content(self)?;
        self.depth -= 1;
        self.output.push(close);
        Ok(())
    }

    fn key(&mut self, name: &str) {
        self.separate();
        write_string(&mut self.output, name);
        self.output.push(':');
    }

    fn separate(&mut self) {
        if !self.output.ends_with(['{', '[']) {
            self.output.push(',');
        }
    }
}
