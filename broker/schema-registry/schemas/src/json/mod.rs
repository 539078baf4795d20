//! JSON Schema as Confluent Schema Registry interprets it: drafts 4, 6, 7 (the default), 2019-09 and 2020-12.
//!
//! The canonical text is the document without whitespace. The parsed form (`model.rs`) is built only when a caller
//! needs more than the text.

mod branch_order;
mod canonical;
mod compare;
mod documents;
mod draft2020;
mod draft7;
mod fingerprint;
mod location;
mod model;
mod number;
mod pattern;
mod pattern_cache;
mod tags;
mod uri;
mod validate;

use std::sync::OnceLock;

use crate::json_parser::Value;
use crate::tags::{TagChange, TagCollector, TaggedEntity};
use crate::{Budget, Difference, Import, SchemaError, Strictness, allocation_bytes, imports_heap_bytes, input_bytes};
use compare::Policy;
use documents::Documents;
use model::{Model, ModelBuilder, Rule};

/// A parsed JSON Schema.
#[derive(Clone, Debug)]
pub struct Schema {
    text: String,
    imports: Vec<Import>,
    model: OnceLock<Result<Model, SchemaError>>,
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[Import], strictness: Strictness) -> Result<Schema, SchemaError> {
        let document = Value::parse_with_budget(text, &Budget::for_input(text.len()))
            .map_err(|error| SchemaError(format!("not valid JSON: {error}")))?;
        let document = canonical::canonical(document).map_err(|digits| {
            SchemaError(format!("the exponent of {digits} is outside the range that Java supports"))
        })?;
        let schema = Schema { text: document.to_string(), imports: imports.to_vec(), model: OnceLock::new() };
        drop(document);
        if strictness == Strictness::New {
            schema.model()?;
        }
        Ok(schema)
    }

    /// The schema's heap memory. This builds the parsed model, because the model's size cannot be predicted from the
    /// text.
    pub(crate) fn heap_bytes(&self) -> usize {
        // If the model could not be built, the schema caches the error message instead, so count that. `error` is a
        // copy that does not show the cached string's capacity, so assume twice its length.
        let model = self.model().map_or_else(|error| allocation_bytes(2 * error.0.len()), Model::heap_bytes);
        model + allocation_bytes(self.text.capacity()) + imports_heap_bytes(&self.imports)
    }

    pub(crate) fn text(&self) -> String {
        self.text.clone()
    }

    pub(crate) fn normalized_text(&self) -> String {
        Value::parse(&self.text).map_or_else(|_| self.text.clone(), |document| canonical::sorted(document).to_string())
    }

    /// Always returns `None`, because a JSON Schema has no alternative output formats.
    pub(crate) fn formatted_text(&self, _format: &str) -> Option<String> {
        None
    }

    pub(crate) fn tags(&self) -> Result<Vec<TaggedEntity>, SchemaError> {
        let mut collector = TagCollector::default();
        tags::list(self.model()?, &mut collector)?;
        Ok(collector.into_list())
    }

    pub(crate) fn text_with_tags(&self, changes: &[TagChange]) -> Result<String, SchemaError> {
        tags::change(&self.text, changes)
    }

    pub(crate) fn differences(&self, writer: &Schema) -> Vec<Difference> {
        self.compare(writer, Policy::Strict)
    }

    pub(crate) fn lenient_differences(&self, writer: &Schema) -> Vec<Difference> {
        self.compare(writer, Policy::Lenient)
    }

    fn compare(&self, writer: &Schema, policy: Policy) -> Vec<Difference> {
        match (self.model(), writer.model()) {
            (Ok(reader), Ok(writer)) => compare::differences(reader, writer, policy),
            (Err(error), _) => vec![unreadable_schema_difference("%s", &error)],
            (_, Err(error)) => vec![unreadable_schema_difference("writer", &error)],
        }
    }

    pub(crate) fn decode(&self, payload: &[u8], budget: &Budget) -> Result<String, SchemaError> {
        let text = std::str::from_utf8(payload)
            .map_err(|_| SchemaError("the payload is not valid UTF-8, so it cannot be JSON".to_owned()))?;
        self.validated(text, budget)?;
        Ok(text.to_owned())
    }

    pub(crate) fn encode(&self, json: &str, budget: &Budget) -> Result<Vec<u8>, SchemaError> {
        Ok(self.validated(json, budget)?.to_string().into_bytes())
    }

    fn validated(&self, text: &str, budget: &Budget) -> Result<Value, SchemaError> {
        let model = self.model();
        let value =
            Value::parse_with_budget(text, budget).map_err(|error| SchemaError(format!("not valid JSON: {error}")))?;
        validate::validate(model?, &value)?;
        Ok(value)
    }

    fn model(&self) -> Result<&Model, SchemaError> {
        let model = self.model.get_or_init(|| {
            let input_bytes = input_bytes(&self.text, &self.imports);
            let budget = Budget::for_input(input_bytes);
            let document =
                Value::parse_with_budget(&self.text, &budget).map_err(|error| SchemaError(error.to_string()))?;
            build_model(document, &self.imports, budget, ModelBuilder::for_input(input_bytes))
        });
        model.as_ref().map_err(Clone::clone)
    }
}

fn build_model(
    document: Value,
    imports: &[Import],
    budget: Budget,
    mut builder: ModelBuilder,
) -> Result<Model, SchemaError> {
    match document {
        Value::Bool(allows) => {
            let root = builder.add(if allows { Rule::True } else { Rule::False }.into());
            root.map(|root| builder.finish(root)).ok_or_else(|| SchemaError(model::TOO_LARGE_MESSAGE.to_owned()))
        }
        Value::Object(_) => {
            let draft = document.get("$schema").and_then(Value::as_str).and_then(documents::draft_of);
            let documents = Documents::new(document, imports, budget)?;
            if let Some("2019-09" | "2020-12") = draft {
                draft2020::read(&documents.with_definitions_as_defs()?, builder)
            } else {
                draft7::read(&documents, builder)
            }
        }
        other => Err(location::Location::root("#").not_a_schema(&other)),
    }
}

fn unreadable_schema_difference(side: &str, error: &SchemaError) -> Difference {
    Difference {
        error_type: "SCHEMA_UNREADABLE",
        description: format!("The {side} schema cannot be compared: {error}"),
        additional_info: None,
        advice: Some("register a valid schema with compatibility NONE".to_owned()),
    }
}
