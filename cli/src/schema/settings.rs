//! `ottla schema config` and `ottla schema mode`: what may follow a schema, and what may be done at all.

use security::percent_encoded;
use serde::Serialize;
use serde_json::{Value, json};

use super::arguments::SchemaSettingArgs;
use super::refusal::Refusal;
use super::registry::Registry;
use crate::failure::Outcome;
use crate::output::{print_as, say};

/// What can be set, for all subjects or for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Level,
    Mode,
}

#[derive(Serialize)]
struct Shown {
    /// None: of all subjects.
    subject: Option<String>,
    value: String,
    /// Whether it was set for the subject itself.
    own: bool,
}

impl Setting {
    /// Where it is, of one scope or of all subjects.
    fn target(self, scope: &str) -> String {
        let name = if self == Setting::Level { "config" } else { "mode" };
        if scope.is_empty() { format!("/{name}") } else { format!("/{name}/{}", percent_encoded(scope)) }
    }

    /// All that was set for a scope; nothing if nothing was.
    ///
    /// # Errors
    /// [`Refusal`].
    pub(super) fn of_scope(self, registry: &Registry, scope: &str) -> Result<Option<Value>, Refusal> {
        match registry.get(&self.target(scope)) {
            Err(refusal) if refusal.is_unknown() => Ok(None),
            found => found.map(Some),
        }
    }

    /// What a scope has, in one word.
    pub(super) fn value(self, found: &Value) -> &str {
        let names: &[&str] = if self == Setting::Level { &["compatibilityLevel", "compatibility"] } else { &["mode"] };
        names.iter().find_map(|name| found.get(name)?.as_str()).unwrap_or_default()
    }

    /// # Errors
    /// [`Refusal`].
    pub(super) fn set(self, registry: &Registry, scope: &str, value: &str) -> Result<(), Refusal> {
        let (target, body) = match self {
            Setting::Level => (self.target(scope), json!({"compatibility": value})),
            // Without force, what is deleted would have to go before an import.
            Setting::Mode => (format!("{}?force=true", self.target(scope)), json!({"mode": value})),
        };
        registry.send::<Value>("PUT", &target, Some(&body)).map(drop)
    }

    /// Sets all that [`Setting::of_scope`] tells of a scope's configuration, where only the level has another name.
    ///
    /// # Errors
    /// [`Refusal`].
    pub(super) fn put_config(registry: &Registry, scope: &str, config: &Value) -> Result<(), Refusal> {
        let mut config = config.clone();
        if let Some(level) = config.as_object_mut().and_then(|config| config.remove("compatibilityLevel")) {
            config["compatibility"] = level;
        }
        registry.send::<Value>("PUT", &Setting::Level.target(scope), Some(&config)).map(drop)
    }

    /// # Errors
    /// [`Refusal`].
    pub(super) fn unset(self, registry: &Registry, scope: &str) -> Result<(), Refusal> {
        registry.send::<Value>("DELETE", &self.target(scope), None).map(drop)
    }
}

pub(super) fn run(registry: &Registry, setting: Setting, args: &SchemaSettingArgs) -> Outcome {
    let scope = args.subject.as_deref().unwrap_or_default();
    let whose = if scope.is_empty() { "all subjects" } else { scope };
    let what = if setting == Setting::Level { "compatibility level" } else { "mode" };
    if args.unset {
        match setting.unset(registry, scope) {
            // Where nothing was set, it is as wanted.
            Err(refusal) if !refusal.is_unknown() => return Err(refusal.into()),
            _ => {}
        }
        return say(&format!("{whose}: {what} reset to the default\n"));
    }
    if let Some(value) = &args.set {
        let value = value.to_ascii_uppercase().replace('-', "_");
        setting.set(registry, scope, &value)?;
        return say(&format!("{whose}: {what} set to {value}\n"));
    }
    let own = setting.of_scope(registry, scope)?;
    let found = match &own {
        Some(own) => own.clone(),
        None => registry.get(&format!("{}?defaultToGlobal=true", setting.target(scope)))?,
    };
    let shown = Shown { subject: args.subject.clone(), value: setting.value(&found).to_owned(), own: own.is_some() };
    print_as(args.output, &shown, |shown| {
        let note = if shown.own { "" } else { " (global default)" };
        format!("{whose}: {}{note}\n", shown.value)
    })
}
