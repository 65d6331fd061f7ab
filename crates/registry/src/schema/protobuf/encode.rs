//! Encodes JSON as a Protobuf record.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{Cardinality, DynamicMessage, Kind, MessageDescriptor, Syntax};
use serde_path_to_error::{Deserializer, Track};

use super::print::{has_special_form, wrapped_field};
use super::{DECIMAL, Schema, write};
use crate::json::Json;
use crate::schema::Mismatch;
use crate::schema::notation::{EncodeOptions, parse_decimal, rescaled};
use crate::schema::varint::write_zigzag;

impl Schema {
    /// The messages that a record can have. The entry of a map is none.
    pub(crate) fn message_names(&self) -> Vec<String> {
        let mut unvisited = Vec::from_iter(self.linked.messages());
        unvisited.reverse();

        let mut names = Vec::new();
        while let Some(message) = unvisited.pop() {
            let nested = Vec::from_iter(message.child_messages().filter(|child| !child.is_map_entry()));
            unvisited.extend(nested.into_iter().rev());
            names.push(message.full_name().to_owned());
        }
        names
    }

    pub(crate) fn message(&self, options: &EncodeOptions) -> Result<MessageDescriptor, String> {
        let Some(name) = &options.message else {
            return self.linked.messages().next().ok_or_else(|| "the schema has no message".to_owned());
        };
        let found = self.linked.parent_pool().get_message_by_name(name);
        found
            .filter(|message| message.parent_file() == self.linked)
            .ok_or_else(|| format!("the schema has no message {name}"))
    }

    pub(in crate::schema) fn encode(
        &self,
        mut json: Json,
        options: &EncodeOptions,
    ) -> Result<Vec<u8>, String> {
        let descriptor = self.message(options)?;
        prepare(&descriptor, &mut json).map_err(|mismatch| mismatch.to_string())?;

        // The path alternates between a kind of list and an index into it.
        let mut output = Vec::new();
        match Vec::from_iter(descriptor.path().iter().skip(1).step_by(2))[..] {
            [0] => output.push(0),
            ref indexes => {
                write_zigzag(&mut output, indexes.len() as i64);
                indexes.iter().for_each(|index| write_zigzag(&mut output, (**index).into()));
            }
        }

        let message = parse(descriptor, &json.compact(str::to_owned))?;
        output.extend(write::message(&message, Some(&json)));
        Ok(output)
    }
}

fn parse(descriptor: MessageDescriptor, text: &str) -> Result<DynamicMessage, String> {
    let (mut parser, mut track) = (serde_json::Deserializer::from_str(text), Track::new());
    let parsed = DynamicMessage::deserialize(descriptor, Deserializer::new(&mut parser, &mut track));

    parsed.map_err(|error| {
        // The position is not one in the user's text.
        let reason =
            error.to_string().replace(&format!(" at line {} column {}", error.line(), error.column()), "");
        match track.path().to_string() {
            path if path == "." => reason,
            path => format!("{path}: {reason}"),
        }
    })
}

/// Does what the library does not: it checks required fields, turns a number into a decimal, and keeps numbers exact.
fn prepare(message: &MessageDescriptor, json: &mut Json) -> Result<(), Mismatch> {
    if let Some(field) = wrapped_field(message) {
        return prepare_value(&field.kind(), json);
    }
    if let (DECIMAL, Json::Number(literal)) = (message.full_name(), &*json) {
        *json = decimal(literal).ok_or_else(|| "the decimal has too many digits".to_owned())?;
    }
    let (Json::Object(object), false) = (json, has_special_form(message)) else { return Ok(()) };

    let is_present = |name: &str| object.get(name).is_some_and(|value| *value != Json::Null);
    let mut required = message.fields().filter(|field| field.cardinality() == Cardinality::Required);
    if let Some(missing) = required.find(|field| !is_present(field.name()) && !is_present(field.json_name()))
    {
        return Err(Mismatch::from("the required field is missing".to_owned()).within(missing.name()));
    }

    for (name, value) in object.iter_mut() {
        let Some(field) = message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name))
        else {
            continue;
        };
        let (kind, values) = match (field.kind(), value) {
            (Kind::Message(entry), Json::Object(entries)) if field.is_map() => {
                (entry.map_entry_value_field().kind(), entries.values_mut().collect())
            }
            (kind, Json::Array(items)) => (kind, items.iter_mut().collect()),
            (kind, value) => (kind, vec![value]),
        };

        values
            .into_iter()
            .try_for_each(|value| prepare_value(&kind, value))
            .map_err(|mismatch| mismatch.within(name))?;
    }
    Ok(())
}

/// The library would round a number through a double, and clamp it. It parses a string exactly.
fn prepare_value(kind: &Kind, value: &mut Json) -> Result<(), Mismatch> {
    let exact = match (kind, &*value) {
        (Kind::Message(inner), _) => return prepare(inner, value),
        (Kind::Enum(symbols), Json::Number(_)) if symbols.parent_file().syntax() == Syntax::Proto2 => {
            value.as_number().and_then(|number| Some(symbols.get_value(number)?.name().to_owned()))
        }
        (Kind::Enum(_) | Kind::Bool | Kind::String | Kind::Bytes, _) => return Ok(()),
        (_, Json::String(text)) if ["NaN", "Infinity", "-Infinity"].contains(&&**text) => return Ok(()),
        (Kind::Float, Json::Number(text) | Json::String(text)) => {
            text.parse().is_ok_and(f32::is_finite).then(|| text.clone())
        }
        (Kind::Double, Json::Number(text) | Json::String(text)) => {
            text.parse().is_ok_and(f64::is_finite).then(|| text.clone())
        }
        (_, Json::Number(text) | Json::String(text)) => {
            parse_decimal(text).and_then(|number| Some(rescaled(number, 0)?.to_string()))
        }
        _ => return Ok(()),
    };

    *value = Json::String(exact.ok_or_else(|| format!("{} is not a valid {kind:?}", value.description()))?);
    Ok(())
}

fn decimal(literal: &str) -> Option<Json> {
    let (unscaled, scale) = parse_decimal(literal)?;
    let fields = [
        ("value", STANDARD.encode(unscaled.to_signed_bytes_be())),
        ("precision", unscaled.magnitude().to_string().len().to_string()),
        ("scale", scale.to_string()),
    ];
    Some(Json::object(fields.map(|(name, value)| (name.to_owned(), Json::String(value))).into()))
}
