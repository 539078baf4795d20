//! Parses the keywords of a schema object. The keywords of each type form their own rule, and several rules are
//! combined in an implicit `allOf`.

use super::{Draft, Reader, Scope};
use crate::Invalid;
use crate::document::Value;
use crate::json::model::{
    ArrayRule, Combined, Criterion, IfRule, Kept, Named, Node, NodeId, Notes, NumberRule, ObjectRule, Rule, StringRule,
};
use crate::json::pattern::Pattern;
use crate::json::place::Place;

const ARRAY_KEYWORDS: &[&str] = &["items", "additionalItems", "minItems", "maxItems", "uniqueItems"];
const OBJECT_KEYWORDS: &[&str] = &[
    "properties",
    "required",
    "minProperties",
    "maxProperties",
    "dependencies",
    "patternProperties",
    "additionalProperties",
];
const NUMBER_KEYWORDS: &[&str] = &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"];
const STRING_KEYWORDS: &[&str] = &["minLength", "maxLength", "pattern", "format"];
/// The formats that Confluent's library knows, with the draft that introduced each. It drops all others.
const FORMATS: [(&str, Draft); 13] = [
    ("date-time", Draft::Four),
    ("uri", Draft::Four),
    ("email", Draft::Four),
    ("ipv4", Draft::Four),
    ("ipv6", Draft::Four),
    ("hostname", Draft::Four),
    ("json-pointer", Draft::Six),
    ("uri-reference", Draft::Six),
    ("uri-template", Draft::Six),
    ("date", Draft::Seven),
    ("time", Draft::Seven),
    ("regex", Draft::Seven),
    ("relative-json-pointer", Draft::Seven),
];

/// A schema object being parsed.
struct Object<'a, 'r> {
    reader: &'r mut Reader<'a>,
    members: &'a [(String, Value)],
    scope: &'r Scope,
    place: &'r Place<'r>,
    /// The keywords consumed so far.
    taken: Vec<&'static str>,
}

pub(super) fn read<'a>(
    reader: &mut Reader<'a>,
    members: &'a [(String, Value)],
    scope: &Scope,
    place: &Place<'_>,
) -> Result<Node, Invalid> {
    let mut object = Object { reader, members, scope, place, taken: Vec::new() };
    let mut node = match object.take("$ref") {
        Some(reference) => {
            let place = place.below("$ref");
            object.reader.reference(place.text(reference)?, scope, &place)?
        }
        None => object.rules()?,
    };
    let is_reference = matches!(node.rule, Rule::Reference(_));
    let mut notes = object.notes()?;
    if is_reference {
        // Confluent's library builds the reference before it reads the default, so the default is lost.
        notes.default = None;
    }
    node.notes = notes.is_worth_keeping().then(|| Box::new(notes));
    Ok(node)
}

impl<'a> Object<'a, '_> {
    fn get(&self, keyword: &str) -> Option<&'a Value> {
        self.members.iter().find(|(name, _)| name == keyword).map(|(_, value)| value)
    }

    fn take(&mut self, keyword: &'static str) -> Option<&'a Value> {
        let value = self.get(keyword)?;
        self.taken.push(keyword);
        Some(value)
    }

    /// Whether any of these keywords is present and not yet consumed.
    fn has_left(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| !self.taken.contains(keyword) && self.get(keyword).is_some())
    }

    /// Reads a keyword's value with one of the [`Place`] accessors.
    fn read<T>(
        &self,
        keyword: &str,
        read: impl FnOnce(&Place<'_>, &'a Value) -> Result<T, Invalid>,
    ) -> Result<Option<T>, Invalid> {
        self.get(keyword).map(|value| read(&self.place.below(keyword), value)).transpose()
    }

    fn child(&mut self, keyword: &str, value: &'a Value) -> Result<NodeId, Invalid> {
        self.reader.child(value, self.scope, &self.place.below(keyword))
    }

    fn optional_child(&mut self, keyword: &str) -> Result<Option<NodeId>, Invalid> {
        self.get(keyword).map(|value| self.child(keyword, value)).transpose()
    }

    fn children(&mut self, keyword: &str, values: &'a [Value]) -> Result<Vec<NodeId>, Invalid> {
        let place = self.place.below(keyword);
        let child =
            |(at, value): (usize, &'a Value)| self.reader.child(value, self.scope, &place.below(&at.to_string()));
        values.iter().enumerate().map(child).collect()
    }

    fn named_children(&mut self, keyword: &str) -> Result<Vec<(&'a str, NodeId)>, Invalid> {
        let place = self.place.below(keyword);
        let Some(value) = self.get(keyword) else { return Ok(Vec::new()) };
        let id_keyword = self.scope.draft.id_keyword();
        let scope = self.scope.inside(value, self.reader.documents)?;
        let members = place.object(value)?.iter();
        let members = members.filter(|(name, value)| name != id_keyword || matches!(value, Value::Object(_)));
        members
            .map(|(name, value)| Ok((name.as_str(), self.reader.child(value, &scope, &place.below(name))?)))
            .collect()
    }

    fn rules(&mut self) -> Result<Node, Invalid> {
        let mut rules = Vec::new();
        if let Some(values) = self.take("enum") {
            rules.push(Rule::Enum(self.place.below("enum").list(values)?.to_vec()));
        }
        for criterion in [Criterion::All, Criterion::Any, Criterion::One] {
            if let Some(schemas) = self.take(criterion.keyword()) {
                let schemas = self.place.below(criterion.keyword()).list(schemas)?;
                let schemas = self.children(criterion.keyword(), schemas)?;
                rules.push(Rule::Combined(Combined { criterion, schemas, is_implied: false }));
            }
        }
        if let Some(schema) = self.take("not") {
            rules.push(Rule::Not(self.child("not", schema)?));
        }
        if self.scope.draft > Draft::Four
            && let Some(value) = self.take("const")
        {
            rules.push(Rule::Const(Box::new(value.clone())));
        }
        if let Some(types) = self.take("type") {
            rules.push(self.types(types)?);
        }
        self.rules_without_type(&mut rules)?;
        if rules.len() > 1 {
            let mut schemas = Vec::with_capacity(rules.len());
            for rule in rules.drain(..) {
                schemas.push(self.reader.add(rule.into(), self.place)?);
            }
            rules.push(Rule::Combined(Combined { criterion: Criterion::All, schemas, is_implied: true }));
        }
        Ok(rules.pop().unwrap_or(Rule::Empty).into())
    }

    /// Adds rules for type-specific keywords whose type is not listed in `type`.
    fn rules_without_type(&mut self, rules: &mut Vec<Rule>) -> Result<(), Invalid> {
        let is_at_least_six = self.scope.draft > Draft::Four;
        if self.has_left(ARRAY_KEYWORDS) || is_at_least_six && self.has_left(&["contains"]) {
            rules.push(self.array(false)?);
        }
        if self.has_left(OBJECT_KEYWORDS) || is_at_least_six && self.has_left(&["propertyNames"]) {
            rules.push(self.object(false)?);
        }
        if self.has_left(NUMBER_KEYWORDS) {
            rules.push(self.number(false, false)?);
        }
        if self.has_left(STRING_KEYWORDS) {
            rules.push(self.string(false)?);
        }
        if self.scope.draft == Draft::Seven && self.has_left(&["if", "then", "else"]) {
            self.taken.extend(["if", "then", "else"]);
            rules.push(Rule::If(Box::new(IfRule {
                condition: self.optional_child("if")?,
                then: self.optional_child("then")?,
                otherwise: self.optional_child("else")?,
            })));
        }
        Ok(())
    }

    fn types(&mut self, types: &Value) -> Result<Rule, Invalid> {
        let place = self.place.below("type");
        if let Value::String(name) = types {
            return self.of_type(name);
        }
        let mut schemas = Vec::new();
        for name in place.list(types)? {
            let rule = self.of_type(place.text(name)?)?;
            schemas.push(self.reader.add(rule.into(), &place)?);
        }
        Ok(Rule::Combined(Combined { criterion: Criterion::Any, schemas, is_implied: false }))
    }

    fn of_type(&mut self, name: &str) -> Result<Rule, Invalid> {
        match name {
            "string" => self.string(true),
            "integer" => self.number(true, true),
            "number" => self.number(true, false),
            "boolean" => Ok(Rule::Boolean),
            "null" => Ok(Rule::Null),
            "array" => self.array(true),
            "object" => self.object(true),
            _ => Err(self.place.below("type").unknown_type(name)),
        }
    }

    fn string(&mut self, is_required: bool) -> Result<Rule, Invalid> {
        self.taken.extend(STRING_KEYWORDS);
        let format = self.read("format", |place, value| place.text(value))?;
        let draft = self.scope.draft;
        let is_known = |format: &&str| FORMATS.iter().any(|(name, since)| name == format && *since <= draft);
        Ok(Rule::String(Box::new(StringRule {
            is_required,
            min_length: self.read("minLength", |place, value| place.whole(value))?,
            max_length: self.read("maxLength", |place, value| place.whole(value))?,
            pattern: self.read("pattern", |place, value| place.pattern(value))?,
            format: format.filter(is_known).map(str::to_owned),
        })))
    }

    fn number(&mut self, is_required: bool, is_integer: bool) -> Result<Rule, Invalid> {
        self.taken.extend(NUMBER_KEYWORDS);
        let number = |place: &Place<'_>, value: &Value| place.number(value).map(str::to_owned);
        let mut rule = NumberRule {
            is_required,
            is_integer,
            minimum: self.read("minimum", number)?,
            maximum: self.read("maximum", number)?,
            multiple_of: self.read("multipleOf", |place, value| place.divisor(value).map(str::to_owned))?,
            ..NumberRule::default()
        };
        if self.scope.draft == Draft::Four {
            rule.is_above_minimum =
                self.read("exclusiveMinimum", |place, value| place.old_exclusion(value))?.unwrap_or(false);
            rule.is_below_maximum =
                self.read("exclusiveMaximum", |place, value| place.old_exclusion(value))?.unwrap_or(false);
        } else {
            let bound = |place: &Place<'_>, value: &Value| place.exclusion(value).map(str::to_owned);
            rule.exclusive_minimum = self.read("exclusiveMinimum", bound)?;
            rule.exclusive_maximum = self.read("exclusiveMaximum", bound)?;
        }
        Ok(Rule::Number(Box::new(rule)))
    }

    fn array(&mut self, is_required: bool) -> Result<Rule, Invalid> {
        self.taken.extend(ARRAY_KEYWORDS);
        let mut rule = ArrayRule {
            is_required,
            min_items: self.read("minItems", |place, value| place.whole(value))?,
            max_items: self.read("maxItems", |place, value| place.whole(value))?,
            has_unique_items: self.read("uniqueItems", |place, value| place.boolean(value))?.unwrap_or(false),
            ..ArrayRule::default()
        };
        match self.get("additionalItems") {
            Some(Value::Bool(allows)) => rule.allows_additional = *allows,
            Some(schema) => rule.additional = Some(self.child("additionalItems", schema)?),
            None => {}
        }
        match self.get("items") {
            Some(Value::Array(items)) if !items.is_empty() => rule.first = Some(self.children("items", items)?),
            Some(Value::Array(_)) | None => {}
            Some(schema @ Value::Bool(_)) if self.scope.draft == Draft::Four => {
                return Err(self.place.below("items").no_old_schema(schema));
            }
            Some(schema) => {
                rule.all = Some(self.child("items", schema)?);
                rule.allows_additional = true;
            }
        }
        if self.scope.draft > Draft::Four {
            self.taken.push("contains");
            rule.contains = self.optional_child("contains")?;
        }
        Ok(Rule::Array(Box::new(rule)))
    }

    fn object(&mut self, is_required: bool) -> Result<Rule, Invalid> {
        self.taken.extend(OBJECT_KEYWORDS);
        let mut rule = ObjectRule {
            is_required,
            min_properties: self.read("minProperties", |place, value| place.whole(value))?,
            max_properties: self.read("maxProperties", |place, value| place.whole(value))?,
            required: self.read("required", |place, value| place.required(value))?.unwrap_or_default(),
            ..ObjectRule::default()
        };
        let properties = self.named_children("properties")?;
        rule.properties = properties.into_iter().map(|(name, id)| (name.to_owned(), id)).collect();
        match self.get("additionalProperties") {
            Some(Value::Bool(allows)) => rule.allows_additional = *allows,
            Some(schema) => rule.additional = Some(self.child("additionalProperties", schema)?),
            None => {}
        }
        for (pattern, schema) in self.named_children("patternProperties")? {
            let place = self.place.below("patternProperties");
            rule.patterns.push((Pattern::parse(pattern).map_err(|why| place.below(pattern).error(why))?, schema));
        }
        self.dependencies(&mut rule)?;
        if self.scope.draft > Draft::Four {
            self.taken.push("propertyNames");
            rule.names = self.optional_child("propertyNames")?;
        }
        Ok(Rule::Object(Box::new(rule)))
    }

    fn dependencies(&mut self, rule: &mut ObjectRule) -> Result<(), Invalid> {
        let Some(dependencies) = self.get("dependencies") else { return Ok(()) };
        let place = self.place.below("dependencies");
        let scope = self.scope.inside(dependencies, self.reader.documents)?;
        let (mut names, mut schemas) = (Vec::new(), Vec::new());
        for (name, value) in place.object(dependencies)? {
            let place = place.below(name);
            match value {
                Value::Array(_) => {
                    let needed = place.texts(value)?;
                    if !needed.is_empty() {
                        names.push((name.clone(), needed));
                    }
                }
                Value::Bool(_) if scope.draft == Draft::Four => return Err(place.no_old_schema(value)),
                schema => schemas.push((name.clone(), self.reader.child(schema, &scope, &place)?)),
            }
        }
        rule.dependencies = Named::from_iter(names);
        rule.schema_dependencies = Named::from_iter(schemas);
        Ok(())
    }

    fn notes(&mut self) -> Result<Notes, Invalid> {
        let id_keyword = self.scope.draft.id_keyword();
        self.taken.extend([id_keyword, "title", "description", "default"]);
        let text = |place: &Place<'_>, value: &Value| place.text(value).map(str::to_owned);
        let mut notes = Notes {
            id: self.read(id_keyword, text)?,
            title: self.read("title", text)?,
            description: self.read("description", text)?,
            default: self.get("default").cloned(),
            ..Notes::default()
        };
        if self.scope.draft == Draft::Seven {
            self.taken.extend(["readOnly", "writeOnly"]);
            notes.read_only = self.read("readOnly", |place, value| place.boolean(value))?;
            notes.write_only = self.read("writeOnly", |place, value| place.boolean(value))?;
        }
        let left = self.members.iter().filter(|(name, _)| !self.taken.contains(&name.as_str()));
        notes.kept = left.map(|(name, value)| (name.clone(), Kept::of(value))).collect();
        notes.kept.shrink_to_fit();
        Ok(notes)
    }
}
