//! Keeps each page of the manual one click from the README.

use std::fs;
use std::path::Path;

const TOP_LEVEL_PAGES: [&str; 2] = ["COMPAT.md", "CHANGELOG.md"];

pub(super) fn check(root: &Path, files: &[String]) -> Vec<String> {
    check_links(&fs::read_to_string(root.join("README.md")).unwrap_or_default(), files)
}

fn check_links(readme: &str, files: &[String]) -> Vec<String> {
    let is_page =
        |file: &&String| file.starts_with("docs/") && file.ends_with(".md") || TOP_LEVEL_PAGES.contains(&file.as_str());
    let unlisted = files.iter().filter(is_page).filter(|file| !readme.contains(&format!("]({file})")));
    unlisted.map(|file| format!("{file}: the README does not link to it")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_that_the_readme_omits_is_reported() {
        let files = ["docs/a.md", "docs/b.md", "tests/c.md"].map(str::to_owned);
        assert_eq!(check_links("[b](docs/b.md)", &files), ["docs/a.md: the README does not link to it"]);
    }
}
