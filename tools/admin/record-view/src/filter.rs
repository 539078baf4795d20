//! Parses record filters such as `$.customer.id == 17 && !(key contains "test")`.
//!
//! The syntax is that of JSONPath filter expressions (RFC 9535), with names for the parts of a record instead of `@`,
//! and an added `contains` operator. Anything else is rejected with its position, because a misinterpreted filter
//! would match nothing without explanation.

use std::fmt;

use serde_json::{Number, Value};

/// The maximum length of a filter.
pub const FILTER_MAX_BYTES: usize = 4096;
/// The maximum nesting depth of parentheses and negations.
const DEPTH_MAX: usize = 32;

/// A parsed predicate on records.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter(pub(crate) Predicate);

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Predicate {
    All(Vec<Predicate>),
    Any(Vec<Predicate>),
    Not(Box<Predicate>),
    /// The path selects a non-null value.
    Exists(Selector),
    Compare(Selector, Operator, Value),
}

/// A part of a record, and an optional path into its JSON.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Selector {
    pub(crate) part: PartName,
    pub(crate) path: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PartName {
    Key,
    Value,
    /// The headers with this name, or all headers for `None`.
    Header(Option<String>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Name(String),
    Index(usize),
    /// Every element of an array or member of an object.
    Wildcard,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Contains,
}

/// A syntax error in a filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterError {
    /// The 1-based position of the first invalid character.
    character: usize,
    expected: &'static str,
}

impl fmt::Display for FilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Invalid filter: expected {} at character {}", self.expected, self.character)
    }
}

impl std::error::Error for FilterError {}

impl Filter {
    /// Parses a filter.
    pub fn parse(text: &str) -> Result<Filter, FilterError> {
        let mut parser = Parser { text, position: 0, depth: 0 };
        if text.len() > FILTER_MAX_BYTES {
            parser.position = text.floor_char_boundary(FILTER_MAX_BYTES);
            return Err(parser.expected("the end of the filter (the limit is 4096 bytes)"));
        }
        let predicate = parser.parse_or()?;
        match parser.rest() {
            "" => Ok(Filter(predicate)),
            _ => Err(parser.expected("&&, || or the end")),
        }
    }
}

/// A recursive descent parser. `position` is a byte offset in `text`.
struct Parser<'a> {
    text: &'a str,
    position: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    /// Skips whitespace and returns the remaining input.
    fn rest(&mut self) -> &'a str {
        let rest = &self.text[self.position..];
        let trimmed = rest.trim_start();
        self.position += rest.len() - trimmed.len();
        trimmed
    }

    fn expected(&self, expected: &'static str) -> FilterError {
        FilterError { character: self.text[..self.position].chars().count() + 1, expected }
    }

    /// Consumes `token` if it comes next.
    fn eat(&mut self, token: &str) -> bool {
        let is_next = self.rest().starts_with(token);
        self.position += if is_next { token.len() } else { 0 };
        is_next
    }

    /// Consumes `word` if it comes next and is not the prefix of a longer word.
    fn eat_word(&mut self, word: &str) -> bool {
        let after = self.rest().strip_prefix(word);
        let is_next = after.is_some_and(|after| !after.starts_with(is_name_char));
        self.position += if is_next { word.len() } else { 0 };
        is_next
    }

    fn parse_or(&mut self) -> Result<Predicate, FilterError> {
        let mut predicates = vec![self.parse_and()?];
        while self.eat("||") {
            predicates.push(self.parse_and()?);
        }
        Ok(combine(predicates, Predicate::Any))
    }

    fn parse_and(&mut self) -> Result<Predicate, FilterError> {
        let mut predicates = vec![self.parse_unary()?];
        while self.eat("&&") {
            predicates.push(self.parse_unary()?);
        }
        Ok(combine(predicates, Predicate::All))
    }

    fn parse_unary(&mut self) -> Result<Predicate, FilterError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.expected("at most 32 levels of nesting"));
        }
        let predicate = if self.eat("!") {
            Predicate::Not(Box::new(self.parse_unary()?))
        } else if self.eat("(") {
            let predicate = self.parse_or()?;
            if !self.eat(")") {
                return Err(self.expected("&&, || or )"));
            }
            predicate
        } else {
            self.parse_comparison()?
        };
        self.depth -= 1;
        Ok(predicate)
    }

    fn parse_comparison(&mut self) -> Result<Predicate, FilterError> {
        let selector = self.selector()?;
        if self.eat("!=") {
            return Ok(Predicate::Not(Box::new(Predicate::Compare(selector, Operator::Equal, self.literal()?))));
        }
        // Try the two-character operators first, so that `<=` is not read as `<`.
        const OPERATORS: [(&str, Operator); 5] = [
            ("==", Operator::Equal),
            ("<=", Operator::LessOrEqual),
            (">=", Operator::GreaterOrEqual),
            ("<", Operator::Less),
            (">", Operator::Greater),
        ];
        let operator = OPERATORS.into_iter().find_map(|(token, operator)| self.eat(token).then_some(operator));
        let operator = operator.or_else(|| self.eat_word("contains").then_some(Operator::Contains));
        let Some(operator) = operator else {
            return match self.rest().chars().next() {
                None | Some('&' | '|' | ')') => Ok(Predicate::Exists(selector)),
                Some(_) => Err(self.expected("==, !=, <, <=, >, >= or contains")),
            };
        };
        self.rest();
        let start = self.position;
        let literal = self.literal()?;
        let expected_text = match (operator, &literal) {
            (Operator::Equal, _) | (_, Value::String(_)) => {
                return Ok(Predicate::Compare(selector, operator, literal));
            }
            (Operator::Contains, _) => "a quoted string",
            (_, Value::Number(_)) => return Ok(Predicate::Compare(selector, operator, literal)),
            _ => "a number or a quoted string",
        };
        self.position = start;
        Err(self.expected(expected_text))
    }

    fn selector(&mut self) -> Result<Selector, FilterError> {
        let part = if self.eat("$") || self.eat_word("value") {
            PartName::Value
        } else if self.eat_word("key") {
            PartName::Key
        } else if self.eat_word("headers") {
            match self.step()? {
                Some(Step::Name(name)) => PartName::Header(Some(name)),
                Some(Step::Wildcard) => PartName::Header(None),
                _ => return Err(self.expected("a header name, such as headers.trace or headers['my trace'],")),
            }
        } else {
            return Err(self.expected("$ or value, key, headers, ! or ("));
        };
        let mut path = Vec::new();
        while let Some(step) = self.step()? {
            path.push(step);
        }
        Ok(Selector { part, path })
    }

    /// Parses `.name`, `.*`, `['name']`, `[0]` or `[*]`. Leading whitespace is not allowed.
    fn step(&mut self) -> Result<Option<Step>, FilterError> {
        let rest = &self.text[self.position..];
        if let Some(after) = rest.strip_prefix('.') {
            self.position += 1;
            if after.starts_with('*') {
                self.position += 1;
                return Ok(Some(Step::Wildcard));
            }
            let name = &after[..after.find(|c| !is_name_char(c)).unwrap_or(after.len())];
            self.position += name.len();
            return match name {
                "" => Err(self.expected("a name or *")),
                name => Ok(Some(Step::Name(name.to_owned()))),
            };
        }
        if !rest.starts_with('[') {
            return Ok(None);
        }
        self.position += 1;
        let step = match self.rest().chars().next() {
            Some('*') => {
                self.position += 1;
                Step::Wildcard
            }
            Some('"' | '\'') => Step::Name(self.quoted()?),
            _ => {
                let digits = self.take_while_in("0123456789");
                Step::Index(digits.parse().map_err(|_| self.expected("a quoted name, an index or *"))?)
            }
        };
        if self.eat("]") { Ok(Some(step)) } else { Err(self.expected("]")) }
    }

    fn literal(&mut self) -> Result<Value, FilterError> {
        const EXPECTED: &str = "a quoted string, a number, true, false or null";
        if self.rest().starts_with(['"', '\'']) {
            return self.quoted().map(Value::String);
        }
        for (word, value) in [("true", Value::Bool(true)), ("false", Value::Bool(false)), ("null", Value::Null)] {
            if self.eat_word(word) {
                return Ok(value);
            }
        }
        let start = self.position;
        let number = self.take_while_in("+-.0123456789eE").parse::<Number>();
        number.map(Value::Number).map_err(|_| Parser { position: start, ..*self }.expected(EXPECTED))
    }

    fn take_while_in(&mut self, allowed: &str) -> &'a str {
        let rest = self.rest();
        let found = &rest[..rest.find(|c| !allowed.contains(c)).unwrap_or(rest.len())];
        self.position += found.len();
        found
    }

    /// Parses a single- or double-quoted string with JSON escapes.
    fn quoted(&mut self) -> Result<String, FilterError> {
        let mut characters = self.rest().char_indices();
        let Some((_, quote)) = characters.next() else { return Err(self.expected("a quoted string")) };
        let mut json = String::from('"');
        while let Some((index, character)) = characters.next() {
            match character {
                '\\' => match characters.next() {
                    // Unescape `\'` here, because it is not a valid JSON escape.
                    Some((_, '\'')) => json.push('\''),
                    Some((_, escaped)) => json.extend(['\\', escaped]),
                    None => break,
                },
                '"' if quote != '"' => json.push_str("\\\""),
                character if character == quote => {
                    json.push('"');
                    let text =
                        serde_json::from_str(&json).map_err(|_| self.expected("a string with valid JSON escapes"));
                    self.position += index + character.len_utf8();
                    return text;
                }
                character => json.push(character),
            }
        }
        self.position = self.text.len();
        Err(self.expected("a closing quote"))
    }
}

/// Whether a character is allowed in an unquoted name. Hyphens are allowed, because filters have no subtraction.
fn is_name_char(character: char) -> bool {
    character.is_alphanumeric() || ['_', '-'].contains(&character)
}

fn combine(mut predicates: Vec<Predicate>, make_group: fn(Vec<Predicate>) -> Predicate) -> Predicate {
    match (predicates.len(), predicates.pop()) {
        (1, Some(only)) => only,
        (_, last) => {
            predicates.extend(last);
            make_group(predicates)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_have_the_usual_precedence() {
        let exists =
            |name: &str| Predicate::Exists(Selector { part: PartName::Value, path: vec![Step::Name(name.to_owned())] });
        let all = |parts: [Predicate; 2]| Predicate::All(parts.into());
        let any = |parts: [Predicate; 2]| Predicate::Any(parts.into());
        let not = |predicate| Predicate::Not(Box::new(predicate));
        let read = |text| Filter::parse(text).unwrap().0;
        assert_eq!(read("$.a || $.b && $.c"), any([exists("a"), all([exists("b"), exists("c")])]));
        assert_eq!(read("($.a||$.b)&&!$.c"), all([any([exists("a"), exists("b")]), not(exists("c"))]));
    }

    #[test]
    fn selectors_and_strings_follow_jsonpath() {
        let read = |text| match Filter::parse(text).unwrap().0 {
            Predicate::Compare(selector, _, literal) => (selector.part, selector.path, literal),
            other => panic!("{text}: {other:?}"),
        };
        let name = |name: &str| Step::Name(name.to_owned());
        let (_, path, literal) = read(r#"value.a-b[2]["c \"d"][*].* == 'it\'s "x" \u00e4'"#);
        assert_eq!(path, [name("a-b"), Step::Index(2), name("c \"d"), Step::Wildcard, Step::Wildcard]);
        assert_eq!(literal, "it's \"x\" ä");
        let (part, path, literal) = read("headers.content-type.x > -1.5e3");
        assert_eq!((part, path), (PartName::Header(Some("content-type".into())), vec![name("x")]));
        assert_eq!(literal, -1500.0);
    }

    #[test]
    fn invalid_filter_is_rejected_with_its_position() {
        for (text, expected_text) in [
            ("", "$ or value, key, headers, ! or ( at character 1"),
            ("$.a = 1", "==, !=, <, <=, >, >= or contains at character 5"),
            ("ä", "$ or value, key, headers, ! or ( at character 1"),
            ("keys == 1", "$ or value, key, headers, ! or ( at character 1"),
            ("key == k1", "a quoted string, a number, true, false or null at character 8"),
            ("key == 'ä", "a closing quote at character 10"),
            ("key == 'ä' x", "&&, || or the end at character 12"),
            ("key == 1e", "a quoted string, a number, true, false or null at character 8"),
            ("key contains 1", "a quoted string at character 14"),
            ("key < null", "a number or a quoted string at character 7"),
            ("headers == 1", "a header name, such as headers.trace or headers['my trace'], at character 8"),
            ("$. == 1", "a name or * at character 3"),
            ("$[-1] == 1", "a quoted name, an index or * at character 3"),
            ("$[0 == 1", "] at character 5"),
            ("($.a", "&&, || or ) at character 5"),
            ("key == '\\x'", "a string with valid JSON escapes at character 8"),
        ] {
            assert_eq!(
                Filter::parse(text).unwrap_err().to_string(),
                format!("Invalid filter: expected {expected_text}"),
                "{text}"
            );
        }
    }

    #[test]
    fn too_long_or_too_deep_filter_is_rejected() {
        for text in ["(".repeat(FILTER_MAX_BYTES), "!".repeat(FILTER_MAX_BYTES), "ä".repeat(FILTER_MAX_BYTES)] {
            assert!(Filter::parse(&text).is_err());
        }
        assert!(Filter::parse(&format!("{}key{}", "(".repeat(DEPTH_MAX - 1), ")".repeat(DEPTH_MAX - 1))).is_ok());
    }
}
