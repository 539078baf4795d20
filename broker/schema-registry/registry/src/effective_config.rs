//! Resolves the effective config and mode of a subject from the subject, context and global scopes.

use crate::Registry;
use crate::config::{Config, Mode};
use crate::subject::{GLOBAL_CONTEXT, GLOBAL_SCOPE, QualifiedName};

impl Registry {
    /// Returns the config set for exactly this subject or context. A global scope without one gets the default config.
    pub(crate) fn config_of(&self, scope: &str) -> Option<Config> {
        let default = self.default_config();
        let mut config = match self.store.config(scope) {
            Some(config) => config.clone(),
            None => return is_global(scope).then_some(default),
        };
        config.level = config.level.or(default.level);
        Some(config)
    }

    /// The config that applies when none is set.
    fn default_config(&self) -> Config {
        Config { level: Some(self.settings.compatibility), ..Config::default() }
    }

    /// Returns the config of the nearest scope that has one. Fields are not merged across scopes.
    pub(crate) fn effective_config(&self, subject: &str) -> Config {
        let scopes = [subject, &QualifiedName::parse(subject).scope(), GLOBAL_SCOPE];
        let nearest = scopes.into_iter().find(|scope| self.store.config(scope).is_some());
        nearest.and_then(|scope| self.config_of(scope)).unwrap_or_else(|| self.default_config())
    }

    pub(crate) fn mode_of(&self, scope: &str) -> Option<Mode> {
        self.store.mode(scope).or_else(|| is_global(scope).then_some(Mode::ReadWrite))
    }

    pub(crate) fn effective_mode(&self, subject: &str) -> Mode {
        let scopes = [subject, &QualifiedName::parse(subject).scope(), GLOBAL_SCOPE];
        scopes.into_iter().find_map(|scope| self.store.mode(scope)).unwrap_or(Mode::ReadWrite)
    }

    /// Returns the alias target of a subject, or the subject itself if it is not an alias.
    pub(crate) fn resolve_alias(&self, subject: &str) -> String {
        let alias = self.store.config(subject).and_then(|config| config.alias.as_deref());
        match alias.filter(|alias| !alias.is_empty() && !subject.is_empty()) {
            Some(alias) => crate::subject::qualify_relative_to(subject, alias),
            None => subject.to_owned(),
        }
    }
}

/// Whether a scope is global: either the default context, whose settings the API calls global, or the fallback context
/// `.__GLOBAL`.
fn is_global(scope: &str) -> bool {
    scope.is_empty() || QualifiedName::parse(scope).context == GLOBAL_CONTEXT
}
