//! Extracts the non-test code lines of a Rust file.

/// A Rust file, seen line by line without comments, blank lines and tests.
pub(crate) struct RustSource<'a> {
    lines: Vec<(usize, &'a str)>,
}

impl<'a> RustSource<'a> {
    pub(crate) fn new(file: &str, text: &'a str) -> Self {
        let lines = if is_test_file(file) { Vec::new() } else { code(text) };
        RustSource { lines }
    }

    /// Line numbers, counted from 1, with the code on them.
    pub(crate) fn code_lines(&self) -> impl Iterator<Item = (usize, &'a str)> + '_ {
        self.lines.iter().copied()
    }
}

fn is_test_file(file: &str) -> bool {
    file.contains("/tests/")
        || file.starts_with("tests/")
        || file.contains("benches/")
        || file.ends_with("/tests.rs")
        || file.ends_with("_test.rs")
        || file.ends_with("_tests.rs")
}

fn code(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    let mut lines = text.lines().enumerate();
    let mut in_comment = false;
    while let Some((index, line)) = lines.next() {
        let trimmed = line.trim();
        if in_comment || trimmed.starts_with("/*") {
            in_comment = !trimmed.contains("*/");
        } else if trimmed == "#[cfg(test)]" {
            skip_item(&mut lines, line.len() - line.trim_start().len());
        } else if !trimmed.is_empty() && !trimmed.starts_with("//") {
            found.push((index + 1, line.split(" //").next().unwrap_or(line)));
        }
    }
    found
}

/// Skips the item after an attribute. Relies on rustfmt aligning the closing brace with the start of the item.
fn skip_item<'a>(lines: &mut impl Iterator<Item = (usize, &'a str)>, indent: usize) {
    for (_, line) in lines {
        let depth = line.len() - line.trim_start().len();
        let ends = line.trim_end().ends_with([';', '}']);
        if depth == indent && ends {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_blanks_and_tests_are_not_code() {
        let text = "//! page\n\nuse a::b; // why\n/* long\n   story */\nfn f() {\n    g();\n}\n\n#[cfg(test)]\nmod tests {\n    fn h() {\n    }\n}\nfn i() {}\n";
        let source = RustSource::new("raft/state/src/lib.rs", text);
        let code: Vec<_> = source.code_lines().collect();
        assert_eq!(code, [(3, "use a::b;"), (6, "fn f() {"), (7, "    g();"), (8, "}"), (15, "fn i() {}")]);
    }

    #[test]
    fn test_files_have_no_code_lines() {
        assert_eq!(RustSource::new("raft/state/tests/groups.rs", "fn f() {}\n").code_lines().count(), 0);
    }
}
