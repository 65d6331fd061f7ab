//! A field of a message as data: its name, its type, the versions that have it, and its default.
//!
//! It does not say whether null is allowed: null has no content, and the decoder refuses it where it is not allowed. The size
//! of a type in memory is an upper bound for the type that `kafka-protocol` uses on a 64-bit machine. A test of the guard counts
//! allocations to check it.

use crate::wire::{DecodeError, Form, Reader};

/// A field and the versions that have it.
#[derive(Clone, Copy)]
pub(crate) struct Field {
    pub(crate) shape: Shape,
    pub(crate) tag: Option<u8>,
    /// See [`id_of`].
    pub(crate) id: u32,
    /// The value of a number, or the length of anything else.
    pub(crate) default: i32,
    min: i16,
    max: i16,
    is_removed: bool,
}

/// A field's type.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    /// A value of this many bytes.
    Fixed(usize),
    /// A string. Its length has two bytes, except in flexible versions.
    Str,
    /// A byte string. Its length has four bytes, except in flexible versions.
    Bytes,
    /// A list of simple values.
    List(&'static Shape),
    /// A list of structs. The number is the size of each struct in memory.
    Structs(&'static [Field], u32),
    /// A single struct.
    Object(&'static [Field]),
    /// A struct that may be null: a byte that is 1 if the struct follows.
    NullableObject(&'static [Field]),
}

/// The default of a field that is null unless it is set.
pub(super) const NULL: i32 = -1;

/// The number that stands for the name of a field (FNV-1a). So the program holds no names, and compares no texts.
pub(crate) const fn id_of(name: &str) -> u32 {
    let (mut hash, mut at) = (0x811c_9dc5_u32, 0);
    while at < name.len() {
        hash = (hash ^ name.as_bytes()[at] as u32).wrapping_mul(0x0100_0193);
        at += 1;
    }
    hash
}

const fn field(name: &str, shape: Shape) -> Field {
    Field { shape, tag: None, id: id_of(name), default: 0, min: 0, max: i16::MAX, is_removed: false }
}

macro_rules! simple_types {
    ($($function:ident $($element:ident)? = $shape:expr;)+) => {$(
        pub(super) const fn $function(name: &str) -> Field {
            field(name, $shape)
        }
        $(pub(super) const $element: Shape = $shape;)?
    )+};
}

simple_types! {
    bool = Shape::Fixed(1);
    int8 INT8 = Shape::Fixed(1);
    int16 INT16 = Shape::Fixed(2);
    uint16 = Shape::Fixed(2);
    int32 INT32 = Shape::Fixed(4);
    int64 INT64 = Shape::Fixed(8);
    float64 = Shape::Fixed(8);
    uuid UUID = Shape::Fixed(16);
    string STRING = Shape::Str;
    bytes = Shape::Bytes;
}

pub(super) const fn list(name: &str, element: &'static Shape) -> Field {
    field(name, Shape::List(element))
}

pub(super) const fn structs(name: &str, fields: &'static [Field]) -> Field {
    field(name, Shape::Structs(fields, struct_memory(fields) as u32))
}

pub(super) const fn object(name: &str, fields: &'static [Field]) -> Field {
    field(name, Shape::Object(fields))
}

pub(super) const fn nullable_object(name: &str, fields: &'static [Field]) -> Field {
    field(name, Shape::NullableObject(fields))
}

impl Field {
    /// The field exists from version `min` on.
    pub(super) const fn since(self, min: i16) -> Self {
        Self { min, ..self }
    }

    /// The field exists in versions `min` to `max`.
    pub(super) const fn only(self, min: i16, max: i16) -> Self {
        Self { min, max, ..self }
    }

    /// The field exists only in versions that Kafka 4 has removed, so the decoded struct lacks it.
    pub(super) const fn removed(self) -> Self {
        Self { is_removed: true, ..self }
    }

    /// The field is a tagged one with this tag.
    pub(super) const fn tag(self, tag: u8) -> Self {
        Self { tag: Some(tag), ..self }
    }

    /// The field has this default, instead of zero or nothing.
    pub(super) const fn or(self, default: i32) -> Self {
        Self { default, ..self }
    }

    pub(crate) const fn is_in(&self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }

    /// Whether every message of this version has the field, at a place of its own.
    pub(crate) const fn is_untagged_in(&self, version: i16) -> bool {
        self.tag.is_none() && self.is_in(version)
    }
}

impl Shape {
    /// Reads past one value, and returns its bytes.
    pub(crate) fn skip<'a>(&self, form: Form, input: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
        let before = input.rest();
        match *self {
            Self::Fixed(size) => drop(input.bytes(size)?),
            Self::Str | Self::Bytes => {
                let len = input.length(form, matches!(self, Self::Str))?;
                input.bytes(len.unwrap_or(0))?;
            }
            Self::List(element) => {
                for _ in 0..input.length(form, false)?.unwrap_or(0) {
                    element.skip(form, input)?;
                }
            }
            Self::Structs(fields, _) => Self::skip_list(fields, form, input)?,
            Self::NullableObject(_) if input.array()? != [1] => {}
            Self::Object(fields) | Self::NullableObject(fields) => {
                for field in fields.iter().filter(|field| field.is_untagged_in(form.version)) {
                    field.shape.skip(form, input)?;
                }
                input.end_struct(form)?;
            }
        }
        Ok(&before[..before.len() - input.left()])
    }

    fn skip_list(fields: &'static [Field], form: Form, input: &mut Reader<'_>) -> Result<(), DecodeError> {
        let count = input.length(form, false)?.unwrap_or(0);
        (0..count).try_for_each(|_| Self::Object(fields).skip(form, input).map(drop))
    }

    /// An upper bound for the size of a value in memory, without the data that it points to.
    pub(crate) const fn memory(&self) -> usize {
        match *self {
            Self::Fixed(size) => size,
            Self::Str | Self::Bytes => 32,
            Self::List(_) | Self::Structs(..) => 24,
            Self::Object(fields) => struct_memory(fields),
            Self::NullableObject(fields) => struct_memory(fields) + 8,
        }
    }
}

/// Sums up the fields, the map of unknown tagged fields, and padding.
const fn struct_memory(fields: &[Field]) -> usize {
    let mut size = 24;
    let mut at = 0;
    while at < fields.len() {
        if !fields[at].is_removed {
            size += fields[at].shape.memory();
        }
        at += 1;
    }
    size.next_multiple_of(8)
}
