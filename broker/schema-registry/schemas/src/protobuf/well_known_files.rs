//! The well-known `.proto` files, which schemas can import without registering them.
//!
//! `known.proto` declares their types, without the parts that cannot affect a schema: options, reserved numbers and
//! documentation.

use super::model::{Dialect, File};
use super::parser;
use crate::Budget;
use std::sync::LazyLock;

static FILES: LazyLock<Vec<(&str, File)>> = LazyLock::new(|| {
    let texts = include_str!("known.proto").split("// ").filter_map(|part| part.split_once('\n'));
    texts
        .filter_map(|(path, text)| {
            Some((path, parser::parse(text, Dialect::Protoc, &Budget::for_input(text.len())).ok()?))
        })
        .collect()
});

/// Returns all well-known files with their paths.
pub(super) fn files() -> &'static [(&'static str, File)] {
    &FILES
}

/// Looks up a well-known file by import path.
pub(super) fn file(path: &str) -> Option<&'static File> {
    FILES.iter().find(|(known, _)| *known == path).map(|(_, file)| file)
}
