//! Finds the errors and offsets in an encoded response, each with the group, topic or partition that it
//! belongs to.
//!
//! This works for every API, because Kafka's schemas use the same few field names, and name a struct before
//! its children.

use uuid::Uuid;

use crate::ErrorCode;
use crate::schema::field::{Field, Shape, id_of};
use crate::versions::api;
use crate::wire::{DecodeError, Form, Reader};

const ERROR: [u32; 2] = [id_of("ErrorCode"), id_of("PartitionErrorCode")];
const OFFSET: [u32; 2] = [id_of("Offset"), id_of("CommittedOffset")];
const PARTITION: [u32; 4] =
    [id_of("PartitionIndex"), id_of("Partition"), id_of("PartitionId"), id_of("Index")];
const TOPIC: [u32; 3] = [id_of("Name"), id_of("Topic"), id_of("TopicName")];
const TOPIC_ID: u32 = id_of("TopicId");
const GROUP: u32 = id_of("GroupId");
const TRANSACTION: u32 = id_of("TransactionalId");
const COORDINATOR_KEY: u32 = id_of("Key");
const RESOURCE_TYPE: u32 = id_of("ResourceType");
const RESOURCE_NAME: u32 = id_of("ResourceName");

/// The resource type of a topic's configuration.
pub const TOPIC_CONFIG: i8 = 2;
/// The resource type of a group's configuration.
pub const GROUP_CONFIG: i8 = 32;

/// What a part of a request or response applies to. `None` means all, so the default is the whole message.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scope<'a> {
    /// The group id.
    pub group: Option<&'a str>,
    /// The transactional id.
    pub transaction: Option<&'a str>,
    /// The topic name.
    pub topic: Option<&'a str>,
    /// The partition number.
    pub partition: Option<i32>,
}

impl Scope<'_> {
    /// Whether the two scopes have something in common, as a topic has with each of its partitions.
    pub fn overlaps(&self, other: &Scope<'_>) -> bool {
        fn agree<T: PartialEq>(a: Option<T>, b: Option<T>) -> bool {
            a.zip(b).is_none_or(|(a, b)| a == b)
        }
        agree(self.partition, other.partition)
            && agree(self.topic, other.topic)
            && agree(self.group, other.group)
            && agree(self.transaction, other.transaction)
    }
}

/// The result for one part of a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Part<'a> {
    /// What it applies to.
    pub scope: Scope<'a>,
    /// Identifies the topic if the scope has no topic name.
    pub topic_id: Option<Uuid>,
    /// The error, or NONE.
    pub error: ErrorCode,
    /// The offset that was assigned or looked up.
    pub offset: Option<i64>,
}

/// Passes each part of a response body that has an error or an offset to `found`. It stops at malformed
/// bytes.
pub fn find(api_key: i16, version: i16, body: &[u8], found: &mut dyn FnMut(Part<'_>)) {
    if let Some(api) = api(api_key) {
        let form = api.form(version);
        let _ = walk(api.response, form, &mut Reader::new(body), Part::default(), found);
    }
}

fn walk<'a>(
    fields: &[Field],
    form: Form,
    input: &mut Reader<'a>,
    parent: Part<'a>,
    found: &mut dyn FnMut(Part<'_>),
) -> Result<(), DecodeError> {
    let mut part = Part { error: ErrorCode::NONE, offset: None, ..parent };
    let mut resource_type = 0;
    for field in fields.iter().filter(|field| field.is_untagged_in(form.version)) {
        match (field.shape, field.id) {
            (Shape::Structs(fields, _), _) => {
                for _ in 0..input.length(form, false)?.unwrap_or(0) {
                    walk(fields, form, input, part, found)?;
                }
            }
            (Shape::Str, id) => {
                if let Some(len) = input.length(form, true)? {
                    let name = std::str::from_utf8(input.bytes(len)?).unwrap_or_default();
                    set_name(&mut part.scope, id, resource_type, name);
                }
            }
            (Shape::Fixed(1), RESOURCE_TYPE) => resource_type = i8::from_be_bytes(input.array()?),
            (Shape::Fixed(2), id) if ERROR.contains(&id) => part.error = ErrorCode(input.i16()?),
            (Shape::Fixed(4), id) if PARTITION.contains(&id) => part.scope.partition = Some(input.i32()?),
            (Shape::Fixed(8), id) if OFFSET.contains(&id) => part.offset = Some(input.i64()?),
            (Shape::Fixed(16), TOPIC_ID) => part.topic_id = Some(Uuid::from_bytes(input.array()?)),
            (shape, _) => _ = shape.skip(form, input)?,
        }
    }
    if part.error.is_error() || part.offset.is_some() {
        found(part);
    }
    input.end_struct(form)
}

fn set_name<'a>(scope: &mut Scope<'a>, field: u32, resource_type: i8, name: &'a str) {
    match field {
        GROUP => scope.group = Some(name),
        TRANSACTION => scope.transaction = Some(name),
        // Only the request says which of the two it is.
        COORDINATOR_KEY => (scope.group, scope.transaction) = (Some(name), Some(name)),
        RESOURCE_NAME => {
            // The empty name keeps a resource from overlapping with those of another type.
            let name_if = |expected| Some(if resource_type == expected { name } else { "" });
            (scope.topic, scope.group) = (name_if(TOPIC_CONFIG), name_if(GROUP_CONFIG));
        }
        _ if TOPIC.contains(&field) => scope.topic = Some(name),
        _ => {}
    }
}
