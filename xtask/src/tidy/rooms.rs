//! Checks the layering of `broker/src`: a top-level module may refer only to modules in lower layers.
//! `ARCHITECTURE.md` describes the modules.

use super::rust_source::RustSource;
use std::fs;
use std::path::Path;

const SOURCE: &str = "broker/src/";

/// Modules by layer, lowest first. Modules in the same layer must not refer to each other.
const FLOORS: &[&[&str]] = &[
    &[
        "clock",
        "config",
        "disk_pool",
        "error",
        "features",
        "instruments",
        "memory",
        "mutex",
        "panics",
        "principal",
        "ready_lines",
    ],
    &["authz", "healthcheck", "logging", "partition", "quota", "telemetry"],
    &["authn", "cluster", "fetch_session"],
    &["conversion", "coordinator", "replication"],
    &["schema_registry"],
    &["broker"],
    &["context", "health"],
    &["handlers"],
    &["dispatch"],
    &["reference", "server"],
    &["metrics"],
    &["http"],
    &["start"],
    &["run"],
    &["lib"],
];

pub(crate) fn check(root: &Path, files: &[String]) -> Vec<String> {
    let mut broken = Vec::new();
    for file in files.iter().filter(|file| file.starts_with(SOURCE) && file.ends_with(".rs")) {
        let Ok(text) = fs::read_to_string(root.join(file)) else { continue };
        check_file(file, &RustSource::new(file, &text), &mut broken);
    }
    let is_there = |room: &str| {
        let places = [format!("{SOURCE}{room}.rs"), format!("{SOURCE}{room}/mod.rs")];
        files.iter().any(|file| places.contains(file))
    };
    for room in FLOORS.iter().copied().flatten().filter(|room| !is_there(room)) {
        broken.push(format!("xtask/src/tidy/rooms.rs: there is no {room} in {SOURCE}"));
    }
    broken
}

fn check_file(file: &str, source: &RustSource<'_>, broken: &mut Vec<String>) {
    let name = file.trim_start_matches(SOURCE).split('/').next().unwrap_or_default().trim_end_matches(".rs");
    let Some((floor, room)) = find(name) else {
        broken.push(format!("{file}: {name} has no floor in xtask/src/tidy/rooms.rs"));
        return;
    };
    for (number, named) in named_rooms(source) {
        // Any other name is an item of `lib.rs`, which is above all layers.
        let (named_floor, named) = find(&named).unwrap_or((FLOORS.len(), "lib"));
        if named != room && named_floor >= floor {
            broken.push(format!("{file}:{number}: {room} must not know {named}, which is not on a lower floor"));
        }
    }
}

fn find(name: &str) -> Option<(usize, &'static str)> {
    FLOORS.iter().enumerate().find_map(|(floor, rooms)| Some((floor, *rooms.iter().find(|room| **room == name)?)))
}

/// Returns the module names that follow `crate::`, including those in brace groups, with their line numbers.
fn named_rooms(source: &RustSource<'_>) -> Vec<(usize, String)> {
    let (numbers, lines): (Vec<usize>, Vec<&str>) = source.code_lines().unzip();
    let code = lines.join("\n");
    let mut found = Vec::new();
    for (at, path) in code.match_indices("crate::") {
        let number = numbers[code[..at].matches('\n').count()];
        let rest = &code[at + path.len()..];
        let names = rest.strip_prefix('{').map_or_else(|| vec![first_word(rest)], first_words);
        found.extend(names.into_iter().map(|name| (number, name.to_owned())));
    }
    found
}

/// Returns the first segment of each path in a brace group. `group` starts after the opening brace.
fn first_words(group: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut depth = 0;
    for piece in group.split_inclusive([',', '{', '}']) {
        if depth == 0 {
            words.push(first_word(piece.trim_start()));
        }
        match piece.as_bytes().last() {
            Some(b'{') => depth += 1,
            Some(b'}') if depth == 0 => break,
            Some(b'}') => depth -= 1,
            _ => {}
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken_in(file: &str, text: &str) -> Vec<String> {
        let mut broken = Vec::new();
        check_file(file, &RustSource::new(file, text), &mut broken);
        broken
    }

    #[test]
    fn a_room_names_lower_ones_and_itself() {
        let text = "use crate::clock;\nuse crate::partition::Flow;\nuse super::read;\n";
        assert_eq!(broken_in("broker/src/partition/append.rs", text), [""; 0]);
    }

    #[test]
    fn an_import_from_above_or_beside_is_refused() {
        let text = "use crate::http::Health;\nfn f() {\n    crate::quota::g();\n}\n";
        assert_eq!(
            broken_in("broker/src/partition/append.rs", text),
            [
                "broker/src/partition/append.rs:1: partition must not know http, which is not on a lower floor",
                "broker/src/partition/append.rs:3: partition must not know quota, which is not on a lower floor",
            ]
        );
    }

    #[test]
    fn a_new_room_needs_a_floor() {
        let expected = "broker/src/attic/mod.rs: attic has no floor in xtask/src/tidy/rooms.rs";
        assert_eq!(broken_in("broker/src/attic/mod.rs", ""), [expected]);
    }

    #[test]
    fn rooms_are_found_in_braces() {
        let text =
            "use crate::{\n    clock, partition::{Flow, read::Found},\n    quota,\n};\nlet a = crate::error::f(x);\n";
        let source = RustSource::new("broker/src/x.rs", text);
        let named = named_rooms(&source);
        let named: Vec<_> = named.iter().map(|(number, name)| (*number, name.as_str())).collect();
        assert_eq!(named, [(1, "clock"), (1, "partition"), (1, "quota"), (5, "error")]);
    }
}
