//! Checks that relative links in Markdown pages point to existing files, directories and headings.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

pub(super) fn check(root: &Path, files: &[String]) -> Vec<String> {
    // Keep only files that exist, because Git still lists files whose deletion is not staged.
    let existing: Vec<&str> = files.iter().map(String::as_str).filter(|file| root.join(file).exists()).collect();
    check_pages(&existing, |file| fs::read_to_string(root.join(file)).ok())
}

fn check_pages(files: &[&str], read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let pages: HashMap<&str, String> =
        files.iter().filter(|file| file.ends_with(".md")).filter_map(|file| Some((*file, read(file)?))).collect();
    let mut broken = Vec::new();
    for page in files {
        for (number, line) in pages.get(page).into_iter().flat_map(|text| prose(text)) {
            for link in targets(&line).filter(|link| !is_external(link)) {
                if let Some(reason) = link_error(page, link, files, &pages) {
                    broken.push(format!("{page}:{number}: {link}: {reason}"));
                }
            }
        }
    }
    broken
}

fn link_error(page: &str, link: &str, files: &[&str], pages: &HashMap<&str, String>) -> Option<String> {
    let (path, anchor) = link.split_once('#').map_or((link, None), |(path, anchor)| (path, Some(anchor)));
    let file = if path.is_empty() { page.to_owned() } else { resolve(page, path) };
    let directory = format!("{file}/");
    if !files.iter().any(|known| *known == file || known.starts_with(&directory)) {
        return Some(format!("there is no {file}"));
    }
    let (anchor, text) = (anchor?, pages.get(file.as_str())?);
    (!anchors(text).iter().any(|known| known == anchor)).then(|| format!("{file} has no such heading"))
}

/// Resolves a link on `page` to a path relative to the repository root.
fn resolve(page: &str, path: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

fn is_external(link: &str) -> bool {
    link.contains("://") || link.starts_with("mailto:")
}

/// Returns the numbered lines outside code blocks, with inline code removed.
fn prose(text: &str) -> impl Iterator<Item = (usize, String)> {
    let mut in_block = false;
    text.lines().enumerate().filter_map(move |(index, line)| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        (!in_block && !is_fence).then(|| (index + 1, line.split('`').step_by(2).collect()))
    })
}

fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next())
}

/// Returns the anchors that GitHub generates for a page's headings.
fn anchors(text: &str) -> Vec<String> {
    let mut seen: HashMap<String, usize> = HashMap::new();
    let mut in_block = false;
    let mut anchors = Vec::new();
    for line in text.lines() {
        in_block ^= line.trim_start().starts_with("```");
        let title = line.trim_start_matches('#');
        let level = line.len() - title.len();
        if in_block || !(1..=6).contains(&level) || !title.starts_with(' ') {
            continue;
        }
        let name = slug(title.trim());
        let count = seen.entry(name.clone()).or_default();
        anchors.push(if *count == 0 { name } else { format!("{name}-{count}") });
        *count += 1;
    }
    anchors
}

fn slug(title: &str) -> String {
    let kept = title.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(page: &str) -> Vec<String> {
        let files = ["README.md", "docs/page.md", "docs/other.md", "tests/clients/run"];
        let other = "# Kafka's `log.dirs`, and more\n## Twice\n## Twice\n```\n# no heading\n```\n";
        check_pages(&files, |file| match file {
            "docs/page.md" => Some(page.to_owned()),
            "docs/other.md" => Some(other.to_owned()),
            _ => Some(String::new()),
        })
    }

    #[test]
    fn valid_links_are_accepted() {
        let page = "# Here\n[a](other.md) [`b`](../README.md \"title\") [c](../tests/clients) [d](#here)\n\
            [e](other.md#kafkas-logdirs-and-more) [f](other.md#twice-1) [g](https://example.org/x.md#y)\n\
            `[code](gone.md)`\n```\n[code](gone.md)\n```\n";
        assert_eq!(broken(page), Vec::<String>::new());
    }

    #[test]
    fn missing_file_or_heading_is_reported() {
        let page = "[a](gone.md)\n[b](#gone) and [c](other.md#no-heading)\n[d](/README.md)\n";
        assert_eq!(
            broken(page),
            [
                "docs/page.md:1: gone.md: there is no docs/gone.md",
                "docs/page.md:2: #gone: docs/page.md has no such heading",
                "docs/page.md:2: other.md#no-heading: docs/other.md has no such heading",
                "docs/page.md:3: /README.md: there is no docs/README.md",
            ]
        );
    }
}
