//! Decodes Avro's binary encoding into JSON.

use super::logical::{Binary, Temporal};
use super::{Definition, Named, Primitive, Schema, Type};
use crate::json::{Object, write_string};
use crate::limits::{NESTING, TOO_LARGE_VALUE};
use crate::schema::notation::{Style, hexadecimal};
use crate::schema::varint::{TRUNCATED, read_zigzag};

struct Decoder<'a> {
    schema: &'a Schema,
    style: Style,
    input: &'a [u8],
    output: String,
    output_limit: usize,
}

impl Schema {
    pub(in crate::schema) fn decode(&self, payload: &[u8], style: Style) -> Result<String, String> {
        let output_limit = style.output_limit(payload.len());
        let mut decoder =
            Decoder { schema: self, style, input: payload, output: String::new(), output_limit };
        decoder.value(&self.root, 0)?;

        match decoder.input.len() {
            0 => Ok(decoder.output),
            left => Err(format!("{left} bytes follow the value")),
        }
    }
}

impl<'a> Decoder<'a> {
    fn value(&mut self, of: &Type, depth: usize) -> Result<(), String> {
        if depth > NESTING || self.output.len() > self.output_limit {
            return Err(TOO_LARGE_VALUE.to_owned());
        }

        match of {
            Type::Primitive(primitive, properties) => self.primitive(*primitive, properties),
            Type::Array(item, _) => self.blocks(['[', ']'], |decoder| decoder.value(item, depth + 1)),
            Type::Map(item, _) => self.blocks(['{', '}'], |decoder| {
                decoder.string()?;
                decoder.output.push(':');
                decoder.value(item, depth + 1)
            }),
            Type::Union(branches) => {
                let index = self.count()?;
                self.branch(branches, index, depth + 1)
            }
            Type::Named(name) => self.named(&self.schema.names[name], depth + 1),
        }
    }

    fn branch(&mut self, branches: &[Type], index: usize, depth: usize) -> Result<(), String> {
        let branch = branches.get(index).ok_or("the union has no such branch")?;
        let start = self.output.len();
        self.value(branch, depth)?;

        // A readable value names its branch only if it would otherwise be encoded in another one.
        let is_named = match self.style {
            _ if matches!(branch, Type::Primitive(Primitive::Null, _)) => false,
            Style::Compact => false,
            Style::Readable => self.schema.needs_label(branches, index, &self.output[start..]),
            Style::Console | Style::ConsoleWithFieldNames => true,
        };
        if !is_named {
            return Ok(());
        }

        let mut label = "{".to_owned();
        write_string(&mut label, branch.name());
        label.push(':');
        self.output.insert_str(start, &label);
        self.output.push('}');
        Ok(())
    }

    fn named(&mut self, named: &Named, depth: usize) -> Result<(), String> {
        match &named.definition {
            Definition::Record { fields, .. } => {
                self.output.push('{');
                for (index, (name, field)) in fields.iter().enumerate() {
                    self.output.extend((index > 0).then_some(','));
                    write_string(&mut self.output, name);
                    self.output.push(':');
                    self.value(&field.of, depth)?;
                }
                self.output.push('}');
            }
            Definition::Enum { symbols, .. } => {
                let symbol = symbols.get_index(self.count()?).ok_or("the enum has no such symbol")?;
                write_string(&mut self.output, symbol);
            }
            Definition::Fixed { size } => self.bytes(*size, &named.properties)?,
        }
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive, properties: &Object) -> Result<(), String> {
        let text = match primitive {
            Primitive::Null => "null".to_owned(),
            Primitive::Boolean => (self.array()? != [0]).to_string(),
            Primitive::Int | Primitive::Long => {
                let number = read_zigzag(&mut self.input)?;
                let logical = Temporal::of(properties).filter(|_| self.style == Style::Readable);
                logical
                    .and_then(|logical| logical.format(number))
                    .map_or_else(|| number.to_string(), |text| format!("\"{text}\""))
            }
            Primitive::Float => self.style.number(f32::from_le_bytes(self.array()?)),
            Primitive::Double => self.style.number(f64::from_le_bytes(self.array()?)),
            Primitive::Bytes => {
                let length = if self.schema.is_bare_bytes() { self.input.len() } else { self.count()? };
                return self.bytes(length, properties);
            }
            Primitive::String => return self.string(),
        };
        self.output.push_str(&text);
        Ok(())
    }

    fn string(&mut self) -> Result<(), String> {
        let length = self.count()?;
        let text = str::from_utf8(self.take(length)?).map_err(|error| error.to_string())?;
        write_string(&mut self.output, text);
        Ok(())
    }

    fn bytes(&mut self, length: usize, properties: &Object) -> Result<(), String> {
        let bytes = self.take(length)?;
        let logical = Binary::of(properties).filter(|_| self.style == Style::Readable);
        match logical.and_then(|logical| logical.format(bytes)) {
            Some(json) => self.output.push_str(&json.compact(str::to_owned)),
            None if self.style.is_console() => write_string(&mut self.output, &text::latin1(bytes)),
            None => write_string(&mut self.output, &hexadecimal(bytes)),
        }
        Ok(())
    }

    /// Decodes the items of an array or a map.
    fn blocks(
        &mut self,
        [open, close]: [char; 2],
        item: impl Fn(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.output.push(open);
        let start = self.output.len();

        loop {
            let count = read_zigzag(&mut self.input)?;
            if count == 0 {
                self.output.push(close);
                return Ok(());
            }
            // A negative count is followed by the size of the block.
            if count < 0 {
                self.count()?;
            }

            for _ in 0..count.unsigned_abs() {
                self.output.extend((self.output.len() > start).then_some(','));
                item(self)?;
            }
        }
    }

    fn count(&mut self) -> Result<usize, String> {
        usize::try_from(read_zigzag(&mut self.input)?)
            .map_err(|_| "a length or an index is negative".to_owned())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        self.take(N)?.try_into().map_err(|_| TRUNCATED.to_owned())
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], String> {
        self.input.split_off(..length).ok_or_else(|| TRUNCATED.to_owned())
    }
}
