//! An example value for a message of a Protobuf schema.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use super::ANY;
use super::print::has_special_form;
use super::{DECIMAL, Schema};
use crate::json::{Dialect, Json, Object};
use crate::schema::example::{Example, zero};

impl Schema {
    pub(in crate::schema) fn example(&self) -> Option<Json> {
        of_message(&self.linked.messages().next()?, &mut Example::default())
    }

    pub(crate) fn example_of(&self, message: &str) -> Option<Json> {
        of_message(&self.linked.parent_pool().get_message_by_name(message)?, &mut Example::default())
    }
}

fn of_message(message: &MessageDescriptor, example: &mut Example<String>) -> Option<Json> {
    let is_chosen = |field: &FieldDescriptor| {
        field.containing_oneof().is_none_or(|oneof| oneof.fields().next().as_ref() == Some(field))
    };

    match message.full_name() {
        ANY => None,
        DECIMAL => Some(zero()),
        _ if has_special_form(message) => Json::parse(
            &serde_json::to_string(&DynamicMessage::new(message.clone())).ok()?,
            Dialect::WithComments,
        )
        .ok(),
        name => example.within(name.to_owned(), |example| {
            let fields = message.fields().filter(is_chosen);
            Some(Json::object(
                fields
                    .filter_map(|field| Some((example.copy(field.name())?, of_field(&field, example)?)))
                    .collect(),
            ))
        }),
    }
}

fn of_field(field: &FieldDescriptor, example: &mut Example<String>) -> Option<Json> {
    let value = match field.kind() {
        _ if field.is_map() => Json::object(Object::new()),
        Kind::Message(message) => of_message(&message, example)?,
        Kind::Enum(symbols) => Json::String(example.copy(symbols.default_value().name())?),
        Kind::Bool => Json::Bool(false),
        Kind::String | Kind::Bytes => "".into(),
        _ => zero(),
    };
    Some(if field.is_list() { Json::Array(vec![value]) } else { value })
}
