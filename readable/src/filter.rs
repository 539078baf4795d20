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
pub struct Filter(pub(crate) Condition);

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    /// The path selects a non-null value.
    Exists(Place),
    Compares(Place, Operator, Value),
}

/// A part of a record, and an optional path into its JSON.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Place {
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
    Each,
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
        let mut parser = Parser { text, at: 0, depth: 0 };
        if text.len() > FILTER_MAX_BYTES {
            parser.at = text.floor_char_boundary(FILTER_MAX_BYTES);
            return Err(parser.expected("the end of the filter (the limit is 4096 bytes)"));
        }
        let condition = parser.any()?;
        match parser.rest() {
            "" => Ok(Filter(condition)),
            _ => Err(parser.expected("&&, || or the end")),
        }
    }
}

/// A recursive descent parser. `at` is a byte position in `text`.
struct Parser<'a> {
    text: &'a str,
    at: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    /// Skips whitespace and returns the remaining input.
    fn rest(&mut self) -> &'a str {
        let rest = &self.text[self.at..];
        let trimmed = rest.trim_start();
        self.at += rest.len() - trimmed.len();
        trimmed
    }

    fn expected(&self, expected: &'static str) -> FilterError {
        FilterError { character: self.text[..self.at].chars().count() + 1, expected }
    }

    /// Consumes `sign` if it comes next.
    fn takes(&mut self, sign: &str) -> bool {
        let is_there = self.rest().starts_with(sign);
        self.at += if is_there { sign.len() } else { 0 };
        is_there
    }

    /// Consumes `word` if it comes next and is not the prefix of a longer word.
    fn takes_word(&mut self, word: &str) -> bool {
        let behind = self.rest().strip_prefix(word);
        let is_there = behind.is_some_and(|behind| !behind.starts_with(is_of_name));
        self.at += if is_there { word.len() } else { 0 };
        is_there
    }

    fn any(&mut self) -> Result<Condition, FilterError> {
        let mut conditions = vec![self.all()?];
        while self.takes("||") {
            conditions.push(self.all()?);
        }
        Ok(one_or(conditions, Condition::Any))
    }

    fn all(&mut self) -> Result<Condition, FilterError> {
        let mut conditions = vec![self.single()?];
        while self.takes("&&") {
            conditions.push(self.single()?);
        }
        Ok(one_or(conditions, Condition::All))
    }

    fn single(&mut self) -> Result<Condition, FilterError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(self.expected("at most 32 levels of nesting"));
        }
        let condition = if self.takes("!") {
            Condition::Not(Box::new(self.single()?))
        } else if self.takes("(") {
            let condition = self.any()?;
            if !self.takes(")") {
                return Err(self.expected("&&, || or )"));
            }
            condition
        } else {
            self.test()?
        };
        self.depth -= 1;
        Ok(condition)
    }

    fn test(&mut self) -> Result<Condition, FilterError> {
        let place = self.place()?;
        if self.takes("!=") {
            return Ok(Condition::Not(Box::new(Condition::Compares(place, Operator::Equal, self.literal()?))));
        }
        // Longer operators must be tried first.
        const SIGNS: [(&str, Operator); 5] = [
            ("==", Operator::Equal),
            ("<=", Operator::LessOrEqual),
            (">=", Operator::GreaterOrEqual),
            ("<", Operator::Less),
            (">", Operator::Greater),
        ];
        let operator = SIGNS.into_iter().find_map(|(sign, operator)| self.takes(sign).then_some(operator));
        let operator = operator.or_else(|| self.takes_word("contains").then_some(Operator::Contains));
        let Some(operator) = operator else {
            return match self.rest().chars().next() {
                None | Some('&' | '|' | ')') => Ok(Condition::Exists(place)),
                Some(_) => Err(self.expected("==, !=, <, <=, >, >= or contains")),
            };
        };
        self.rest();
        let begin = self.at;
        let literal = self.literal()?;
        let wrong = match (operator, &literal) {
            (Operator::Equal, _) | (_, Value::String(_)) => return Ok(Condition::Compares(place, operator, literal)),
            (Operator::Contains, _) => "a quoted string",
            (_, Value::Number(_)) => return Ok(Condition::Compares(place, operator, literal)),
            _ => "a number or a quoted string",
        };
        self.at = begin;
        Err(self.expected(wrong))
    }

    fn place(&mut self) -> Result<Place, FilterError> {
        let part = if self.takes("$") || self.takes_word("value") {
            PartName::Value
        } else if self.takes_word("key") {
            PartName::Key
        } else if self.takes_word("headers") {
            match self.step()? {
                Some(Step::Name(name)) => PartName::Header(Some(name)),
                Some(Step::Each) => PartName::Header(None),
                _ => return Err(self.expected("a header name, such as headers.trace or headers['my trace'],")),
            }
        } else {
            return Err(self.expected("$ or value, key, headers, ! or ("));
        };
        let mut path = Vec::new();
        while let Some(step) = self.step()? {
            path.push(step);
        }
        Ok(Place { part, path })
    }

    /// Parses `.name`, `.*`, `['name']`, `[0]` or `[*]`. Leading whitespace is not allowed.
    fn step(&mut self) -> Result<Option<Step>, FilterError> {
        let rest = &self.text[self.at..];
        if let Some(behind) = rest.strip_prefix('.') {
            self.at += 1;
            if behind.starts_with('*') {
                self.at += 1;
                return Ok(Some(Step::Each));
            }
            let name = &behind[..behind.find(|c| !is_of_name(c)).unwrap_or(behind.len())];
            self.at += name.len();
            return match name {
                "" => Err(self.expected("a name or *")),
                name => Ok(Some(Step::Name(name.to_owned()))),
            };
        }
        if !rest.starts_with('[') {
            return Ok(None);
        }
        self.at += 1;
        let step = match self.rest().chars().next() {
            Some('*') => {
                self.at += 1;
                Step::Each
            }
            Some('"' | '\'') => Step::Name(self.quoted()?),
            _ => {
                let digits = self.while_in("0123456789");
                Step::Index(digits.parse().map_err(|_| self.expected("a quoted name, an index or *"))?)
            }
        };
        if self.takes("]") { Ok(Some(step)) } else { Err(self.expected("]")) }
    }

    fn literal(&mut self) -> Result<Value, FilterError> {
        const EXPECTED: &str = "a quoted string, a number, true, false or null";
        if self.rest().starts_with(['"', '\'']) {
            return self.quoted().map(Value::String);
        }
        for (word, value) in [("true", Value::Bool(true)), ("false", Value::Bool(false)), ("null", Value::Null)] {
            if self.takes_word(word) {
                return Ok(value);
            }
        }
        let begin = self.at;
        let number = self.while_in("+-.0123456789eE").parse::<Number>();
        number.map(Value::Number).map_err(|_| Parser { at: begin, ..*self }.expected(EXPECTED))
    }

    fn while_in(&mut self, allowed: &str) -> &'a str {
        let rest = self.rest();
        let found = &rest[..rest.find(|c| !allowed.contains(c)).unwrap_or(rest.len())];
        self.at += found.len();
        found
    }

    /// Parses a single- or double-quoted string with JSON escapes.
    fn quoted(&mut self) -> Result<String, FilterError> {
        let mut characters = self.rest().char_indices();
        let Some((_, quote)) = characters.next() else { return Err(self.expected("a quoted string")) };
        let mut json = String::from('"');
        while let Some((place, character)) = characters.next() {
            match character {
                '\\' => match characters.next() {
                    // `\'` is not a valid JSON escape.
                    Some((_, '\'')) => json.push('\''),
                    Some((_, escaped)) => json.extend(['\\', escaped]),
                    None => break,
                },
                '"' if quote != '"' => json.push_str("\\\""),
                character if character == quote => {
                    json.push('"');
                    let text =
                        serde_json::from_str(&json).map_err(|_| self.expected("a string with valid JSON escapes"));
                    self.at += place + character.len_utf8();
                    return text;
                }
                character => json.push(character),
            }
        }
        self.at = self.text.len();
        Err(self.expected("a closing quote"))
    }
}

/// Whether a character is allowed in an unquoted name. Hyphens are, because filters have no arithmetic.
fn is_of_name(character: char) -> bool {
    character.is_alphanumeric() || ['_', '-'].contains(&character)
}

fn one_or(mut conditions: Vec<Condition>, several: fn(Vec<Condition>) -> Condition) -> Condition {
    match (conditions.len(), conditions.pop()) {
        (1, Some(only)) => only,
        (_, last) => {
            conditions.extend(last);
            several(conditions)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_bind_as_in_other_languages() {
        let exists =
            |name: &str| Condition::Exists(Place { part: PartName::Value, path: vec![Step::Name(name.to_owned())] });
        let all = |parts: [Condition; 2]| Condition::All(parts.into());
        let any = |parts: [Condition; 2]| Condition::Any(parts.into());
        let not = |condition| Condition::Not(Box::new(condition));
        let read = |text| Filter::parse(text).unwrap().0;
        assert_eq!(read("$.a || $.b && $.c"), any([exists("a"), all([exists("b"), exists("c")])]));
        assert_eq!(read("($.a||$.b)&&!$.c"), all([any([exists("a"), exists("b")]), not(exists("c"))]));
    }

    #[test]
    fn places_and_texts_are_those_of_json_path() {
        let read = |text| match Filter::parse(text).unwrap().0 {
            Condition::Compares(place, _, literal) => (place.part, place.path, literal),
            other => panic!("{text}: {other:?}"),
        };
        let name = |name: &str| Step::Name(name.to_owned());
        let (_, path, literal) = read(r#"value.a-b[2]["c \"d"][*].* == 'it\'s "x" \u00e4'"#);
        assert_eq!(path, [name("a-b"), Step::Index(2), name("c \"d"), Step::Each, Step::Each]);
        assert_eq!(literal, "it's \"x\" ä");
        let (part, path, literal) = read("headers.content-type.x > -1.5e3");
        assert_eq!((part, path), (PartName::Header(Some("content-type".into())), vec![name("x")]));
        assert_eq!(literal, -1500.0);
    }

    #[test]
    fn what_is_no_condition_is_refused_with_its_place() {
        for (text, wrong) in [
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
                format!("Invalid filter: expected {wrong}"),
                "{text}"
            );
        }
    }

    #[test]
    fn what_is_too_long_or_too_deep_is_refused_at_once() {
        for text in ["(".repeat(FILTER_MAX_BYTES), "!".repeat(FILTER_MAX_BYTES), "ä".repeat(FILTER_MAX_BYTES)] {
            assert!(Filter::parse(&text).is_err());
        }
        assert!(Filter::parse(&format!("{}key{}", "(".repeat(DEPTH_MAX - 1), ")".repeat(DEPTH_MAX - 1))).is_ok());
    }
}
