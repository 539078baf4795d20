//! Generates the reference documentation for supported APIs and settings.

use std::fmt::Write;

use server::dispatch::kafka_routes;

/// The supported APIs and versions, as a Markdown table.
pub fn apis() -> String {
    let mut table = String::from("| API | key | versions |\n|---|---|---|\n");
    for route in kafka_routes() {
        let (oldest, newest) = (route.versions.start(), route.versions.end());
        // Writing to a string cannot fail.
        let _ = writeln!(table, "| {} | {} | {oldest} to {newest} |", route.name, route.key);
    }
    table
}

/// All broker and topic settings, as Markdown tables.
pub fn configuration() -> String {
    config::reference()
}

/// Config names that are accepted although they are not settings; `*` matches any suffix. Each comes with the values
/// that it accepts, if those are restricted.
pub fn ignored_names() -> impl Iterator<Item = (&'static str, &'static [&'static str])> {
    config::harmless_key_names().chain(config::INITIAL_TOPICS_KEYS.map(|name| (name, &[][..])))
}

/// Environment variables whose names do not map directly to a setting.
pub fn special_variables() -> impl Iterator<Item = &'static str> {
    config::special_variables()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMPAT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../COMPAT.md");
    const CONFIGURATION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/configuration.md");

    /// Compares the generated section of a page with `expected`. With `UPDATE=1`, rewrites the section instead.
    fn check(path: &str, expected: &str) {
        const BEGIN: &str = "<!-- generated: begin -->\n";
        const END: &str = "<!-- generated: end -->\n";
        let page = std::fs::read_to_string(path).unwrap();
        let begin = page.find(BEGIN).unwrap() + BEGIN.len();
        let end = page.find(END).unwrap();
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(path, format!("{}{expected}{}", &page[..begin], &page[end..])).unwrap();
        } else {
            assert_eq!(&page[begin..end], expected, "{path} is out of date: UPDATE=1 cargo test -p broker reference");
        }
    }

    #[test]
    fn compat_page_lists_supported_apis() {
        check(COMPAT, &apis());
    }

    #[test]
    fn configuration_page_lists_all_settings() {
        check(CONFIGURATION, &configuration());
    }
}
