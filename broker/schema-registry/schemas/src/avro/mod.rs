//! Apache Avro schemas, matching the behavior of the Java library 1.12 as used by Confluent Schema Registry.
//!
//! `parse` builds types from text, `print` and `normalize` turn types into text, `compatibility` compares two schemas,
//! and `decode` and `encode` convert between binary payloads and Avro's JSON encoding.

mod compatibility;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod equality;
mod incompatibility_messages;
mod logical;
mod logical_json;
mod names;
mod normalize;
mod numbers;
mod parse;
mod print;
mod tags;
#[cfg(test)]
mod tests;
mod types;

use crate::tags::{TagChange, TaggedEntity};
use crate::{Budget, Difference, Import, SchemaError, Strictness, allocation_bytes, imports_heap_bytes, input_bytes};
pub use logical_json::LogicalScope;
use logical_json::LogicalTypes;
use parse::Parser;
use types::{TypeId, Types};

/// A parsed Avro schema.
#[derive(Clone, Debug)]
pub struct Schema {
    types: Types,
    root: TypeId,
    text: String,
    /// The root type of each schema in `imports`. `imports` keeps their texts, because normalization parses the schema
    /// again.
    imported: Vec<TypeId>,
    imports: Vec<Import>,
    strictness: Strictness,
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[Import], strictness: Strictness) -> Result<Schema, SchemaError> {
        Schema::read(text, imports, strictness, Budget::for_input(input_bytes(text, imports)))
    }

    fn read(text: &str, imports: &[Import], strictness: Strictness, budget: Budget) -> Result<Schema, SchemaError> {
        let mut parser = Parser::new(strictness, budget);
        let mut imported = Vec::with_capacity(imports.len());
        for import in imports {
            let read = parser.read(&import.text);
            imported.push(
                read.map_err(|SchemaError(reason)| SchemaError(format!("the reference {}: {reason}", import.name)))?,
            );
        }
        let root = parser.read(text)?;
        let types = parser.into_types();
        let text = print::text(&types, root, &full_names(&types, &imported))?;
        Ok(Schema { types, root, text, imported, imports: imports.to_vec(), strictness })
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let lists = allocation_bytes(self.text.capacity()) + allocation_bytes(size_of_val(&*self.imported));
        self.types.heap_bytes() + lists + imports_heap_bytes(&self.imports)
    }

    pub(crate) fn text(&self) -> String {
        self.text.clone()
    }

    /// Returns the normalized text, or the canonical text for a schema that Java fails to normalize.
    pub(crate) fn normalized_text(&self) -> String {
        let normalized = normalize::text(&self.types, self.root, &full_names(&self.types, &self.imported));
        // The memory budget grows with the text's length, and full names can make the normalized text much longer than
        // the input. Cap the length that the budget is computed from.
        let budget = Budget::for_input(input_bytes(&normalized, &self.imports).min(crate::TEXT_MAX_BYTES * 3 / 2));
        Schema::read(&normalized, &self.imports, self.strictness, budget)
            .map_or_else(|_| self.text(), |schema| schema.text)
    }

    /// Returns the text in the named format. The only format is `resolved`, which inlines referenced types.
    pub(crate) fn formatted_text(&self, format: &str) -> Option<String> {
        if format == "resolved" { print::text(&self.types, self.root, &[]).ok() } else { None }
    }

    pub(crate) fn tags(&self) -> Result<Vec<TaggedEntity>, SchemaError> {
        tags::list(&self.types, self.root)
    }

    pub(crate) fn text_with_tags(&self, changes: &[TagChange]) -> Result<String, SchemaError> {
        tags::change(&self.text, changes)
    }

    pub(crate) fn differences(&self, writer: &Schema) -> Vec<Difference> {
        incompatibility_messages::between((&self.types, self.root), (&writer.types, writer.root))
    }

    pub(crate) fn decode(&self, payload: &[u8], budget: &Budget) -> Result<String, SchemaError> {
        decode::to_json(&self.types, self.root, payload, budget.limit_bytes(), None)
    }

    pub(crate) fn decode_logical(
        &self,
        payload: &[u8],
        budget: &Budget,
        scope: LogicalScope,
    ) -> Result<String, SchemaError> {
        decode::to_json(&self.types, self.root, payload, budget.limit_bytes(), Some(LogicalTypes::new(scope)))
    }

    pub(crate) fn encode(&self, json: &str, budget: &Budget) -> Result<Vec<u8>, SchemaError> {
        encode::to_binary(&self.types, self.root, json, budget)
    }
}

fn full_names<'a>(types: &'a Types, ids: &[TypeId]) -> Vec<&'a str> {
    ids.iter().map(|&id| types[id].full_name()).collect()
}
