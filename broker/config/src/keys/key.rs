//! The definition of a config key: its type, range, update mode and parsing.
//!
//! Error messages match Kafka's, because tools and users search for them.

use std::collections::BTreeSet;
use std::fmt;

use crate::values::list::split_list;

/// Connection limits that must be at least 1. With a limit of 0, no client could connect to revert the change.
const CONNECTION_LIMIT_KEYS: &[&str] = &["max.connection.creation.rate", "max.connections"];

/// An entry in the table of config keys.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey {
    pub name: &'static str,
    pub kind: ConfigType,
    /// The default value. `None` corresponds to Kafka's null.
    pub default: Option<&'static str>,
    /// Whether the default is computed from the broker's memory limit (in `memory_limits.rs`) instead of being taken
    /// from `default`.
    pub(crate) is_sized_by_memory: bool,
    pub check: Check,
    pub update: UpdateMode,
    /// For a topic key, the broker keys that provide its default, in order of precedence.
    pub synonyms: &'static [Synonym],
    /// If set, the key has no effect in Ottla, and this text explains why. Used for dynamic keys of Kafka that Ottla
    /// does not need: their values are still accepted, stored and returned by DescribeConfigs.
    pub(crate) no_effect: Option<&'static str>,
    /// Whether an invalid static value is ignored with a warning, because an earlier release started with it.
    pub(crate) is_lenient: bool,
    /// User documentation, also returned by DescribeConfigs (KIP-569).
    pub(crate) doc: &'static str,
}

/// The type of a value, numbered as in DescribeConfigs (KIP-569).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigType {
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    Double = 6,
    List = 7,
    /// The name of a Java class.
    Class = 8,
    /// A secret that is never disclosed.
    Password = 9,
}

/// The dynamic update mode of a key (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateMode {
    /// Static: read only at startup.
    ReadOnly,
    /// Dynamic, per broker or as a cluster-wide default.
    ClusterWide,
    /// Dynamic, per broker only.
    PerBroker,
    /// Dynamic, per topic.
    Topic,
}

/// A broker key that provides the default of a topic key.
#[derive(Clone, Copy, Debug)]
pub struct Synonym {
    pub(crate) broker_key: &'static str,
    /// Converts the broker key's unit to the topic key's, such as 60,000 for minutes to milliseconds.
    pub factor: i64,
}

/// A constraint on the values of a key.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    Any,
    AtLeast(i64),
    Between(i64, i64),
    /// A minimum, a maximum, and one more allowed value outside that range.
    BetweenOr(i64, i64, i64),
    /// 0.0 to 1.0.
    Ratio,
    /// A validator for numbers, and a description of the valid range.
    Number(fn(i64) -> Result<(), String>, &'static str),
    OneOf(&'static [&'static str]),
    /// Every element of the list must be one of these.
    EachOneOf(&'static [&'static str]),
    /// A validator for strings, and a description of the valid values.
    Text(fn(&str) -> Result<(), String>, &'static str),
    /// Like `Text`, but an invalid value is not echoed, because it may contain credentials.
    Url(fn(&str) -> Result<(), String>, &'static str),
}

/// A parsed and validated value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Boolean(bool),
    /// A value of config type `Int`, `Short` or `Long`.
    Integer(i64),
    Double(f64),
    Text(String),
    List(Vec<String>),
}

impl ConfigKey {
    /// Creates a broker key that is static unless a builder method makes it dynamic.
    pub const fn broker(name: &'static str, kind: ConfigType, default: &'static str, doc: &'static str) -> ConfigKey {
        let mut key = ConfigKey::unset(name, kind, doc);
        key.default = Some(default);
        key
    }

    /// A broker key without a default.
    pub(crate) const fn unset(name: &'static str, kind: ConfigType, doc: &'static str) -> ConfigKey {
        ConfigKey {
            name,
            kind,
            default: None,
            is_sized_by_memory: false,
            check: Check::Any,
            update: UpdateMode::ReadOnly,
            synonyms: &[],
            no_effect: None,
            is_lenient: false,
            doc,
        }
    }

    /// A topic key whose default comes from `synonyms`, or else is `default`.
    pub const fn topic(
        name: &'static str,
        kind: ConfigType,
        default: &'static str,
        synonyms: &'static [Synonym],
        doc: &'static str,
    ) -> ConfigKey {
        let mut key = ConfigKey::broker(name, kind, default, doc);
        key.update = UpdateMode::Topic;
        key.synonyms = synonyms;
        key
    }

    pub const fn check(mut self, check: Check) -> ConfigKey {
        self.check = check;
        self
    }

    pub(crate) const fn at_least(self, min: i64) -> ConfigKey {
        self.check(Check::AtLeast(min))
    }

    pub(crate) const fn sized_by_memory(mut self) -> ConfigKey {
        self.is_sized_by_memory = true;
        self
    }

    pub(crate) const fn cluster_wide(mut self) -> ConfigKey {
        self.update = UpdateMode::ClusterWide;
        self
    }

    pub(crate) const fn per_broker(mut self) -> ConfigKey {
        self.update = UpdateMode::PerBroker;
        self
    }

    pub(crate) const fn lenient(mut self) -> ConfigKey {
        self.is_lenient = true;
        self
    }

    /// Accepts every value that Kafka accepts, but marks the key as having no effect, for `reason`.
    pub(crate) const fn no_effect(mut self, reason: &'static str) -> ConfigKey {
        self.no_effect = Some(reason);
        self
    }

    /// Parses and validates a value of this key.
    ///
    /// # Errors
    /// Kafka's error message, with the key and the value.
    pub fn parse(&self, text: &str) -> Result<Value, String> {
        let mut value = self.kind.parse(text).map_err(|reason| self.invalid(&text, &reason))?;
        self.check.validate(&value).map_err(|reason| self.invalid(&value, &reason))?;
        if let (Check::EachOneOf(_), Value::List(list)) = (self.check, &mut value) {
            let mut seen = BTreeSet::new();
            list.retain(|text| seen.insert(text.clone()));
        }
        Ok(value)
    }

    /// Parses the value of a dynamic config change.
    ///
    /// # Errors
    /// An error message in Kafka's wording.
    pub(crate) fn parse_dynamic(&self, text: &str) -> Result<Value, String> {
        match self.parse(text)? {
            Value::Integer(number) if number < 1 && CONNECTION_LIMIT_KEYS.contains(&self.name) => Err(format!(
                "Invalid {} {number}; it would block all connections, including those needed to revert it",
                self.name
            )),
            // Only a static value may be negative, which means no limit.
            Value::Integer(number) if number < 0 && self.name == "replica.alter.log.dirs.io.max.bytes.per.second" => {
                Err(self.invalid(&number, "Value must be at least 0"))
            }
            value => Ok(value),
        }
    }

    /// Whether the key can be changed at runtime.
    pub(crate) fn is_dynamic(&self) -> bool {
        self.update != UpdateMode::ReadOnly
    }

    fn invalid(&self, value: &dyn fmt::Display, reason: &str) -> String {
        // A URL with a password may also be given to a key that takes none.
        let text = value.to_string();
        let has_login = text.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
        let is_hidden = self.kind == ConfigType::Password || matches!(self.check, Check::Url(..)) || has_login;
        let reason = if has_login { &reason.replace(text.trim(), "[hidden]") } else { reason };
        let value: &dyn fmt::Display = if is_hidden { &"[hidden]" } else { value };
        format!("Invalid value {value} for configuration {}: {reason}", self.name)
    }
}

impl ConfigType {
    /// Kafka's name of the type.
    pub fn name(self) -> &'static str {
        match self {
            ConfigType::Boolean => "BOOLEAN",
            ConfigType::String => "STRING",
            ConfigType::Int => "INT",
            ConfigType::Short => "SHORT",
            ConfigType::Long => "LONG",
            ConfigType::Double => "DOUBLE",
            ConfigType::List => "LIST",
            ConfigType::Class => "CLASS",
            ConfigType::Password => "PASSWORD",
        }
    }

    fn parse(self, text: &str) -> Result<Value, String> {
        let text = text.trim();
        let integer = |min: i64, max: i64| {
            let number = text.parse::<i64>().ok().filter(|number| (min..=max).contains(number));
            number.map(Value::Integer).ok_or_else(|| format!("Not a number of type {}", self.name()))
        };
        match self {
            ConfigType::Boolean if text.eq_ignore_ascii_case("true") => Ok(Value::Boolean(true)),
            ConfigType::Boolean if text.eq_ignore_ascii_case("false") => Ok(Value::Boolean(false)),
            ConfigType::Boolean => Err("Expected value to be either true or false".into()),
            ConfigType::String | ConfigType::Class | ConfigType::Password => Ok(Value::Text(text.into())),
            ConfigType::Int => integer(i64::from(i32::MIN), i64::from(i32::MAX)),
            ConfigType::Short => integer(i64::from(i16::MIN), i64::from(i16::MAX)),
            ConfigType::Long => integer(i64::MIN, i64::MAX),
            // Java's float and double literals may have a type suffix.
            ConfigType::Double => match text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text).parse::<f64>() {
                Ok(number) if !number.is_nan() => Ok(Value::Double(number)),
                _ => Err("Not a number of type DOUBLE".into()),
            },
            ConfigType::List => Ok(Value::List(split_list(text))),
        }
    }
}

impl Check {
    fn validate(self, value: &Value) -> Result<(), String> {
        match (self, value) {
            (Check::Any, _) => Ok(()),
            (Check::AtLeast(min), Value::Integer(number)) => in_range(*number, min, i64::MAX),
            (Check::Between(min, max), Value::Integer(number)) => in_range(*number, min, max),
            (Check::BetweenOr(min, max, other), Value::Integer(number)) => {
                if *number == other || (min..=max).contains(number) {
                    return Ok(());
                }
                Err(format!("Value must be between {min} and {max} or equal to {other}"))
            }
            (Check::Ratio, Value::Double(number)) if *number < 0.0 => Err("Value must be at least 0".into()),
            (Check::Ratio, Value::Double(number)) if *number > 1.0 => Err("Value must be no more than 1".into()),
            (Check::Ratio, Value::Double(_)) => Ok(()),
            (Check::Number(validator, _), Value::Integer(number)) => validator(*number),
            (Check::OneOf(choices), Value::Text(text)) => one_of(choices, text),
            (Check::EachOneOf(choices), Value::List(list)) => list.iter().try_for_each(|text| one_of(choices, text)),
            (Check::Text(validator, _) | Check::Url(validator, _), Value::Text(text)) => validator(text),
            (Check::Text(validator, _), Value::List(list)) => list.iter().try_for_each(|text| validator(text)),
            (check, value) => unreachable!("check {check:?} does not match the key's value type: {value:?}"),
        }
    }
}

impl fmt::Display for Check {
    /// Formats the valid values in Kafka's notation, for the configuration reference in the docs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Check::Any => Ok(()),
            Check::AtLeast(min) => write!(f, "[{min},...]"),
            Check::Between(min, max) => write!(f, "[{min},...,{max}]"),
            Check::BetweenOr(min, max, other) => write!(f, "[{min},...,{max}] or {other}"),
            Check::Ratio => write!(f, "[0,...,1]"),
            Check::OneOf(choices) | Check::EachOneOf(choices) => write!(f, "[{}]", choices.join(", ")),
            Check::Number(_, range) | Check::Text(_, range) | Check::Url(_, range) => f.write_str(range),
        }
    }
}

fn in_range(number: i64, min: i64, max: i64) -> Result<(), String> {
    if number < min {
        Err(format!("Value must be at least {min}"))
    } else if number > max {
        Err(format!("Value must be no more than {max}"))
    } else {
        Ok(())
    }
}

fn one_of(choices: &[&str], text: &str) -> Result<(), String> {
    if choices.contains(&text) { Ok(()) } else { Err(format!("String must be one of: {}", choices.join(", "))) }
}

impl fmt::Display for Value {
    /// Formats the value as Kafka does in DescribeConfigs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Boolean(value) => write!(f, "{value}"),
            Value::Integer(value) => write!(f, "{value}"),
            Value::Double(value) => write!(f, "{value:?}"),
            Value::Text(value) => f.write_str(value),
            Value::List(values) => f.write_str(&values.join(",")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(key: ConfigKey, text: &str) -> Result<String, String> {
        key.parse(text).map(|value| value.to_string())
    }

    fn key(kind: ConfigType, check: Check) -> ConfigKey {
        ConfigKey::unset("k", kind, "").check(check)
    }

    #[test]
    fn numbers_are_checked_against_type_and_range() {
        let at_least_one = key(ConfigType::Int, Check::AtLeast(1));
        assert_eq!(parsed(at_least_one, " 7 "), Ok("7".into()));
        assert_eq!(parsed(at_least_one, "+7"), Ok("7".into()));
        let invalid = |reason: &str| Err(format!("Invalid value {reason}"));
        assert_eq!(parsed(at_least_one, "0"), invalid("0 for configuration k: Value must be at least 1"));
        assert_eq!(parsed(at_least_one, "x"), invalid("x for configuration k: Not a number of type INT"));
        assert_eq!(parsed(at_least_one, ""), invalid(" for configuration k: Not a number of type INT"));
        assert_eq!(
            parsed(at_least_one, "2147483648"),
            invalid("2147483648 for configuration k: Not a number of type INT")
        );
        let level = key(ConfigType::Int, Check::BetweenOr(1, 9, -1));
        assert_eq!(parsed(level, "-1"), Ok("-1".into()));
        assert_eq!(parsed(level, "0"), invalid("0 for configuration k: Value must be between 1 and 9 or equal to -1"));
        let short = key(ConfigType::Short, Check::Between(-5, 22));
        assert_eq!(parsed(short, "23"), invalid("23 for configuration k: Value must be no more than 22"));
        assert_eq!(parsed(short, "40000"), invalid("40000 for configuration k: Not a number of type SHORT"));
        assert_eq!(parsed(key(ConfigType::Long, Check::Any), "9223372036854775807"), Ok("9223372036854775807".into()));
        assert!(parsed(key(ConfigType::Long, Check::Any), "9223372036854775808").is_err());
    }

    #[test]
    fn ratios_are_formatted_like_java_doubles() {
        let ratio = key(ConfigType::Double, Check::Ratio);
        assert_eq!(parsed(ratio, "0.50"), Ok("0.5".into()));
        assert_eq!(parsed(ratio, "1"), Ok("1.0".into()));
        assert_eq!(parsed(ratio, ".5d"), Ok("0.5".into()));
        assert_eq!(
            parsed(ratio, "2"),
            Err("Invalid value 2.0 for configuration k: Value must be no more than 1".into())
        );
        assert_eq!(
            parsed(ratio, "NaN"),
            Err("Invalid value NaN for configuration k: Not a number of type DOUBLE".into())
        );
    }

    #[test]
    fn booleans_accept_only_true_or_false_in_any_case() {
        let flag = key(ConfigType::Boolean, Check::Any);
        assert_eq!(parsed(flag, " TRUE"), Ok("true".into()));
        for wrong in ["yes", "1", ""] {
            let expected = "for configuration k: Expected value to be either true or false";
            assert_eq!(parsed(flag, wrong), Err(format!("Invalid value {wrong} {expected}")));
        }
    }

    #[test]
    fn lists_are_trimmed_and_checked_by_element() {
        let policy = key(ConfigType::List, Check::EachOneOf(&["compact", "delete"]));
        assert_eq!(parsed(policy, "delete, compact"), Ok("delete,compact".into()));
        assert_eq!(parsed(policy, "delete,delete"), Ok("delete".into()));
        assert_eq!(parsed(policy, ""), Ok(String::new()));
        assert_eq!(
            parsed(policy, "Delete"),
            Err("Invalid value Delete for configuration k: String must be one of: compact, delete".into())
        );
    }
}
