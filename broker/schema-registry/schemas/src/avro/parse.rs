//! Parses schema text like Java's `Schema.Parser`. Forward references and identical redefinitions are allowed.

use super::defaults::{DefaultValidator, DefaultValidity};
use super::names::{self, Name};
use super::types::{
    Enum, Field, Fixed, NamedAttributes, Order, Primitive, Record, Reference, Type, TypeId, TypeKind, Types,
};
use super::{equality, logical, numbers};
use crate::json_parser::Value;
use crate::memory_budget::truncate_display;
use crate::{Budget, SchemaError, Strictness};
use std::collections::{HashMap, HashSet};

/// Java's maximum array length. Java rejects larger `fixed` types.
const FIXED_MAX_BYTES: usize = 2_147_483_639;

/// The length to which names are truncated in error locations. The limit keeps parsing cheap, because a location is
/// built for every field and enum symbol even if there is no error.
const LOCATION_NAME_MAX_BYTES: usize = 200;

/// The attributes that Avro defines for types. All others are custom properties.
const TYPE_ATTRIBUTES: [&str; 10] =
    ["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const FIELD_ATTRIBUTES: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];

/// Parses several Avro schema texts in sequence. Each text may use the named types that the earlier ones define.
pub(super) struct Parser {
    types: Types,
    /// Named types by full name. The first definition wins.
    named_types: HashMap<String, TypeId>,
    strictness: Strictness,
    /// The path of fields that leads to the part being parsed, for error messages.
    location: Vec<String>,
    /// Unions and field defaults that involve forward references. They are checked again once those references are
    /// resolved.
    deferred_unions: Vec<TypeId>,
    deferred_defaults: Vec<(TypeId, usize)>,
    default_validator: DefaultValidator,
    /// Pairs of definitions of the same name that are known to be equal.
    equal_pairs: HashSet<(TypeId, TypeId)>,
    /// The memory budget. It covers the types and every use of a full name, because each use repeats the namespace,
    /// both in the parser and in the normalized text.
    budget: Budget,
}

impl Parser {
    pub(super) fn new(strictness: Strictness, budget: Budget) -> Parser {
        Parser {
            types: Types::default(),
            named_types: HashMap::new(),
            strictness,
            location: Vec::new(),
            deferred_unions: Vec::new(),
            deferred_defaults: Vec::new(),
            default_validator: DefaultValidator::default(),
            equal_pairs: HashSet::new(),
            budget,
        }
    }

    pub(super) fn into_types(mut self) -> Types {
        self.types.shrink_to_fit();
        self.types
    }

    /// Parses a text and returns its root type.
    pub(super) fn read(&mut self, text: &str) -> Result<TypeId, SchemaError> {
        let budget = Budget::new(self.budget.limit_bytes().min(Budget::for_input(text.len()).limit_bytes()));
        let document = Value::parse_with_comments(text, &budget)
            .map_err(|e| SchemaError(format!("the schema is not valid JSON: {e}")))?;
        let start = self.types.len();
        let root = self.parse_type(&document, None)?;
        self.link(start)?;
        // The first of two equal definitions wins, even if it is in an import.
        let first = self.types[root].named().and_then(|named| self.named_types.get(named.name.full()));
        Ok(first.copied().unwrap_or(root))
    }

    fn error(&self, reason: impl std::fmt::Display) -> SchemaError {
        match self.location.last() {
            Some(location) => SchemaError(format!("{location}: {reason}")),
            None => SchemaError(reason.to_string()),
        }
    }

    fn add(&mut self, shape: TypeKind, properties: Vec<(String, Value)>) -> Result<TypeId, SchemaError> {
        let id = self.types.add(shape, properties);
        self.budget.spend(size_of::<Type>() + self.types[id].heap_bytes())?;
        Ok(id)
    }

    fn parse_type(&mut self, json: &Value, namespace: Option<&str>) -> Result<TypeId, SchemaError> {
        match json {
            Value::String(name) => self.resolve_name(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(_) => self.object(json, namespace),
            other => Err(self.error(format!("{other} is not a valid type: use a quoted name, an object or a union"))),
        }
    }

    fn resolve_name(&mut self, name: &str, namespace: Option<&str>) -> Result<TypeId, SchemaError> {
        if let Some(primitive) = Primitive::from_name(name) {
            return self.add(TypeKind::Primitive(primitive), Vec::new());
        }
        let full_name = match namespace {
            Some(namespace) if !name.contains('.') => format!("{namespace}.{name}"),
            _ => name.to_owned(),
        };
        self.budget.spend(full_name.len())?;
        if let Some(&id) = self.named_types.get(&full_name).or_else(|| self.named_types.get(name)) {
            return Ok(id);
        }
        let location = self.location.last().cloned().unwrap_or_default();
        self.add(TypeKind::Reference(Box::new(Reference { full_name, location })), Vec::new())
    }

    fn union(&mut self, branches: &[Value], namespace: Option<&str>) -> Result<TypeId, SchemaError> {
        let branches: Vec<TypeId> =
            branches.iter().map(|branch| self.parse_type(branch, namespace)).collect::<Result<_, _>>()?;
        let is_deferred = branches.iter().any(|&branch| matches!(self.types[branch].kind, TypeKind::Reference(_)));
        let id = self.add(TypeKind::Union(branches), Vec::new())?;
        self.check_union(id)?;
        if is_deferred {
            self.deferred_unions.push(id);
        }
        Ok(id)
    }

    fn check_union(&self, id: TypeId) -> Result<(), SchemaError> {
        let TypeKind::Union(branches) = &self.types[id].kind else { return Ok(()) };
        let mut names = HashSet::with_capacity(branches.len());
        for &branch in branches {
            match &self.types[branch].kind {
                TypeKind::Union(_) => {
                    return Err(
                        self.error("a union cannot directly contain another union: list all types in one union")
                    );
                }
                TypeKind::Reference(_) => {}
                _ if names.insert(self.types[branch].full_name()) => {}
                _ => {
                    let name = self.types[branch].full_name();
                    return Err(self.error(format!("the union contains {name} twice: remove one")));
                }
            }
        }
        Ok(())
    }

    fn object(&mut self, json: &Value, namespace: Option<&str>) -> Result<TypeId, SchemaError> {
        let Some(kind) = json.get("type").and_then(Value::as_str) else {
            return Err(self.error(match json.get("type") {
                None => format!("{} has no \"type\"", truncated(json)),
                Some(_) => "\"type\" must be a quoted name here: remove the enclosing object".to_owned(),
            }));
        };
        let id = match kind {
            "record" | "error" => return self.record(json, namespace, kind == "error"),
            "enum" => return self.enumeration(json, namespace),
            "fixed" => return self.fixed(json, namespace),
            "array" => {
                let items = json.get("items").ok_or_else(|| self.error("the array has no \"items\""))?;
                let items = self.parse_type(items, namespace)?;
                self.add(TypeKind::Array(items), properties(json, &TYPE_ATTRIBUTES))?
            }
            "map" => {
                let values = json.get("values").ok_or_else(|| self.error("the map has no \"values\""))?;
                let values = self.parse_type(values, namespace)?;
                self.add(TypeKind::Map(values), properties(json, &TYPE_ATTRIBUTES))?
            }
            name => match Primitive::from_name(name) {
                Some(primitive) => self.add(TypeKind::Primitive(primitive), properties(json, &TYPE_ATTRIBUTES))?,
                None => return self.resolve_name(name, namespace),
            },
        };
        logical::move_to_front(&mut self.types, id);
        Ok(id)
    }

    fn named(&self, json: &Value, enclosing_namespace: Option<&str>) -> Result<NamedAttributes, SchemaError> {
        let attribute = |name| json.get(name).and_then(Value::as_str);
        let name = attribute("name").ok_or_else(|| self.error(format!("{} has no \"name\"", truncated(json))))?;
        let name = Name::new(name, attribute("namespace").or(enclosing_namespace));
        self.budget.spend(name.full().len())?;
        self.check_name(name.simple(), "name")?;
        if Primitive::from_name(name.full()).is_some() {
            let name = name.full();
            return Err(self.error(format!("{name} is a reserved Avro type name: rename the type")));
        }
        let (mut aliases, mut seen) = (Vec::new(), HashSet::new());
        for alias in self.aliases(json)? {
            let alias = Name::new(&alias, name.namespace());
            self.budget.spend(alias.full().len())?;
            self.check_name(alias.simple(), "alias")?;
            if seen.insert(alias.full().to_owned()) {
                aliases.push(alias);
            }
        }
        Ok(NamedAttributes { name, doc: attribute("doc").map(str::to_owned), aliases })
    }

    fn aliases(&self, json: &Value) -> Result<Vec<String>, SchemaError> {
        let Some(aliases) = json.get("aliases") else { return Ok(Vec::new()) };
        let invalid = || self.error("\"aliases\" must be an array of names, such as [\"Old\"]");
        let (mut names, mut seen) = (Vec::new(), HashSet::new());
        for alias in aliases.as_array().ok_or_else(invalid)? {
            let alias = alias.as_str().ok_or_else(invalid)?;
            if seen.insert(alias) {
                names.push(alias.to_owned());
            }
        }
        Ok(names)
    }

    fn check_name(&self, name: &str, kind: &str) -> Result<(), SchemaError> {
        if self.strictness == Strictness::Stored || names::is_valid(name) {
            return Ok(());
        }
        let remedy = "it must start with a letter or _ and contain only letters, digits and _";
        Err(self.error(format!("the {kind} {name:?} is not valid: {remedy}")))
    }

    /// Registers a fully parsed type under its name.
    fn define(&mut self, id: TypeId) -> Result<TypeId, SchemaError> {
        let Some(named) = self.types[id].named() else { return Ok(id) };
        for part in named.name.namespace().into_iter().flat_map(|namespace| namespace.split('.')) {
            self.check_name(part, "namespace component")?;
        }
        let name = named.name.full();
        match self.named_types.get(name) {
            Some(&first) if !equality::types_equal(&self.types, (first, id), &mut self.equal_pairs) => {
                Err(self.error(format!("{name} is defined twice: use its name the second time, or rename one")))
            }
            Some(_) => Ok(id),
            None => {
                self.named_types.insert(name.to_owned(), id);
                Ok(id)
            }
        }
    }

    fn record(
        &mut self,
        json: &Value,
        enclosing_namespace: Option<&str>,
        is_error: bool,
    ) -> Result<TypeId, SchemaError> {
        let (named, first_nested) = (self.named(json, enclosing_namespace)?, self.types.len());
        let Some(field_values) = json.get("fields").and_then(Value::as_array) else {
            return Err(self.error(format!("the record {} has no \"fields\" array", named.name.full())));
        };
        let (mut fields, mut names) = (Vec::with_capacity(field_values.len()), HashSet::new());
        let mut deferred = Vec::new();
        for json in field_values {
            let Some(name) = json.get("name").and_then(Value::as_str) else {
                return Err(self.error(format!("a field of {} has no \"name\"", named.name.full())));
            };
            self.location.push(field_location(name, &named));
            if !names.insert(name) {
                return Err(self.error("duplicate field name: rename or remove one of the fields"));
            }
            let (field, is_deferred) = self.field(name, json, named.name.namespace())?;
            if is_deferred {
                deferred.push(fields.len());
            }
            fields.push(field);
            self.location.pop();
        }
        let record = Record::new(named, is_error, fields, first_nested);
        let id = self.add(TypeKind::Record(Box::new(record)), properties(json, &TYPE_ATTRIBUTES))?;
        self.deferred_defaults.extend(deferred.into_iter().map(|at| (id, at)));
        logical::move_to_front(&mut self.types, id);
        self.define(id)
    }

    /// Parses a field. Also returns whether its default must be checked again once forward references are resolved.
    fn field(&mut self, name: &str, json: &Value, namespace: Option<&str>) -> Result<(Field, bool), SchemaError> {
        self.check_name(name, "name")?;
        let type_id = json.get("type").ok_or_else(|| self.error("it has no \"type\""))?;
        let type_id = self.parse_type(type_id, namespace)?;
        let order = match json.get("order") {
            None => Order::Ascending,
            Some(order) => order.as_str().and_then(Order::from_name).ok_or_else(|| {
                self.error(format!("{order} is not a valid \"order\": use \"ascending\", \"descending\" or \"ignore\""))
            })?,
        };
        let default = json.get("default").map(|default| self.default(default, type_id)).transpose()?;
        let is_deferred = match &default {
            Some(default) if self.strictness == Strictness::New => self.check_default(default, type_id, None)?,
            _ => false,
        };
        let doc = json.get("doc").and_then(Value::as_str).map(str::to_owned);
        let (aliases, properties) = (self.aliases(json)?, properties(json, &FIELD_ATTRIBUTES));
        Ok((Field { name: name.to_owned(), type_id, doc, default, order, aliases, properties }, is_deferred))
    }

    fn default(&self, default: &Value, type_id: TypeId) -> Result<Value, SchemaError> {
        match (default, &self.types[type_id].kind) {
            (Value::String(text), TypeKind::Primitive(Primitive::Float | Primitive::Double)) => {
                let number = numbers::parse_text(text)
                    .ok_or_else(|| self.error(format!("the default {default} is not a number: remove the quotes")))?;
                Ok(Value::Number(numbers::double(number)))
            }
            _ => Ok(numbers::as_java(default)),
        }
    }

    /// Validates a field's default. Returns whether it must be checked again after forward references are resolved. In
    /// that second check, `enclosing_record` is the field's record.
    fn check_default(
        &mut self,
        default: &Value,
        type_id: TypeId,
        enclosing_record: Option<TypeId>,
    ) -> Result<bool, SchemaError> {
        match self.default_validator.validate(&self.types, type_id, default, enclosing_record) {
            DefaultValidity::Valid { is_final } => Ok(!is_final),
            DefaultValidity::Invalid => {
                let (default, kind) = (truncated(default), self.types[type_id].keyword());
                Err(self.error(format!(
                    "the default {default} does not match the type {kind}: change the default or the type"
                )))
            }
            DefaultValidity::TooLarge => {
                Err(self.error("the default values are too large to validate: make them smaller"))
            }
        }
    }

    fn enumeration(&mut self, json: &Value, enclosing_namespace: Option<&str>) -> Result<TypeId, SchemaError> {
        let named = self.named(json, enclosing_namespace)?;
        let name = truncate_display(named.name.full(), LOCATION_NAME_MAX_BYTES);
        let Some(symbol_values) = json.get("symbols").and_then(Value::as_array) else {
            return Err(self.error(format!("the enum {name} has no \"symbols\" array")));
        };
        let (mut symbols, mut seen) = (Vec::with_capacity(symbol_values.len()), HashSet::new());
        for json in symbol_values {
            let Some(symbol) = json.as_str() else {
                return Err(
                    self.error(format!("the symbol {json} of the enum {name} is not a string: put it in quotes"))
                );
            };
            self.check_name(symbol, &format!("symbol of the enum {name}"))?;
            if !seen.insert(symbol) {
                return Err(self.error(format!("the enum {name} has the symbol {symbol:?} twice: remove one")));
            }
            symbols.push(symbol.to_owned());
        }
        let default = json.get("default").and_then(Value::as_str).map(str::to_owned);
        if let Some(default) = default.as_deref().filter(|default| !seen.contains(default)) {
            let remedy = "add it to the symbols, or use an existing symbol";
            return Err(
                self.error(format!("the default {default:?} of the enum {name} is not one of its symbols: {remedy}"))
            );
        }
        let reserved: Vec<&str> = TYPE_ATTRIBUTES.into_iter().chain(["default"]).collect();
        let shape = TypeKind::Enum(Box::new(Enum { named, symbols, default }));
        let id = self.add(shape, properties(json, &reserved))?;
        self.define(id)
    }

    fn fixed(&mut self, json: &Value, enclosing_namespace: Option<&str>) -> Result<TypeId, SchemaError> {
        let named = self.named(json, enclosing_namespace)?;
        let size = match json.get("size") {
            Some(Value::Number(digits)) => digits.parse().ok().filter(|size| *size <= FIXED_MAX_BYTES),
            _ => None,
        };
        let size = size.ok_or_else(|| {
            self.error(format!("the fixed type {} requires an integer \"size\" in bytes", named.name.full()))
        })?;
        let id = self.add(TypeKind::Fixed(Box::new(Fixed { named, size })), properties(json, &TYPE_ATTRIBUTES))?;
        self.define(id)
    }

    /// Resolves forward references.
    fn link(&mut self, start: TypeId) -> Result<(), SchemaError> {
        let mut targets = HashMap::new();
        for id in start..self.types.len() {
            if let TypeKind::Reference(reference) = &self.types[id].kind {
                let Some(&target) = self.named_types.get(&reference.full_name) else {
                    self.location =
                        Some(reference.location.clone()).filter(|location| !location.is_empty()).into_iter().collect();
                    let remedy = "define it, or add a reference to the subject that defines it";
                    return Err(self.error(format!("the type {} is not defined: {remedy}", reference.full_name)));
                };
                targets.insert(id, target);
            }
        }
        if targets.is_empty() {
            return Ok(());
        }
        let link = |id: &mut TypeId| *id = targets.get(id).copied().unwrap_or(*id);
        for id in start..self.types.len() {
            match &mut self.types[id].kind {
                TypeKind::Array(type_id) | TypeKind::Map(type_id) => link(type_id),
                TypeKind::Union(branches) => branches.iter_mut().for_each(link),
                TypeKind::Record(record) => record.fields.iter_mut().for_each(|field| link(&mut field.type_id)),
                _ => {}
            }
        }
        for id in std::mem::take(&mut self.deferred_unions) {
            self.check_union(id)?;
        }
        self.check_deferred_defaults()
    }

    fn check_deferred_defaults(&mut self) -> Result<(), SchemaError> {
        for (id, at) in std::mem::take(&mut self.deferred_defaults) {
            let TypeKind::Record(record) = &self.types[id].kind else { continue };
            let field = &record.fields[at];
            let Some(default) = field.default.clone() else { continue };
            let location = field_location(&field.name, &record.named);
            let type_id = field.type_id;
            self.location.push(location);
            self.check_default(&default, type_id, Some(id))?;
            self.location.pop();
        }
        Ok(())
    }
}

fn field_location(name: &str, record: &NamedAttributes) -> String {
    format!(
        "field {:?} of {}",
        truncate_display(name, LOCATION_NAME_MAX_BYTES),
        truncate_display(record.name.full(), LOCATION_NAME_MAX_BYTES)
    )
}

fn properties(json: &Value, reserved: &[&str]) -> Vec<(String, Value)> {
    let others = json.members().iter().filter(|(name, _)| !reserved.contains(&name.as_str()));
    let mut others: Vec<_> = others.map(|(name, value)| (name.clone(), numbers::as_java(value))).collect();
    others.shrink_to_fit();
    others
}

/// Truncates a value for an error message.
fn truncated(value: &Value) -> String {
    const SHOWN_MAX_BYTES: usize = 100;
    truncate_display(value, SHOWN_MAX_BYTES)
}
