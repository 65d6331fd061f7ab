//! Compatibility of Avro schemas, by the rules of schema resolution. Namespaces and logical types do not count.
//!
//! Each message ends with the name that Apache Avro has for that kind of mismatch. Applications look for it.

use indexmap::IndexMap;

use super::{Definition, Field, Primitive, Schema, Type, split};
use crate::limits::Budget;
use crate::schema::mismatch::{Assumptions, Mismatch, require, shortened};

struct Comparison<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    assumptions: Assumptions<(&'a str, &'a str)>,
    budget: &'a Budget,
}

impl Schema {
    pub(in crate::schema) fn can_read(&self, writer: &Self, budget: &Budget) -> Result<(), Mismatch> {
        Comparison { reader: self, writer, assumptions: Assumptions::new(), budget }
            .types(&self.root, &writer.root)
    }
}

impl<'a> Comparison<'a> {
    fn types(&self, reader: &'a Type, writer: &'a Type) -> Result<(), Mismatch> {
        self.budget.spend(reader.name().len() + writer.name().len())?;

        self.budget.descend(|| match (reader, writer) {
            (_, Type::Union(branches)) => branches.iter().try_for_each(|branch| self.types(reader, branch)),
            (Type::Union(branches), _) => self.any_branch(branches, writer),
            (Type::Primitive(to, _), Type::Primitive(from, _)) if is_promotable(*from, *to) => Ok(()),
            (Type::Array(reader, _), Type::Array(writer, _))
            | (Type::Map(reader, _), Type::Map(writer, _)) => self.types(reader, writer),
            (Type::Named(reader), Type::Named(writer)) => {
                self.assumptions.check((reader, writer), || self.named(reader, writer))
            }
            _ => Err(different(reader.name(), writer.name(), "TYPE_MISMATCH")),
        })
    }

    fn any_branch(&self, branches: &'a [Type], writer: &'a Type) -> Result<(), Mismatch> {
        let mut nearest = None;
        for branch in branches {
            match self.types(branch, writer) {
                Ok(()) => return Ok(()),
                Err(mismatch) if branch.name() == writer.name() => nearest = Some(mismatch),
                Err(_) => self.budget.check()?,
            }
        }

        let missing = || {
            format!(
                "the reader's union has no branch for the writer's {} (MISSING_UNION_BRANCH)",
                shortened(writer.name())
            )
        };
        Err(nearest.unwrap_or_else(|| missing().into()))
    }

    fn named(&self, reader_name: &str, writer_name: &str) -> Result<(), Mismatch> {
        let (reader, writer) = (&self.reader.names[reader_name], &self.writer.names[writer_name]);
        if split(reader_name).1 != split(writer_name).1 && !reader.aliases.contains(writer_name) {
            return Err(different(reader_name, writer_name, "NAME_MISMATCH"));
        }

        match (&reader.definition, &writer.definition) {
            (Definition::Record { fields: reader, .. }, Definition::Record { fields: writer, .. }) => {
                reader.iter().try_for_each(|(name, field)| {
                    self.field(name, field, writer).map_err(|mismatch| mismatch.within(name))
                })
            }
            (Definition::Enum { default: Some(_), .. }, Definition::Enum { .. }) => Ok(()),
            (Definition::Enum { symbols: known, .. }, Definition::Enum { symbols, .. }) => {
                symbols.iter().try_for_each(|symbol| {
                    self.budget.spend(symbol.len())?;
                    require(known.contains(symbol), || {
                        format!(
                            "the reader's enum has neither the symbol {} nor a default (MISSING_ENUM_SYMBOLS)",
                            shortened(symbol)
                        )
                    })
                })
            }
            (Definition::Fixed { size: reader }, Definition::Fixed { size: writer }) => {
                require(reader == writer, || {
                    format!("the reader expects {reader} bytes, but the writer has {writer} (FIXED_SIZE_MISMATCH)")
                })
            }
            (reader, writer) => Err(different(reader.keyword(), writer.keyword(), "TYPE_MISMATCH")),
        }
    }

    fn field(
        &self,
        name: &str,
        field: &'a Field,
        written: &'a IndexMap<String, Field>,
    ) -> Result<(), Mismatch> {
        self.budget.spend(name.len() + field.aliases.iter().map(|alias| alias.len() + 1).sum::<usize>())?;

        match written.get(name).or_else(|| field.aliases.iter().find_map(|alias| written.get(alias))) {
            Some(writer) => self.types(&field.of, &writer.of),
            None => require(field.default.is_some(), || {
                "the writer does not have this field, and the reader has no default for it (READER_FIELD_MISSING_DEFAULT_VALUE)".to_owned()
            }),
        }
    }
}

fn is_promotable(from: Primitive, to: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};

    from == to
        || matches!(
            (from, to),
            (Int, Long | Float | Double)
                | (Long, Float | Double)
                | (Float, Double)
                | (String, Bytes)
                | (Bytes, String)
        )
}

fn different(reader: &str, writer: &str, kind: &str) -> Mismatch {
    format!("the reader's {} cannot read the writer's {} ({kind})", shortened(reader), shortened(writer))
        .into()
}
