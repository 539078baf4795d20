//! Parses the keywords of a schema object. The keywords of each type form their own rule, and several rules are
//! combined in an implicit `allOf`.

use super::{Draft, Parser, Scope};
use crate::SchemaError;
use crate::json::location::Location;
use crate::json::model::{
    Annotations, ArrayRule, Combined, Criterion, IfRule, NameMap, Node, NodeId, NumberRule, ObjectRule, Rule,
    StringRule, UnprocessedKeyword,
};
use crate::json::pattern::Pattern;
use crate::json_parser::Value;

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
/// The values of `format` that Confluent's library knows, with the draft that introduced each. The library drops all
/// others.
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

/// The `type` that accompanies a schema's numeric keywords.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NumberType {
    /// No numeric `type` is given. The keywords still constrain numbers, but values of other types are accepted.
    Unspecified,
    Number,
    Integer,
}

/// A schema object being parsed.
struct ObjectParser<'a, 'r> {
    parser: &'r mut Parser<'a>,
    members: &'a [(String, Value)],
    scope: &'r Scope,
    location: &'r Location<'r>,
    /// The keywords that `take` has already returned.
    consumed: Vec<&'static str>,
}

pub(super) fn read<'a>(
    parser: &mut Parser<'a>,
    members: &'a [(String, Value)],
    scope: &Scope,
    location: &Location<'_>,
) -> Result<Node, SchemaError> {
    let mut object = ObjectParser { parser, members, scope, location, consumed: Vec::new() };
    let mut node = match object.take("$ref") {
        Some(reference) => {
            let location = location.child("$ref");
            object.parser.reference(location.text(reference)?, scope, &location)?
        }
        None => object.rules()?,
    };
    let is_reference = matches!(node.rule, Rule::Reference(_));
    let mut annotations = object.annotations()?;
    if is_reference {
        // Drop the default of a `$ref`, as Confluent's library does: it builds the reference before it reads the
        // default.
        annotations.default = None;
    }
    node.annotations = annotations.has_any().then(|| Box::new(annotations));
    Ok(node)
}

impl<'a> ObjectParser<'a, '_> {
    fn get(&self, keyword: &str) -> Option<&'a Value> {
        self.members.iter().find(|(name, _)| name == keyword).map(|(_, value)| value)
    }

    fn take(&mut self, keyword: &'static str) -> Option<&'a Value> {
        let value = self.get(keyword)?;
        self.consumed.push(keyword);
        Some(value)
    }

    /// Whether any of these keywords is present and not yet consumed.
    fn has_unconsumed(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| !self.consumed.contains(keyword) && self.get(keyword).is_some())
    }

    /// Converts a keyword's value with `read`, a typed accessor of [`Location`] such as `text`. Returns `None` if the
    /// keyword is absent.
    fn read<T>(
        &self,
        keyword: &str,
        read: impl FnOnce(&Location<'_>, &'a Value) -> Result<T, SchemaError>,
    ) -> Result<Option<T>, SchemaError> {
        self.get(keyword).map(|value| read(&self.location.child(keyword), value)).transpose()
    }

    fn child(&mut self, keyword: &str, value: &'a Value) -> Result<NodeId, SchemaError> {
        self.parser.child(value, self.scope, &self.location.child(keyword))
    }

    fn optional_child(&mut self, keyword: &str) -> Result<Option<NodeId>, SchemaError> {
        self.get(keyword).map(|value| self.child(keyword, value)).transpose()
    }

    fn children(&mut self, keyword: &str, values: &'a [Value]) -> Result<Vec<NodeId>, SchemaError> {
        let location = self.location.child(keyword);
        let child =
            |(at, value): (usize, &'a Value)| self.parser.child(value, self.scope, &location.child(&at.to_string()));
        values.iter().enumerate().map(child).collect()
    }

    fn named_children(&mut self, keyword: &str) -> Result<Vec<(&'a str, NodeId)>, SchemaError> {
        let location = self.location.child(keyword);
        let Some(value) = self.get(keyword) else { return Ok(Vec::new()) };
        let id_keyword = self.scope.draft.id_keyword();
        let scope = self.scope.enter(value, self.parser.documents)?;
        let members = location.object(value)?.iter();
        let members = members.filter(|(name, value)| name != id_keyword || matches!(value, Value::Object(_)));
        members
            .map(|(name, value)| Ok((name.as_str(), self.parser.child(value, &scope, &location.child(name))?)))
            .collect()
    }

    fn rules(&mut self) -> Result<Node, SchemaError> {
        let mut rules = Vec::new();
        if let Some(values) = self.take("enum") {
            rules.push(Rule::Enum(self.location.child("enum").list(values)?.to_vec()));
        }
        for criterion in [Criterion::All, Criterion::Any, Criterion::One] {
            if let Some(schemas) = self.take(criterion.keyword()) {
                let schemas = self.location.child(criterion.keyword()).list(schemas)?;
                let schemas = self.children(criterion.keyword(), schemas)?;
                rules.push(Rule::Combined(Combined { criterion, schemas, is_implicit: false }));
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
                schemas.push(self.parser.add(rule.into(), self.location)?);
            }
            rules.push(Rule::Combined(Combined { criterion: Criterion::All, schemas, is_implicit: true }));
        }
        Ok(rules.pop().unwrap_or(Rule::Empty).into())
    }

    /// Adds rules for the keywords of types that the schema's `type` does not list, such as `minLength` without
    /// `"type": "string"`.
    fn rules_without_type(&mut self, rules: &mut Vec<Rule>) -> Result<(), SchemaError> {
        let is_at_least_six = self.scope.draft > Draft::Four;
        if self.has_unconsumed(ARRAY_KEYWORDS) || is_at_least_six && self.has_unconsumed(&["contains"]) {
            rules.push(self.array(false)?);
        }
        if self.has_unconsumed(OBJECT_KEYWORDS) || is_at_least_six && self.has_unconsumed(&["propertyNames"]) {
            rules.push(self.object(false)?);
        }
        if self.has_unconsumed(NUMBER_KEYWORDS) {
            rules.push(self.number(NumberType::Unspecified)?);
        }
        if self.has_unconsumed(STRING_KEYWORDS) {
            rules.push(self.string(false)?);
        }
        if self.scope.draft == Draft::Seven && self.has_unconsumed(&["if", "then", "else"]) {
            self.consumed.extend(["if", "then", "else"]);
            rules.push(Rule::If(Box::new(IfRule {
                condition: self.optional_child("if")?,
                then: self.optional_child("then")?,
                otherwise: self.optional_child("else")?,
            })));
        }
        Ok(())
    }

    fn types(&mut self, types: &Value) -> Result<Rule, SchemaError> {
        let location = self.location.child("type");
        if let Value::String(name) = types {
            return self.rule_for_type(name);
        }
        let mut schemas = Vec::new();
        for name in location.list(types)? {
            let rule = self.rule_for_type(location.text(name)?)?;
            schemas.push(self.parser.add(rule.into(), &location)?);
        }
        Ok(Rule::Combined(Combined { criterion: Criterion::Any, schemas, is_implicit: false }))
    }

    fn rule_for_type(&mut self, name: &str) -> Result<Rule, SchemaError> {
        match name {
            "string" => self.string(true),
            "integer" => self.number(NumberType::Integer),
            "number" => self.number(NumberType::Number),
            "boolean" => Ok(Rule::Boolean),
            "null" => Ok(Rule::Null),
            "array" => self.array(true),
            "object" => self.object(true),
            _ => Err(self.location.child("type").unknown_type(name)),
        }
    }

    fn string(&mut self, requires_type: bool) -> Result<Rule, SchemaError> {
        self.consumed.extend(STRING_KEYWORDS);
        let format = self.read("format", |location, value| location.text(value))?;
        let draft = self.scope.draft;
        let is_known = |format: &&str| FORMATS.iter().any(|(name, since)| name == format && *since <= draft);
        Ok(Rule::String(Box::new(StringRule {
            requires_type,
            min_length: self.read("minLength", |location, value| location.integer(value))?,
            max_length: self.read("maxLength", |location, value| location.integer(value))?,
            pattern: self.read("pattern", |location, value| location.pattern(value))?,
            format: format.filter(is_known).map(str::to_owned),
        })))
    }

    fn number(&mut self, declared: NumberType) -> Result<Rule, SchemaError> {
        self.consumed.extend(NUMBER_KEYWORDS);
        let number = |location: &Location<'_>, value: &Value| location.number(value).map(str::to_owned);
        let mut rule = NumberRule {
            requires_type: declared != NumberType::Unspecified,
            is_integer: declared == NumberType::Integer,
            minimum: self.read("minimum", number)?,
            maximum: self.read("maximum", number)?,
            multiple_of: self.read("multipleOf", |location, value| location.divisor(value).map(str::to_owned))?,
            ..NumberRule::default()
        };
        if self.scope.draft == Draft::Four {
            rule.is_minimum_exclusive = self
                .read("exclusiveMinimum", |location, value| location.draft4_exclusive_flag(value))?
                .unwrap_or(false);
            rule.is_maximum_exclusive = self
                .read("exclusiveMaximum", |location, value| location.draft4_exclusive_flag(value))?
                .unwrap_or(false);
        } else {
            let bound = |location: &Location<'_>, value: &Value| location.exclusive_bound(value).map(str::to_owned);
            rule.exclusive_minimum = self.read("exclusiveMinimum", bound)?;
            rule.exclusive_maximum = self.read("exclusiveMaximum", bound)?;
        }
        Ok(Rule::Number(Box::new(rule)))
    }

    fn array(&mut self, requires_type: bool) -> Result<Rule, SchemaError> {
        self.consumed.extend(ARRAY_KEYWORDS);
        let mut rule = ArrayRule {
            requires_type,
            min_items: self.read("minItems", |location, value| location.integer(value))?,
            max_items: self.read("maxItems", |location, value| location.integer(value))?,
            has_unique_items: self.read("uniqueItems", |location, value| location.boolean(value))?.unwrap_or(false),
            ..ArrayRule::default()
        };
        match self.get("additionalItems") {
            Some(Value::Bool(allows)) => rule.allows_additional = *allows,
            Some(schema) => rule.additional = Some(self.child("additionalItems", schema)?),
            None => {}
        }
        match self.get("items") {
            Some(Value::Array(items)) if !items.is_empty() => rule.prefix_items = Some(self.children("items", items)?),
            Some(Value::Array(_)) | None => {}
            Some(schema @ Value::Bool(_)) if self.scope.draft == Draft::Four => {
                return Err(self.location.child("items").boolean_schema_in_draft4(schema));
            }
            Some(schema) => {
                rule.items = Some(self.child("items", schema)?);
                rule.allows_additional = true;
            }
        }
        if self.scope.draft > Draft::Four {
            self.consumed.push("contains");
            rule.contains = self.optional_child("contains")?;
        }
        Ok(Rule::Array(Box::new(rule)))
    }

    fn object(&mut self, requires_type: bool) -> Result<Rule, SchemaError> {
        self.consumed.extend(OBJECT_KEYWORDS);
        let mut rule = ObjectRule {
            requires_type,
            min_properties: self.read("minProperties", |location, value| location.integer(value))?,
            max_properties: self.read("maxProperties", |location, value| location.integer(value))?,
            required: self.read("required", |location, value| location.required(value))?.unwrap_or_default(),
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
            let location = self.location.child("patternProperties");
            rule.patterns
                .push((Pattern::parse(pattern).map_err(|reason| location.child(pattern).error(reason))?, schema));
        }
        self.dependencies(&mut rule)?;
        if self.scope.draft > Draft::Four {
            self.consumed.push("propertyNames");
            rule.property_names = self.optional_child("propertyNames")?;
        }
        Ok(Rule::Object(Box::new(rule)))
    }

    fn dependencies(&mut self, rule: &mut ObjectRule) -> Result<(), SchemaError> {
        let Some(dependencies) = self.get("dependencies") else { return Ok(()) };
        let location = self.location.child("dependencies");
        let scope = self.scope.enter(dependencies, self.parser.documents)?;
        let (mut names, mut schemas) = (Vec::new(), Vec::new());
        for (name, value) in location.object(dependencies)? {
            let location = location.child(name);
            match value {
                Value::Array(_) => {
                    let needed = location.texts(value)?;
                    if !needed.is_empty() {
                        names.push((name.clone(), needed));
                    }
                }
                Value::Bool(_) if scope.draft == Draft::Four => return Err(location.boolean_schema_in_draft4(value)),
                schema => schemas.push((name.clone(), self.parser.child(schema, &scope, &location)?)),
            }
        }
        rule.dependencies = NameMap::from_iter(names);
        rule.schema_dependencies = NameMap::from_iter(schemas);
        Ok(())
    }

    fn annotations(&mut self) -> Result<Annotations, SchemaError> {
        let id_keyword = self.scope.draft.id_keyword();
        self.consumed.extend([id_keyword, "title", "description", "default"]);
        let text = |location: &Location<'_>, value: &Value| location.text(value).map(str::to_owned);
        let mut annotations = Annotations {
            id: self.read(id_keyword, text)?,
            title: self.read("title", text)?,
            description: self.read("description", text)?,
            default: self.get("default").cloned(),
            ..Annotations::default()
        };
        if self.scope.draft == Draft::Seven {
            self.consumed.extend(["readOnly", "writeOnly"]);
            annotations.read_only = self.read("readOnly", |location, value| location.boolean(value))?;
            annotations.write_only = self.read("writeOnly", |location, value| location.boolean(value))?;
        }
        let unconsumed = self.members.iter().filter(|(name, _)| !self.consumed.contains(&name.as_str()));
        annotations.unprocessed =
            unconsumed.map(|(name, value)| (name.clone(), UnprocessedKeyword::from_value(value))).collect();
        annotations.unprocessed.shrink_to_fit();
        Ok(annotations)
    }
}
