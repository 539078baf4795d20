//! The location of a key set or a token: an https, http or file URL.

use http_client::{HttpLimits, HttpUrl, percent_decoded};
use std::path::PathBuf;
use std::time::Duration;

/// The limits for fetching key sets and tokens, which are a few kilobytes.
pub(super) const HTTP_LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(10), response_max_bytes: 1 << 20 };

/// A parsed URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ResourceLocation {
    File(PathBuf),
    Http(HttpUrl),
}

impl ResourceLocation {
    /// Parses `url`, the value of the setting `key`, which error messages name.
    pub(super) fn parse(key: &str, url: &str) -> Result<ResourceLocation, String> {
        let url = url.trim();
        let invalid = |problem: &str| format!("{key}: {problem}; use https://HOST/PATH or file:///PATH");
        let (scheme, rest) = url.split_once(':').ok_or_else(|| invalid("not a valid URL"))?;
        let rest = rest.strip_prefix("//");
        match (scheme.to_ascii_lowercase().as_str(), rest) {
            ("https" | "http", Some(_)) => HttpUrl::parse(key, url).map(ResourceLocation::Http),
            // Java also accepts the form file:/path.
            ("file", _) => {
                let path = rest.unwrap_or(&url["file:".len()..]);
                let path = path.strip_prefix("localhost").unwrap_or(path);
                if path.starts_with('/') {
                    Ok(ResourceLocation::File(percent_decoded(path).into()))
                } else {
                    Err(invalid("the path is not absolute"))
                }
            }
            _ => Err(invalid("the URL scheme must be https, http or file")),
        }
    }

    pub(super) fn is_tls(&self) -> bool {
        matches!(self, ResourceLocation::Http(HttpUrl { is_tls: true, .. }))
    }
}

impl std::fmt::Display for ResourceLocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ResourceLocation::File(path) => write!(f, "{}", path.display()),
            ResourceLocation::Http(http_url) => f.write_str(&http_url.text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_and_file_urls_are_parsed() {
        let http = |url: &str| match ResourceLocation::parse("k", url) {
            Ok(ResourceLocation::Http(http_url)) => {
                format!("{} {} {} {}", http_url.host, http_url.port, http_url.target, http_url.authority())
            }
            other => panic!("{url}: {other:?}"),
        };
        assert_eq!(http("https://login.example.org/keys?a=b#c"), "login.example.org 443 /keys?a=b login.example.org");
        assert_eq!(http("HTTP://127.0.0.1:8080"), "127.0.0.1 8080 / 127.0.0.1:8080");
        assert_eq!(http("https://[::1]:443?x"), "::1 443 /?x [::1]");
        assert_eq!(http("http://[::1]"), "::1 80 / [::1]");
        for url in ["file:///a%20b/c", "file:/a%20b/c", "file://localhost/a%20b/c"] {
            assert_eq!(ResourceLocation::parse("k", url), Ok(ResourceLocation::File("/a b/c".into())));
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
            assert!(ResourceLocation::parse("k", bad).unwrap_err().starts_with("k: "), "{bad}");
        }
        assert!(ResourceLocation::parse("k", "http://a/ HTTP/1.1\r\nx: y").is_err());
    }
}
