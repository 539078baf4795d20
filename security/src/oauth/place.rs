//! The location of a key set or a token: an https, http or file URL.

use crate::http::{HttpPlace, percent_decoded};
use std::path::PathBuf;

/// A parsed URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Place {
    File(PathBuf),
    Http(HttpPlace),
}

impl Place {
    /// Parses `url`, the value of the setting `key`, which error messages name.
    pub(super) fn parse(key: &str, url: &str) -> Result<Place, String> {
        let url = url.trim();
        let wrong = |what: &str| format!("{key}: {what}; use https://HOST/PATH or file:///PATH");
        let (scheme, rest) = url.split_once(':').ok_or_else(|| wrong("not a valid URL"))?;
        let rest = rest.strip_prefix("//");
        match (scheme.to_ascii_lowercase().as_str(), rest) {
            ("https" | "http", Some(_)) => HttpPlace::parse(key, url).map(Place::Http),
            // Java also accepts the form file:/path.
            ("file", _) => {
                let path = rest.unwrap_or(&url["file:".len()..]);
                let path = path.strip_prefix("localhost").unwrap_or(path);
                if path.starts_with('/') {
                    Ok(Place::File(decoded(path)))
                } else {
                    Err(wrong("the path is not absolute"))
                }
            }
            _ => Err(wrong("the URL scheme must be https, http or file")),
        }
    }

    pub(super) fn is_tls(&self) -> bool {
        matches!(self, Place::Http(HttpPlace { is_tls: true, .. }))
    }
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Place::File(path) => write!(f, "{}", path.display()),
            Place::Http(place) => f.write_str(&place.url),
        }
    }
}

/// Percent-decodes a path.
fn decoded(path: &str) -> PathBuf {
    PathBuf::from(percent_decoded(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_taken_apart() {
        let http = |url: &str| match Place::parse("k", url) {
            Ok(Place::Http(place)) => format!("{} {} {} {}", place.host, place.port, place.target, place.authority()),
            other => panic!("{url}: {other:?}"),
        };
        assert_eq!(http("https://login.example.org/keys?a=b#c"), "login.example.org 443 /keys?a=b login.example.org");
        assert_eq!(http("HTTP://127.0.0.1:8080"), "127.0.0.1 8080 / 127.0.0.1:8080");
        assert_eq!(http("https://[::1]:443?x"), "::1 443 /?x [::1]");
        assert_eq!(http("http://[::1]"), "::1 80 / [::1]");
        for url in ["file:///a%20b/c", "file:/a%20b/c", "file://localhost/a%20b/c"] {
            assert_eq!(Place::parse("k", url), Ok(Place::File("/a b/c".into())));
        }
        for bad in [
            "",
            "keys.json",
            "ftp://a/b",
            "https:/a",
            "https://",
            "https://:1/",
            "https://a:x/",
            "https://a:b@c/",
            "file:a",
        ] {
            assert!(Place::parse("k", bad).unwrap_err().starts_with("k: "), "{bad}");
        }
        assert!(Place::parse("k", "http://a/ HTTP/1.1\r\nx: y").is_err());
    }
}
