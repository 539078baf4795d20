//! The files that every registry and every compiler has, so that nobody registers them.
//!
//! `known.proto` has their types without what no schema can see: options, reserved numbers, documentation.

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

/// With their paths.
pub(super) fn files() -> &'static [(&'static str, File)] {
    &FILES
}

/// By its path.
pub(super) fn file(path: &str) -> Option<&'static File> {
    FILES.iter().find(|(known, _)| *known == path).map(|(_, file)| file)
}
