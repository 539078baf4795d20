//! Compatibility levels, modes and other configuration, set per subject, per context or globally.

use std::str::FromStr;

use crate::data_contract_rules::RuleSet;
use crate::error::Error;
use crate::heap_size::optional_bytes;
use crate::json::{Fields, ObjectBuilder};
use crate::metadata::Metadata;

/// A compatibility level: the earlier versions that a new schema is checked against, and in which direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompatibilityLevel {
    /// No compatibility check.
    None,
    /// The new schema can read data written with the latest version.
    Backward,
    /// The new schema can read data written with any earlier version.
    BackwardTransitive,
    /// The latest version can read data written with the new schema.
    Forward,
    /// All earlier versions can read data written with the new schema.
    ForwardTransitive,
    /// Backward and forward compatible with the latest version.
    Full,
    /// Backward and forward compatible with all earlier versions.
    FullTransitive,
}

const LEVELS: [(CompatibilityLevel, &str); 7] = [
    (CompatibilityLevel::None, "NONE"),
    (CompatibilityLevel::Backward, "BACKWARD"),
    (CompatibilityLevel::BackwardTransitive, "BACKWARD_TRANSITIVE"),
    (CompatibilityLevel::Forward, "FORWARD"),
    (CompatibilityLevel::ForwardTransitive, "FORWARD_TRANSITIVE"),
    (CompatibilityLevel::Full, "FULL"),
    (CompatibilityLevel::FullTransitive, "FULL_TRANSITIVE"),
];

impl CompatibilityLevel {
    /// The level's name in the REST API.
    pub fn name(self) -> &'static str {
        LEVELS.iter().find(|(level, _)| *level == self).map_or("", |(_, name)| name)
    }

    pub(crate) fn is_transitive(self) -> bool {
        matches!(
            self,
            CompatibilityLevel::BackwardTransitive
                | CompatibilityLevel::ForwardTransitive
                | CompatibilityLevel::FullTransitive
        )
    }

    /// Whether new schemas have to read old records.
    pub(crate) fn checks_backward(self) -> bool {
        matches!(
            self,
            CompatibilityLevel::Backward
                | CompatibilityLevel::BackwardTransitive
                | CompatibilityLevel::Full
                | CompatibilityLevel::FullTransitive
        )
    }

    /// Whether old schemas have to read new records.
    pub(crate) fn checks_forward(self) -> bool {
        matches!(
            self,
            CompatibilityLevel::Forward
                | CompatibilityLevel::ForwardTransitive
                | CompatibilityLevel::Full
                | CompatibilityLevel::FullTransitive
        )
    }
}

/// The error for an unknown compatibility level name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownLevel;

impl FromStr for CompatibilityLevel {
    type Err = UnknownLevel;

    fn from_str(name: &str) -> Result<CompatibilityLevel, UnknownLevel> {
        LEVELS.iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(level, _)| *level).ok_or(UnknownLevel)
    }
}

/// Whether schemas may be registered, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    ReadWrite,
    ReadOnly,
    /// A legacy name for global read-only mode.
    ReadOnlyOverride,
    /// Schemas are registered with IDs and versions assigned by another registry.
    Import,
    /// Schemas come from another registry and are accepted unchanged. This mode can only be set globally.
    Forward,
}

const MODES: [(Mode, &str); 5] = [
    (Mode::ReadWrite, "READWRITE"),
    (Mode::ReadOnly, "READONLY"),
    (Mode::ReadOnlyOverride, "READONLY_OVERRIDE"),
    (Mode::Import, "IMPORT"),
    (Mode::Forward, "FORWARD"),
];

impl Mode {
    pub(crate) fn from_name(name: &str) -> Option<Mode> {
        MODES.iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(mode, _)| *mode)
    }

    pub(crate) fn name(self) -> &'static str {
        MODES.iter().find(|(mode, _)| *mode == self).map_or("", |(_, name)| name)
    }

    pub(crate) fn is_read_only(self) -> bool {
        matches!(self, Mode::ReadOnly | Mode::ReadOnlyOverride)
    }

    /// Whether schemas come from another registry and are accepted unchanged.
    pub(crate) fn is_import_or_forward(self) -> bool {
        matches!(self, Mode::Import | Mode::Forward)
    }
}

/// How strictly JSON Schemas are checked for compatibility. `Lenient` lets an object that allows additional properties
/// gain optional properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompatibilityPolicy {
    Strict,
    Lenient,
}

const POLICIES: [(CompatibilityPolicy, &str); 2] =
    [(CompatibilityPolicy::Strict, "STRICT"), (CompatibilityPolicy::Lenient, "LENIENT")];

impl CompatibilityPolicy {
    /// Unknown names are ignored, as in Confluent Schema Registry.
    fn from_name(name: &str) -> Option<CompatibilityPolicy> {
        POLICIES.iter().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(policy, _)| *policy)
    }

    fn name(self) -> &'static str {
        POLICIES.iter().find(|(policy, _)| *policy == self).map_or("", |(_, name)| name)
    }
}

/// The configuration of a subject, a context or the whole registry. A field is `None` if it is not set at that scope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Config {
    pub(crate) alias: Option<String>,
    pub(crate) alias_for_deks: Option<String>,
    pub(crate) normalize: Option<bool>,
    pub(crate) validate_fields: Option<bool>,
    pub(crate) validate_new_schemas: Option<bool>,
    pub(crate) validate_rules: Option<bool>,
    pub(crate) level: Option<CompatibilityLevel>,
    pub(crate) policy: Option<CompatibilityPolicy>,
    pub(crate) group: Option<String>,
    pub(crate) default_metadata: Option<Metadata>,
    pub(crate) override_metadata: Option<Metadata>,
    pub(crate) default_rules: Option<RuleSet>,
    pub(crate) override_rules: Option<RuleSet>,
}

impl Config {
    /// Parses a JSON object. `level_name` is the key that holds the compatibility level: `compatibility` in requests,
    /// and `compatibilityLevel` in stored records.
    pub(crate) fn read(fields: Fields<'_>, level_name: &str) -> Result<Config, Error> {
        let level = fields.text(level_name)?.map(|name| name.parse().map_err(|UnknownLevel| Error::invalid_level()));
        let metadata = |name| fields.object(name)?.map(Metadata::read).transpose();
        let rules = |name| {
            let rules = fields.object(name)?.map(RuleSet::read).transpose()?;
            Ok::<_, Error>(rules.filter(|rules| !rules.is_empty()))
        };
        Ok(Config {
            alias: fields.text("alias")?,
            alias_for_deks: fields.text("aliasForDeks")?,
            normalize: fields.flag("normalize")?,
            validate_fields: fields.flag("validateFields")?,
            validate_new_schemas: fields.flag("validateNewSchemas")?,
            validate_rules: fields.flag("validateRules")?,
            level: level.transpose()?,
            policy: fields.text("compatibilityPolicy")?.as_deref().and_then(CompatibilityPolicy::from_name),
            group: fields.text("compatibilityGroup")?,
            default_metadata: metadata("defaultMetadata")?,
            override_metadata: metadata("overrideMetadata")?,
            default_rules: rules("defaultRuleSet")?,
            override_rules: rules("overrideRuleSet")?,
        })
    }

    /// Applies an update. Each field present in the request is replaced, and `null` clears it.
    pub(crate) fn updated(self, request_fields: Fields<'_>, update: Config) -> Config {
        fn choose<T>(request_fields: Fields<'_>, name: &str, old: Option<T>, new: Option<T>) -> Option<T> {
            if request_fields.has(name) { new } else { old }
        }
        Config {
            alias: choose(request_fields, "alias", self.alias, update.alias),
            alias_for_deks: choose(request_fields, "aliasForDeks", self.alias_for_deks, update.alias_for_deks),
            normalize: choose(request_fields, "normalize", self.normalize, update.normalize),
            validate_fields: choose(request_fields, "validateFields", self.validate_fields, update.validate_fields),
            validate_new_schemas: choose(
                request_fields,
                "validateNewSchemas",
                self.validate_new_schemas,
                update.validate_new_schemas,
            ),
            validate_rules: choose(request_fields, "validateRules", self.validate_rules, update.validate_rules),
            level: choose(request_fields, "compatibility", self.level, update.level),
            policy: choose(request_fields, "compatibilityPolicy", self.policy, update.policy),
            group: choose(request_fields, "compatibilityGroup", self.group, update.group),
            default_metadata: choose(request_fields, "defaultMetadata", self.default_metadata, update.default_metadata),
            override_metadata: choose(
                request_fields,
                "overrideMetadata",
                self.override_metadata,
                update.override_metadata,
            ),
            default_rules: choose(request_fields, "defaultRuleSet", self.default_rules, update.default_rules),
            override_rules: choose(request_fields, "overrideRuleSet", self.override_rules, update.override_rules),
        }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let metadata =
            [&self.default_metadata, &self.override_metadata].into_iter().flatten().map(Metadata::heap_bytes);
        let rules = [&self.default_rules, &self.override_rules].into_iter().flatten().map(RuleSet::heap_bytes);
        optional_bytes([&self.alias, &self.alias_for_deks, &self.group]) + metadata.chain(rules).sum::<usize>()
    }

    /// Whether metadata or rules are merged into every schema, so that the stored schema differs from the submitted
    /// one.
    pub(crate) fn adds_to_schemas(&self) -> bool {
        self.default_metadata.is_some()
            || self.override_metadata.is_some()
            || self.default_rules.is_some()
            || self.override_rules.is_some()
    }

    /// Serializes the response to a config update. Unlike other responses, it includes an alias or compatibility group
    /// that is set to the empty string.
    pub(crate) fn update_response_json(&self) -> String {
        let text = |text: &Option<String>| text.as_ref().filter(|text| text.is_empty()).map(|_| r#""""#);
        let mut object = ObjectBuilder::new();
        object.optional("alias", text(&self.alias)).optional("aliasForDeks", text(&self.alias_for_deks));
        self.write(&mut object, "compatibility");
        object.optional("compatibilityGroup", text(&self.group)).finish()
    }

    /// Adds the config's fields to `object`, with the compatibility level under the key `level_name`.
    pub(crate) fn write(&self, object: &mut ObjectBuilder, level_name: &str) {
        object
            .optional_text("alias", self.alias.as_deref())
            .optional_text("aliasForDeks", self.alias_for_deks.as_deref());
        object.optional("normalize", self.normalize).optional("validateFields", self.validate_fields);
        object.optional("validateNewSchemas", self.validate_new_schemas).optional("validateRules", self.validate_rules);
        object.optional_text(level_name, self.level.map(CompatibilityLevel::name));
        object.optional_text("compatibilityPolicy", self.policy.map(CompatibilityPolicy::name));
        object.optional_text("compatibilityGroup", self.group.as_deref());
        object.optional("defaultMetadata", self.default_metadata.as_ref());
        object.optional("overrideMetadata", self.override_metadata.as_ref());
        object.optional("defaultRuleSet", self.default_rules.as_ref());
        object.optional("overrideRuleSet", self.override_rules.as_ref());
    }

    pub(crate) fn json(&self, level_name: &str) -> String {
        let mut object = ObjectBuilder::new();
        self.write(&mut object, level_name);
        object.finish()
    }
}
