//! Parses and validates the path, query and body of a console request.

use std::str::FromStr;

use registry::percent_decoded;

use super::Problem;

/// The maximum number of JSON values in a body. Each takes hundreds of bytes once parsed and translated to a Kafka
/// request.
const BODY_VALUES_MAX: usize = 2000;

/// Rejects a JSON body with too many values, before it is parsed.
pub(super) fn check_body(body: &[u8]) -> Result<(), Problem> {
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
    if values <= BODY_VALUES_MAX {
        return Ok(());
    }
    Err(Problem::new(413, "INVALID_REQUEST", format!("the request body has more than {BODY_VALUES_MAX} JSON values")))
}

/// Parses the path segments and the query. Browsers remove `.` and `..` from paths, so a `-` in the name segment
/// stands for the `name` query parameter.
pub(super) fn address(path: &str, query: &str) -> Result<(Vec<String>, Query), Problem> {
    let (mut path, mut query) = (segments(path)?, Query::parse(query)?);
    if let Some(place) = path.get_mut(1).filter(|part| *part == "-")
        && let Some(index) = query.0.iter().position(|(name, _)| name == "name")
    {
        *place = query.0.remove(index).1;
        if place.is_empty() {
            return Err(Problem::invalid("the parameter name must not be empty"));
        }
    }
    Ok((path, query))
}

/// Splits and decodes a path. An empty segment is rejected: it usually comes from an unset script variable, and would
/// shift the segments after it.
fn segments(path: &str) -> Result<Vec<String>, Problem> {
    let parts = path.strip_suffix('/').unwrap_or(path).split('/');
    let read = |part: &str| match part {
        "" => Err(Problem::invalid("the URL path has an empty segment")),
        part => decoded(part),
    };
    parts.map(read).collect()
}

/// The decoded query parameters.
pub(super) struct Query(Vec<(String, String)>);

impl Query {
    fn parse(text: &str) -> Result<Query, Problem> {
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            // A plus sign means a space in the query, but not in the path.
            Ok((decoded(&name.replace('+', " "))?, decoded(&value.replace('+', " "))?))
        });
        pairs.collect::<Result<_, Problem>>().map(Query)
    }

    /// Rejects parameters that are not in `known`, rather than silently ignoring the caller's intent.
    pub(super) fn only(&self, known: &[&str]) -> Result<(), Problem> {
        match self.0.iter().find(|(name, _)| !known.contains(&name.as_str())) {
            Some((name, _)) => {
                Err(Problem::invalid(format!("unknown parameter {name}; this route accepts {}", known.join(", "))))
            }
            None => Ok(()),
        }
    }

    /// Rejects empty parameters, for routes where a missing parameter selects everything.
    pub(super) fn none_empty(&self) -> Result<(), Problem> {
        match self.0.iter().find(|(_, value)| value.is_empty()) {
            Some((name, _)) => Err(Problem::invalid(format!("the parameter {name} must not be empty"))),
            None => Ok(()),
        }
    }

    /// Returns a parameter, or `None` if it is missing or empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str());
        found.filter(|value| !value.is_empty())
    }

    /// Parses a parameter as a number.
    pub(super) fn number<N: FromStr>(&self, name: &str) -> Result<Option<N>, Problem> {
        let read = |text: &str| {
            text.parse().map_err(|_| {
                Problem::invalid(format!("invalid value for {name}: {text} is not an integer in the allowed range"))
            })
        };
        self.text(name).map(read).transpose()
    }

    /// Parses a boolean parameter, which defaults to false.
    pub(super) fn flag(&self, name: &str) -> Result<bool, Problem> {
        match self.text(name) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(Problem::invalid(format!("{name} must be true or false"))),
        }
    }
}

fn decoded(text: &str) -> Result<String, Problem> {
    percent_decoded(text).ok_or_else(|| Problem::invalid("the URL is not valid percent-encoded UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_browsers_take_out_of_paths_stands_in_the_query() {
        let (path, query) = address("groups/-/offsets", "name=..&topic=t").ok().unwrap();
        assert_eq!((path.join(" "), query.text("topic")), ("groups .. offsets".into(), Some("t")));
        assert!(query.only(&["topic"]).is_ok());
        assert_eq!(address("groups/-", "").ok().unwrap().0, ["groups", "-"], "this is a name, too");
        assert!(address("groups/-", "name=").is_err());
        let (_, query) = address("acls/check", "name=t").ok().unwrap();
        assert_eq!(query.text("name"), Some("t"));
    }

    #[test]
    fn addresses_are_decoded_once() {
        assert_eq!(segments("topics/a%2Fb%2525/").ok().unwrap(), ["topics", "a/b%25"]);
        let query = Query::parse("contains=a+b%3D1&limit=5&empty=").ok().unwrap();
        assert_eq!((query.text("contains"), query.text("empty")), (Some("a b=1"), None));
        assert_eq!(query.number::<u32>("limit").ok().unwrap(), Some(5));
        assert!(query.number::<u32>("contains").is_err());
        assert!(query.only(&["contains", "limit", "empty"]).is_ok() && query.only(&["contains", "limit"]).is_err());
        assert!(query.none_empty().is_err() && Query::parse("limit=5").ok().unwrap().none_empty().is_ok());
        for wrong in ["%", "%4", "%zz", "%+4", "%ff", "topics//messages", "/messages", ""] {
            assert!(segments(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn values_are_counted_outside_strings() {
        let commas = "1,".repeat(BODY_VALUES_MAX);
        assert!(check_body(format!(r#"{{"value":"\"{commas}\\"}}"#).as_bytes()).is_ok());
        assert!(check_body(format!(r#"["\\",{commas}1]"#).as_bytes()).is_err());
    }
}
