//! Subject names and their contexts, such as `orders-value` and `:.billing:orders-value`.

/// The context of unqualified names.
pub(crate) const DEFAULT_CONTEXT: &str = ".";
/// The context whose config and mode are the fallback for all other scopes.
pub(crate) const GLOBAL_CONTEXT: &str = ".__GLOBAL";
/// [`GLOBAL_CONTEXT`] in the form of a qualified name with an empty subject.
pub(crate) const GLOBAL_SCOPE: &str = ":.__GLOBAL:";
/// A `subjectPrefix` that starts with this string matches subjects in every context.
pub(crate) const WILDCARD_CONTEXT: &str = ":*:";

/// A name split into context and subject. `subject` is empty if the name denotes a context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QualifiedName<'a> {
    pub(crate) context: &'a str,
    pub(crate) subject: &'a str,
}

impl<'a> QualifiedName<'a> {
    pub(crate) fn parse(name: &'a str) -> QualifiedName<'a> {
        if name.starts_with(":.") {
            let inner = &name[1..];
            return match inner.split_once(':') {
                Some((context, subject)) => QualifiedName { context, subject },
                None => QualifiedName { context: inner, subject: "" },
            };
        }
        match name.strip_prefix(WILDCARD_CONTEXT) {
            Some(subject) => QualifiedName { context: "*", subject },
            None => QualifiedName { context: DEFAULT_CONTEXT, subject: name },
        }
    }

    pub(crate) fn is_in_default_context(self) -> bool {
        self.context == DEFAULT_CONTEXT
    }

    /// The canonical form, as stored.
    pub(crate) fn canonical(self) -> String {
        if self.is_in_default_context() {
            self.subject.to_owned()
        } else {
            format!(":{}:{}", self.context, self.subject)
        }
    }

    /// The name's context as a qualified name with an empty subject, such as `:.billing:`. Empty for the default
    /// context.
    pub(crate) fn scope(self) -> String {
        QualifiedName { subject: "", ..self }.canonical()
    }
}

/// Returns the canonical form of a subject name, under which the registry stores it.
pub(crate) fn normalized(name: &str) -> String {
    QualifiedName::parse(name).canonical()
}

/// Qualifies `name` with the context of `parent`, unless it has its own.
pub(crate) fn qualify_relative_to(parent: &str, name: &str) -> String {
    let name = QualifiedName::parse(name);
    if name.is_in_default_context() {
        QualifiedName { context: QualifiedName::parse(parent).context, ..name }.canonical()
    } else {
        name.canonical()
    }
}

/// Converts a context name from a URL path (`billing`, `.billing` or `:.billing:`) to the form `:.billing:`. The
/// default context gives an empty string. Returns `None` if there is a colon inside the name.
pub(crate) fn scope_of_context(context: &str) -> Option<String> {
    let bare = context.strip_prefix(':').unwrap_or(context);
    let bare = bare.strip_suffix(':').unwrap_or(bare);
    if bare.contains(':') {
        return None;
    }
    let bare = bare.strip_prefix('.').unwrap_or(bare);
    Some(if bare.is_empty() { String::new() } else { format!(":.{bare}:") })
}

/// Whether a name is valid for registering schemas or, with `for_config`, for configuration.
pub(crate) fn is_valid(name: &str, for_config: bool) -> bool {
    let parts = QualifiedName::parse(name);
    !name.chars().any(char::is_control)
        && !matches!(parts.subject, "__GLOBAL" | "__EMPTY")
        && (for_config || parts.context != GLOBAL_CONTEXT)
}

/// Whether a stored name matches a `subjectPrefix`.
pub(crate) fn has_prefix(name: &str, prefix: &str) -> bool {
    let parts = QualifiedName::parse(name);
    if let Some(prefix) = prefix.strip_prefix(WILDCARD_CONTEXT) {
        return parts.subject.starts_with(prefix);
    }
    let wanted = QualifiedName::parse(prefix);
    let is_context_prefix = prefix.starts_with(":.") && !prefix[1..].contains(':');
    if is_context_prefix {
        parts.context.starts_with(wanted.context)
    } else {
        parts.context == wanted.context && parts.subject.starts_with(wanted.subject)
    }
}

/// Whether a stored name equals `scope` or is in the context that `scope` denotes.
pub(crate) fn is_within(name: &str, scope: &str) -> bool {
    let parts = QualifiedName::parse(scope);
    name == scope
        || parts.subject.is_empty()
            && (parts.context == GLOBAL_CONTEXT || parts.context == QualifiedName::parse(name).context)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_one_stored_form() {
        for (name, stored) in [
            ("a", "a"),
            (":.:a", "a"),
            (":.c:a", ":.c:a"),
            (":.c", ":.c:"),
            (":.c:a:b", ":.c:a:b"),
            (":a", ":a"),
            ("", ""),
            (":*:a", ":*:a"),
        ] {
            assert_eq!(normalized(name), stored, "{name}");
        }
    }

    #[test]
    fn references_and_aliases_stay_in_their_context() {
        assert_eq!(qualify_relative_to(":.c:a", "b"), ":.c:b");
        assert_eq!(qualify_relative_to(":.c:a", ":.d:b"), ":.d:b");
        assert_eq!(qualify_relative_to("a", "b"), "b");
    }

    #[test]
    fn contexts_in_paths_may_lack_their_dot() {
        for (context, scope) in [(".", ""), ("", ""), (".c", ":.c:"), ("c", ":.c:"), (":.c:", ":.c:")] {
            assert_eq!(scope_of_context(context).as_deref(), Some(scope), "{context}");
        }
        assert_eq!(scope_of_context("a:b"), None);
    }

    #[test]
    fn prefix_matches_one_context_or_all_with_wildcard() {
        assert!(has_prefix("ab", "a") && !has_prefix(":.c:ab", "a"));
        assert!(has_prefix("ab", ":*:") && has_prefix(":.c:ab", ":*:a") && !has_prefix(":.c:ab", ":*:b"));
        assert!(has_prefix(":.c:ab", ":.c:") && !has_prefix(":.cd:ab", ":.c:") && has_prefix(":.cd:ab", ":.c"));
        assert!(!has_prefix(":.c:ab", ""));
    }
}
