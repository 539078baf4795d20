//! Interface compatibility: every later release must keep the interfaces of a release.
//!
//! `programs.txt` lists the last release's interfaces, one per line as `NAME: WORD WORD`. The current lines are
//! generated from the product. A missing name or word is a breaking change, for example `default=1` when the default
//! becomes 3. Words that express a restriction work the other way: they may be removed but not added.

mod broker;
mod chart;
mod image;
mod routes;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Prefixes of the words that express a restriction.
const LIMITS: [&str; 5] = ["default-only", "from=", "needs=", "one-of=", "to="];

/// Interface names with their attribute words.
#[derive(Default)]
struct Offers(BTreeMap<String, BTreeSet<String>>);

impl Offers {
    fn read(lines: impl IntoIterator<Item = impl AsRef<str>>) -> Offers {
        let mut offers = Offers::default();
        for line in lines {
            let (name, words) = line.as_ref().split_once(':').unwrap_or_else(|| panic!("no name: {}", line.as_ref()));
            offers.0.entry(name.to_owned()).or_default().extend(words.split_whitespace().map(str::to_owned));
        }
        offers
    }

    fn line(&self, name: &str) -> String {
        let words = self.0.get(name).into_iter().flatten();
        words.fold(format!("{name}:"), |line, word| format!("{line} {word}"))
    }

    /// Returns each released interface that `today` breaks, with a description of the change.
    fn broken(&self, today: &Offers) -> BTreeMap<&str, String> {
        let of_name = |(name, released): (&'_ String, _)| match today.0.get(name) {
            None => Some("is gone".to_owned()),
            Some(words) if holds(released, words) => None,
            Some(_) => Some(format!("is now\n    {}", today.line(name))),
        };
        self.0.iter().filter_map(|offer| Some((offer.0.as_str(), of_name(offer)?))).collect()
    }
}

fn is_limit(word: &str) -> bool {
    LIMITS.iter().any(|limit| word.starts_with(limit))
}

fn holds(released: &BTreeSet<String>, today: &BTreeSet<String>) -> bool {
    let is_kept = |word: &String| is_limit(word) || today.contains(word);
    let is_no_narrower = |limit: &String| !is_limit(limit) || released.iter().any(|known| includes(limit, known));
    released.iter().all(is_kept) && today.iter().all(is_no_narrower)
}

/// Whether `limit` permits everything that `known` permitted.
fn includes(limit: &str, known: &str) -> bool {
    let number = |text: &str| text.parse::<i128>().unwrap_or_else(|_| panic!("no number in {limit} or {known}"));
    match (limit.split_once('='), known.split_once('=')) {
        (Some(("from", limit)), Some(("from", known))) => number(limit) <= number(known),
        (Some(("to", limit)), Some(("to", known))) => number(limit) >= number(known),
        (Some(("one-of", limit)), Some(("one-of", known))) => {
            known.split(',').all(|known| limit.split(',').any(|possible| possible == known))
        }
        _ => limit == known,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_release_offers_is_there() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/programs.txt");
    let released = Offers::read(fs::read_to_string(&path).unwrap_or_default().lines());
    let mut lines = cli::command_lines();
    lines.extend(settings::lines());
    lines.extend(image::lines());
    lines.extend(chart::lines());
    lines.extend(broker::lines().await);
    let today = Offers::read(lines);

    let broken = released.broken(&today);
    if std::env::var_os("UPDATE").is_some() {
        let names: BTreeSet<&String> = released.0.keys().chain(today.0.keys()).collect();
        let line =
            |name: &&String| if broken.contains_key(name.as_str()) { released.line(name) } else { today.line(name) };
        fs::write(&path, names.iter().map(|name| line(name) + "\n").collect::<String>()).unwrap();
    }
    let told: String = broken.iter().map(|(name, fate)| format!("  {}\n  {fate}\n", released.line(name))).collect();
    assert!(broken.is_empty(), "the last release promised what this tree does not keep:\n{told}");
}

#[test]
fn more_is_free_and_less_is_not() {
    let check = |released: &str, today: &str| Offers::read([released]).broken(&Offers::read([today])).is_empty();
    for (released, today) in [
        ("a: int default=1", "a: int default=1 dynamic"),
        ("a: from=1 to=5", "a: from=0 to=6"),
        ("a: from=1 to=5", "a:"),
        ("a: one-of=x,y", "a: one-of=y,z,x"),
        ("a: needs=x default-only", "a:"),
    ] {
        assert!(check(released, today), "{today} has all of {released}");
    }
    for (released, today) in [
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
        assert!(!check(released, today), "{today} lacks something of {released}");
    }
}
