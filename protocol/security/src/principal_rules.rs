//! `ssl.principal.mapping.rules`: maps a client certificate's subject to a user name.

use regex_lite::Regex;

const KEY: &str = "ssl.principal.mapping.rules";
/// The rule syntax, for error messages.
const SYNTAX_HINT: &str = "\
    use a comma-separated list of DEFAULT or RULE:pattern/replacement/, with an optional L or U after the last \
    slash for lower or upper case, as in RULE:^CN=([^,]*),.*$/$1/L";

/// A listener's rules, in order. By default, the user name is the unmodified subject.
#[derive(Clone, Debug)]
pub struct PrincipalRules {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
enum Rule {
    Unchanged,
    Rewrite { anchored: Regex, unanchored: Regex, replacement: Vec<ReplacementPart>, case: Case },
}

#[derive(Clone, Debug, PartialEq)]
enum ReplacementPart {
    Text(String),
    Group(usize),
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Preserve,
    Lower,
    Upper,
}

impl Default for PrincipalRules {
    fn default() -> PrincipalRules {
        PrincipalRules { text: "DEFAULT".into(), rules: vec![Rule::Unchanged] }
    }
}

impl PartialEq for PrincipalRules {
    fn eq(&self, other: &PrincipalRules) -> bool {
        self.text == other.text
    }
}

impl Eq for PrincipalRules {}

impl PrincipalRules {
    /// Parses the setting's value. The error names the invalid rule and the problem.
    pub fn parse(text: &str) -> Result<PrincipalRules, String> {
        let (mut rest, mut rules) = (text.trim(), Vec::new());
        while !rest.is_empty() {
            let rule_start = rest;
            let rule;
            (rule, rest) = match (rest.strip_prefix("RULE:"), rest.strip_prefix("DEFAULT")) {
                (Some(rule), _) => Rule::parse(rule)?,
                (None, Some(rest)) => (Some(Rule::Unchanged), rest),
                (None, None) => (None, rest),
            };
            rest = rest.trim_start();
            rest = match rest.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if rest.is_empty() => rest,
                None => {
                    return Err(format!(
                        "{KEY} has the invalid rule {rule_start:?}, with an error at {rest:?}: {SYNTAX_HINT}"
                    ));
                }
            };
            rules.extend(rule);
        }
        Ok(PrincipalRules { text: text.trim().into(), rules })
    }

    /// Maps `subject`, in the format of [`crate::CertificateInfo::subject`], to a user name. Returns `None` if no
    /// rule matches, in which case the client must be rejected.
    pub fn apply(&self, subject: &str) -> Option<String> {
        // `User:*` is the wildcard in ACLs, so `*` is not a valid user name.
        self.rules.iter().filter_map(|rule| rule.apply(subject)).find(|name| name != "*")
    }
}

impl Rule {
    /// Parses the text after `RULE:`. Also returns the remaining input.
    fn parse(text: &str) -> Result<(Option<Rule>, &str), String> {
        let invalid = |reason: &str| format!("{KEY} has the rule RULE:{text}, {reason}: {SYNTAX_HINT}");
        let (pattern, rest) = split_at_slash(text).ok_or_else(|| invalid("which has no replacement"))?;
        let (replacement, rest) = split_at_slash(rest).ok_or_else(|| invalid("which lacks the last slash"))?;
        let (case, rest) = match rest.as_bytes().first() {
            Some(b'L') => (Case::Lower, &rest[1..]),
            Some(b'U') => (Case::Upper, &rest[1..]),
            _ => (Case::Preserve, rest),
        };
        let compile = |pattern: &str| {
            Regex::new(pattern).map_err(|error| {
                format!(
                    "{KEY} has the invalid pattern {pattern} ({error}): Java's look-around and backreferences are not \
                     supported; rewrite it without them"
                )
            })
        };
        let unanchored = compile(pattern)?;
        let anchored = compile(&format!(r"\A(?:{pattern})\z"))?;
        let replacement = parse_replacement(replacement, &unanchored)
            .ok_or_else(|| invalid("which refers to a capture group that its pattern does not define"))?;
        Ok((Some(Rule::Rewrite { anchored, unanchored, replacement, case }), rest))
    }

    fn apply(&self, subject: &str) -> Option<String> {
        let Rule::Rewrite { anchored, unanchored, replacement, case } = self else { return Some(subject.into()) };
        if !anchored.is_match(subject) {
            return None;
        }
        let name = replace_all(unanchored, subject, replacement);
        Some(match case {
            Case::Preserve => name,
            Case::Lower => name.to_lowercase(),
            Case::Upper => name.to_uppercase(),
        })
    }
}

/// Replaces every match, like Java's `replaceAll`. A rule applies only if its pattern matches the whole subject, yet
/// there can still be several matches: if the pattern ends in a lazy quantifier, or if, like `.*`, it also matches the
/// empty string at the end. Existing ACLs depend on the exact result.
fn replace_all(pattern: &Regex, subject: &str, replacement: &[ReplacementPart]) -> String {
    let (mut name, mut copied, mut from) = (String::new(), 0, 0);
    while let Some(found) = pattern.captures_at(subject, from)
        && let Some(matched) = found.get(0)
    {
        name.push_str(&subject[copied..matched.start()]);
        for piece in replacement {
            name.push_str(match piece {
                ReplacementPart::Text(text) => text,
                ReplacementPart::Group(group) => found.get(*group).map_or("", |group| group.as_str()),
            });
        }
        copied = matched.end();
        let next = subject[copied..].chars().next().filter(|_| matched.is_empty());
        from = copied + next.map_or(0, char::len_utf8);
        if matched.is_empty() && next.is_none() {
            break;
        }
    }
    name + &subject[copied..]
}

/// Splits at the first unescaped slash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'/' if !is_escaped => return Some((&text[..at], &text[at + 1..])),
            _ => is_escaped = byte == b'\\' && !is_escaped,
        }
    }
    None
}

/// Parses the replacement of a rule. `$1` and `${name}` refer to capture groups if those exist, and a backslash escapes
/// the next character. Returns `None` if the replacement refers to a group but the pattern has none. Java fails on such
/// a rule too, but only when it maps the first client.
fn parse_replacement(replacement: &str, pattern: &Regex) -> Option<Vec<ReplacementPart>> {
    let groups = pattern.captures_len();
    let (mut parts, mut text, mut rest) = (Vec::new(), String::new(), replacement);
    while let Some(character) = rest.chars().next() {
        rest = &rest[character.len_utf8()..];
        let group =
            (character == '$').then(|| numbered_group(rest, groups).or_else(|| named_group(rest, pattern))).flatten();
        if let Some((group, after)) = group {
            parts.extend([ReplacementPart::Text(std::mem::take(&mut text)), ReplacementPart::Group(group)]);
            rest = after;
        } else if let (Some(next), '\\') = (rest.chars().next(), character) {
            text.push(next);
            rest = &rest[next.len_utf8()..];
        } else if character == '$' && groups == 1 && rest.starts_with(|next: char| next.is_ascii_digit()) {
            return None;
        } else {
            text.push(character);
        }
    }
    parts.push(ReplacementPart::Text(text));
    parts.retain(|piece| *piece != ReplacementPart::Text(String::new()));
    Some(parts)
}

/// Parses the longest number that is a valid group. With fewer than twelve groups, `$12` is group 1 followed by `2`.
fn numbered_group(text: &str, groups: usize) -> Option<(usize, &str)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count().min(3);
    (1..=digits).rev().find_map(|length| {
        let group = text[..length].parse().ok().filter(|group| *group < groups)?;
        Some((group, &text[length..]))
    })
}

fn named_group<'a>(text: &'a str, pattern: &Regex) -> Option<(usize, &'a str)> {
    let (name, rest) = text.strip_prefix('{')?.split_once('}')?;
    Some((pattern.capture_names().position(|group| group == Some(name))?, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from Kafka 4's mapper, except where noted.
    #[test]
    fn rules_map_subjects_like_kafka() {
        let documented = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, \
                          RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L, DEFAULT";
        let cases = [
            ("DEFAULT", "CN=a,O=b", Some("CN=a,O=b")),
            ("", "CN=a", None),
            (" , DEFAULT ,", "CN=a", Some("CN=a")),
            (documented, "CN=Duke,OU=ServiceUsers,O=Org,C=US", Some("Duke")),
            (documented, "CN=Duke,OU=SME,O=myco,L=Fulton,ST=MD,C=US", Some("duke@sme")),
            (documented, "OU=JavaSoft,O=Sun,CN=Duke", Some("duke")),
            (documented, "OU=JavaSoft,O=Sun", Some("OU=JavaSoft,O=Sun")),
            ("RULE:^CN=(.*?),.*$/$1/U", "CN=alice,O=b", Some("ALICE")),
            ("RULE:^CN=(.*?),.*$/$1/U", "CN=alice", None),
            // Ottla rejects the name `*`, whereas Kafka returns it.
            ("RULE:^CN=(.*)$/$1/", "CN=*", None),
            ("RULE:^CN=(.*)$/$1/,DEFAULT", "CN=*", Some("CN=*")),
            ("RULE:CN=(.*?),OU=(.*?)/$1/", "CN=a,OU=b", Some("ab")),
            ("RULE:^CN=(\\w+)$/$1@$4-$12-\\$1\\/x/", "CN=a", Some("a@$4-a2-$1/x")),
            ("RULE:^CN=(?<who>[^,]+)$/u-${who}/", "CN=a", Some("u-a")),
            (r"RULE:^CN=a\/b$/$0!/", "CN=a/b", Some("CN=a/b!")),
            // The pattern matches the subject, and then the empty string after it.
            ("RULE:.*/client/", "CN=a", Some("clientclient")),
            ("RULE:^.*$/client/", "CN=a", Some("client")),
            ("RULE:[^,]*(,[^,]*)*/ä-/U", "CN=ä,O=b", Some("Ä-Ä-")),
            ("RULE:(.*)/$1/", "CN=ä", Some("CN=ä")),
        ];
        for (rules, subject, expected) in cases {
            let rules = PrincipalRules::parse(rules).unwrap();
            assert_eq!(rules.apply(subject).as_deref(), expected, "{rules:?} of {subject}");
        }
        assert_eq!(PrincipalRules::default(), PrincipalRules::parse("DEFAULT").unwrap());
    }

    #[test]
    fn invalid_rule_is_rejected_with_syntax_hint() {
        for wrong in [
            "RULE:^CN=(.*)$/$1",
            "RULE:^CN=.*$/$1/",
            "RULE:a",
            "RULE:a/b/X",
            "RULE:a/b/LU",
            "default",
            "DEFAULTS",
            "RULE:(/a/",
        ] {
            let error = PrincipalRules::parse(wrong).unwrap_err();
            assert!(error.starts_with(KEY) && error.contains(": "), "{error}");
        }
        assert!(PrincipalRules::parse("RULE:^(?!CN=x).*$/a/").unwrap_err().contains("look-around"));
    }
}
