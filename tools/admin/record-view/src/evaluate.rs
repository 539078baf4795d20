//! Evaluates filters against records.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::cmp::Ordering;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Timelike};
use serde_json::{Number, Value};

use crate::filter::{Filter, Operator, PartName, Predicate, Selector, Step};
use crate::lazy_json;

/// The maximum number of steps in a filter's path when the JSON is too large to parse into a tree, so that each step
/// has to scan the text. The tree parser has the same depth limit.
const LARGE_STEPS_MAX: usize = 128;

/// A key, a value, or the value of a header.
#[derive(Debug)]
pub struct Part<'a> {
    bytes: &'a [u8],
    /// The JSON decoded with the part's schema, if any.
    decoded: Option<&'a str>,
    text: OnceCell<Cow<'a, str>>,
    /// The JSON tree, parsed on first use; `None` if the part is not JSON, or is too large to parse.
    json: OnceCell<Option<Value>>,
}

/// A record to test against a filter.
#[derive(Debug)]
pub struct FilterInput<'a> {
    /// `None` for a null key.
    pub key: Option<Part<'a>>,
    /// `None` for a null value.
    pub value: Option<Part<'a>>,
    /// The headers in record order. Names may repeat.
    pub headers: Vec<(Cow<'a, str>, Option<Part<'a>>)>,
}

/// A value selected by a path.
enum SelectedValue<'s, 'a> {
    Part(&'s Part<'a>),
    Json(&'s Value),
    /// The text of an array or object that is too large to parse into a tree.
    Large(&'s str),
}

impl<'a> Part<'a> {
    /// `decoded` is the JSON obtained by decoding `bytes` with their schema.
    pub fn new(bytes: &'a [u8], decoded: Option<&'a str>) -> Part<'a> {
        Part { bytes, decoded, text: OnceCell::new(), json: OnceCell::new() }
    }

    fn text(&self) -> &str {
        self.text.get_or_init(|| String::from_utf8_lossy(self.bytes))
    }

    /// Whether the decoded JSON or the raw bytes contain `text`.
    pub fn contains(&self, text: &str) -> bool {
        self.decoded.is_some_and(|json| json_contains(json, text)) || json_contains(self.text(), text)
    }

    /// Returns the text, without the quotes that JSON serializers put around a string.
    fn unquoted_text(&self) -> &str {
        let written = self.decoded.unwrap_or_else(|| self.text());
        let quoted = if written.starts_with('"') { self.json() } else { None };
        quoted.and_then(Value::as_str).unwrap_or(written)
    }

    fn json_bytes(&self) -> &[u8] {
        self.decoded.map_or(self.bytes, str::as_bytes)
    }

    fn json(&self) -> Option<&Value> {
        let small = || Some(self.json_bytes()).filter(|json| !lazy_json::is_large(json));
        self.json.get_or_init(|| serde_json::from_slice(small()?).ok()).as_ref()
    }

    fn any_at(&self, path: &[Step], test: &dyn Fn(SelectedValue<'_, '_>) -> bool) -> bool {
        match self.json() {
            Some(json) => any_in(json, path, test),
            None if path.len() > LARGE_STEPS_MAX || !lazy_json::is_large(self.json_bytes()) => false,
            None => lazy_json::validated(self.json_bytes()).is_some_and(|json| any_in_text(json, path, test)),
        }
    }
}

impl FilterInput<'_> {
    /// Whether the key, the value or a header value contains `text`.
    pub fn contains(&self, text: &str) -> bool {
        let headers = self.headers.iter().filter_map(|(_, value)| value.as_ref());
        self.key.iter().chain(&self.value).chain(headers).any(|part| part.contains(text))
    }

    /// Whether any value selected by `selector` satisfies `test`.
    fn any(&self, selector: &Selector, test: &dyn Fn(SelectedValue<'_, '_>) -> bool) -> bool {
        let test_part = |part: &Option<Part<'_>>| match part {
            None => selector.path.is_empty() && test(SelectedValue::Json(&Value::Null)),
            Some(part) if selector.path.is_empty() => test(SelectedValue::Part(part)),
            Some(part) => part.any_at(&selector.path, test),
        };
        match &selector.part {
            PartName::Key => test_part(&self.key),
            PartName::Value => test_part(&self.value),
            PartName::Header(None) => self.headers.iter().any(|(_, value)| test_part(value)),
            PartName::Header(Some(name)) => self.headers.iter().any(|(other, value)| other == name && test_part(value)),
        }
    }
}

/// Whether `text` occurs in `json` as it is written, or in one of its strings once the escapes are decoded. Python's
/// `json.dumps`, for one, escapes everything but ASCII.
#[must_use]
pub fn json_contains(json: &str, text: &str) -> bool {
    if json.contains(text) {
        return true;
    }
    let mut rest = if json.contains('\\') { json } else { "" };
    while let Some(start) = rest.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&rest[start..]).into_iter::<String>();
        match strings.next() {
            Some(Ok(string)) if string.contains(text) => return true,
            Some(Ok(_)) => rest = &rest[start + strings.byte_offset()..],
            _ => break,
        }
    }
    false
}

fn any_in(json: &Value, path: &[Step], test: &dyn Fn(SelectedValue<'_, '_>) -> bool) -> bool {
    let Some((step, rest)) = path.split_first() else { return test(SelectedValue::Json(json)) };
    match (step, json) {
        (Step::Name(name), Value::Object(fields)) => fields.get(name).is_some_and(|json| any_in(json, rest, test)),
        (Step::Index(index), Value::Array(items)) => items.get(*index).is_some_and(|json| any_in(json, rest, test)),
        (Step::Wildcard, Value::Array(items)) => items.iter().any(|json| any_in(json, rest, test)),
        (Step::Wildcard, Value::Object(fields)) => fields.values().any(|json| any_in(json, rest, test)),
        _ => false,
    }
}

/// Like [`any_in`], but on valid JSON text. Only sufficiently small parts are parsed into trees.
fn any_in_text(json: &str, path: &[Step], test: &dyn Fn(SelectedValue<'_, '_>) -> bool) -> bool {
    if !lazy_json::is_large(json.as_bytes()) {
        return serde_json::from_str(json).is_ok_and(|json| any_in(&json, path, test));
    }
    let Some((step, rest)) = path.split_first() else { return test(SelectedValue::Large(json)) };
    let below = |child: lazy_json::Child<'_>| any_in_text(child.value, rest, test);
    let mut children = lazy_json::children(json);
    match step {
        Step::Name(name) => children.filter(|child| child.has_name(name)).last().is_some_and(below),
        Step::Index(index) => json.starts_with('[') && children.nth(*index).is_some_and(below),
        Step::Wildcard => children.any(below),
    }
}

impl Filter {
    /// Whether the record satisfies the filter.
    pub fn matches(&self, record: &FilterInput<'_>) -> bool {
        self.0.evaluate(record)
    }
}

impl Predicate {
    fn evaluate(&self, record: &FilterInput<'_>) -> bool {
        match self {
            Predicate::All(predicates) => predicates.iter().all(|predicate| predicate.evaluate(record)),
            Predicate::Any(predicates) => predicates.iter().any(|predicate| predicate.evaluate(record)),
            Predicate::Not(predicate) => !predicate.evaluate(record),
            Predicate::Exists(selector) => {
                record.any(selector, &|selected| !matches!(selected, SelectedValue::Json(Value::Null)))
            }
            Predicate::Compare(selector, operator, literal) => {
                record.any(selector, &|selected| selected.satisfies(*operator, literal))
            }
        }
    }
}

impl SelectedValue<'_, '_> {
    fn satisfies(&self, operator: Operator, literal: &Value) -> bool {
        match operator {
            Operator::Contains => literal.as_str().is_some_and(|text| self.contains(text)),
            Operator::Equal => self.compare_to(literal) == Some(Ordering::Equal),
            Operator::Less => self.compare_to(literal) == Some(Ordering::Less),
            Operator::LessOrEqual => self.compare_to(literal).is_some_and(Ordering::is_le),
            Operator::Greater => self.compare_to(literal) == Some(Ordering::Greater),
            Operator::GreaterOrEqual => self.compare_to(literal).is_some_and(Ordering::is_ge),
        }
    }

    fn contains(&self, text: &str) -> bool {
        match self {
            SelectedValue::Part(part) => part.contains(text),
            SelectedValue::Json(Value::String(found)) => found.contains(text),
            SelectedValue::Large(json) => json_contains(json, text),
            SelectedValue::Json(json) => json_contains(&json.to_string(), text),
        }
    }

    /// Compares the value with a literal. Returns `None` if they are not comparable.
    fn compare_to(&self, literal: &Value) -> Option<Ordering> {
        match (self, literal) {
            (SelectedValue::Json(json), _) => compare_json(json, literal),
            (SelectedValue::Large(_), _) => None,
            (SelectedValue::Part(part), Value::String(text)) => Some(part.unquoted_text().cmp(text)),
            (SelectedValue::Part(part), _) => part.json().and_then(|json| compare_json(json, literal)),
        }
    }
}

fn compare_json(json: &Value, literal: &Value) -> Option<Ordering> {
    match (json, literal) {
        (Value::Number(a), Value::Number(b)) => compare_numbers(a, b),
        (Value::String(a), Value::String(b)) => Some(a.cmp(b)),
        // Compare a string with a number literal numerically: Protobuf's JSON form quotes 64-bit integers, and Avro
        // dates and times are numbers that are displayed as text.
        (Value::String(a), Value::Number(b)) => {
            compare_numbers(&a.parse().ok().or_else(|| parse_avro_time(a).map(Number::from))?, b)
        }
        (a, b) => (a == b).then_some(Ordering::Equal),
    }
}

/// Converts a displayed Avro date or time back to its number: days for a date; otherwise milliseconds, microseconds or
/// nanoseconds, for 3, 6 or 9 fraction digits.
fn parse_avro_time(text: &str) -> Option<i64> {
    let Some((time, fraction)) = text.strip_suffix('Z').unwrap_or(text).split_once('.') else {
        return Some((text.parse::<NaiveDate>().ok()? - DateTime::UNIX_EPOCH.date_naive()).num_days());
    };
    let digits = [3, 6, 9].into_iter().find(|digits| *digits as usize == fraction.len())?;
    let seconds = match time.parse::<NaiveDateTime>() {
        Ok(time) => time.and_utc().timestamp(),
        Err(_) => time.parse::<NaiveTime>().ok()?.num_seconds_from_midnight().into(),
    };
    seconds.checked_mul(10_i64.pow(digits))?.checked_add(fraction.parse::<u32>().ok()?.into())
}

/// Integers are compared exactly, because ids can exceed the precision of a float.
fn compare_numbers(a: &Number, b: &Number) -> Option<Ordering> {
    match (a.as_i128(), b.as_i128()) {
        (Some(a), Some(b)) => Some(a.cmp(&b)),
        _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: &str = r#"{"customer":{"id":9007199254740993,"name":"Ada \"A\""},"total":17.0,"items":[{"sku":"A"},{"sku":"B"}],"gone":null}"#;

    fn is_match(filter: &str, key: Option<&str>, value: Option<&str>) -> bool {
        let part = |text: Option<&'static str>| text.map(|text| Part::new(text.as_bytes(), None));
        let headers =
            vec![("trace".into(), part(Some("abc"))), ("trace".into(), part(Some("7"))), ("none".into(), None)];
        let key = key.map(|text| Part::new(text.as_bytes(), None));
        let value = value.map(|text| Part::new(text.as_bytes(), None));
        Filter::parse(filter).unwrap().matches(&FilterInput { key, value, headers })
    }

    #[test]
    fn avro_dates_and_times_compare_with_text_and_with_their_stored_numbers() {
        let value = r#"{"day":"1970-01-03","at":"2023-11-14T22:13:20.001Z","local":"1969-12-31T23:59:59.999999","time":"00:01:00.500"}"#;
        for filter in ["$.day == 2", "$.at == 1700000000001", "$.at > '2023-11'", "$.local == -1", "$.time == 60500"] {
            assert!(is_match(filter, None, Some(value)), "{filter}");
        }
        assert!(!is_match("$.at > 1700000000001", None, Some(value)));
    }

    #[test]
    fn filters_match_on_key_value_and_headers() {
        for filter in [
            "$.customer.id == 9007199254740993",
            "$.customer.id != 9007199254740992",
            "$.total == 17 && $.total >= 17 && $.total < 17.5",
            "$.items[*].sku == 'B' && $.items[0].sku == 'A' && $.items[*].sku != 'C'",
            "$.customer.name contains '\"A\"'",
            "$.items contains '\"sku\":\"B\"'",
            "$ contains 'Ada'",
            "!$.gone && $.gone == null && !$.missing && $.missing != null",
            "key == 'k1' && key > 'k' && key contains '1'",
            "headers.trace == 'abc' && headers.trace == 7 && headers.none == null && !headers.other",
            "headers[*] == 7 && !(headers.* contains 'x')",
            "$.customer.name == 5 || key",
        ] {
            assert!(is_match(filter, Some("k1"), Some(VALUE)), "{filter}");
        }
        for filter in [
            "$.customer.id == 9007199254740992",
            "$.items[*].sku != 'A'",
            "$.items[2]",
            "$.customer == 17",
            "$.customer.name < 17",
            "$.total.x",
            "key.a == 1",
            "headers.trace == 'ab'",
        ] {
            assert!(!is_match(filter, Some("k1"), Some(VALUE)), "{filter}");
        }
    }

    #[test]
    fn records_that_are_too_large_for_a_tree_are_searched_too() {
        let items = r#"{"n": 1}, "#.repeat(20_000);
        let value =
            format!(r#" {{"id": 6, "items": [ {items} {{"n": 2, "s": "a,]"}} ], "i\u0064": 7, "none": null}} "#);
        assert!(lazy_json::is_large(value.as_bytes()));
        for filter in ["value.id == 7", "value.items[*].n == 2", r#"value.items[20000].s == "a,]""#, "value.items"] {
            assert!(is_match(filter, None, Some(&value)), "{filter}");
        }
        for filter in ["value.id == 6", "value.items[*].n == 3", "value.items[20001]", "value[0]", "value.none"] {
            assert!(!is_match(filter, None, Some(&value)), "{filter}");
        }
        assert!(!is_match("value.id == 7", None, Some(&format!("{value}x"))));
    }

    #[test]
    fn keys_match_as_text_or_json_and_tombstones_as_null() {
        assert!(is_match("key == '17' && key == 17 && $ == null && !$", Some("17"), None));
        assert!(is_match("key == 'k1'", Some("\"k1\""), None), "a key in JSON encoding");
        assert!(!is_match("key == null || key == ''", Some("null?"), None));
        assert!(is_match("key == null && !key", None, None));
    }

    #[test]
    fn both_decoded_json_and_raw_bytes_are_searched() {
        let value = Part::new(b"\0\0\0\0\x01\x0eAda", Some(r#"{"id":7,"name":"Ada"}"#));
        let record = FilterInput { key: None, value: Some(value), headers: Vec::new() };
        assert!(Filter::parse("$.id == 7 && $.name == 'Ada'").unwrap().matches(&record));
        assert!(record.contains("\"name\"") && record.contains("Ada") && !record.contains("Bob"));
    }

    #[test]
    fn escaped_json_strings_are_searched_as_text() {
        let value = r#"{"path": "C:\\u00fc", "name": "M\u00fcller \ud83d\ude00", "quote": "a\"b"}"#;
        for (text, is_found) in
            [("Müller 😀", true), ("a\"b", true), ("M\\u00fc", true), ("C:ü", false), ("Möller", false)]
        {
            assert_eq!(Part::new(value.as_bytes(), None).contains(text), is_found, "{text}");
        }
        assert!(is_match("$ contains 'Müller'", None, Some(value)));
    }

    #[test]
    fn schema_encoded_values_are_compared_after_decoding() {
        let is_match = |filter: &str| {
            let key = Some(Part::new(b"\0\0\0\0\x01\x04k1", Some("\"k1\"")));
            let value = Some(Part::new(b"\0\0\0\0\x02\0\x08\x07", Some(r#"{"id":"9007199254740993"}"#)));
            Filter::parse(filter).unwrap().matches(&FilterInput { key, value, headers: Vec::new() })
        };
        for filter in ["key == 'k1'", "!(key != 'k1')", "$.id == 9007199254740993", "$.id > 9007199254740992"] {
            assert!(is_match(filter), "{filter}");
        }
        assert!(!is_match("$.id == 9007199254740992"));
    }
}
