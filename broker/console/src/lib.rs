//! The web console's page and static assets, embedded in the binary. The broker serves them and the API routes that
//! they call.

/// Includes an asset as preprocessed by `build.rs`.
macro_rules! asset {
    ($name:literal) => {
        include_str!(concat!(env!("OUT_DIR"), "/", $name))
    };
}

/// A static file of the console.
#[derive(Clone, Copy, Debug)]
pub struct Asset {
    /// The URL path, relative to the page.
    pub path: &'static str,
    /// The value of the `Content-Type` header.
    pub content_type: &'static str,
    /// The file's content.
    pub text: &'static str,
}

/// The HTML page.
pub const PAGE: Asset = Asset { path: "", content_type: "text/html; charset=utf-8", text: asset!("index.html") };

/// The scripts and style sheet that the page loads.
pub const ASSETS: &[Asset] = &[
    script("console/app.js", asset!("app.js")),
    script("console/dom.js", asset!("dom.js")),
    script("console/api.js", asset!("api.js")),
    script("console/health.js", asset!("health.js")),
    script("console/topics.js", asset!("topics.js")),
    script("console/listing.js", asset!("listing.js")),
    script("console/new_topic.js", asset!("new_topic.js")),
    script("console/topic.js", asset!("topic.js")),
    script("console/reassignments.js", asset!("reassignments.js")),
    script("console/settings.js", asset!("settings.js")),
    script("console/messages.js", asset!("messages.js")),
    script("console/record.js", asset!("record.js")),
    script("console/commands.js", asset!("commands.js")),
    script("console/writing.js", asset!("writing.js")),
    script("console/sheet.js", asset!("sheet.js")),
    script("console/groups.js", asset!("groups.js")),
    script("console/group_changes.js", asset!("group_changes.js")),
    script("console/schemas.js", asset!("schemas.js")),
    script("console/schema_changes.js", asset!("schema_changes.js")),
    script("console/schema_text.js", asset!("schema_text.js")),
    script("console/forms.js", asset!("forms.js")),
    script("console/security.js", asset!("security.js")),
    script("console/connectors.js", asset!("connectors.js")),
    script("console/connect.js", asset!("connect.js")),
    script("console/availability.js", asset!("availability.js")),
    script("console/brokers.js", asset!("brokers.js")),
    script("console/overview.js", asset!("overview.js")),
    script("console/search_form.js", asset!("search_form.js")),
    script("console/payload.js", asset!("payload.js")),
    script("console/payload_field.js", asset!("payload_field.js")),
    script("console/json_view.js", asset!("json_view.js")),
    script("console/clipboard.js", asset!("clipboard.js")),
    script("console/findings.js", asset!("findings.js")),
    script("console/backup.js", asset!("backup.js")),
    script("console/mirrors.js", asset!("mirrors.js")),
    script("console/storage.js", asset!("storage.js")),
    script("console/transactions.js", asset!("transactions.js")),
    script("console/replay.js", asset!("replay.js")),
    script("console/connector_form.js", asset!("connector_form.js")),
    Asset { path: "console/style.css", content_type: "text/css; charset=utf-8", text: asset!("style.css") },
];

const fn script(path: &'static str, text: &'static str) -> Asset {
    Asset { path, content_type: "text/javascript; charset=utf-8", text }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Size budget for everything that the browser loads.
    const MAX_BYTES: usize = 150_000;

    #[test]
    fn assets_are_all_used_small_and_self_contained() {
        for asset in ASSETS {
            let name = asset.path.rsplit('/').next().unwrap_or_default();
            let is_loaded = |other: &&Asset| other.path != asset.path && other.text.contains(name);
            assert!([PAGE].iter().chain(ASSETS).any(|other| is_loaded(&other)), "no asset references {}", asset.path);
        }
        let bytes: usize = [PAGE].iter().chain(ASSETS).map(|asset| asset.text.len()).sum();
        assert!(bytes < MAX_BYTES, "{bytes} bytes");
        for asset in [PAGE].iter().chain(ASSETS) {
            assert!(!asset.text.contains("innerHTML"), "{}: user input must not be set as HTML", asset.path);
            assert!(!asset.text.contains("src=\"http"), "{}", asset.path);
        }
    }
}
