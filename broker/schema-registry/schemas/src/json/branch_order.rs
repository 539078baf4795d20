//! The order in which Confluent numbers the branches of an `allOf`, `anyOf` or `oneOf`. The numbers appear in the paths
//! that select where a schema tag goes, such as `object.payment.oneof.1.object.iban`.

use ordered::OrderBy;
use std::collections::HashMap;
use std::rc::Rc;

use super::model::{Model, NodeId, Rule};
use crate::json_parser::Value;

/// The sort key of a schema. Schemas with equal keys keep their original order.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    kind: Kind,
    annotations: [Option<String>; 3],
    /// Sorted lists of strings, such as an object's property names or an enum's values. Each list is preceded by its
    /// length, so that shorter lists sort first.
    names: Vec<(usize, Vec<String>)>,
    schemas: (usize, Vec<Rc<SortKey>>),
}

#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Array,
    Boolean,
    Combined,
    Conditional,
    Const,
    #[default]
    Empty,
    Enum,
    False,
    Not,
    Null,
    Number,
    Object,
    Reference,
    String,
    True,
}

/// Memoized sort keys. A schema's key includes the keys of its subschemas.
#[derive(Default)]
pub(super) struct SortKeys(HashMap<NodeId, Rc<SortKey>>);

impl SortKeys {
    /// Returns the schemas in Confluent's order.
    pub(super) fn sorted(&mut self, model: &Model, schemas: &[NodeId]) -> Vec<NodeId> {
        let mut schemas = schemas.to_vec();
        schemas.order_by_cached_key(|schema| self.key(model, *schema));
        schemas
    }

    fn key(&mut self, model: &Model, id: NodeId) -> Rc<SortKey> {
        if let Some(key) = self.0.get(&id) {
            return Rc::clone(key);
        }
        let key = Rc::new(key(self, model, id));
        self.0.insert(id, Rc::clone(&key));
        key
    }
}

/// Returns the indexes of the models, sorted by their root schemas.
pub(super) fn sorted_indexes(models: &[Model]) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..models.len()).collect();
    indexes.order_by_cached_key(|index| SortKeys::default().key(&models[*index], models[*index].root));
    indexes
}

fn key(keys: &mut SortKeys, model: &Model, id: NodeId) -> SortKey {
    let mut key = |id: NodeId| keys.key(model, id);
    let (kind, names, schemas) = match &model.node(id).rule {
        Rule::True => (Kind::True, vec![], vec![]),
        Rule::Empty => (Kind::Empty, vec![], vec![]),
        Rule::False => (Kind::False, vec![], vec![]),
        Rule::Null => (Kind::Null, vec![], vec![]),
        Rule::Boolean => (Kind::Boolean, vec![], vec![]),
        Rule::String(_) => (Kind::String, vec![], vec![]),
        Rule::Number(_) => (Kind::Number, vec![], vec![]),
        Rule::Object(object) => {
            let properties = object.properties.iter().map(|(name, _)| name.to_owned());
            (Kind::Object, vec![sorted_with_len(properties), sorted_with_len(object.required.iter().cloned())], vec![])
        }
        Rule::Array(array) => (Kind::Array, vec![], array.items.iter().map(|all| key(*all)).collect()),
        Rule::Enum(values) => (Kind::Enum, vec![sorted_with_len(values.iter().map(display_value))], vec![]),
        Rule::Const(value) => (Kind::Const, vec![sorted_with_len(std::iter::once(display_value(value)))], vec![]),
        Rule::Not(schema) => (Kind::Not, vec![], vec![key(*schema)]),
        Rule::If(rule) => {
            let schemas = [rule.condition, rule.then, rule.otherwise];
            (Kind::Conditional, vec![], schemas.map(|id| id.map_or_else(Rc::default, &mut key)).into())
        }
        Rule::Combined(combined) => {
            let mut schemas: Vec<_> = combined.schemas.iter().map(|schema| key(*schema)).collect();
            schemas.order();
            let criterion = std::iter::once(combined.criterion.keyword().to_owned());
            (Kind::Combined, vec![sorted_with_len(criterion)], schemas)
        }
        // Do not follow references, which may be cyclic.
        Rule::Reference(_) | Rule::MetaSchema(_) => (Kind::Reference, vec![], vec![]),
    };
    let annotations = model.node(id).annotations.as_deref();
    let annotations = annotations.map(|annotations| {
        [annotations.title.clone(), annotations.description.clone(), annotations.default.as_ref().map(display_value)]
    });
    SortKey { kind, annotations: annotations.unwrap_or_default(), names, schemas: (schemas.len(), schemas) }
}

fn sorted_with_len(names: impl Iterator<Item = String>) -> (usize, Vec<String>) {
    let mut names: Vec<String> = names.collect();
    names.order();
    (names.len(), names)
}

fn display_value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
