//! Strips comments and spaces from the console's assets. They make up a quarter of the bytes, and browsers do not need them.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=assets");
    let out = env::var("OUT_DIR").map_err(io::Error::other)?;
    for entry in fs::read_dir("assets")? {
        let path = entry?.path();
        let mut text = without_comments(&fs::read_to_string(&path)?);
        if path.extension().is_some_and(|extension| extension == "js") {
            text = text.split_inclusive('\n').map(without_spaces).collect();
        }
        fs::write(Path::new(&out).join(path.file_name().unwrap_or_default()), text)?;
    }
    Ok(())
}

/// Removes indentation, and lines that are empty or contain only a comment. Assumes that no string spans several lines.
fn without_comments(text: &str) -> String {
    let (mut kept, mut in_comment) = (String::with_capacity(text.len()), false);
    for line in text.lines() {
        let trimmed = line.trim();
        // Keep a line on which code follows the closing `*/`, as it may after a type annotation.
        let opens_comment = trimmed.starts_with("/*") && trimmed.find("*/").is_none_or(|end| end + 2 == trimmed.len());
        if !(in_comment || opens_comment || trimmed.starts_with("//") || trimmed.is_empty()) {
            kept.push_str(&without_annotations(trimmed));
            kept.push('\n');
        }
        in_comment = (in_comment || opens_comment) && !trimmed.ends_with("*/");
    }
    kept
}

/// Removes the type annotations within a line, which only the type checker reads.
fn without_annotations(line: &str) -> String {
    let mut parts = line.split("/** @");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |kept, part| kept + part.split_once("*/").map_or(part, |(_, code)| code.trim_start()))
}

/// Removes the spaces beside punctuation from a line of JavaScript, except in strings. From the first template, regular
/// expression or escape on, it is unknown where those end, so the rest is kept.
fn without_spaces(line: &str) -> String {
    let (code, rest) = line.split_at(line.find(['`', '\'', '/', '\\']).unwrap_or(line.len()));
    let (mut kept, mut in_string) = (String::with_capacity(line.len()), false);
    let is_punctuation = |character: char| ",={}()[]?:;&|".contains(character);
    for (index, character) in code.char_indices() {
        in_string ^= character == '"';
        let is_needless = || kept.ends_with(is_punctuation) || code[index + 1..].starts_with(is_punctuation);
        if in_string || character != ' ' || !is_needless() {
            kept.push(character);
        }
    }
    kept + rest
}
