//! Query string parsing and percent-decoding.

use crate::error::Error;

/// The query parameters of a request, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    pub(crate) fn parse(query: &str) -> Result<Query, Error> {
        let parts = query.split('&').filter(|part| !part.is_empty());
        let parameters = parts.map(|part| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            Ok((decode_or_reject(&name.replace('+', " "))?, decode_or_reject(&value.replace('+', " "))?))
        });
        parameters.collect::<Result<_, _>>().map(Query)
    }

    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The requested schema format.
    pub(crate) fn format(&self) -> Option<&str> {
        self.get("format").filter(|format| !format.trim().is_empty())
    }

    /// Parses `offset` and `limit`. A missing or out-of-range limit becomes `default_limit`.
    pub(crate) fn page(&self, default_limit: usize) -> Result<Page, Error> {
        let number =
            |name, default| self.get(name).map_or(Ok(default), |text| text.parse().map_err(|_| Error::not_found()));
        let (offset, limit): (i32, i32) = (number("offset", 0)?, number("limit", -1)?);
        let offset = usize::try_from(offset).map_err(|_| Error::bad_request("offset must not be negative"))?;
        let limit = usize::try_from(limit).ok().filter(|limit| (1..=default_limit).contains(limit));
        Ok(Page { offset, limit: limit.unwrap_or(default_limit) })
    }
}

/// The part of a list that a request selects with `offset` and `limit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    offset: usize,
    limit: usize,
}

impl Page {
    pub(crate) fn apply<T>(self, items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        items.skip(self.offset).take(self.limit)
    }
}

/// Like `percent_decoded`, but fails with a 400 error.
pub(crate) fn decode_or_reject(text: &str) -> Result<String, Error> {
    percent_decoded(text).ok_or_else(|| Error::bad_request("The URL is not percent-encoded UTF-8"))
}

/// Percent-decodes part of a URL. Returns `None` for a malformed escape or invalid UTF-8.
#[must_use]
pub fn percent_decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        bytes.push(u8::from_str_radix(digits?, 16).ok()?);
        bytes.extend_from_slice(&part.as_bytes()[2..]);
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plus_decodes_to_space_only_in_queries() {
        let query = Query::parse("subject=a+b%2Bc&deleted=TRUE&limit=2&x").unwrap();
        assert_eq!((query.get("subject"), query.is_true("deleted"), query.get("x")), (Some("a b+c"), true, Some("")));
        assert_eq!(query.page(1000).unwrap().apply(0..9).collect::<Vec<_>>(), [0, 1]);
        assert_eq!(decode_or_reject("a+b%2fc").unwrap(), "a+b/c");
        for invalid in ["%", "%2", "%zz", "%ff", "%+1", "%é"] {
            assert!(decode_or_reject(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn limits_out_of_range_mean_the_default() {
        for query in ["", "limit=0", "limit=-5", "limit=1001"] {
            assert_eq!(Query::parse(query).unwrap().page(1000).unwrap(), Page { offset: 0, limit: 1000 }, "{query}");
        }
        assert!(Query::parse("limit=x").unwrap().page(1000).is_err());
        assert!(Query::parse("offset=-1").unwrap().page(1000).is_err());
    }
}
