//! JSON Schema as Confluent Schema Registry interprets it: drafts 4, 6, 7 (the default), 2019-09 and 2020-12.
//!
//! The canonical text is the document without whitespace. The model is built lazily, when more than the text is
//! needed.

mod canonical;
mod compare;
mod documents;
mod early;
mod fingerprint;
mod late;
mod matcher;
mod model;
mod number;
mod order;
mod pattern;
mod place;
mod tags;
mod uri;
mod validate;
mod weight;

use std::sync::OnceLock;

use crate::document::Value;
use crate::tags::{Change, Found, Tagged};
use crate::{Budget, Difference, Import, Invalid, Strictness, allocation_bytes, imports_heap_bytes, input_bytes};
use compare::Policy;
use documents::Documents;
use model::{Model, Nodes, Rule};

/// A parsed JSON Schema.
#[derive(Clone, Debug)]
pub struct Schema {
    text: String,
    imports: Vec<Import>,
    model: OnceLock<Result<Model, Invalid>>,
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[Import], strictness: Strictness) -> Result<Schema, Invalid> {
        let document = Value::parse_within(text, &Budget::for_input(text.len()))
            .map_err(|error| Invalid(format!("not valid JSON: {error}")))?;
        let document = canonical::canonical(document)
            .map_err(|digits| Invalid(format!("the exponent of {digits} is outside the range that Java supports")))?;
        let schema = Schema { text: document.to_string(), imports: imports.to_vec(), model: OnceLock::new() };
        drop(document);
        if strictness == Strictness::New {
            schema.model()?;
        }
        Ok(schema)
    }

    /// Builds the model, because its size cannot be predicted from the text.
    pub(crate) fn heap_bytes(&self) -> usize {
        // The error is a copy, and the original may have twice the capacity.
        let model = self.model().map_or_else(|why| allocation_bytes(2 * why.0.len()), Model::heap_bytes);
        model + allocation_bytes(self.text.capacity()) + imports_heap_bytes(&self.imports)
    }

    pub(crate) fn text(&self) -> String {
        self.text.clone()
    }

    pub(crate) fn normalized_text(&self) -> String {
        Value::parse(&self.text).map_or_else(|_| self.text.clone(), |document| canonical::sorted(document).to_string())
    }

    /// JSON Schema has no alternative formats.
    pub(crate) fn formatted_text(&self, _format: &str) -> Option<String> {
        None
    }

    pub(crate) fn tags(&self) -> Result<Vec<Tagged>, Invalid> {
        let mut found = Found::default();
        tags::list(self.model()?, &mut found)?;
        Ok(found.into_list())
    }

    pub(crate) fn text_with_tags(&self, changes: &[Change]) -> Result<String, Invalid> {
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
            (Err(why), _) => vec![unreadable("%s", &why)],
            (_, Err(why)) => vec![unreadable("writer", &why)],
        }
    }

    pub(crate) fn decode(&self, payload: &[u8], budget: &Budget) -> Result<String, Invalid> {
        let text = std::str::from_utf8(payload)
            .map_err(|_| Invalid("the payload is not valid UTF-8, so it cannot be JSON".to_owned()))?;
        self.validated(text, budget)?;
        Ok(text.to_owned())
    }

    pub(crate) fn encode(&self, json: &str, budget: &Budget) -> Result<Vec<u8>, Invalid> {
        Ok(self.validated(json, budget)?.to_string().into_bytes())
    }

    fn validated(&self, text: &str, budget: &Budget) -> Result<Value, Invalid> {
        let model = self.model();
        let value = Value::parse_within(text, budget).map_err(|error| Invalid(format!("not valid JSON: {error}")))?;
        validate::validate(model?, &value)?;
        Ok(value)
    }

    fn model(&self) -> Result<&Model, Invalid> {
        let model = self.model.get_or_init(|| {
            let input_bytes = input_bytes(&self.text, &self.imports);
            let budget = Budget::for_input(input_bytes);
            let document = Value::parse_within(&self.text, &budget).map_err(|error| Invalid(error.to_string()))?;
            read(document, &self.imports, budget, Nodes::for_input(input_bytes))
        });
        model.as_ref().map_err(Clone::clone)
    }
}

fn read(document: Value, imports: &[Import], budget: Budget, mut nodes: Nodes) -> Result<Model, Invalid> {
    match document {
        Value::Bool(allows) => {
            let root = nodes.add(if allows { Rule::True } else { Rule::False }.into());
            root.map(|root| nodes.finish(root)).ok_or_else(|| Invalid(model::TOO_MANY.to_owned()))
        }
        Value::Object(_) => {
            let draft = document.get("$schema").and_then(Value::as_str).and_then(documents::draft_of);
            let documents = Documents::new(document, imports, budget)?;
            if let Some("2019-09" | "2020-12") = draft {
                late::read(&documents.with_definitions_in_both_places()?, nodes)
            } else {
                early::read(&documents, nodes)
            }
        }
        other => Err(place::Place::top("#").no_schema(&other)),
    }
}

fn unreadable(whose: &str, why: &Invalid) -> Difference {
    Difference {
        error_type: "SCHEMA_UNREADABLE",
        description: format!("The {whose} schema cannot be compared: {why}"),
        additional_info: None,
        advice: Some("register a valid schema with compatibility NONE".to_owned()),
    }
}
