//! Generates the configuration reference from the key table.

use std::fmt::Write;

use super::key::{ConfigKey, Update};
use super::table;

/// Returns all broker and topic keys as Markdown.
pub(crate) fn reference() -> String {
    let mut page = String::from("## Broker settings\n\n");
    write_table(&mut page, table::broker_keys().filter(|key| key.idle.is_none()));
    page.push_str("\n## Topic settings\n\n");
    write_table(&mut page, table::topic_keys());
    page.push_str("\n## Settings with no effect\n\n");
    page.push_str(
        "Kafka allows these settings to be updated dynamically. Ottla accepts, stores and reports them, but they \
         have no effect:\n\n",
    );
    for key in table::broker_keys() {
        if let Some(why) = key.idle {
            let _ = writeln!(page, "- `{}`: {why}.", key.name);
        }
    }
    page
}

fn write_table(page: &mut String, keys: impl Iterator<Item = &'static ConfigKey>) {
    page.push_str("| Name | Type | Default | Valid values | Update mode | Description |\n|---|---|---|---|---|---|\n");
    for key in keys {
        let default = if key.from_memory { "depends on memory" } else { key.default.unwrap_or("") };
        let changes = match key.update {
            Update::ReadOnly => "read-only",
            Update::ClusterWide | Update::PerBroker | Update::Topic => "dynamic",
        };
        let reason =
            key.default_only.map(|reason| format!(" Only the default is accepted: {reason}.")).unwrap_or_default();
        let meaning = key.idle.map_or_else(|| key.doc.to_owned(), |why| format!("Accepted, but has no effect: {why}."));
        let (name, kind, check) = (key.name, key.kind.name().to_lowercase(), key.check.to_string());
        // Writing to a string cannot fail.
        let _ = writeln!(page, "| `{name}` | {kind} | {default} | {check} | {changes} | {meaning}{reason} |");
    }
}
