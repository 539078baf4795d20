//! Avro type names: a simple name and a namespace, printed in the shortest form that the enclosing namespace allows.

/// A qualified name. Equality compares the full name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Name {
    full: String,
    /// Where the simple name begins in `full`; 0 without a namespace.
    simple_start: usize,
}

/// Built-in type names. A type with such a simple name is always printed with its namespace, to avoid ambiguity.
const TYPE_KEYWORDS: [&str; 14] = [
    "record", "enum", "array", "map", "union", "fixed", "string", "bytes", "int", "long", "float", "double", "boolean",
    "null",
];

impl Name {
    /// Parses a name. The part before the last dot is the namespace; an undotted name takes `namespace`.
    pub(super) fn new(name: &str, namespace: Option<&str>) -> Name {
        let (space, simple) = name.rsplit_once('.').map_or((namespace, name), |(space, simple)| (Some(space), simple));
        match space.filter(|space| !space.is_empty()) {
            Some(space) => Name { full: [space, ".", simple].concat(), simple_start: space.len() + 1 },
            None => Name { full: simple.to_owned(), simple_start: 0 },
        }
    }

    pub(super) fn full(&self) -> &str {
        &self.full
    }

    pub(super) fn simple(&self) -> &str {
        &self.full[self.simple_start..]
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        (self.simple_start > 0).then(|| &self.full[..self.simple_start - 1])
    }

    /// Returns the name to print inside `namespace`: the simple name if that is unambiguous there, or else the full
    /// name.
    pub(super) fn relative_to(&self, namespace: Option<&str>) -> &str {
        let is_same_namespace = self.namespace().is_some() && self.namespace() == namespace;
        if is_same_namespace && !TYPE_KEYWORDS.contains(&self.simple()) { self.simple() } else { self.full() }
    }
}

/// Whether the Avro specification allows the name: ASCII letters, digits and `_`, not starting with a digit.
pub(super) fn is_valid(name: &str) -> bool {
    let is_letter = |byte: u8| byte.is_ascii_alphabetic() || byte == b'_';
    name.bytes().next().is_some_and(is_letter) && name.bytes().all(|byte| is_letter(byte) || byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_uses_its_own_or_the_enclosing_namespace() {
        let name = Name::new("a.b.C", Some("x"));
        assert_eq!((name.full(), name.namespace(), name.simple()), ("a.b.C", Some("a.b"), "C"));
        assert_eq!(Name::new("C", Some("x")).full(), "x.C");
        assert_eq!(Name::new("C", Some("")).namespace(), None);
        assert_eq!(Name::new(".C", Some("x")).full(), "C");
    }

    #[test]
    fn name_is_short_in_its_own_namespace_unless_it_is_a_type_keyword() {
        assert_eq!(Name::new("a.C", None).relative_to(Some("a")), "C");
        assert_eq!(Name::new("a.C", None).relative_to(Some("b")), "a.C");
        assert_eq!(Name::new("a.string", None).relative_to(Some("a")), "a.string");
    }
}
