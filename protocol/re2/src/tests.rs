//! Tests of RE2 pattern compilation and matching. The expected results are those of RE2/J 1.8.

use super::*;

const NAMES: [&str; 13] =
    ["t848", "t848x", "T848", "orders.eu", "orders-eu", "orders_eu", "a", "b", "ab", "aab", "a.b", "K", ""];

#[test]
fn matches_the_same_names_as_re2j() {
    let expressions: [(&str, &[&str]); 39] = [
        (r"^\Qt848\E.*", &["t848", "t848x"]),
        (r"^\pL848$", &["t848", "T848"]),
        (r"t\d{3}", &["t848"]),
        ("(?i)T848", &["t848", "T848"]),
        ("(?i:t)848", &["t848", "T848"]),
        ("T(?i)8(?-i)48", &["T848"]),
        (r"orders\Q.\Eeu", &["orders.eu"]),
        (r"\Qa.b", &["a.b"]),
        (r"orders\p{P}eu", &["orders.eu", "orders-eu", "orders_eu"]),
        (r"orders\p{Pc}eu", &["orders_eu"]),
        (r"[\p{L}\p{^L}]*", &NAMES),
        (r"\P{Lu}\PN+", &["orders.eu", "orders-eu", "orders_eu", "ab", "aab", "a.b"]),
        (r"\p{Greek}|\p{Latin}", &["a", "b", "K"]),
        ("[[:alpha:]]+", &["a", "b", "ab", "aab", "K"]),
        ("[[:^alpha:]t]+", &["t848"]),
        (r"[\w.-]{5,}", &["t848x", "orders.eu", "orders-eu", "orders_eu"]),
        ("(?P<word>a+)(?<rest>b)", &["ab", "aab"]),
        ("(a|b)*", &["a", "b", "ab", "aab", ""]),
        ("a{2}b", &["aab"]),
        ("a{,2}b", &[]),
        ("a{1,}b", &["ab", "aab"]),
        ("a*(?i)*b", &["b", "ab", "aab"]),
        (r"a\x2eb", &["a.b"]),
        (r"\x{61}\142", &["ab"]),
        (r"(?i)\x{212a}", &["K"]),
        (r"(?i)[^\x{212a}]", &["a", "b"]),
        ("[]a]", &["a"]),
        ("[^]a]", &["b", "K"]),
        ("[a-]", &["a"]),
        ("(?m)^a$", &["a"]),
        ("(?s).*", &NAMES),
        (r"\Aa\z", &["a"]),
        (r"\ba\b\.\Bb|\ba\b.\bb", &["a.b"]),
        ("(?U)a+b", &["ab", "aab"]),
        ("|a", &["a", ""]),
        ("()*a", &["a"]),
        (r"[^\x00-\x{10ffff}]|b", &["b"]),
        ("x{0}a", &["a"]),
        ("(?:a|(?:a)b)(?i:K)?", &["a", "ab"]),
    ];
    for (pattern, expected) in expressions {
        let compiled = Pattern::new(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
        let matching: Vec<&str> = NAMES.into_iter().filter(|name| compiled.matches(name)).collect();
        assert_eq!(matching, expected, "{pattern}");
    }
}

#[test]
fn invalid_patterns_are_rejected_with_re2j_messages() {
    let expressions = [
        ("(", "missing closing )"),
        ("a)(b", "unexpected )"),
        (")", "unexpected )"),
        ("[", "missing closing ]"),
        ("[a", "missing closing ]"),
        ("[b-a]", "invalid character class range"),
        ("*", "missing argument to repetition operator"),
        ("a|*", "missing argument to repetition operator"),
        ("(+)", "missing argument to repetition operator"),
        ("{2}", "missing argument to repetition operator"),
        ("(?i){2,}", "missing argument to repetition operator"),
        (r"\Q\E?", "missing argument to repetition operator"),
        ("{*", "invalid nested repetition operator"),
        ("a{?", "invalid nested repetition operator"),
        ("{{2}", "invalid nested repetition operator"),
        ("a**", "invalid nested repetition operator"),
        ("a+*", "invalid nested repetition operator"),
        ("a*?+", "invalid nested repetition operator"),
        ("a{2}{3}", "invalid nested repetition operator"),
        ("a{1001}", "invalid repeat count"),
        ("a{3,2}", "invalid repeat count"),
        ("a{99999999999}", "invalid repeat count"),
        (r"(a)\1", "invalid escape sequence"),
        ("(?=a)", "invalid or unsupported Perl syntax"),
        ("(?!a)", "invalid or unsupported Perl syntax"),
        ("(?<=a)b", "invalid named capture"),
        ("(?<!a)b", "invalid named capture"),
        ("(?>a)", "invalid or unsupported Perl syntax"),
        ("(?x)a", "invalid or unsupported Perl syntax"),
        ("(?i", "invalid or unsupported Perl syntax"),
        ("(?P<a", "invalid named capture"),
        ("(?P<a b>c)", "invalid named capture"),
        ("(?P<a>b)(?P<a>c)", "duplicate capture group name"),
        (r"\pX", "invalid character class range"),
        (r"\p{Nowhere}", "invalid character class range"),
        (r"\p", "invalid character class range"),
        ("[[:letter:]]", "invalid character class range"),
        ("[[:]", "invalid character class range"),
        (r"\Z", "invalid escape sequence"),
        (r"\C", "invalid escape sequence"),
        (r"\E", "invalid escape sequence"),
        (r"\8", "invalid escape sequence"),
        (r"\x{110000}", "invalid escape sequence"),
        (r"\xz", "invalid escape sequence"),
        (r"[\b]", "invalid escape sequence"),
        (r"a\", "trailing backslash at end of expression"),
    ];
    for (pattern, expected) in expressions {
        assert_eq!(
            Pattern::new(pattern).map(|_| ()).map_err(|error| error.to_string()),
            Err(expected.to_owned()),
            "{pattern}"
        );
    }
}

#[test]
fn non_ascii_characters_count_as_letters() {
    let matches = |pattern: &str, text: &str| Pattern::new(pattern).unwrap().matches(text);
    let text = "\u{e9}\u{4e2d}";
    for pattern in [".*", r"\pL+", "[^a]*", "\\Q\u{e9}\\E\u{4e2d}", "(?i)\u{c9}\u{4e2d}", r"[\x{80}-\x{ffff}]+"] {
        assert!(matches(pattern, text), "{pattern}");
    }
    assert!(!matches(r"\w+|\pN+|\PL+|[[:alpha:]]+", "\u{e9}"));
}

/// Checks that a malicious pattern cannot be expensive, because clients choose the patterns and each may be matched
/// against many topics.
#[test]
fn oversized_patterns_are_rejected_and_matching_is_linear() {
    for pattern in ["(a{1000}){1000}", &"a".repeat(100_000), &"(".repeat(10_000), &"[[:".repeat(20_000)] {
        assert!(Pattern::new(pattern).is_err(), "{} bytes", pattern.len());
    }
    let pathological = Pattern::new("(a*)*(a|a)*b").unwrap();
    assert!(!pathological.matches(&"a".repeat(10_000)));
}
