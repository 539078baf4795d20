//! Parsing and resolution of http and https URLs.

use hyper::Uri;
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
        if !url.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid("the URL contains invalid characters"));
        }
        // `Url` follows the rules of browsers, which repair malformed URLs and reject hosts such as `app.web.1`.
        let uri: Uri = url.parse().map_err(|_| invalid("not a valid URL"))?;
        let (scheme, authority) = uri.scheme_str().zip(uri.authority()).ok_or_else(|| invalid("not a valid URL"))?;
        let (is_tls, default_port) = match scheme {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return Err(invalid("the URL scheme must be https or http")),
        };
        if authority.as_str().contains('@') {
            return Err(invalid("the URL must not contain credentials"));
        }
        let port = authority.port_u16();
        if port.is_none() && authority.as_str() != authority.host() {
            return Err(invalid("the URL has an invalid port"));
        }
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        if host.is_empty() {
            return Err(invalid("the URL has no host"));
        }
        let target = uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path()));
        // What looks like a port may be the start of a password with a slash in it.
        let text = if port.is_some() { without_credentials(url) } else { url.to_owned() };
        Ok(HttpUrl { is_tls, host, port: port.unwrap_or(default_port), target, text, proxy: None })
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
        let has_scheme = reference.split(['/', '?', '#']).next().is_some_and(|first| first.contains(':'));
        let parse = |url: &str| HttpUrl::parse("Location", url).ok().filter(|next| next.is_tls || !self.is_tls);
        let (base, relative) = match reference.as_str() {
            absolute if has_scheme => (parse(absolute)?, ""),
            absolute if absolute.starts_with("//") => (parse(&format!("{}:{absolute}", self.scheme()))?, ""),
            relative => (self.clone(), relative),
        };
        // Only the path and query of the result are used.
        let resolved = Url::parse(&format!("http://host{}", base.target)).ok()?.join(relative).ok()?;
        let next = parse(&format!("{}{}", base.origin(), &resolved[Position::BeforePath..Position::AfterQuery]))?;
        Some(HttpUrl { proxy: self.proxy.clone(), ..next })
    }

    /// Scheme, host and port. Credentials are valid for one origin only.
    pub(crate) fn origin(&self) -> String {
        format!("{}://{}", self.scheme(), self.authority().to_ascii_lowercase())
    }

    fn scheme(&self) -> &'static str {
        if self.is_tls { "https" } else { "http" }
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

/// Hides whatever may be a user name and password in `url`, for messages.
pub(crate) fn without_credentials(url: &str) -> String {
    let parts = url.split_once("//").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1)));
    parts.map_or_else(|| url.to_owned(), |(scheme, rest)| format!("{scheme}//…@{rest}"))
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
    fn hosts_and_paths_are_taken_as_written() {
        for (url, host, target) in [
            ("http://app.web.1:8081/a/../b", "app.web.1", "/a/../b"),
            ("HTTP://My_Host?a='b'", "My_Host", "/?a='b'"),
            ("http://[fe80::1%1]:8081", "fe80::1%1", "/"),
            ("https://keys/jwk/robot@example.org", "keys", "/jwk/robot@example.org"),
        ] {
            let parsed = HttpUrl::parse("k", url).unwrap();
            assert_eq!((&*parsed.host, &*parsed.target, &*parsed.text), (host, target, url));
        }
    }

    #[test]
    fn password_is_never_shown_and_a_malformed_url_is_not_repaired() {
        for url in
            ["http://u:secret@a", "http://u:/secret@a", "http://u:1\\secret@a", "http://u:secret/x@a", "http:///a"]
        {
            assert!(!HttpUrl::parse("k", url).unwrap_err().contains("secret"), "{url}");
        }
        assert_eq!(HttpUrl::parse("k", "http://u:1/secret@a/b").unwrap().text, "http://…@a/b");
    }

    #[test]
    fn redirects_resolve_against_the_current_url() {
        let base = HttpUrl::parse("k", "https://a:8443/b/c?q").unwrap();
        let resolve = |location: &str| base.resolve(location.as_bytes()).map(|base| base.text);
        for (location, expected) in [
            ("/c?d", "https://a:8443/c?d"),
            ("https://e/f", "https://e/f"),
            ("//e.1/f/../g", "https://e.1/g"),
            ("//e/f", "https://e/f"),
            ("/\\e/f", "https://a:8443/f"),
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
