//! Checks the keys of a map. A misspelt or misplaced key would otherwise be a setting that is silently not applied.

use crate::yaml::{Node, Value};

/// An error: the line number and a one-sentence message.
pub(crate) type Mistake = (usize, String);

/// The section in which each key of a Strimzi resource belongs, used to explain wrongly indented keys.
pub(crate) type Homes = &'static [(&'static str, &'static [&'static str])];

/// The known name that `name` is probably a misspelling of, ignoring case.
pub fn nearest<'k>(name: &str, known: &[&'k str]) -> Option<&'k str> {
    let name = name.trim().to_lowercase();
    let close = known.iter().filter(|known| known.len().abs_diff(name.len()) <= 3).filter_map(|known| {
        let distance = strsim::osa_distance(&name, &known.to_lowercase());
        (distance <= (known.len() / 4).clamp(1, 3)).then_some((distance, *known))
    });
    close.min().map(|(_, known)| known)
}

/// Builds the error message for a key that is not in `known`.
pub(crate) fn unknown(key: &str, known: &[&str], homes: Homes) -> String {
    let home = homes.iter().find(|(_, keys)| keys.contains(&key));
    let hint = match (home, nearest(key, known)) {
        (Some((home, _)), _) => format!("; it belongs {home}, check its indentation"),
        (None, Some(meant)) => format!("; did you mean {meant}?"),
        (None, None) if key.contains('.') && !key.contains('/') => "; topic settings belong under config".to_owned(),
        (None, None) => String::new(),
    };
    format!("{key}: unknown key (expected {}){hint}", known.join(", "))
}

/// Returns the entries of a map. Null counts as an empty map.
pub(crate) fn entries(node: &Node) -> Result<&[(String, Node)], Mistake> {
    match &node.value {
        Value::Null => Ok(&[]),
        Value::Map(entries) => Ok(entries),
        Value::Text(_) | Value::List(_) => Err((node.line, "expected a map of settings".into())),
    }
}

/// Checks that `node` is a map with no other keys than `known`.
pub(crate) fn check(node: &Node, known: &[&str], homes: Homes) -> Result<(), Mistake> {
    match entries(node)?.iter().find(|(key, _)| !known.contains(&key.as_str())) {
        Some((key, value)) => Err((value.key_line, unknown(key, known, homes))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_close_names_are_suggested() {
        let known = ["name", "partitions", "config"];
        for (written, meant) in
            [("nmae", "name"), ("Partition", "partitions"), ("confg", "config"), ("CONFIG", "config")]
        {
            assert_eq!(nearest(written, &known), Some(meant));
        }
        for other in ["size", "owner", "", &"x".repeat(100_000)] {
            assert_eq!(nearest(other, &known), None);
        }
    }
}
