//! Checks that every test and mutant named in `tests/INVARIANTS.md` exists, and that every mutant has a row there.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::mutants;

const PAGE: &str = "tests/INVARIANTS.md";
/// Cell indexes after splitting a row at `|`: empty, failure mode, mitigation, tests, mutants.
const TESTS_COLUMN: usize = 3;
const MUTANTS_COLUMN: usize = 4;

pub(super) fn check(root: &Path) -> Result<Vec<String>, String> {
    let page = fs::read_to_string(root.join(PAGE)).map_err(|e| format!("{PAGE}: {e}"))?;
    let mut violations = check_page(&page, |file| fs::read_to_string(root.join(file)).ok());
    violations.extend(
        mutants::stale(root).into_iter().map(|mutant| format!("a mutant no longer matches the code: {mutant}")),
    );
    Ok(violations)
}

fn check_page(page: &str, read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let mut violations = Vec::new();
    let mutant_names: BTreeSet<&str> = mutants::names().collect();
    let mut listed = BTreeSet::new();
    for (number, line) in page.lines().enumerate().filter(|(_, line)| line.starts_with('|')) {
        let cells: Vec<&str> = line.split('|').collect();
        let location = format!("{PAGE}:{}", number + 1);
        check_tests(cells.get(TESTS_COLUMN).copied().unwrap_or_default(), &read, &location, &mut violations);
        for name in quoted(cells.get(MUTANTS_COLUMN).copied().unwrap_or_default()) {
            if !mutant_names.contains(name) {
                violations.push(format!("{location}: no mutant is named {name}"));
            }
            listed.insert(name);
        }
    }
    violations.extend(mutant_names.difference(&listed).map(|name| format!("{PAGE}: no row lists the mutant {name}")));
    violations
}

/// Checks a cell that lists files, each followed by tests in that file.
fn check_tests(cell: &str, read: &impl Fn(&str) -> Option<String>, location: &str, violations: &mut Vec<String>) {
    let mut file: Option<(&str, String)> = None;
    for word in quoted(cell) {
        if word.contains('/') {
            file = read(word).map(|text| (word, text));
            if file.is_none() {
                violations.push(format!("{location}: there is no {word}"));
            }
        } else if let Some((name, text)) = &file
            && !text.contains(&format!("fn {word}("))
        {
            violations.push(format!("{location}: {name} has no test {word}"));
        }
    }
}

fn quoted(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paths;

    #[test]
    fn tests_and_mutants_named_in_the_invariants_page_exist() {
        let violations = check(&paths::root()).expect("the page exists");
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }

    #[test]
    fn missing_file_test_or_mutant_is_reported() {
        let page = "| trap | answer | `a/b.rs` `there` `gone`; `c/d.rs` `x` | `no-such-plant` |\n";
        let read = |file: &str| (file == "a/b.rs").then(|| "fn there() {}".to_owned());
        let violations = check_page(page, read);
        for expected in ["a/b.rs has no test gone", "there is no c/d.rs", "no mutant is named no-such-plant"] {
            assert!(violations.iter().any(|line| line.ends_with(expected)), "{expected}: {violations:?}");
        }
        assert_eq!(violations.len(), 3 + mutants::names().count(), "every mutant is reported as unlisted");
    }
}
