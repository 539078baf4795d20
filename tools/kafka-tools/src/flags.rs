//! Parses command lines as Kafka's tools do: `--flag value`, `--flag=value`, unambiguous flag prefixes, repeated
//! flags, and positional arguments for tools with subcommands.

use std::fmt::Write;
use std::str::FromStr;

use toolkit::error::Failure;

/// The declaration of a flag.
pub struct Flag {
    /// The canonical name, without hyphens.
    pub name: &'static str,
    /// Aliases: names from other Kafka releases, or a short form.
    pub aliases: &'static [&'static str],
    pub arity: Arity,
    /// One line of help text.
    pub help: &'static str,
}

/// The arguments that a flag takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arity {
    NoValue,
    /// One value. The string is the value's placeholder in `--help`.
    Value(&'static str),
    /// One integer value.
    Number(&'static str),
    /// One value, unless another flag follows.
    Optional(&'static str),
    /// Any number of values, up to the next flag.
    Several(&'static str),
}

/// Declares a flag without a value.
pub(crate) const fn switch(name: &'static str, help: &'static str) -> Flag {
    Flag { name, aliases: &[], arity: Arity::NoValue, help }
}

/// Declares a flag with a value.
pub(crate) const fn value(name: &'static str, placeholder: &'static str, help: &'static str) -> Flag {
    Flag { name, aliases: &[], arity: Arity::Value(placeholder), help }
}

/// Declares a Java client tuning flag, which is accepted and ignored so that existing command lines work.
pub(crate) const fn java_only(name: &'static str) -> Flag {
    Flag {
        name,
        aliases: &[],
        arity: Arity::Number("n"),
        help: "No effect: this option applies only to the Java client",
    }
}

impl Flag {
    /// Sets the flag's aliases.
    pub(crate) const fn with_aliases(mut self, aliases: &'static [&'static str]) -> Flag {
        self.aliases = aliases;
        self
    }

    /// Makes the flag's value optional.
    pub(crate) const fn optional(mut self) -> Flag {
        if let Arity::Value(placeholder) = self.arity {
            self.arity = Arity::Optional(placeholder);
        }
        self
    }

    /// Makes the flag take all the values that follow it.
    pub(crate) const fn several(mut self) -> Flag {
        if let Arity::Value(placeholder) = self.arity {
            self.arity = Arity::Several(placeholder);
        }
        self
    }

    fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name).chain(self.aliases.iter().copied())
    }
}

/// A parsed command line.
#[derive(Debug)]
pub struct ParsedArgs {
    /// The flags under their canonical names, in command-line order.
    occurrences: Vec<(&'static str, Option<String>)>,
    /// The positional arguments.
    pub(crate) positional: Vec<String>,
}

impl ParsedArgs {
    /// Parses the arguments. Errors use Kafka's wording, because scripts match on it.
    pub fn parse(flags: &[&Flag], arguments: &[String]) -> Result<ParsedArgs, Failure> {
        let mut parsed = ParsedArgs { occurrences: Vec::new(), positional: Vec::new() };
        let mut rest = arguments.iter().map(String::as_str).peekable();
        while let Some(argument) = rest.next() {
            let Some(stripped) = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-')) else {
                parsed.positional.push(argument.into());
                continue;
            };
            if stripped.is_empty() {
                parsed.positional.extend(rest.map(str::to_owned));
                break;
            }
            let (name, attached) = match stripped.split_once('=') {
                Some((name, attached)) => (name, Some(attached.to_string())),
                None => (stripped, None),
            };
            let flag = find(flags, name)?;
            let is_value = |next: &&str| !next.starts_with('-') || next.parse::<f64>().is_ok();
            match flag.arity {
                Arity::NoValue if attached.is_some() => {
                    return Err(Failure::Usage(format!("Option {name} does not take an argument")));
                }
                Arity::NoValue => parsed.occurrences.push((flag.name, None)),
                Arity::Value(_) | Arity::Number(_) => {
                    let value = attached.or_else(|| rest.next().map(str::to_owned));
                    let missing = || Failure::Usage(format!("Option {name} requires an argument"));
                    let value = value.ok_or_else(missing)?;
                    if matches!(flag.arity, Arity::Number(_)) && value.parse::<i64>().is_err() {
                        return Err(invalid_number(&value, flag.name));
                    }
                    parsed.occurrences.push((flag.name, Some(value)));
                }
                Arity::Optional(_) => {
                    let value = attached.or_else(|| rest.next_if(is_value).map(str::to_owned));
                    parsed.occurrences.push((flag.name, value));
                }
                Arity::Several(_) => {
                    parsed.occurrences.extend(attached.map(|value| (flag.name, Some(value))));
                    while let Some(value) = rest.next_if(is_value) {
                        parsed.occurrences.push((flag.name, Some(value.into())));
                    }
                }
            }
        }
        Ok(parsed)
    }

    /// Whether a flag was given.
    pub fn has(&self, name: &str) -> bool {
        self.occurrences.iter().any(|(flag, _)| *flag == name)
    }

    /// Returns the first flag that is not in `known`. Used by tools whose subcommands have their own flags.
    pub(crate) fn first_unknown(&self, known: &[&str]) -> Option<&'static str> {
        self.occurrences.iter().map(|(flag, _)| *flag).find(|flag| !known.contains(flag))
    }

    /// Returns the value of a flag. Fails if the flag has more than one value.
    pub fn value<'a>(&'a self, name: &'a str) -> Result<Option<&'a str>, Failure> {
        let mut values = self.values(name);
        let first = values.next();
        match values.next() {
            None => Ok(first),
            Some(_) => {
                Err(Failure::Input(format!("Found multiple arguments for option {name}, but you asked for only one")))
            }
        }
    }

    /// All values of a flag.
    pub fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.occurrences.iter().filter(move |(flag, _)| *flag == name).filter_map(|(_, value)| value.as_deref())
    }

    /// Returns the values of several flags in command-line order, with `None` for a flag without a value.
    pub(crate) fn values_in_order<'a>(&'a self, names: &'a [&str]) -> impl Iterator<Item = Option<&'a str>> {
        self.occurrences.iter().filter(|(flag, _)| names.contains(flag)).map(|(_, value)| value.as_deref())
    }

    /// Fails if a flag is missing. Unlike `required`, it accepts a repeated flag: as in Kafka's tools, a repetition is
    /// rejected only later, when the value is read.
    pub(crate) fn ensure_present(&self, name: &'static str) -> Result<(), Failure> {
        if self.has(name) { Ok(()) } else { self.required(name).map(drop) }
    }

    /// Returns the value of a required flag.
    pub fn required<'a>(&'a self, name: &'a str) -> Result<&'a str, Failure> {
        self.value(name)?.ok_or_else(|| Failure::Usage(format!("Missing required argument \"[{name}]\"")))
    }

    /// Parses the value of a flag as a number or any other `FromStr` type.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.value(name)?.map(|text| text.parse().map_err(|_| invalid_number(text, name))).transpose()
    }

    /// Fails if `name` was given together with any of `others`.
    pub(crate) fn excludes(&self, name: &str, others: &[&str]) -> Result<(), Failure> {
        match others.iter().find(|other| self.has(name) && self.has(other)) {
            Some(other) => Err(Failure::Usage(format!("Option \"[{name}]\" can't be used with option \"[{other}]\""))),
            None => Ok(()),
        }
    }
}

fn invalid_number(text: &str, name: &str) -> Failure {
    Failure::Input(format!("Cannot parse argument '{text}' of option {name}"))
}

/// Splits a comma-separated list like Java's `String.split`, which drops trailing empty strings.
pub(crate) fn java_split(list: &str) -> Vec<&str> {
    let mut items: Vec<&str> = list.split(',').collect();
    while items.last().is_some_and(|item| item.is_empty()) {
        items.pop();
    }
    items
}

/// Finds a flag by its exact name or an unambiguous prefix.
fn find<'a>(flags: &[&'a Flag], name: &str) -> Result<&'a Flag, Failure> {
    if let Some(flag) = flags.iter().find(|flag| flag.names().any(|known| known == name)) {
        return Ok(flag);
    }
    let mut candidates = flags.iter().filter(|flag| flag.names().any(|known| known.starts_with(name)));
    match (candidates.next(), candidates.next()) {
        (Some(flag), None) => Ok(flag),
        _ if name == "zookeeper" => Err(Failure::Usage(
            "zookeeper is not a recognized option: Ottla does not use ZooKeeper; use --bootstrap-server host:9092 \
             instead"
                .into(),
        )),
        _ => Err(Failure::Usage(format!("{name} is not a recognized option"))),
    }
}

/// Formats the flags for `--help`.
pub(crate) fn format_help(flags: &[&Flag]) -> String {
    let usage = |flag: &&Flag| {
        let hyphens = |name: &str| if name.len() == 1 { format!("-{name}") } else { format!("--{name}") };
        let names: Vec<String> = flag.names().map(hyphens).collect();
        let value = match flag.arity {
            Arity::NoValue => String::new(),
            Arity::Value(placeholder) | Arity::Number(placeholder) => format!(" <{placeholder}>"),
            Arity::Optional(placeholder) => format!(" [{placeholder}]"),
            Arity::Several(placeholder) => format!(" <{placeholder}>..."),
        };
        format!("{}{value}", names.join(", "))
    };
    let mut text = String::new();
    for flag in flags {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "  {}\n        {}", usage(flag), flag.help);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: Flag = value("topic", "name", "");
    const TOPIC_ID: Flag = value("topic-id", "id", "");
    const LIST: Flag = switch("list", "");
    const STATE: Flag = value("state", "state", "").optional();
    const PROPS: Flag = value("producer-props", "k=v", "").several();
    const SERVER: Flag = value("bootstrap-server", "host:port", "").with_aliases(&["broker-list", "b"]);

    fn parse(args: &str) -> Result<ParsedArgs, String> {
        let args: Vec<String> = args.split_whitespace().map(str::to_owned).collect();
        let flags = [&TOPIC, &TOPIC_ID, &LIST, &STATE, &PROPS, &SERVER];
        ParsedArgs::parse(&flags, &args).map_err(|failure| failure.to_string())
    }

    #[test]
    fn flags_accept_prefixes_aliases_and_both_value_forms() {
        for args in ["--topic t --list", "--topic=t -list", "--list --topic t", "-topic t --li"] {
            let parsed = parse(args).unwrap();
            assert_eq!((parsed.value("topic").unwrap(), parsed.has("list")), (Some("t"), true), "{args}");
        }
        for args in ["--bootstrap-server k:1", "--broker-list k:1", "-b k:1", "--boot k:1", "--bootstrap-server=k:1"] {
            assert_eq!(parse(args).unwrap().value("bootstrap-server").unwrap(), Some("k:1"), "{args}");
        }
        let parsed = parse("list --topic --list --topic a=b").unwrap();
        assert_eq!(parsed.values("topic").collect::<Vec<_>>(), ["--list", "a=b"], "a value is taken verbatim");
        assert_eq!(parsed.positional, ["list"]);
        let parsed = parse("--state --list").unwrap();
        assert!(parsed.has("state") && parsed.has("list") && parsed.value("state").unwrap().is_none());
        assert_eq!(parse("--state Empty").unwrap().value("state").unwrap(), Some("Empty"));
        let parsed = parse("--producer-props a=1 b=2 --topic t").unwrap();
        assert_eq!(parsed.values("producer-props").collect::<Vec<_>>(), ["a=1", "b=2"]);
        assert_eq!(parsed.first_unknown(&["topic"]), Some("producer-props"));
        assert_eq!(parsed.first_unknown(&["topic", "producer-props"]), None);
    }

    #[test]
    fn split_drops_trailing_empty_items_like_java() {
        assert_eq!(["a,b", "a,", ",a,,", ",", ""].map(|list| java_split(list).len()), [2, 1, 2, 0, 0]);
    }

    #[test]
    fn usage_errors_match_kafka_wording() {
        assert_eq!(parse("--nonsense").unwrap_err(), "nonsense is not a recognized option");
        assert_eq!(parse("--to t").unwrap_err(), "to is not a recognized option", "the prefix is ambiguous");
        assert_eq!(parse("--topic").unwrap_err(), "Option topic requires an argument");
        assert!(parse("--zookeeper z:1").unwrap_err().contains("--bootstrap-server"));
        let parsed = parse("--topic x --list").unwrap();
        let error = parsed.number::<i32>("topic").unwrap_err().to_string();
        assert_eq!(error, "Cannot parse argument 'x' of option topic");
        let error = parsed.excludes("topic", &["state", "list"]).unwrap_err().to_string();
        assert_eq!(error, "Option \"[topic]\" can't be used with option \"[list]\"");
        assert!(parse("--topic a --topic b").unwrap().value("topic").is_err());
    }
}
