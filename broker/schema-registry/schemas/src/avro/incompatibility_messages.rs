//! Formats mismatches with Confluent Schema Registry's messages, and adds advice on how to fix them.

use super::compatibility::{self, CompareError, Mismatch, MismatchKind};
use super::normalize::java_order;
use super::types::{Field, Primitive, TypeId, TypeKind, Types};
use crate::Difference;
use ordered::OrderBy;

/// Reporting stops after this many bytes, because each difference may list all symbols of an enum.
const REPORT_MAX_BYTES: usize = 256 * 1024;

pub(super) fn between(reader: (&Types, TypeId), writer: (&Types, TypeId)) -> Vec<Difference> {
    match compatibility::mismatches(reader, writer) {
        Ok(mismatches) => {
            let formatter = MismatchFormatter { reader: reader.0, writer: writer.0 };
            let mut reported_bytes = 0;
            let reported = mismatches.iter().map(|mismatch| formatter.difference(mismatch)).take_while(|difference| {
                let is_within_limit = reported_bytes < REPORT_MAX_BYTES;
                let more = difference.additional_info.iter().chain(&difference.advice).map(String::len);
                reported_bytes += more.fold(difference.description.len(), usize::max);
                is_within_limit
            });
            reported.collect()
        }
        Err(CompareError::TooLarge) => vec![Difference {
            error_type: "TOO_LARGE",
            description: "The %s schema and the %s schema have too many types to be compared".to_owned(),
            additional_info: None,
            advice: Some("move large unions and records into separate schemas".to_owned()),
        }],
        Err(CompareError::Ambiguous { record, at }) => vec![ambiguous(reader.0, record, at)],
    }
}

fn ambiguous(types: &Types, record: TypeId, at: usize) -> Difference {
    let field = describe_field(types, record, at);
    Difference {
        error_type: "AMBIGUOUS_FIELD",
        description: format!("The {field} in the %s schema matches several fields in the %s schema"),
        additional_info: None,
        advice: Some(format!("remove aliases from the {field} until only one field matches")),
    }
}

struct MismatchFormatter<'a> {
    reader: &'a Types,
    writer: &'a Types,
}

impl MismatchFormatter<'_> {
    fn difference(&self, mismatch: &Mismatch) -> Difference {
        let (info, path) = (self.info(mismatch), &mismatch.path);
        let (error_type, description) = match mismatch.kind {
            MismatchKind::FixedSize => (
                "FIXED_SIZE_MISMATCH",
                format!(
                    "The size of FIXED type field at path '{path}' in the %s schema does not match with the %s schema"
                ),
            ),
            MismatchKind::Type => (
                "TYPE_MISMATCH",
                format!("The type (path '{path}') of a field in the %s schema does not match with the %s schema"),
            ),
            MismatchKind::Name => ("NAME_MISMATCH", format!("The name of the schema has changed (path '{path}')")),
            MismatchKind::EnumSymbols => (
                "MISSING_ENUM_SYMBOLS",
                format!("The %s schema is missing enum symbols '{info}' at path '{path}' in the %s schema"),
            ),
            MismatchKind::UnionBranch(_) => (
                "MISSING_UNION_BRANCH",
                format!("The %s schema is missing a type inside a union field at path '{path}' in the %s schema"),
            ),
            MismatchKind::MissingDefault => (
                "READER_FIELD_MISSING_DEFAULT_VALUE",
                format!(
                    "The field '{info}' at path '{path}' in the %s schema has no default value and is missing in the \
                     %s schema"
                ),
            ),
        };
        Difference { error_type, description, additional_info: Some(info), advice: Some(self.advice(mismatch)) }
    }

    /// Returns the detail message that Avro's Java library gives for this mismatch.
    fn info(&self, mismatch: &Mismatch) -> String {
        let (reader, writer) = (&self.reader[mismatch.reader], &self.writer[mismatch.writer]);
        match &mismatch.kind {
            MismatchKind::Name => format!("expected: {}", writer.full_name()),
            MismatchKind::FixedSize => match (&reader.kind, &writer.kind) {
                (TypeKind::Fixed(reader), TypeKind::Fixed(writer)) => {
                    format!("expected: {}, found: {}", writer.size, reader.size)
                }
                _ => String::new(),
            },
            MismatchKind::EnumSymbols => format!("[{}]", self.missing_symbols(mismatch)),
            MismatchKind::MissingDefault => self.field(mismatch).map_or_else(String::new, |field| field.name.clone()),
            MismatchKind::Type => {
                let (reader, writer) = (reader.keyword().to_uppercase(), writer.keyword().to_uppercase());
                format!("reader type: {reader} not compatible with writer type: {writer}")
            }
            MismatchKind::UnionBranch(branch) => {
                format!("reader union lacking writer type: {}", self.writer[*branch].keyword().to_uppercase())
            }
        }
    }

    fn missing_symbols(&self, mismatch: &Mismatch) -> String {
        match (&self.reader[mismatch.reader].kind, &self.writer[mismatch.writer].kind) {
            (TypeKind::Enum(reader), TypeKind::Enum(writer)) => {
                let mut missing = compatibility::missing_symbols(reader, writer);
                missing.order_by(|a, b| java_order(a, b));
                missing.join(", ")
            }
            _ => String::new(),
        }
    }

    fn field(&self, mismatch: &Mismatch) -> Option<&Field> {
        let (record, at) = mismatch.field?;
        match &self.reader[record].kind {
            TypeKind::Record(record) => record.fields.get(at),
            _ => None,
        }
    }

    /// Suggests a fix. The wording avoids "old" and "new", because this code does not know which of the two schemas is
    /// the new one.
    fn advice(&self, mismatch: &Mismatch) -> String {
        let (reader, writer) = (&self.reader[mismatch.reader], &self.writer[mismatch.writer]);
        let field = mismatch.field.map_or("schema".to_owned(), |(record, at)| describe_field(self.reader, record, at));
        match &mismatch.kind {
            MismatchKind::Name => {
                let (old, new) = (writer.full_name(), reader.full_name());
                format!("keep the name {old}, or give {new} the alias \"{old}\"")
            }
            MismatchKind::FixedSize => match &writer.kind {
                TypeKind::Fixed(fixed) => format!("keep the size of {} at {} bytes", writer.full_name(), fixed.size),
                _ => String::new(),
            },
            MismatchKind::EnumSymbols => {
                let (name, missing) = (reader.full_name(), self.missing_symbols(mismatch));
                format!("keep the symbols {missing}, or give the enum {name} a \"default\" for unknown symbols")
            }
            MismatchKind::MissingDefault => {
                let default = self.field(mismatch).map_or("null", |field| self.example_default(field.type_id));
                format!("give the {field} a default, such as {default}, or include it in both schemas")
            }
            MismatchKind::Type => {
                let (read, written) = (reader.full_name(), writer.full_name());
                format!(
                    "data written as {written} cannot be read as {read}: keep the type of the {field}, or use a \
                     union of both types"
                )
            }
            MismatchKind::UnionBranch(branch) => {
                format!("keep {} among the types of the {field}", self.writer[*branch].full_name())
            }
        }
    }

    /// Returns an example of a valid default for a type.
    fn example_default(&self, type_id: TypeId) -> &'static str {
        match &self.reader[type_id].kind {
            TypeKind::Primitive(Primitive::Null) => "null",
            TypeKind::Primitive(Primitive::Boolean) => "false",
            TypeKind::Primitive(Primitive::Int | Primitive::Long | Primitive::Float | Primitive::Double) => "0",
            TypeKind::Primitive(Primitive::Bytes | Primitive::String) => "\"\"",
            TypeKind::Array(_) => "[]",
            TypeKind::Map(_) => "{}",
            TypeKind::Union(branches) => match branches.first() {
                Some(&first) if branches.iter().all(|&branch| self.reader[branch].keyword() != "null") => {
                    self.example_default(first)
                }
                _ => "null",
            },
            TypeKind::Record(_) | TypeKind::Enum(_) | TypeKind::Fixed(_) | TypeKind::Reference(_) => {
                "null with \"null\" among its types"
            }
        }
    }
}

fn describe_field(types: &Types, record: TypeId, at: usize) -> String {
    match &types[record].kind {
        TypeKind::Record(record_type) => match record_type.fields.get(at) {
            Some(field) => format!("field \"{}\" of {}", field.name, record_type.named.name.full()),
            None => "field".to_owned(),
        },
        _ => "field".to_owned(),
    }
}
