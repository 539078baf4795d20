//! Generates the configuration reference from the key table.

use std::fmt::Write;

use super::key::{ConfigKey, UpdateMode};
use super::key_table;

/// Returns all broker and topic keys as Markdown.
pub fn reference() -> String {
    let mut page = String::from("## Broker settings\n\n");
    write_table(&mut page, key_table::broker_keys().filter(|key| key.no_effect.is_none()));
    page.push_str("\n## Topic settings\n\n");
    write_table(&mut page, key_table::topic_keys());
    page.push_str("\n## Settings with no effect\n\n");
    page.push_str(
        "Kafka allows these settings to be updated dynamically. Ottla accepts, stores and reports them, but they \
         have no effect:\n\n",
    );
    for key in key_table::broker_keys() {
        if let Some(reason) = key.no_effect {
            let _ = writeln!(page, "- `{}`: {reason}.", key.name);
        }
    }
    page
}

fn write_table(page: &mut String, keys: impl Iterator<Item = &'static ConfigKey>) {
    page.push_str("| Name | Type | Default | Valid values | Update mode | Description |\n|---|---|---|---|---|---|\n");
    for key in keys {
        let default = if key.is_sized_by_memory { "depends on memory" } else { key.default.unwrap_or("") };
        let update_mode = match key.update {
            UpdateMode::ReadOnly => "read-only",
            UpdateMode::ClusterWide | UpdateMode::PerBroker | UpdateMode::Topic => "dynamic",
        };
        let lenient_note = if key.is_lenient { " An invalid static value is ignored." } else { "" };
        let description = key
            .no_effect
            .map_or_else(|| key.doc.to_owned(), |reason| format!("Accepted, but has no effect: {reason}."));
        let (name, kind, check) = (key.name, key.kind.name().to_lowercase(), key.check.to_string());
        // Writing to a string cannot fail.
        let _ =
            writeln!(page, "| `{name}` | {kind} | {default} | {check} | {update_mode} | {description}{lenient_note} |");
    }
}
