//! Data contract rules that clients run on records, such as encryption, validation and migration. The registry only
//! validates and stores them.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use md5::{Digest as _, Md5};
use schemas::allocation_bytes;
use schemas::json_parser::{Quoted, Value};

use crate::error::Error;
use crate::heap_size::{map_bytes, optional_bytes, set_bytes};
use crate::json::{Fields, ObjectBuilder, text};
use crate::metadata::json_object;

const NAME_MAX_CHARS: usize = 256;
const KINDS: [&str; 2] = ["TRANSFORM", "CONDITION"];
const MIGRATION_MODES: [&str; 3] = ["UPGRADE", "DOWNGRADE", "UPDOWN"];
const RECORD_MODES: [&str; 3] = ["WRITE", "READ", "WRITEREAD"];
const ENVIRONMENTS: [&str; 5] = ["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    name: Option<String>,
    doc: Option<String>,
    kind: &'static str,
    mode: &'static str,
    rule_type: Option<String>,
    tags: BTreeSet<String>,
    params: BTreeMap<String, String>,
    expr: Option<String>,
    on_success: Option<String>,
    on_failure: Option<String>,
    is_disabled: bool,
}

/// The rules of a schema, grouped by phase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuleSet {
    migration: Vec<Rule>,
    domain: Vec<Rule>,
    encoding: Vec<Rule>,
    enable_at: Option<&'static str>,
}

/// Reads a field whose value must be one of `allowed`.
fn enum_field(fields: Fields<'_>, name: &str, allowed: &[&'static str]) -> Result<Option<&'static str>, Error> {
    let Some(text) = fields.text(name)? else { return Ok(None) };
    let known = allowed.iter().find(|value| **value == text).copied();
    known.map(Some).ok_or_else(|| Error::bad_request(&format!("{name} must be one of {}", allowed.join(", "))))
}

impl Rule {
    fn read(value: &Value) -> Result<Rule, Error> {
        let fields = Fields::from_value(value, "a rule")?;
        let mut params = BTreeMap::new();
        for (name, value) in fields.object("params")?.map_or(&[][..], Fields::members) {
            params.insert(name.clone(), text(value, name)?);
        }
        let modes = [MIGRATION_MODES, RECORD_MODES].concat();
        Ok(Rule {
            name: fields.text("name")?,
            doc: fields.text("doc")?,
            kind: enum_field(fields, "kind", &KINDS)?.unwrap_or("TRANSFORM"),
            mode: enum_field(fields, "mode", &modes)?.unwrap_or("WRITEREAD"),
            rule_type: fields.text("type")?,
            tags: fields.list("tags")?.iter().map(|tag| text(tag, "a tag")).try_collect_set()?,
            params,
            expr: fields.text("expr")?,
            on_success: fields.text("onSuccess")?,
            on_failure: fields.text("onFailure")?,
            is_disabled: fields.flag("disabled")?.unwrap_or(false),
        })
    }

    fn check(&self) -> Result<(), String> {
        let name = self.name.as_deref().ok_or("Missing rule name")?;
        let first = name.chars().next().ok_or("Empty rule name")?;
        if name.chars().count() > NAME_MAX_CHARS {
            return Err("Rule name too long".to_owned());
        }
        if !first.is_alphabetic() && first != '_' {
            return Err(format!("Illegal initial character in rule name: {name}"));
        }
        if !name.chars().all(|letter| letter.is_alphanumeric() || matches!(letter, '_' | '-')) {
            return Err(format!("Illegal character in rule name: {name}"));
        }
        if self.rule_type.is_none() {
            return Err("Missing rule type".to_owned());
        }
        let has_two_actions =
            [&self.on_success, &self.on_failure].into_iter().flatten().any(|action| action.contains(','));
        if has_two_actions && !matches!(self.mode, "WRITEREAD" | "UPDOWN") {
            return Err("Multiple actions only valid with WRITEREAD and UPDOWN".to_owned());
        }
        Ok(())
    }

    fn hash(&self, hash: &mut Md5) {
        let texts =
            [self.name.as_deref(), self.doc.as_deref(), Some(self.kind), Some(self.mode), self.rule_type.as_deref()];
        texts.into_iter().flatten().for_each(|text| hash.update(text));
        self.tags.iter().for_each(|tag| hash.update(tag));
        for (name, value) in &self.params {
            hash.update(name);
            hash.update(value);
        }
        [&self.expr, &self.on_success, &self.on_failure].into_iter().flatten().for_each(|text| hash.update(text));
        if self.is_disabled {
            hash.update([1]);
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut object = ObjectBuilder::new();
        object.optional_text("name", self.name.as_deref()).optional_text("doc", self.doc.as_deref());
        object.text("kind", self.kind).text("mode", self.mode).optional_text("type", self.rule_type.as_deref());
        object.list("tags", self.tags.iter().map(|tag| Quoted(tag)));
        if !self.params.is_empty() {
            object.value(
                "params",
                json_object(self.params.iter().map(|(name, value)| (name, Quoted(value).to_string()))),
            );
        }
        object.optional_text("expr", self.expr.as_deref()).optional_text("onSuccess", self.on_success.as_deref());
        f.write_str(
            &object.optional_text("onFailure", self.on_failure.as_deref()).value("disabled", self.is_disabled).finish(),
        )
    }
}

impl RuleSet {
    pub(crate) fn read(fields: Fields<'_>) -> Result<RuleSet, Error> {
        let rules = |name| fields.list(name)?.iter().map(Rule::read).collect::<Result<Vec<_>, _>>();
        Ok(RuleSet {
            migration: rules("migrationRules")?,
            domain: rules("domainRules")?,
            encoding: rules("encodingRules")?,
            enable_at: enum_field(fields, "enableAt", &ENVIRONMENTS)?,
        })
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let rule_bytes = |rule: &Rule| {
            let texts = [&rule.name, &rule.doc, &rule.rule_type, &rule.expr, &rule.on_success, &rule.on_failure];
            optional_bytes(texts) + set_bytes(&rule.tags) + map_bytes(&rule.params)
        };
        let phase_bytes = |rules: &Vec<Rule>| {
            allocation_bytes(rules.capacity() * size_of::<Rule>()) + rules.iter().map(rule_bytes).sum::<usize>()
        };
        [&self.migration, &self.domain, &self.encoding].into_iter().map(phase_bytes).sum()
    }

    /// Whether the set has no rules. Callers treat such a set as absent.
    pub(crate) fn is_empty(&self) -> bool {
        *self == RuleSet::default()
    }

    /// Validates the rules' names, types, actions and modes.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let phases = [
            (&self.migration, &MIGRATION_MODES, "Migration rules can only be UPGRADE, DOWNGRADE, UPDOWN"),
            (&self.domain, &RECORD_MODES, "Domain rules can only be WRITE, READ, WRITEREAD"),
            (&self.encoding, &RECORD_MODES, "Encoding rules can only be WRITE, READ, WRITEREAD"),
        ];
        let mut names = BTreeSet::new();
        for (rules, modes, message) in phases {
            for rule in rules {
                if !names.insert(&rule.name) {
                    let name = rule.name.as_deref().unwrap_or("null");
                    return Err(Error::invalid_rules(&format!("Found rule with duplicate name '{name}'")));
                }
                rule.check().map_err(|reason| Error::invalid_rules(&reason))?;
                if !modes.contains(&rule.mode) {
                    return Err(Error::invalid_rules(message));
                }
            }
        }
        Ok(())
    }

    /// Merges two rule sets. A newer rule replaces an older one with the same name.
    pub(crate) fn merged(older: Option<RuleSet>, newer: Option<RuleSet>) -> Option<RuleSet> {
        let (older, newer) = match (older, newer) {
            (Some(older), Some(newer)) => (older, newer),
            (older, newer) => return newer.or(older),
        };
        let merge = |older: Vec<Rule>, newer: Vec<Rule>| {
            let names: BTreeSet<Option<String>> = newer.iter().map(|rule| rule.name.clone()).collect_set();
            older.into_iter().filter(|rule| !names.contains(&rule.name)).chain(newer).collect()
        };
        Some(RuleSet {
            migration: merge(older.migration, newer.migration),
            domain: merge(older.domain, newer.domain),
            encoding: merge(older.encoding, newer.encoding),
            enable_at: newer.enable_at.or(older.enable_at),
        })
    }

    /// Removes the rules with these names.
    pub(crate) fn without(mut self, names: &BTreeSet<String>) -> RuleSet {
        for rules in [&mut self.migration, &mut self.domain, &mut self.encoding] {
            rules.retain(|rule| rule.name.as_ref().is_none_or(|name| !names.contains(name)));
        }
        self
    }

    pub(crate) fn has_type(&self, rule_type: &str) -> bool {
        let mut rules = self.migration.iter().chain(&self.domain).chain(&self.encoding);
        rules.any(|rule| rule.rule_type.as_deref() == Some(rule_type))
    }

    pub(crate) fn hash(&self, hash: &mut Md5) {
        self.migration.iter().chain(&self.domain).chain(&self.encoding).for_each(|rule| rule.hash(hash));
        if let Some(environment) = self.enable_at {
            hash.update(environment);
        }
    }
}

impl fmt::Display for RuleSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut object = ObjectBuilder::new();
        object.list("migrationRules", &self.migration).list("domainRules", &self.domain);
        f.write_str(&object.list("encodingRules", &self.encoding).optional_text("enableAt", self.enable_at).finish())
    }
}
