//! Encodes JSON in Avro's binary encoding.

use std::str::FromStr;

use indexmap::IndexMap;

use super::logical::{self, Binary, Temporal};
use super::{Definition, Field, Named, Primitive, Schema, Type};
use crate::json::{Dialect, Json, Object};
use crate::limits::{Budget, TOO_LARGE_VALUE};
use crate::schema::Mismatch;
use crate::schema::notation::{Style, parse_decimal, parse_hexadecimal, rescaled};
use crate::schema::varint::write_zigzag;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Notation {
    /// Avro's JSON encoding.
    Standard,
    /// That of a field's default, which does not name the branch of a union.
    Default,
    Readable,
}

#[derive(Clone, Copy)]
struct Encoder<'a> {
    schema: &'a Schema,
    notation: Notation,
    budget: &'a Budget,
}

impl Schema {
    pub(in crate::schema) fn encode(
        &self,
        value: &Json,
        style: Style,
        budget: &Budget,
    ) -> Result<Vec<u8>, String> {
        let notation = if style.is_console() { Notation::Standard } else { Notation::Readable };
        let mut output = Vec::new();
        let encoded = Encoder { schema: self, notation, budget }.value(&self.root, value, &mut output);

        budget.check().map_err(|_| TOO_LARGE_VALUE)?;
        encoded.map(|()| output).map_err(|mismatch| mismatch.to_string())
    }

    /// Whether a readable value that is not null must name its branch, to be encoded in that one again.
    pub(super) fn needs_label(&self, branches: &[Type], index: usize, text: &str) -> bool {
        // Most unions are a single type that may be null.
        if branches.iter().filter(|branch| branch.name() != "null").count() < 2 {
            return false;
        }
        let Ok(value) = Json::parse(text, Dialect::WithComments) else { return true };

        let budget = Budget::for_value(text.len());
        let encoder = Encoder { schema: self, notation: Notation::Readable, budget: &budget };
        encoder.needs_label(branches, index, &value) || budget.check().is_err()
    }
}

/// The index of the branch that a value such as `{"long": 7}` names, and the value within it.
fn label<'v>(branches: &[Type], value: &'v Json) -> Option<(usize, &'v Json)> {
    let (name, inner) = value.as_object().filter(|entries| entries.len() == 1)?.first()?;
    Some((branches.iter().position(|branch| branch.name() == name)?, inner))
}

fn expected(what: &str, found: &Json) -> Mismatch {
    format!("expected {what}, but found {}", found.description()).into()
}

impl Encoder<'_> {
    fn value(self, of: &Type, value: &Json, output: &mut Vec<u8>) -> Result<(), Mismatch> {
        self.budget.descend(|| match (of, value) {
            (Type::Primitive(primitive, properties), _) => {
                let encoded = self.primitive(*primitive, properties, value, output);
                encoded.ok_or_else(|| expected(&self.type_name(of.name(), properties), value))
            }
            (Type::Array(of, _), Json::Array(items)) => {
                block(items.iter().enumerate(), output, |(index, item), output| {
                    self.value(of, item, output).map_err(|mismatch| mismatch.within(&index.to_string()))
                })
            }
            (Type::Map(of, _), Json::Object(entries)) => {
                block(entries.iter(), output, |(key, item), output| {
                    self.with_length(key.as_bytes(), output)?;
                    self.value(of, item, output).map_err(|mismatch| mismatch.within(key))
                })
            }
            (Type::Array(..) | Type::Map(..), _) => Err(expected(of.name(), value)),
            (Type::Union(branches), _) if self.notation == Notation::Standard => {
                self.named_branch(branches, value, output)
            }
            (Type::Union(branches), _) => self.first_branch(branches, value, output),
            (Type::Named(name), _) => self.named(&self.schema.names[name], value, output),
        })
    }

    /// Describes a type for an error.
    fn type_name(self, underlying: &str, properties: &Object) -> String {
        let logical =
            logical::name(properties).filter(|name| self.notation == Notation::Readable || *name == "uuid");
        match (logical, Binary::of(properties)) {
            (Some(_), Some(Binary::Decimal { precision: Some(precision), scale })) => {
                format!("decimal({precision}, {scale})")
            }
            _ => logical.unwrap_or(underlying).to_owned(),
        }
    }

    fn named_branch(self, branches: &[Type], value: &Json, output: &mut Vec<u8>) -> Result<(), Mismatch> {
        let labelled = match value {
            Json::Null => Some(("null", value)),
            Json::Object(entries) if entries.len() == 1 => {
                entries.first().map(|(name, inner)| (&**name, inner))
            }
            _ => None,
        };
        self.budget.spend(branches.len())?;
        let index = labelled.and_then(|(name, _)| branches.iter().position(|branch| branch.name() == name));

        let (Some(index), Some((_, inner))) = (index, labelled) else {
            let form = |branch: &Type| match branch.name() {
                "null" => "null".to_owned(),
                name => format!("{{\"{name}\": ...}}"),
            };
            return Err(expected(&Vec::from_iter(branches.iter().map(form)).join(" or "), value));
        };
        write_zigzag(output, index as i64);
        self.value(&branches[index], inner, output)
    }

    /// Whether the bare value would go to an earlier branch, or be taken for a label itself.
    fn needs_label(self, branches: &[Type], index: usize, value: &Json) -> bool {
        let fits = |branch: &Type| self.value(branch, value, &mut Vec::new()).is_ok();
        branches[..index].iter().any(fits) || self.has_needed_label(branches, value)
    }

    fn has_needed_label(self, branches: &[Type], value: &Json) -> bool {
        self.budget.spend(branches.len()).is_ok()
            && label(branches, value).is_some_and(|(index, inner)| self.needs_label(branches, index, inner))
    }

    /// Uses the first branch that the value fits. A value can still name its branch, to choose a later one.
    fn first_branch(self, branches: &[Type], value: &Json, output: &mut Vec<u8>) -> Result<(), Mismatch> {
        let (start, mut failure) = (output.len(), None);

        // Such a label could also fit a map, or a record with one field.
        if self.notation == Notation::Readable && self.has_needed_label(branches, value) {
            if self.named_branch(branches, value, output).is_ok() {
                return Ok(());
            }
            output.truncate(start);
        }

        for (index, branch) in branches.iter().enumerate() {
            write_zigzag(output, index as i64);
            let Err(mismatch) = self.value(branch, value, output) else { return Ok(()) };

            output.truncate(start);
            self.budget.check()?;
            failure = failure.or((branch.name() != "null").then_some(mismatch));
        }
        self.named_branch(branches, value, output).map_err(|mismatch| failure.unwrap_or(mismatch))
    }

    fn named(self, named: &Named, value: &Json, output: &mut Vec<u8>) -> Result<(), Mismatch> {
        match &named.definition {
            Definition::Record { fields, .. } => {
                self.record(fields, value.as_object().ok_or_else(|| expected("an object", value))?, output)?;
            }
            Definition::Enum { symbols, .. } => {
                let index = value.as_str().and_then(|symbol| symbols.get_index_of(symbol));
                write_zigzag(output, index.ok_or_else(|| expected("a symbol of the enum", value))? as i64);
            }
            Definition::Fixed { size } => {
                self.budget.spend(*size)?;
                let bytes = self.bytes(&named.properties, value, *size).filter(|bytes| bytes.len() == *size);
                let expected_type = || self.type_name(&format!("{size} bytes"), &named.properties);
                output.extend(bytes.ok_or_else(|| expected(&expected_type(), value))?);
            }
        }
        Ok(())
    }

    fn record(
        self,
        fields: &IndexMap<String, Field>,
        object: &Object,
        output: &mut Vec<u8>,
    ) -> Result<(), Mismatch> {
        self.budget.spend(object.len())?;
        if let Some(unknown) = object.keys().find(|name| !fields.contains_key(*name)) {
            return Err(Mismatch::from("the schema has no such field".to_owned()).within(unknown));
        }

        fields.iter().try_for_each(|(name, field)| {
            let encoded = match (object.get(name), &field.default) {
                (Some(value), _) => self.value(&field.of, value, output),
                (None, Some(default)) => {
                    Self { notation: Notation::Default, ..self }.value(&field.of, default, output)
                }
                (None, None) => Err("the field is missing, and has no default".to_owned().into()),
            };
            encoded.map_err(|mismatch| mismatch.within(name))
        })
    }

    fn primitive(self, of: Primitive, properties: &Object, value: &Json, output: &mut Vec<u8>) -> Option<()> {
        match (of, value) {
            (Primitive::Null, Json::Null) => {}
            (Primitive::Boolean, Json::Bool(value)) => output.push((*value).into()),
            (Primitive::Null | Primitive::Boolean, _) => return None,
            (Primitive::Int, _) => {
                write_zigzag(output, i32::try_from(self.integer(properties, value)?).ok()?.into())
            }
            (Primitive::Long, _) => write_zigzag(output, self.integer(properties, value)?),
            (Primitive::Float, _) => output.extend(fraction::<f32>(value)?.to_le_bytes()),
            (Primitive::Double, _) => output.extend(fraction::<f64>(value)?.to_le_bytes()),
            (Primitive::Bytes, _) if self.schema.is_bare_bytes() => {
                output.extend(self.bytes(properties, value, 0)?)
            }
            (Primitive::Bytes, _) => self.with_length(&self.bytes(properties, value, 0)?, output).ok()?,
            (Primitive::String, _) => {
                let is_valid =
                    |text: &&str| self.notation == Notation::Default || logical::allows(properties, text);
                self.with_length(value.as_str().filter(is_valid)?.as_bytes(), output).ok()?;
            }
        }
        Some(())
    }

    fn integer(self, properties: &Object, value: &Json) -> Option<i64> {
        match value {
            Json::String(text) if self.notation == Notation::Readable => {
                Temporal::of(properties)?.parse(text)
            }
            // Java also reads 2.0 and 1e3 as integers.
            Json::Number(literal) => {
                literal.parse().ok().or_else(|| rescaled(parse_decimal(literal)?, 0)?.try_into().ok())
            }
            _ => None,
        }
    }

    fn bytes(self, properties: &Object, value: &Json, size: usize) -> Option<Vec<u8>> {
        self.budget.spend(value.as_str().map_or(0, str::len)).ok()?;
        if self.notation != Notation::Readable {
            return value.as_str()?.chars().map(|character| u8::try_from(character).ok()).collect();
        }
        let logical = Binary::of(properties).and_then(|logical| logical.parse(value, size));
        logical.or_else(|| parse_hexadecimal(value.as_str()?))
    }

    /// The bytes count as work, because a default can be repeated any number of times.
    fn with_length(self, bytes: &[u8], output: &mut Vec<u8>) -> Result<(), String> {
        self.budget.spend(bytes.len())?;
        write_zigzag(output, bytes.len() as i64);
        output.extend(bytes);
        Ok(())
    }
}

fn fraction<T: FromStr + Into<f64> + Copy>(value: &Json) -> Option<T> {
    match value.as_str() {
        Some(text @ ("NaN" | "Infinity" | "-Infinity")) => text.parse().ok(),
        _ => value.as_number().filter(|number: &T| (*number).into().is_finite()),
    }
}

/// Encodes the items of an array or a map.
fn block<I: ExactSizeIterator>(
    mut items: I,
    output: &mut Vec<u8>,
    encode: impl Fn(I::Item, &mut Vec<u8>) -> Result<(), Mismatch>,
) -> Result<(), Mismatch> {
    if items.len() > 0 {
        write_zigzag(output, items.len() as i64);
    }
    items.try_for_each(|item| encode(item, output))?;
    output.push(0);
    Ok(())
}
