//! Checks repository conventions: dependencies between crates, features, deletions, file length and names, forbidden
//! words, the tests named in `tests/INVARIANTS.md`, Markdown links, and the README's list of pages.
//!
//! Untracked files are checked too unless they are ignored, so that violations show up before the commit.

mod deletions;
mod features;
mod imports;
mod invariants;
mod links;
mod manual;
mod platform;
mod rust_source;

use crate::paths;
use rust_source::RustSource;
use std::fs;
use std::path::Path;

/// Maximum lines of code in one file; comments, blank lines and tests do not count.
const CODE_LINES_MAX: usize = 600;

/// File names that do not describe their contents.
const BANNED_NAMES: [&str; 8] = ["utils", "util", "helpers", "helper", "common", "misc", "impls", "manager"];

/// Markers of unfinished work, split in two so that this file passes its own check.
const UNFINISHED: [&str; 5] = [
    concat!("FIX", "ME"),
    concat!("TO", "DO"),
    concat!("XX", "X:"),
    concat!("to", "do!("),
    concat!("unimple", "mented!("),
];

/// Paths that are specific to a developer's machine.
const LOCAL_PATHS: [&str; 4] =
    [concat!("/ro", "ot/"), concat!("/ho", "me/"), concat!("/wo", "rk/"), concat!("../", "shared")];

/// Extensions of the files that are searched for the strings above.
const TEXT_EXTENSIONS: [&str; 14] =
    ["rs", "toml", "md", "go", "py", "js", "java", "sh", "json", "yml", "yaml", "txt", "properties", "xml"];

pub(crate) fn run() -> Result<(), String> {
    let root = paths::root();
    let mut violations = imports::check(&root)?;
    violations.extend(features::check()?);
    let files = paths::source_files(&root)?;
    for file in &files {
        check_name(file, &mut violations);
        let Ok(text) = fs::read_to_string(root.join(file)) else { continue };
        check_words(file, &text, &mut violations);
        check_lock(file, &text, &mut violations);
        if file.ends_with(".rs") {
            let source = RustSource::new(file, &text);
            check_size(file, &source, &mut violations);
            imports::check_source(file, &source, &mut violations);
            deletions::check_source(file, &source, &mut violations);
            platform::check_source(file, &source, &mut violations);
        }
    }
    violations.extend(links::check(&root, &files));
    violations.extend(manual::check(&root, &files));
    violations.extend(invariants::check(&root)?);
    if violations.is_empty() {
        println!("tidy: ok");
        return Ok(());
    }
    for violation in &violations {
        eprintln!("{violation}");
    }
    Err(format!("tidy: {} violations", violations.len()))
}

fn check_name(file: &str, violations: &mut Vec<String>) {
    let path = Path::new(file);
    let stem = path.file_stem().unwrap_or_default().to_string_lossy().to_lowercase();
    if BANNED_NAMES.contains(&stem.as_str()) {
        violations.push(format!("{file}: the name {stem} is too generic; name the file for its contents"));
    }
    let parts: Vec<&str> = file.split('/').collect();
    if let [crate_name, "src", _] = parts[..]
        && stem.starts_with(&format!("{crate_name}_"))
    {
        violations.push(format!("{file}: repeats its crate's name"));
    }
}

fn check_words(file: &str, text: &str, violations: &mut Vec<String>) {
    let extension = Path::new(file).extension().unwrap_or_default().to_string_lossy().to_string();
    let is_script = extension.is_empty() && text.starts_with("#!");
    if !is_script && !TEXT_EXTENSIONS.contains(&extension.as_str()) {
        return;
    }
    for (number, line) in text.lines().enumerate() {
        for word in UNFINISHED.iter().chain(&LOCAL_PATHS) {
            if line.contains(word) {
                violations.push(format!("{file}:{}: {word} does not belong in a finished tree", number + 1));
            }
        }
    }
}

/// Rejects an npm lock file that names a registry host. It may pin versions and checksums, but the choice of registry
/// is left to the user.
fn check_lock(file: &str, text: &str, violations: &mut Vec<String>) {
    if file.ends_with("package-lock.json") && text.contains("\"resolved\"") {
        violations.push(format!("{file}: names a registry host; write it with omit-lockfile-registry-resolved"));
    }
}

fn check_size(file: &str, source: &RustSource<'_>, violations: &mut Vec<String>) {
    let lines = source.code_lines().count();
    if lines > CODE_LINES_MAX {
        violations.push(format!("{file}: {lines} lines of code, at most {CODE_LINES_MAX}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_work_markers_and_local_paths_are_reported() {
        for word in UNFINISHED.iter().chain(&LOCAL_PATHS) {
            let mut violations = Vec::new();
            check_words("raft/state/src/x.rs", &format!("fn f() {{\n    {word}\n}}\n"), &mut violations);
            assert_eq!(violations, [format!("raft/state/src/x.rs:2: {word} does not belong in a finished tree")]);
        }
        let mut violations = Vec::new();
        check_words("raft/state/src/x.rs", "fn f() {}\n", &mut violations);
        assert!(violations.is_empty());
    }
}
