//! Interface compatibility: every later release must keep the interfaces of a release.
//!
//! `programs.txt` lists the last release's interfaces, one per line as `NAME: WORD WORD`. The current lines are
//! generated from the product. A missing name or word is a breaking change, for example `default=1` when the default
//! becomes 3. Words that express a restriction work the other way: they may be removed but not added.

mod broker;
mod chart;
mod image;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Prefixes of the attributes in `programs.txt` that restrict an interface. A later release may relax or remove such an
/// attribute, but not add one.
const RESTRICTION_PREFIXES: [&str; 5] = ["default-only", "from=", "needs=", "one-of=", "to="];

/// Maps each interface's name to its attributes, such as `default=1`.
#[derive(Default)]
struct Interfaces(BTreeMap<String, BTreeSet<String>>);

impl Interfaces {
    fn parse(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Interfaces {
        let mut interfaces = Interfaces::default();
        for line in lines {
            let (name, attributes) =
                line.as_ref().split_once(':').unwrap_or_else(|| panic!("no name: {}", line.as_ref()));
            interfaces.0.entry(name.to_owned()).or_default().extend(attributes.split_whitespace().map(str::to_owned));
        }
        interfaces
    }

    fn line(&self, name: &str) -> String {
        let attributes = self.0.get(name).into_iter().flatten();
        attributes.fold(format!("{name}:"), |line, attribute| format!("{line} {attribute}"))
    }

    /// Returns each interface of `self` (the last release) that `current` breaks, with a description of the change.
    fn breaking_changes(&self, current: &Interfaces) -> BTreeMap<&str, String> {
        let describe_change = |(name, released): (&'_ String, _)| match current.0.get(name) {
            None => Some("is gone".to_owned()),
            Some(attributes) if is_compatible(released, attributes) => None,
            Some(_) => Some(format!("is now\n    {}", current.line(name))),
        };
        self.0.iter().filter_map(|interface| Some((interface.0.as_str(), describe_change(interface)?))).collect()
    }
}

fn is_restriction(attribute: &str) -> bool {
    RESTRICTION_PREFIXES.iter().any(|limit| attribute.starts_with(limit))
}

fn is_compatible(released: &BTreeSet<String>, current: &BTreeSet<String>) -> bool {
    let is_kept = |attribute: &String| is_restriction(attribute) || current.contains(attribute);
    let is_not_stricter = |limit: &String| {
        !is_restriction(limit) || released.iter().any(|released_limit| permits_all_of(limit, released_limit))
    };
    released.iter().all(is_kept) && current.iter().all(is_not_stricter)
}

/// Whether `limit` permits everything that `released_limit` permitted.
fn permits_all_of(limit: &str, released_limit: &str) -> bool {
    let number =
        |text: &str| text.parse::<i128>().unwrap_or_else(|_| panic!("no number in {limit} or {released_limit}"));
    match (limit.split_once('='), released_limit.split_once('=')) {
        (Some(("from", limit)), Some(("from", released_limit))) => number(limit) <= number(released_limit),
        (Some(("to", limit)), Some(("to", released_limit))) => number(limit) >= number(released_limit),
        (Some(("one-of", limit)), Some(("one-of", released_limit))) => {
            released_limit.split(',').all(|released_limit| limit.split(',').any(|possible| possible == released_limit))
        }
        _ => limit == released_limit,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_interfaces_are_still_present() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/programs.txt");
    let released = Interfaces::parse(fs::read_to_string(&path).unwrap_or_default().lines());
    let mut lines = cli::interface_lines();
    lines.extend(settings::lines());
    lines.extend(image::lines());
    lines.extend(chart::lines());
    lines.extend(broker::lines().await);
    let current = Interfaces::parse(lines);

    let breaking_changes = released.breaking_changes(&current);
    if std::env::var_os("UPDATE").is_some() {
        let names: BTreeSet<&String> = released.0.keys().chain(current.0.keys()).collect();
        let line = |name: &&String| {
            if breaking_changes.contains_key(name.as_str()) { released.line(name) } else { current.line(name) }
        };
        fs::write(&path, names.iter().map(|name| line(name) + "\n").collect::<String>()).unwrap();
    }
    let report: String =
        breaking_changes.iter().map(|(name, change)| format!("  {}\n  {change}\n", released.line(name))).collect();
    assert!(breaking_changes.is_empty(), "breaking changes since the last release:\n{report}");
}

#[test]
fn additions_are_compatible_and_removals_are_breaking() {
    let check = |released: &str, current: &str| {
        Interfaces::parse([released]).breaking_changes(&Interfaces::parse([current])).is_empty()
    };
    for (released, current) in [
        ("a: int default=1", "a: int default=1 dynamic"),
        ("a: from=1 to=5", "a: from=0 to=6"),
        ("a: from=1 to=5", "a:"),
        ("a: one-of=x,y", "a: one-of=y,z,x"),
        ("a: needs=x default-only", "a:"),
    ] {
        assert!(check(released, current), "{current} is compatible with {released}");
    }
    for (released, current) in [
        ("a:", "b:"),
        ("a: int default=1", "a: int default=2"),
        ("a: int", "a:"),
        ("a: from=1 to=5", "a: from=2 to=5"),
        ("a: from=1 to=5", "a: from=1 to=4"),
        ("a:", "a: to=4"),
        ("a: one-of=x,y", "a: one-of=x"),
        ("a: needs=x", "a: needs=x needs=y"),
        ("a:", "a: default-only"),
    ] {
        assert!(!check(released, current), "{current} is incompatible with {released}");
    }
}
