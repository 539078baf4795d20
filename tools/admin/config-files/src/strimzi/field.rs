//! Reads the fields of a resource, and records which of them were used.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::Omission;
use crate::numbers::parse_integer;
use crate::yaml::{self, Node, Value};

/// What the conversion has done with the input so far.
#[derive(Default)]
pub(super) struct Report {
    /// The usage of each node, by its address.
    usage: RefCell<BTreeMap<*const Node, Usage>>,
    /// Whether it is not about security, the path and the reason. This order lists security settings first.
    omissions: RefCell<BTreeSet<(bool, String, String)>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Usage {
    Unused,
    /// The map or list was searched, so each of its entries has its own usage.
    Searched,
    /// The whole field was carried over or reported.
    Handled,
}

impl Report {
    pub(super) fn add(&self, is_security: bool, path: String, reason: &str) {
        self.omissions.borrow_mut().insert((!is_security, path, reason.to_owned()));
    }

    pub(super) fn omissions(&self) -> Vec<Omission> {
        let omissions = self.omissions.take().into_iter();
        omissions.map(|(is_other, path, reason)| Omission { is_security: !is_other, path, reason }).collect()
    }
}

/// A field of a resource.
#[derive(Clone)]
pub(super) struct Field<'a> {
    pub(super) node: &'a Node,
    /// The path within the resource; empty for the resource itself.
    pub(super) path: String,
    resource: &'a Node,
    file: &'a str,
    report: &'a Report,
}

impl<'a> Field<'a> {
    pub(super) fn resource(node: &'a Node, file: &'a str, report: &'a Report) -> Field<'a> {
        Field { node, path: String::new(), resource: node, file, report }
    }

    pub(super) fn usage(&self) -> Usage {
        self.report.usage.borrow().get(&(&raw const *self.node)).copied().unwrap_or(Usage::Unused)
    }

    fn mark(&self, usage: Usage) {
        let usage = usage.max(self.usage());
        self.report.usage.borrow_mut().insert(self.node, usage);
    }

    /// Returns the whole field, and marks it as handled.
    pub(super) fn take(&self) -> &'a Node {
        self.mark(Usage::Handled);
        self.node
    }

    fn child(&self, key: &str, node: &'a Node) -> Field<'a> {
        let path = if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) };
        Field { node, path, ..*self }
    }

    /// Returns the entries of a map, without those that are null.
    pub(super) fn entries(&self) -> Result<Vec<(&'a str, Field<'a>)>, String> {
        let Value::Map(entries) = &self.node.value else { return Err(self.error("expected a map")) };
        self.mark(Usage::Searched);
        let present = entries.iter().filter(|(_, node)| node.value != Value::Null);
        Ok(present.map(|(key, node)| (key.as_str(), self.child(key, node))).collect())
    }

    pub(super) fn items(&self) -> Result<Vec<Field<'a>>, String> {
        let Value::List(items) = &self.node.value else { return Err(self.error("expected a list")) };
        self.mark(Usage::Searched);
        let item = |(index, node)| Field { node, path: format!("{}[{index}]", self.path), ..*self };
        Ok(items.iter().enumerate().map(item).collect())
    }

    /// Returns the field at a dot-separated path below this one, unless it is absent or null.
    pub(super) fn get(&self, path: &str) -> Result<Option<Field<'a>>, String> {
        let mut field = self.clone();
        for key in path.split('.') {
            if !matches!(field.node.value, Value::Map(_)) {
                return Err(field.error("expected a map"));
            }
            field.mark(Usage::Searched);
            match yaml::get(field.node, key).filter(|node| node.value != Value::Null) {
                Some(node) => field = field.child(key, node),
                None => return Ok(None),
            }
        }
        Ok(Some(field))
    }

    pub(super) fn required(&self, key: &str) -> Result<Field<'a>, String> {
        self.get(key)?.ok_or_else(|| self.error(&format!("{key} is missing; check its spelling and indentation")))
    }

    /// Returns the items of the list at `path`, or none if it is absent.
    pub(super) fn items_at(&self, path: &str) -> Result<Vec<Field<'a>>, String> {
        self.get(path)?.map_or(Ok(Vec::new()), |list| list.items())
    }

    pub(super) fn text(&self) -> Result<&'a str, String> {
        yaml::text_of(self.take()).ok_or_else(|| self.error("expected a single value; check the indentation"))
    }

    pub(super) fn text_at(&self, path: &str) -> Result<Option<&'a str>, String> {
        self.get(path)?.map(|field| field.text()).transpose()
    }

    pub(super) fn flag(&self) -> Result<bool, String> {
        // Kubernetes reads YAML 1.1, which has more spellings.
        match self.text()?.to_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(self.error("expected true or false")),
        }
    }

    pub(super) fn flag_at(&self, path: &str) -> Result<Option<bool>, String> {
        self.get(path)?.map(|field| field.flag()).transpose()
    }

    pub(super) fn number(&self) -> Result<u16, String> {
        parse_integer(self.text()?)
            .and_then(|number| number.try_into().ok())
            .ok_or_else(|| self.error("expected a whole number from 0 to 65535"))
    }

    /// Returns the value, which must be one of `allowed`.
    pub(super) fn one_of(&self, allowed: &[&str]) -> Result<&'a str, String> {
        let text = self.text()?;
        match allowed.contains(&text) {
            true => Ok(text),
            false => Err(self.error(&format!("{text} is not valid; expected one of {}", allowed.join(", ")))),
        }
    }

    /// Reports the whole field as not carried over.
    pub(super) fn omit(&self, is_security: bool, reason: &str) {
        self.take();
        self.note(is_security, reason);
    }

    /// Reports a difference. The field's entries must still be handled.
    pub(super) fn note(&self, is_security: bool, reason: &str) {
        self.report.add(is_security, self.full_path(), reason);
    }

    pub(super) fn error(&self, reason: &str) -> String {
        format!("{}:{}: {}: {reason}", self.file, self.node.key_line, self.full_path())
    }

    fn full_path(&self) -> String {
        let kind = yaml::scalar(self.resource, "kind").unwrap_or_default();
        format!("{kind}/{} {}", crate::kubernetes::object_name(self.resource), self.path).trim_end().to_owned()
    }
}
