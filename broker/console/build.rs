//! Strips comments from the console's assets. Comments make up a seventh of the bytes, and browsers do not need them.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=assets");
    let out = env::var("OUT_DIR").map_err(io::Error::other)?;
    for entry in fs::read_dir("assets")? {
        let path = entry?.path();
        let text = without_comments(&fs::read_to_string(&path)?);
        fs::write(Path::new(&out).join(path.file_name().unwrap_or_default()), text)?;
    }
    Ok(())
}

/// Removes lines that contain only a comment. Assumes that no line of a multi-line string in a script looks like a
/// comment.
fn without_comments(text: &str) -> String {
    let (mut kept, mut in_comment) = (String::with_capacity(text.len()), false);
    for line in text.lines() {
        let trimmed = line.trim();
        // Keep a line on which code follows the closing `*/`, as it may after a type annotation.
        let opens_comment = trimmed.starts_with("/*") && trimmed.find("*/").is_none_or(|end| end + 2 == trimmed.len());
        if !(in_comment || opens_comment || trimmed.starts_with("//")) {
            kept.push_str(line);
            kept.push('\n');
        }
        in_comment = (in_comment || opens_comment) && !trimmed.ends_with("*/");
    }
    kept
}
