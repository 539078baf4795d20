//! Parses schema text like Java's `Schema.Parser`. Forward references and identical redefinitions are allowed.

use super::defaults::{Fit, Measure};
use super::names::{self, Name};
use super::types::{Enum, Field, Fixed, Named, Order, Primitive, Record, Reference, Shape, Type, TypeId, Types};
use super::{logical, numbers, same};
use crate::budget::clipped;
use crate::document::Value;
use crate::{Budget, Invalid, Strictness};
use std::collections::{HashMap, HashSet};

/// Java's maximum array length. Java rejects larger `fixed` types.
const FIXED_MAX_BYTES: usize = 2_147_483_639;

/// Names in a location description are truncated to this length, because a description is built for every field and
/// symbol.
const PLACE_NAME_MAX_BYTES: usize = 200;

/// The attributes that Avro defines for types. All others are custom properties.
const OF_TYPES: [&str; 10] =
    ["doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "type", "aliases"];
const OF_FIELDS: [&str; 6] = ["default", "doc", "name", "order", "type", "aliases"];

/// Parses texts in sequence. Each may use the types of the earlier ones.
pub(super) struct Parser {
    types: Types,
    /// Named types by full name. The first definition wins.
    known: HashMap<String, TypeId>,
    strictness: Strictness,
    /// The enclosing fields, for error messages.
    place: Vec<String>,
    /// Unions and field defaults that involve forward references, to be checked again after linking.
    unsettled_unions: Vec<TypeId>,
    unsettled_defaults: Vec<(TypeId, usize)>,
    measure: Measure,
    /// Pairs of definitions of the same name that are known to be equal.
    same: HashSet<(TypeId, TypeId)>,
    /// Covers the types and every use of a full name, because each use repeats the namespace, here and in the
    /// normalized text.
    budget: Budget,
}

impl Parser {
    pub(super) fn new(strictness: Strictness, budget: Budget) -> Parser {
        Parser {
            types: Types::default(),
            known: HashMap::new(),
            strictness,
            place: Vec::new(),
            unsettled_unions: Vec::new(),
            unsettled_defaults: Vec::new(),
            measure: Measure::default(),
            same: HashSet::new(),
            budget,
        }
    }

    pub(super) fn into_types(mut self) -> Types {
        self.types.shrink_to_fit();
        self.types
    }

    /// Parses a text and returns its root type.
    pub(super) fn read(&mut self, text: &str) -> Result<TypeId, Invalid> {
        let budget = Budget::new(self.budget.limit_bytes().min(Budget::for_input(text.len()).limit_bytes()));
        let document = Value::parse_with_comments(text, &budget)
            .map_err(|e| Invalid(format!("the schema is not valid JSON: {e}")))?;
        let start = self.types.len();
        let root = self.any(&document, None)?;
        self.link(start)?;
        // The first of two equal definitions wins, even if it is in an import.
        let first = self.types[root].named().and_then(|named| self.known.get(named.name.full()));
        Ok(first.copied().unwrap_or(root))
    }

    fn refusal(&self, why: impl std::fmt::Display) -> Invalid {
        match self.place.last() {
            Some(place) => Invalid(format!("{place}: {why}")),
            None => Invalid(why.to_string()),
        }
    }

    fn add(&mut self, shape: Shape, properties: Vec<(String, Value)>) -> Result<TypeId, Invalid> {
        let id = self.types.add(shape, properties);
        self.budget.spend(size_of::<Type>() + self.types[id].heap_bytes())?;
        Ok(id)
    }

    fn any(&mut self, text: &Value, namespace: Option<&str>) -> Result<TypeId, Invalid> {
        match text {
            Value::String(name) => self.find(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(_) => self.object(text, namespace),
            other => Err(self.refusal(format!("{other} is not a valid type: use a quoted name, an object or a union"))),
        }
    }

    fn find(&mut self, name: &str, namespace: Option<&str>) -> Result<TypeId, Invalid> {
        if let Some(primitive) = Primitive::named(name) {
            return self.add(Shape::Primitive(primitive), Vec::new());
        }
        let full_name = match namespace {
            Some(namespace) if !name.contains('.') => format!("{namespace}.{name}"),
            _ => name.to_owned(),
        };
        self.budget.spend(full_name.len())?;
        if let Some(&id) = self.known.get(&full_name).or_else(|| self.known.get(name)) {
            return Ok(id);
        }
        let place = self.place.last().cloned().unwrap_or_default();
        self.add(Shape::Reference(Box::new(Reference { full_name, place })), Vec::new())
    }

    fn union(&mut self, branches: &[Value], namespace: Option<&str>) -> Result<TypeId, Invalid> {
        let branches: Vec<TypeId> =
            branches.iter().map(|branch| self.any(branch, namespace)).collect::<Result<_, _>>()?;
        let is_unsettled = branches.iter().any(|&branch| matches!(self.types[branch].shape, Shape::Reference(_)));
        let id = self.add(Shape::Union(branches), Vec::new())?;
        self.check_union(id)?;
        if is_unsettled {
            self.unsettled_unions.push(id);
        }
        Ok(id)
    }

    fn check_union(&self, id: TypeId) -> Result<(), Invalid> {
        let Shape::Union(branches) = &self.types[id].shape else { return Ok(()) };
        let mut names = HashSet::with_capacity(branches.len());
        for &branch in branches {
            match &self.types[branch].shape {
                Shape::Union(_) => {
                    return Err(
                        self.refusal("a union cannot directly contain another union: list all types in one union")
                    );
                }
                Shape::Reference(_) => {}
                _ if names.insert(self.types[branch].full_name()) => {}
                _ => {
                    let name = self.types[branch].full_name();
                    return Err(self.refusal(format!("the union contains {name} twice: remove one")));
                }
            }
        }
        Ok(())
    }

    fn object(&mut self, text: &Value, namespace: Option<&str>) -> Result<TypeId, Invalid> {
        let Some(kind) = text.get("type").and_then(Value::as_str) else {
            return Err(self.refusal(match text.get("type") {
                None => format!("{} has no \"type\"", shown(text)),
                Some(_) => "\"type\" must be a quoted name here: remove the enclosing object".to_owned(),
            }));
        };
        let id = match kind {
            "record" | "error" => return self.record(text, namespace, kind == "error"),
            "enum" => return self.enumeration(text, namespace),
            "fixed" => return self.fixed(text, namespace),
            "array" => {
                let items = text.get("items").ok_or_else(|| self.refusal("the array has no \"items\""))?;
                let items = self.any(items, namespace)?;
                self.add(Shape::Array(items), properties(text, &OF_TYPES))?
            }
            "map" => {
                let values = text.get("values").ok_or_else(|| self.refusal("the map has no \"values\""))?;
                let values = self.any(values, namespace)?;
                self.add(Shape::Map(values), properties(text, &OF_TYPES))?
            }
            name => match Primitive::named(name) {
                Some(primitive) => self.add(Shape::Primitive(primitive), properties(text, &OF_TYPES))?,
                None => return self.find(name, namespace),
            },
        };
        logical::move_to_front(&mut self.types, id);
        Ok(id)
    }

    fn named(&self, text: &Value, around: Option<&str>) -> Result<Named, Invalid> {
        let of = |name| text.get(name).and_then(Value::as_str);
        let name = of("name").ok_or_else(|| self.refusal(format!("{} has no \"name\"", shown(text))))?;
        let name = Name::new(name, of("namespace").or(around));
        self.budget.spend(name.full().len())?;
        self.check_name(name.simple(), "name")?;
        if Primitive::named(name.full()).is_some() {
            let name = name.full();
            return Err(self.refusal(format!("{name} is a reserved Avro type name: rename the type")));
        }
        let (mut aliases, mut seen) = (Vec::new(), HashSet::new());
        for alias in self.aliases(text)? {
            let alias = Name::new(&alias, name.namespace());
            self.budget.spend(alias.full().len())?;
            self.check_name(alias.simple(), "alias")?;
            if seen.insert(alias.full().to_owned()) {
                aliases.push(alias);
            }
        }
        Ok(Named { name, doc: of("doc").map(str::to_owned), aliases })
    }

    fn aliases(&self, text: &Value) -> Result<Vec<String>, Invalid> {
        let Some(aliases) = text.get("aliases") else { return Ok(Vec::new()) };
        let wrong = || self.refusal("\"aliases\" must be an array of names, such as [\"Old\"]");
        let (mut names, mut seen) = (Vec::new(), HashSet::new());
        for alias in aliases.as_array().ok_or_else(wrong)? {
            let alias = alias.as_str().ok_or_else(wrong)?;
            if seen.insert(alias) {
                names.push(alias.to_owned());
            }
        }
        Ok(names)
    }

    fn check_name(&self, name: &str, what: &str) -> Result<(), Invalid> {
        if self.strictness == Strictness::Known || names::is_valid(name) {
            return Ok(());
        }
        let cure = "it must start with a letter or _ and contain only letters, digits and _";
        Err(self.refusal(format!("the {what} {name:?} is not valid: {cure}")))
    }

    /// Registers a fully parsed type under its name.
    fn define(&mut self, id: TypeId) -> Result<TypeId, Invalid> {
        let Some(named) = self.types[id].named() else { return Ok(id) };
        for part in named.name.namespace().into_iter().flat_map(|namespace| namespace.split('.')) {
            self.check_name(part, "namespace component")?;
        }
        let name = named.name.full();
        match self.known.get(name) {
            Some(&first) if !same::types(&self.types, (first, id), &mut self.same) => {
                Err(self.refusal(format!("{name} is defined twice: use its name the second time, or rename one")))
            }
            Some(_) => Ok(id),
            None => {
                self.known.insert(name.to_owned(), id);
                Ok(id)
            }
        }
    }

    fn record(&mut self, text: &Value, around: Option<&str>, is_error: bool) -> Result<TypeId, Invalid> {
        let (named, begin) = (self.named(text, around)?, self.types.len());
        let Some(texts) = text.get("fields").and_then(Value::as_array) else {
            return Err(self.refusal(format!("the record {} has no \"fields\" array", named.name.full())));
        };
        let (mut fields, mut names) = (Vec::with_capacity(texts.len()), HashSet::new());
        let mut unsettled = Vec::new();
        for text in texts {
            let Some(name) = text.get("name").and_then(Value::as_str) else {
                return Err(self.refusal(format!("a field of {} has no \"name\"", named.name.full())));
            };
            self.place.push(place_of_field(name, &named));
            if !names.insert(name) {
                return Err(self.refusal("duplicate field name: rename or remove one of the fields"));
            }
            let (field, is_unsettled) = self.field(name, text, named.name.namespace())?;
            if is_unsettled {
                unsettled.push(fields.len());
            }
            fields.push(field);
            self.place.pop();
        }
        let record = Record::new(named, is_error, fields, begin);
        let id = self.add(Shape::Record(Box::new(record)), properties(text, &OF_TYPES))?;
        self.unsettled_defaults.extend(unsettled.into_iter().map(|at| (id, at)));
        logical::move_to_front(&mut self.types, id);
        self.define(id)
    }

    /// Parses a field. Also returns whether its default must be checked again after linking.
    fn field(&mut self, name: &str, text: &Value, namespace: Option<&str>) -> Result<(Field, bool), Invalid> {
        self.check_name(name, "name")?;
        let of = text.get("type").ok_or_else(|| self.refusal("it has no \"type\""))?;
        let of = self.any(of, namespace)?;
        let order = match text.get("order") {
            None => Order::Ascending,
            Some(order) => order.as_str().and_then(Order::named).ok_or_else(|| {
                self.refusal(format!(
                    "{order} is not a valid \"order\": use \"ascending\", \"descending\" or \"ignore\""
                ))
            })?,
        };
        let default = text.get("default").map(|default| self.default(default, of)).transpose()?;
        let is_unsettled = match &default {
            Some(default) if self.strictness == Strictness::New => self.check_default(default, of, None)?,
            _ => false,
        };
        let doc = text.get("doc").and_then(Value::as_str).map(str::to_owned);
        let (aliases, properties) = (self.aliases(text)?, properties(text, &OF_FIELDS));
        Ok((Field { name: name.to_owned(), of, doc, default, order, aliases, properties }, is_unsettled))
    }

    fn default(&self, default: &Value, of: TypeId) -> Result<Value, Invalid> {
        match (default, &self.types[of].shape) {
            (Value::String(text), Shape::Primitive(Primitive::Float | Primitive::Double)) => {
                let number = numbers::parse_text(text)
                    .ok_or_else(|| self.refusal(format!("the default {default} is not a number: remove the quotes")))?;
                Ok(Value::Number(numbers::double(number)))
            }
            _ => Ok(numbers::as_java(default)),
        }
    }

    /// Returns whether the default must be checked again after linking. In that second check, `within` is the field's
    /// record.
    fn check_default(&mut self, default: &Value, of: TypeId, within: Option<TypeId>) -> Result<bool, Invalid> {
        match self.measure.fit(&self.types, of, default, within) {
            Fit::Yes { is_settled } => Ok(!is_settled),
            Fit::No => {
                let (default, kind) = (shown(default), self.types[of].kind());
                Err(self.refusal(format!(
                    "the default {default} does not match the type {kind}: change the default or the type"
                )))
            }
            Fit::TooLarge => Err(self.refusal("the default values are too large to validate: make them smaller")),
        }
    }

    fn enumeration(&mut self, text: &Value, around: Option<&str>) -> Result<TypeId, Invalid> {
        let named = self.named(text, around)?;
        let name = clipped(named.name.full(), PLACE_NAME_MAX_BYTES);
        let Some(texts) = text.get("symbols").and_then(Value::as_array) else {
            return Err(self.refusal(format!("the enum {name} has no \"symbols\" array")));
        };
        let (mut symbols, mut seen) = (Vec::with_capacity(texts.len()), HashSet::new());
        for text in texts {
            let Some(symbol) = text.as_str() else {
                return Err(
                    self.refusal(format!("the symbol {text} of the enum {name} is not a string: put it in quotes"))
                );
            };
            self.check_name(symbol, &format!("symbol of the enum {name}"))?;
            if !seen.insert(symbol) {
                return Err(self.refusal(format!("the enum {name} has the symbol {symbol:?} twice: remove one")));
            }
            symbols.push(symbol.to_owned());
        }
        let default = text.get("default").and_then(Value::as_str).map(str::to_owned);
        if let Some(default) = default.as_deref().filter(|default| !seen.contains(default)) {
            let cure = "add it to the symbols, or use an existing symbol";
            return Err(
                self.refusal(format!("the default {default:?} of the enum {name} is not one of its symbols: {cure}"))
            );
        }
        let reserved: Vec<&str> = OF_TYPES.into_iter().chain(["default"]).collect();
        let shape = Shape::Enum(Box::new(Enum { named, symbols, default }));
        let id = self.add(shape, properties(text, &reserved))?;
        self.define(id)
    }

    fn fixed(&mut self, text: &Value, around: Option<&str>) -> Result<TypeId, Invalid> {
        let named = self.named(text, around)?;
        let size = match text.get("size") {
            Some(Value::Number(digits)) => digits.parse().ok().filter(|size| *size <= FIXED_MAX_BYTES),
            _ => None,
        };
        let size = size.ok_or_else(|| {
            self.refusal(format!("the fixed type {} requires an integer \"size\" in bytes", named.name.full()))
        })?;
        let id = self.add(Shape::Fixed(Box::new(Fixed { named, size })), properties(text, &OF_TYPES))?;
        self.define(id)
    }

    /// Resolves forward references.
    fn link(&mut self, start: TypeId) -> Result<(), Invalid> {
        let mut targets = HashMap::new();
        for id in start..self.types.len() {
            if let Shape::Reference(reference) = &self.types[id].shape {
                let Some(&target) = self.known.get(&reference.full_name) else {
                    self.place = Some(reference.place.clone()).filter(|place| !place.is_empty()).into_iter().collect();
                    let cure = "define it, or add a reference to the subject that defines it";
                    return Err(self.refusal(format!("the type {} is not defined: {cure}", reference.full_name)));
                };
                targets.insert(id, target);
            }
        }
        if targets.is_empty() {
            return Ok(());
        }
        let link = |id: &mut TypeId| *id = targets.get(id).copied().unwrap_or(*id);
        for id in start..self.types.len() {
            match &mut self.types[id].shape {
                Shape::Array(of) | Shape::Map(of) => link(of),
                Shape::Union(branches) => branches.iter_mut().for_each(link),
                Shape::Record(record) => record.fields.iter_mut().for_each(|field| link(&mut field.of)),
                _ => {}
            }
        }
        for id in std::mem::take(&mut self.unsettled_unions) {
            self.check_union(id)?;
        }
        self.settle_defaults()
    }

    fn settle_defaults(&mut self) -> Result<(), Invalid> {
        for (id, at) in std::mem::take(&mut self.unsettled_defaults) {
            let Shape::Record(record) = &self.types[id].shape else { continue };
            let field = &record.fields[at];
            let Some(default) = field.default.clone() else { continue };
            let place = place_of_field(&field.name, &record.named);
            let of = field.of;
            self.place.push(place);
            self.check_default(&default, of, Some(id))?;
            self.place.pop();
        }
        Ok(())
    }
}

fn place_of_field(name: &str, record: &Named) -> String {
    format!("field {:?} of {}", clipped(name, PLACE_NAME_MAX_BYTES), clipped(record.name.full(), PLACE_NAME_MAX_BYTES))
}

fn properties(text: &Value, reserved: &[&str]) -> Vec<(String, Value)> {
    let others = text.members().iter().filter(|(name, _)| !reserved.contains(&name.as_str()));
    let mut others: Vec<_> = others.map(|(name, value)| (name.clone(), numbers::as_java(value))).collect();
    others.shrink_to_fit();
    others
}

/// Truncates a value for an error message.
fn shown(value: &Value) -> String {
    const SHOWN_MAX_BYTES: usize = 100;
    clipped(value, SHOWN_MAX_BYTES)
}
