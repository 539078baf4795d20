//! Parsing and resolution of http and https URLs.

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
        let (scheme, rest) = url.split_once("://").ok_or_else(|| invalid("not a valid URL"))?;
        let is_tls = scheme.eq_ignore_ascii_case("https");
        if !is_tls && !scheme.eq_ignore_ascii_case("http") {
            return Err(invalid("the URL scheme must be https or http"));
        }
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err(invalid("the URL must not contain credentials"));
        }
        if !url.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(invalid("the URL contains invalid characters"));
        }
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => {
                (host, port.parse().map_err(|_| invalid("the URL has an invalid port"))?)
            }
            _ => (authority, if is_tls { 443 } else { 80 }),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        if host.is_empty() {
            return Err(invalid("the URL has no host"));
        }
        let target = if target.starts_with('/') { target.to_owned() } else { format!("/{target}") };
        Ok(HttpUrl { is_tls, host, port, target, text: url.to_owned(), proxy: None })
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
        let reference: String = location.iter().take_while(|byte| **byte != b'#').map(encode).collect();
        let (origin, path) = (self.origin(), self.target.split('?').next().unwrap_or_default());
        let has_scheme = reference.split(['/', '?']).next().is_some_and(|first| first.contains(':'));
        let url = match reference.as_bytes() {
            _ if has_scheme => reference,
            [] => format!("{origin}{}", self.target),
            [b'/', b'/', ..] => format!("{}:{reference}", self.scheme()),
            [b'/', ..] => format!("{origin}{reference}"),
            [b'?', ..] => format!("{origin}{path}{reference}"),
            _ => format!("{origin}{}/{reference}", path.rsplit_once('/').map_or("", |(directory, _)| directory)),
        };
        let mut next = HttpUrl::parse("Location", &url).ok().filter(|next| next.is_tls || !self.is_tls)?;
        next.target = without_dot_segments(&next.target);
        next.text = format!("{}{}", next.origin(), next.target);
        next.proxy.clone_from(&self.proxy);
        Some(next)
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

/// Removes the `.` and `..` segments of an absolute path. The query is unchanged.
fn without_dot_segments(target: &str) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    let mut kept = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(kept.pop()),
            _ => kept.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        kept.push("");
    }
    format!("/{}{query}", kept.join("/"))
}

/// Percent-encodes a name for use in a path or a query.
pub fn percent_encoded(name: &str) -> String {
    let mut text = String::with_capacity(name.len());
    for byte in name.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => text.push(char::from(byte)),
            _ => text.push_str(&format!("%{byte:02X}")),
        }
    }
    text
}

/// Decodes the `%XX` escapes of a part of a URL.
pub fn percent_decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, tail)) = rest.split_first() {
        let hex = tail.get(..2).and_then(|digits| std::str::from_utf8(digits).ok());
        let hex = hex.filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        match hex.and_then(|digits| u8::from_str_radix(digits, 16).ok()).filter(|_| *first == b'%') {
            Some(byte) => {
                bytes.push(byte);
                rest = &tail[2..];
            }
            None => {
                bytes.push(*first);
                rest = tail;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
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
