//! Parses and resolves URIs like Java's `URI`. Used for reference names and `$ref` values.

#[derive(Default)]
struct UriParts<'a> {
    scheme: Option<&'a str>,
    authority: Option<&'a str>,
    path: &'a str,
    query: Option<&'a str>,
    fragment: Option<&'a str>,
}

impl<'a> UriParts<'a> {
    fn parse(text: &'a str) -> UriParts<'a> {
        let mut parts = UriParts::default();
        let mut rest = text;
        if let Some((before, fragment)) = rest.split_once('#') {
            (rest, parts.fragment) = (before, Some(fragment));
        }
        if let Some(at) = rest.find([':', '/', '?'])
            && rest.as_bytes()[at] == b':'
        {
            (parts.scheme, rest) = (Some(&rest[..at]), &rest[at + 1..]);
        }
        if parts.scheme.is_some() && !rest.starts_with('/') {
            parts.path = rest;
            return parts;
        }
        if let Some((before, query)) = rest.split_once('?') {
            (rest, parts.query) = (before, Some(query));
        }
        if let Some(after) = rest.strip_prefix("//") {
            let end = after.find('/').unwrap_or(after.len());
            (parts.authority, rest) = (Some(&after[..end]), &after[end..]);
        }
        parts.path = rest;
        parts
    }

    /// Whether the URI is opaque, such as `urn:example:a`. Relative references cannot be resolved against such a URI.
    fn is_opaque(&self) -> bool {
        self.scheme.is_some() && self.authority.is_none() && !self.path.starts_with('/')
    }

    fn join(&self) -> String {
        let part = |before: &str, part: Option<&str>, after: &str| {
            part.map(|part| format!("{before}{part}{after}")).unwrap_or_default()
        };
        let (scheme, authority) = (part("", self.scheme, ":"), part("//", self.authority, ""));
        format!("{scheme}{authority}{}{}{}", self.path, part("?", self.query, ""), part("#", self.fragment, ""))
    }
}

/// Whether the URI is absolute.
pub(super) fn has_scheme(text: &str) -> bool {
    UriParts::parse(text).scheme.is_some()
}

/// Whether Java accepts the text as a URI.
pub(super) fn is_valid(text: &str) -> bool {
    let parts = UriParts::parse(text);
    let has_scheme = parts.scheme.is_none_or(|scheme| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    });
    let ends_early =
        parts.path.is_empty() && (parts.authority == Some("") || parts.scheme.is_some() && parts.authority.is_none());
    let has_valid_chars = |part: &str, extra_chars: &str| {
        part.char_indices().all(|(at, letter)| match letter {
            '%' => part.as_bytes().get(at + 1..at + 3).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit)),
            _ if letter.is_ascii() => {
                letter.is_ascii_alphanumeric() || "_-!.~'()*;/:@&=+$,".contains(letter) || extra_chars.contains(letter)
            }
            _ => !letter.is_control() && !letter.is_whitespace(),
        })
    };
    let path_extra_chars = if parts.is_opaque() { "?[]" } else { "" };
    has_scheme
        && !ends_early
        && has_valid_chars(parts.authority.unwrap_or_default(), "[]")
        && has_valid_chars(parts.path, path_extra_chars)
        && has_valid_chars(parts.query.unwrap_or_default(), "?[]")
        && has_valid_chars(parts.fragment.unwrap_or_default(), "?[]")
}

/// Resolves a reference against a base URI.
pub(super) fn resolve(base: &str, reference: &str) -> String {
    let (base_parts, mut parts) = (UriParts::parse(base), UriParts::parse(reference));
    if base_parts.is_opaque() || parts.scheme.is_some() {
        return reference.to_owned();
    }
    if parts.authority.is_none() && parts.path.is_empty() && parts.query.is_none() && parts.fragment.is_some() {
        return UriParts { fragment: parts.fragment, ..base_parts }.join();
    }
    parts.scheme = base_parts.scheme;
    if parts.authority.is_some() {
        return parts.join();
    }
    parts.authority = base_parts.authority;
    if parts.path.starts_with('/') {
        return parts.join();
    }
    let folder = match base_parts.path.rfind('/') {
        Some(at) => &base_parts.path[..=at],
        None if parts.authority.is_some() => "/",
        None => "",
    };
    let path = remove_dot_segments(&format!("{folder}{}", parts.path));
    UriParts { path: &path, ..parts }.join()
}

/// Removes `.` and `..` segments. A `..` with no preceding segment is kept.
fn remove_dot_segments(path: &str) -> String {
    let is_absolute = path.starts_with('/');
    let mut kept: Vec<&str> = Vec::new();
    let mut segments = path.strip_prefix('/').unwrap_or(path).split('/').peekable();
    while let Some(segment) = segments.next() {
        let is_last = segments.peek().is_none();
        match segment {
            "." => {}
            ".." if kept.last().is_some_and(|last| *last != "..") => {
                kept.pop();
            }
            _ => {
                kept.push(segment);
                continue;
            }
        }
        if is_last {
            kept.push("");
        }
    }
    format!("{}{}", if is_absolute { "/" } else { "" }, kept.join("/"))
}

/// Splits a URI at `#`.
pub(super) fn split_fragment(uri: &str) -> (&str, Option<&str>) {
    match uri.split_once('#') {
        Some((document, fragment)) => (document, Some(fragment)),
        None => (uri, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_resolved_as_java_does() {
        let cases = [
            ("http://a.b/c/d.json", "e.json", "http://a.b/c/e.json"),
            ("http://a.b/c/d.json", "#/x", "http://a.b/c/d.json#/x"),
            ("http://a.b/c/d.json#y", "/e?f", "http://a.b/e?f"),
            ("http://a.b/c/d.json", "../../e/./f/..", "http://a.b/../e/"),
            ("http://a.b/c", "//x/y", "http://x/y"),
            ("http://a.b", "c", "http://a.b/c"),
            ("urn:a:b", "#/x", "#/x"),
            ("a.json", "b.json#/x", "b.json#/x"),
            ("x/a.json", "urn:b", "urn:b"),
        ];
        for (base, reference, expected) in cases {
            assert_eq!(resolve(base, reference), expected, "{base} + {reference}");
        }
    }

    #[test]
    fn uri_validation_matches_java() {
        for text in
            ["", "a.json", "#/definitions/A[]", "http://a/b?c=[d]#e", "urn:a:b", "é", "a%20b", "#", "com.acme.A"]
        {
            assert!(is_valid(text), "{text}");
        }
        for text in
            ["a b", "#/definitions/Map<a,b>", "a|b", "%2", "1a:b", ":a", "a[0]", "a:", "//", "http://", "#a#b", "{a}"]
        {
            assert!(!is_valid(text), "{text}");
        }
    }
}
