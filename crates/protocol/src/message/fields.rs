//! Reads, writes and prints the fields of any generated struct.

use std::ops::RangeInclusive;

use bytes::{BufMut, BytesMut};

use crate::wire::{DecodeError, EncodeError, Form, Reader, Wire, put_uvarint};

/// Most messages fit into a buffer of this size without growing it.
const INITIAL_CAPACITY: usize = 256;

/// The name and versions of a top-level struct.
pub(crate) struct MessageSpec {
    pub(crate) name: &'static str,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) first_flexible: i16,
}

impl MessageSpec {
    fn form(&self, version: i16) -> Form {
        Form { version, flexible: version >= self.first_flexible }
    }

    pub(crate) fn encode(
        &self,
        message: &dyn Wire,
        version: i16,
        out: &mut BytesMut,
    ) -> Result<(), EncodeError> {
        if !self.versions.contains(&version) {
            return Err(EncodeError::Version { message: self.name, version });
        }
        message.put(self.form(version), out)
    }

    pub(crate) fn encoded(&self, message: &dyn Wire, version: i16) -> anyhow::Result<BytesMut> {
        let mut out = BytesMut::with_capacity(INITIAL_CAPACITY);
        self.encode(message, version, &mut out)?;
        Ok(out)
    }

    pub(crate) fn decode<T: Wire>(&self, version: i16, input: &mut Reader<'_>) -> Result<T, DecodeError> {
        if !self.versions.contains(&version) {
            return Err(DecodeError::Version { message: self.name, version });
        }
        T::take(self.form(version), input)
    }

    pub(crate) fn json(&self, message: &dyn Wire, version: i16) -> String {
        let mut out = String::new();
        message.show(self.form(version), &mut out);
        out
    }
}

/// The name, versions and tag of a field.
pub(crate) struct FieldSpec {
    pub(crate) name: &'static str,
    pub(crate) min: i16,
    pub(crate) max: i16,
    /// Whether versions without the field drop its value instead of failing.
    pub(crate) is_ignorable: bool,
    pub(crate) tag: Option<u32>,
}

impl FieldSpec {
    /// A field that is on the wire, but not in the struct.
    pub(crate) const OMITTED: Self = Self { name: "", min: 0, max: i16::MAX, is_ignorable: true, tag: None };

    fn is_in(&self, form: Form) -> bool {
        (self.min..=self.max).contains(&form.version)
    }

    fn is_written(&self, field: &Value<'_>, form: Form) -> bool {
        self.is_in(form) && !(self.tag.is_some() && field.is_default && field.value.omits_default())
    }
}

/// A field to write.
pub(crate) struct Value<'a> {
    pub(crate) value: &'a dyn Wire,
    pub(crate) is_default: bool,
}

/// A field to read into.
pub(crate) trait Slot {
    fn fill(&mut self, form: Form, input: &mut Reader<'_>) -> Result<(), DecodeError>;
}

impl<T: Wire> Slot for T {
    fn fill(&mut self, form: Form, input: &mut Reader<'_>) -> Result<(), DecodeError> {
        *self = T::take(form, input)?;
        Ok(())
    }
}

/// Writes the untagged fields in their declared order, and then the tagged ones in the order of their tags.
pub(crate) fn put(
    specs: &[FieldSpec],
    values: &[Value<'_>],
    form: Form,
    out: &mut BytesMut,
) -> Result<(), EncodeError> {
    let mut tagged: Vec<(u32, BytesMut)> = Vec::new();
    for (spec, field) in specs.iter().zip(values) {
        if !spec.is_written(field, form) {
            if !spec.is_ignorable && !field.is_default {
                return Err(EncodeError::FieldNotInVersion { field: spec.name, version: form.version });
            }
        } else if let Some(tag) = spec.tag {
            let mut bytes = BytesMut::new();
            field.value.put(form, &mut bytes)?;
            tagged.insert(tagged.partition_point(|(other, _)| *other < tag), (tag, bytes));
        } else {
            field.value.put(form, out)?;
        }
    }
    if form.flexible {
        put_uvarint(tagged.len() as u32, out);
        for (tag, bytes) in tagged {
            put_uvarint(tag, out);
            put_uvarint(u32::try_from(bytes.len()).map_err(|_| EncodeError::TooLong(bytes.len()))?, out);
            out.put_slice(&bytes);
        }
    }
    Ok(())
}

/// Reads the fields that this version has. The others keep their values.
pub(crate) fn take(
    specs: &[FieldSpec],
    slots: &mut [&mut dyn Slot],
    form: Form,
    input: &mut Reader<'_>,
) -> Result<(), DecodeError> {
    for (spec, slot) in specs.iter().zip(&mut *slots) {
        if spec.tag.is_none() && spec.is_in(form) {
            slot.fill(form, input)?;
        }
    }
    if !form.flexible {
        return Ok(());
    }
    for _ in 0..input.uvarint()? {
        let (tag, bytes) = input.tagged()?;
        let Some(at) = specs.iter().position(|spec| spec.tag == Some(tag) && spec.is_in(form)) else {
            continue;
        };
        let mut value = Reader::new(bytes);
        slots[at].fill(form, &mut value)?;
        if value.left() > 0 {
            return Err(DecodeError::Trailing(value.left()));
        }
    }
    Ok(())
}

/// Prints the fields as a JSON object with camel-case names, as Apache Kafka does.
pub(crate) fn show(specs: &[FieldSpec], values: &[Value<'_>], form: Form, out: &mut String) {
    out.push('{');
    let shown = specs
        .iter()
        .zip(values)
        .filter(|(spec, field)| !spec.name.is_empty() && spec.is_written(field, form));
    for (at, (spec, field)) in shown.enumerate() {
        out.push_str(if at > 0 { ",\"" } else { "\"" });
        let mut words = spec.name.split('_');
        out.extend(words.next());
        for mut letters in words.map(str::chars) {
            out.extend(letters.next().map(|first| first.to_ascii_uppercase()));
            out.push_str(letters.as_str());
        }
        out.push_str("\":");
        field.value.show(form, out);
    }
    out.push('}');
}
