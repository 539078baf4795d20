//! Parses and validates the path, query and body of a console request.

use std::collections::BTreeSet;
use std::str::FromStr;

use registry::percent_decoded;

use super::ApiError;

/// The maximum number of JSON values in a body. Each takes hundreds of bytes once parsed and translated to a Kafka
/// request.
const MAX_BODY_VALUES: usize = 2000;

/// Rejects a JSON body with too many values, before it is parsed.
pub(super) fn check_body(body: &[u8]) -> Result<(), ApiError> {
    let (mut values, mut in_string, mut is_escaped) = (0, false, false);
    for byte in body {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => in_string = !in_string,
            b',' | b'[' | b'{' if !in_string => values += 1,
            _ => {}
        }
    }
    if values <= MAX_BODY_VALUES {
        return Ok(());
    }
    Err(ApiError::new(413, "INVALID_REQUEST", format!("the request body has more than {MAX_BODY_VALUES} JSON values")))
}

/// Rejects a query or a body that a `DELETE` route would ignore, because the caller may have meant it to limit the deletion.
pub(super) fn check_deletion(path: &[&str], query: &Query, body: &[u8]) -> Result<(), ApiError> {
    let (takes_query, takes_body) = match path {
        ["topics", _, "messages"] | ["groups", _, "offsets"] => (true, false),
        ["topics" | "groups" | "users", _] => (false, false),
        ["acls"] => (false, true),
        _ => return Ok(()),
    };
    let is_blank = matches!(body.trim_ascii(), b"" | b"{}" | b"null");
    let ignored = match query.0.first() {
        Some((name, _)) if !takes_query => format!("the parameter {name}"),
        _ if !takes_body && !is_blank => "a body".to_owned(),
        _ => return Ok(()),
    };
    Err(ApiError::invalid(format!(
        "this route does not accept {ignored}, so nothing was deleted; see docs/http-api.md"
    )))
}

/// Parses the path segments and the query. Browsers remove `.` and `..` segments from paths, so a resource with such a
/// name cannot be addressed directly. A client can instead put `-` in the path and pass the real name in the `name`
/// query parameter.
pub(super) fn parse_target(path: &str, query: &str) -> Result<(Vec<String>, Query), ApiError> {
    let (mut path, mut query) = (segments(path)?, Query::parse(query)?);
    if let Some(segment) = path.get_mut(1).filter(|part| *part == "-")
        && let Some(index) = query.0.iter().position(|(name, _)| name == "name")
    {
        *segment = query.0.remove(index).1;
        if segment.is_empty() {
            return Err(ApiError::invalid("the parameter name must not be empty"));
        }
    }
    Ok((path, query))
}

/// Splits and decodes a path. An empty segment is rejected: it usually comes from an unset script variable, and would
/// shift the segments after it.
fn segments(path: &str) -> Result<Vec<String>, ApiError> {
    let parts = path.strip_suffix('/').unwrap_or(path).split('/');
    let read = |part: &str| match part {
        "" => Err(ApiError::invalid("the URL path has an empty segment")),
        part => percent_decode(part),
    };
    parts.map(read).collect()
}

/// The decoded query parameters.
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    fn parse(text: &str) -> Result<Query, ApiError> {
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            // A plus sign means a space in the query, but not in the path.
            Ok((percent_decode(&name.replace('+', " "))?, percent_decode(&value.replace('+', " "))?))
        });
        pairs.collect::<Result<_, ApiError>>().map(Query)
    }

    /// Rejects parameters that are not in `known`, rather than silently ignoring the caller's intent.
    pub(super) fn allow_only(&self, known: &[&str]) -> Result<(), ApiError> {
        match self.0.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            Some((name, _)) => {
                Err(ApiError::invalid(format!("unknown parameter {name}; this route accepts {}", known.join(", "))))
            }
            None => Ok(()),
        }
    }

    /// Rejects empty and repeated parameters, for routes that delete: a missing parameter selects everything there.
    pub(super) fn reject_ambiguous(&self) -> Result<(), ApiError> {
        let mut names = BTreeSet::new();
        for (name, value) in &self.0 {
            if value.is_empty() {
                return Err(ApiError::invalid(format!("the parameter {name} must not be empty")));
            }
            if !names.insert(name) {
                return Err(ApiError::invalid(format!("the parameter {name} must not be repeated")));
            }
        }
        Ok(())
    }

    /// Returns a parameter, or `None` if it is missing or empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str());
        found.filter(|value| !value.is_empty())
    }

    /// Parses a parameter as a number.
    pub(super) fn number<N: FromStr>(&self, name: &str) -> Result<Option<N>, ApiError> {
        let read = |text: &str| {
            text.parse().map_err(|_| {
                ApiError::invalid(format!("invalid value for {name}: {text} is not an integer in the allowed range"))
            })
        };
        self.text(name).map(read).transpose()
    }

    /// Parses a boolean parameter, which defaults to false.
    pub(super) fn flag(&self, name: &str) -> Result<bool, ApiError> {
        match self.text(name) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(ApiError::invalid(format!("{name} must be true or false"))),
        }
    }
}

fn percent_decode(text: &str) -> Result<String, ApiError> {
    percent_decoded(text).ok_or_else(|| ApiError::invalid("the URL is not valid percent-encoded UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dash_segment_takes_the_name_from_the_query() {
        let (path, query) = parse_target("groups/-/offsets", "name=..&topic=t").ok().unwrap();
        assert_eq!((path.join(" "), query.text("topic")), ("groups .. offsets".into(), Some("t")));
        assert!(query.allow_only(&["topic"]).is_ok());
        assert_eq!(parse_target("groups/-", "").ok().unwrap().0, ["groups", "-"], "a dash is also a valid name");
        assert!(parse_target("groups/-", "name=").is_err());
        let (_, query) = parse_target("acls/check", "name=t").ok().unwrap();
        assert_eq!(query.text("name"), Some("t"));
    }

    #[test]
    fn path_and_query_are_percent_decoded_once() {
        assert_eq!(segments("topics/a%2Fb%2525/").ok().unwrap(), ["topics", "a/b%25"]);
        let query = Query::parse("contains=a+b%3D1&limit=5&empty=").ok().unwrap();
        assert_eq!((query.text("contains"), query.text("empty")), (Some("a b=1"), None));
        assert_eq!(query.number::<u32>("limit").ok().unwrap(), Some(5));
        assert!(query.number::<u32>("contains").is_err());
        assert!(
            query.allow_only(&["contains", "limit", "empty"]).is_ok()
                && query.allow_only(&["contains", "limit"]).is_err()
        );
        let is_ambiguous = |text| Query::parse(text).ok().unwrap().reject_ambiguous().is_err();
        assert_eq!(["a=1&b=", "a=1&a=2", "a=1&b=1"].map(is_ambiguous), [true, true, false]);
        for invalid in ["%", "%4", "%zz", "%+4", "%ff", "topics//messages", "/messages", ""] {
            assert!(segments(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn values_are_counted_outside_strings() {
        let commas = "1,".repeat(MAX_BODY_VALUES);
        assert!(check_body(format!(r#"{{"value":"\"{commas}\\"}}"#).as_bytes()).is_ok());
        assert!(check_body(format!(r#"["\\",{commas}1]"#).as_bytes()).is_err());
    }
}
