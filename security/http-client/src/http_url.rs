//! Parsing and resolution of http and https URLs.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use url::{Position, Url};

use crate::proxy::HttpProxy;

/// A parsed http or https URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpUrl {
    /// Whether the scheme is https.
    pub is_tls: bool,
    /// The host name or IP address, without IPv6 brackets.
    pub host: String,
    /// The port given in the URL, or else the scheme's default port.
    pub port: u16,
    /// Path and query.
    pub target: String,
    /// The original URL, for messages.
    pub text: String,
    /// A configured proxy, which takes precedence over the proxy environment variables.
    pub proxy: Option<Box<HttpProxy>>,
}

impl HttpUrl {
    /// Parses `url`, the value of the setting `key`.
    ///
    /// # Errors
    /// A message that names `key`, the problem and the remedy.
    pub fn parse(key: &str, url: &str) -> Result<HttpUrl, String> {
        let url = url.trim();
        let invalid = |problem: &str| format!("{key}: {problem}; use https://HOST/PATH");
        // The parser would accept a URL without the two slashes, and would drop or encode invalid characters.
        if !url.contains("://") {
            return Err(invalid("not a valid URL"));
        }
        if !url.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid("the URL contains invalid characters"));
        }
        let parsed = Url::parse(url).map_err(|error| invalid(&format!("not a valid URL ({error})")))?;
        HttpUrl::new(&parsed, url).map_err(invalid)
    }

    fn new(url: &Url, text: &str) -> Result<HttpUrl, &'static str> {
        let (is_tls, default_port) = match url.scheme() {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return Err("the URL scheme must be https or http"),
        };
        if !url.username().is_empty() || url.password().is_some() {
            return Err("the URL must not contain credentials");
        }
        let host = url.host_str().ok_or("the URL has no host")?.trim_matches(['[', ']']).to_owned();
        let (port, target) =
            (url.port().unwrap_or(default_port), url[Position::BeforePath..Position::AfterQuery].into());
        Ok(HttpUrl { is_tls, host, port, target, text: text.to_owned(), proxy: None })
    }

    /// Appends `target` to this URL's path.
    pub fn join_path(&self, target: &str) -> String {
        format!("{}{target}", self.target.trim_end_matches('/'))
    }

    /// Resolves a `Location` header against this URL (RFC 3986, section 5). `None` if the result is not an HTTP URL, or
    /// would downgrade from https to http.
    pub(crate) fn resolve(&self, location: &[u8]) -> Option<HttpUrl> {
        // Percent-encode spaces and non-ASCII bytes, which some servers send unencoded.
        let encode = |byte: &u8| match byte.is_ascii_graphic() {
            true => char::from(*byte).to_string(),
            false => format!("%{byte:02X}"),
        };
        let reference: String = location.iter().map(encode).collect();
        let url = Url::parse(&format!("{}{}", self.origin(), self.target)).ok()?.join(&reference).ok()?;
        let next = HttpUrl::new(&url, &url[..Position::AfterQuery]).ok().filter(|next| next.is_tls || !self.is_tls)?;
        Some(HttpUrl { proxy: self.proxy.clone(), ..next })
    }

    /// Scheme, host and port. Credentials are valid for one origin only.
    pub(crate) fn origin(&self) -> String {
        format!("{}://{}", if self.is_tls { "https" } else { "http" }, self.authority())
    }

    /// The host in URL form, with brackets around an IPv6 address.
    pub(crate) fn url_host(&self) -> String {
        if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() }
    }

    /// The value of the `Host` header.
    pub fn authority(&self) -> String {
        let host = self.url_host();
        let is_default_port = self.port == if self.is_tls { 443 } else { 80 };
        if is_default_port { host } else { format!("{host}:{}", self.port) }
    }
}

/// Percent-encodes a name for use in a path or a query.
pub fn percent_encoded(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(name, RESERVED).to_string()
}

/// Decodes the `%XX` escapes of a part of a URL.
pub fn percent_decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_path_keeps_the_base_path() {
        for (url, target) in [("http://a", "/x"), ("http://a/", "/x"), ("http://a/b/", "/b/x")] {
            assert_eq!(HttpUrl::parse("k", url).unwrap().join_path("/x"), target);
        }
    }

    #[test]
    fn redirects_resolve_against_the_current_url() {
        let base = HttpUrl::parse("k", "https://a:8443/b/c?q").unwrap();
        let resolve = |location: &str| base.resolve(location.as_bytes()).map(|base| base.text);
        for (location, expected) in [
            ("/c?d", "https://a:8443/c?d"),
            ("https://e/f", "https://e/f"),
            ("//e/f", "https://e/f"),
            ("d", "https://a:8443/b/d"),
            ("./d/?u=http://x/../y#z", "https://a:8443/b/d/?u=http://x/../y"),
            ("../../../d", "https://a:8443/d"),
            ("..", "https://a:8443/"),
            ("?r", "https://a:8443/b/c?r"),
            ("", "https://a:8443/b/c?q"),
            ("d é", "https://a:8443/b/d%20%C3%A9"),
        ] {
            assert_eq!(resolve(location).as_deref(), Some(expected), "{location}");
        }
        assert_eq!([resolve("http://e/f"), resolve("file:///f"), resolve("https://u:p@e/")], [None, None, None]);
    }

    #[test]
    fn names_are_percent_encoded() {
        assert_eq!(percent_encoded("a-b_c.d~"), "a-b_c.d~");
        assert_eq!(percent_encoded(":.x:a/b é"), "%3A.x%3Aa%2Fb%20%C3%A9");
    }
}
