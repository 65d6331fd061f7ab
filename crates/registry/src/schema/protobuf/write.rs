//! Writes the bytes of a message as Java does.
//!
//! Invariant: the same text always gives the same bytes, because those of a key choose its partition. The library
//! writes maps in a random order, and takes -0.0 for a default.

use prost_reflect::prost::Message;
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, ReflectMessage, Value};

use super::ANY;
use super::print::{STRUCT_FILE, has_special_form, key_text};
use super::scan::packed_type;
use crate::json::Json;

/// `json` is what the message was parsed from. It has the order of the maps.
pub(super) fn message(message: &DynamicMessage, json: Option<&Json>) -> Vec<u8> {
    if let Some(bytes) = any(message, json) {
        return bytes;
    }

    let descriptor = message.descriptor();
    let is_struct = descriptor.parent_file().name() == STRUCT_FILE;
    let mut written = Vec::new();
    for field in descriptor.fields() {
        let value = message.get_field(&field);
        if !message.has_field(&field) && (field.supports_presence() || !is_negative_zero(&value)) {
            continue;
        }

        let named = || json?.get(field.json_name()).or_else(|| json?.get(field.name()));
        let mut bytes = Vec::new();
        write_field(&field, &value, if is_struct { json } else { named() }, &mut bytes);
        written.push((field.number(), bytes));
    }

    for (extension, value) in message.extensions() {
        let mut alone = DynamicMessage::new(descriptor.clone());
        alone.set_extension(&extension, value.clone());
        written.push((extension.number(), alone.encode_to_vec()));
    }

    written.sort_by_key(|(number, _)| *number);
    written.into_iter().flat_map(|(_, bytes)| bytes).collect()
}

/// The library has already encoded the content of an `Any`, so that is done again.
fn any(any: &DynamicMessage, json: Option<&Json>) -> Option<Vec<u8>> {
    let descriptor = Some(any.descriptor()).filter(|descriptor| descriptor.full_name() == ANY)?;
    let packed = packed_type(&descriptor, any.get_field_by_number(1)?.as_str()?)?;
    let is_plain = !has_special_form(&packed) && packed.full_name() != ANY;
    let json = if is_plain { json } else { json?.get("value") };
    let inner = DynamicMessage::decode(packed, any.get_field_by_number(2)?.as_bytes()?.clone()).ok()?;

    let mut repacked = any.clone();
    repacked.set_field_by_number(2, Value::Bytes(message(&inner, json).into()));
    Some(repacked.encode_to_vec())
}

fn is_negative_zero(value: &Value) -> bool {
    let number = value.as_f64().or_else(|| value.as_f32().map(f64::from));
    number.is_some_and(|number| number.to_bits() == (-0.0_f64).to_bits())
}

/// Writes a field, even if it has its default value.
fn write_field(field: &FieldDescriptor, value: &Value, json: Option<&Json>, output: &mut Vec<u8>) {
    let number = field.number();
    match (value, field.kind().as_message()) {
        (Value::Message(inner), _) if field.is_group() => {
            encode_key(number, WireType::StartGroup, output);
            output.extend(message(inner, json));
            encode_key(number, WireType::EndGroup, output);
        }
        (Value::Message(inner), _) => write_delimited(number, &message(inner, json), output),
        (Value::List(items), Some(_)) => {
            for (index, item) in items.iter().enumerate() {
                write_field(field, item, json.and_then(|json| json.as_array()?.get(index)), output);
            }
        }
        (Value::Map(_), Some(entry)) => write_map(number, entry, value, json, output),
        (Value::F32(float), _) => {
            encode_key(number, WireType::ThirtyTwoBit, output);
            output.extend(float.to_le_bytes());
        }
        (Value::F64(double), _) => {
            encode_key(number, WireType::SixtyFourBit, output);
            output.extend(double.to_le_bytes());
        }
        _ => write_scalars(field, value, output),
    }
}

fn write_map(number: u32, entry: &MessageDescriptor, map: &Value, json: Option<&Json>, output: &mut Vec<u8>) {
    let object = json.and_then(Json::as_object);
    let mut entries = Vec::from_iter(map.as_map().into_iter().flatten());
    entries
        .sort_by_cached_key(|(key, _)| (object.and_then(|object| object.get_index_of(&key_text(key))), *key));

    for (key, value) in entries {
        let mut bytes = Vec::new();
        let json = json.and_then(|json| json.get(&key_text(key)));
        write_field(&entry.map_entry_key_field(), &key.clone().into(), None, &mut bytes);
        write_field(&entry.map_entry_value_field(), value, json, &mut bytes);
        write_delimited(number, &bytes, output);
    }
}

fn write_scalars(field: &FieldDescriptor, value: &Value, output: &mut Vec<u8>) {
    let mut alone = DynamicMessage::new(field.parent_message().clone());
    alone.set_field(field, value.clone());
    if alone.has_field(field) {
        return output.extend(alone.encode_to_vec());
    }

    // The library leaves out a default, which the entry of a map has nevertheless.
    let wire_type = field.kind().wire_type();
    let zeros = match wire_type {
        WireType::SixtyFourBit => size_of::<u64>(),
        WireType::ThirtyTwoBit => size_of::<u32>(),
        _ => 1,
    };
    encode_key(field.number(), wire_type, output);
    output.resize(output.len() + zeros, 0);
}

fn write_delimited(number: u32, content: &[u8], output: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, output);
    encode_varint(content.len() as u64, output);
    output.extend(content);
}
