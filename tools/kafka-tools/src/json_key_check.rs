//! Checks for unknown keys in the JSON files of Kafka's tools.
//!
//! Kafka ignores unknown keys, and planning tools add their own. A misspelt or misplaced key would change the meaning
//! of the file, so it is an error. Any other unknown key causes a warning.

use std::collections::BTreeSet;

use serde_json::Value;
use toolkit::error::{Failure, Outcome};

/// Checks for unknown keys in a document of the form `{"version": 1, "<list>": [{<item_keys>}]}`. Invalid JSON and
/// wrong value types are left for the caller's parser to report.
///
/// # Errors
/// Reports the first key that is misspelt or at the wrong level.
pub(crate) fn check_keys(text: &str, list: &str, item_keys: &[&str]) -> Outcome {
    let Ok(document) = serde_json::from_str::<Value>(text) else { return Ok(()) };
    let top_keys = ["version", list];
    let items = document.get(list).and_then(Value::as_array).into_iter().flatten();
    let objects = std::iter::once((&document, &top_keys[..])).chain(items.map(|item| (item, item_keys)));
    let mut ignored = BTreeSet::new();
    for (object, known) in objects {
        let keys = object.as_object().into_iter().flat_map(|object| object.keys());
        for key in keys.filter(|key| !known.contains(&key.as_str())) {
            if item_keys.contains(&key.as_str()) {
                return Err(Failure::Input(format!("The key {key:?} belongs in the entries of {list:?}")));
            }
            if let Some(suggestion) = config_files::closest_match(key, known) {
                return Err(Failure::Input(format!("Unknown key {key:?}; did you mean {suggestion:?}?")));
            }
            ignored.insert(key);
        }
    }
    for key in ignored {
        eprintln!("Warning: the unknown key {key:?} is ignored");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_and_misplaced_keys_are_errors_and_others_are_not() {
        let check = |text| check_keys(text, "partitions", &["topic", "log_dirs"]).map_err(|error| error.to_string());
        assert!(check(r#"{"partitions":[{"logDirs":[]}]}"#).unwrap_err().contains("did you mean \"log_dirs\""));
        assert!(check(r#"{"Partitions":[]}"#).unwrap_err().contains("did you mean \"partitions\""));
        assert!(check(r#"{"partitions":[],"log_dirs":[]}"#).unwrap_err().contains("belongs in the entries"));
        assert_eq!(check(r#"{"version":1,"comment":"","partitions":[{"topic":"t","observers":[]}]}"#), Ok(()));
    }
}
