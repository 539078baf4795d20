//! Keeps the manual short, and each of its pages one click from the README.

use std::fs;
use std::path::Path;

const WRITTEN_WORDS_MAX: usize = 28_000;
const TOP_LEVEL_PAGES: [&str; 3] = ["README.md", "COMPAT.md", "CHANGELOG.md"];

pub(super) fn check(root: &Path, files: &[String]) -> Vec<String> {
    let is_page =
        |file: &&String| file.starts_with("docs/") && file.ends_with(".md") || TOP_LEVEL_PAGES.contains(&file.as_str());
    let pages = files.iter().filter(is_page);
    check_pages(
        &pages.filter_map(|file| Some((file.as_str(), fs::read_to_string(root.join(file)).ok()?))).collect::<Vec<_>>(),
    )
}

fn check_pages(pages: &[(&str, String)]) -> Vec<String> {
    let readme = pages.iter().find(|(file, _)| *file == "README.md").map_or("", |(_, text)| text);
    let unlisted = pages.iter().filter(|(file, _)| *file != "README.md" && !readme.contains(&format!("]({file})")));
    let mut violations: Vec<_> = unlisted.map(|(file, _)| format!("{file}: the README does not link to it")).collect();
    let word_count: usize = pages.iter().map(|(_, text)| written_words(text)).sum();
    if word_count > WRITTEN_WORDS_MAX {
        violations.push(format!("the manual has {word_count} written words, at most {WRITTEN_WORDS_MAX}"));
    }
    violations
}

fn written_words(text: &str) -> usize {
    let (before, rest) = text.split_once("<!-- generated: begin -->").unwrap_or((text, ""));
    let after = rest.split_once("<!-- generated: end -->").map_or(rest, |(_, after)| after);
    before.split_whitespace().chain(after.split_whitespace()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_words_count_and_generated_ones_do_not() {
        let words = "word ".repeat(WRITTEN_WORDS_MAX);
        let check = |page: String| check_pages(&[("README.md", "[a](docs/a.md)".to_owned()), ("docs/a.md", page)]);
        assert_eq!(check(format!("<!-- generated: begin -->{words}<!-- generated: end -->")), [""; 0]);
        assert_eq!(check(words), ["the manual has 28001 written words, at most 28000"]);
    }

    #[test]
    fn page_that_the_readme_omits_is_reported() {
        let pages = [("README.md", String::new()), ("docs/a.md", String::new())];
        assert_eq!(check_pages(&pages), ["docs/a.md: the README does not link to it"]);
    }
}
