//! `ottla schema config` and `ottla schema mode`: show and set the compatibility level and the mode.

use http_client::percent_encoded;
use serde::Serialize;
use serde_json::{Value, json};
use toolkit::error::Outcome;
use toolkit::registry_error::RegistryError;
use toolkit::terminal_output::{print_as, print_text};

use super::arguments::SchemaSettingArgs;
use super::registry_client::RegistryClient;

/// A registry setting, which is either global or set for one subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    CompatibilityLevel,
    Mode,
}

#[derive(Serialize)]
struct SettingValue {
    /// `None` for the global setting.
    subject: Option<String>,
    value: String,
    /// Whether the value is set on the subject itself rather than inherited.
    own: bool,
}

impl Setting {
    /// Returns the request path for a scope. An empty scope is the global one.
    fn target(self, scope: &str) -> String {
        let name = if self == Setting::CompatibilityLevel { "config" } else { "mode" };
        if scope.is_empty() { format!("/{name}") } else { format!("/{name}/{}", percent_encoded(scope)) }
    }

    /// Fetches the settings made directly on `scope` (a subject, a context, or empty for the global settings). Returns
    /// `None` if there are none.
    pub(super) fn fetch(self, registry: &RegistryClient, scope: &str) -> Result<Option<Value>, RegistryError> {
        match registry.get(&self.target(scope)) {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(Some),
        }
    }

    /// Extracts the compatibility level or the mode from a response.
    pub(super) fn value(self, found: &Value) -> &str {
        let names: &[&str] =
            if self == Setting::CompatibilityLevel { &["compatibilityLevel", "compatibility"] } else { &["mode"] };
        names.iter().find_map(|name| found.get(name)?.as_str()).unwrap_or_default()
    }

    pub(super) fn set(self, registry: &RegistryClient, scope: &str, value: &str) -> Result<(), RegistryError> {
        let (target, body) = match self {
            Setting::CompatibilityLevel => (self.target(scope), json!({"compatibility": value})),
            // Without `force`, the registry refuses to enter IMPORT mode until soft-deleted schemas have been removed.
            Setting::Mode => (format!("{}?force=true", self.target(scope)), json!({"mode": value})),
        };
        registry.send::<Value>("PUT", &target, Some(&body)).map(drop)
    }

    /// Writes a configuration returned by [`Setting::fetch`]. The response's `compatibilityLevel` field is called
    /// `compatibility` in the request; the other fields keep their names.
    pub(super) fn put_config(registry: &RegistryClient, scope: &str, config: &Value) -> Result<(), RegistryError> {
        let mut config = config.clone();
        if let Some(level) = config.as_object_mut().and_then(|config| config.remove("compatibilityLevel")) {
            config["compatibility"] = level;
        }
        registry.send::<Value>("PUT", &Setting::CompatibilityLevel.target(scope), Some(&config)).map(drop)
    }

    pub(super) fn unset(self, registry: &RegistryClient, scope: &str) -> Result<(), RegistryError> {
        registry.send::<Value>("DELETE", &self.target(scope), None).map(drop)
    }
}

pub(super) fn run(registry: &RegistryClient, setting: Setting, args: &SchemaSettingArgs) -> Outcome {
    let scope = args.subject.as_deref().unwrap_or_default();
    let scope_name = if scope.is_empty() { "all subjects" } else { scope };
    let setting_name = if setting == Setting::CompatibilityLevel { "compatibility level" } else { "mode" };
    if args.unset {
        match setting.unset(registry, scope) {
            // Removing a value that is not set is not an error.
            Err(error) if !error.is_not_found() => return Err(error.into()),
            _ => {}
        }
        return print_text(&format!("{scope_name}: {setting_name} reset to the default\n"));
    }
    if let Some(value) = &args.set {
        let value = value.to_ascii_uppercase().replace('-', "_");
        setting.set(registry, scope, &value)?;
        return print_text(&format!("{scope_name}: {setting_name} set to {value}\n"));
    }
    let own = setting.fetch(registry, scope)?;
    let found = match &own {
        Some(own) => own.clone(),
        None => registry.get(&format!("{}?defaultToGlobal=true", setting.target(scope)))?,
    };
    let shown =
        SettingValue { subject: args.subject.clone(), value: setting.value(&found).to_owned(), own: own.is_some() };
    print_as(args.output, &shown, |shown| {
        let note = if shown.own { "" } else { " (global default)" };
        format!("{scope_name}: {}{note}\n", shown.value)
    })
}
