//! Topic name patterns in the regular expression syntax of Kafka's tools.

use regex_lite::{Regex, RegexBuilder};

use crate::error::Failure;

/// The maximum size of a compiled expression.
const SIZE_MAX_BYTES: usize = 1 << 20;

/// A regular expression that must match the whole name. Commas separate alternatives.
#[derive(Clone, Debug)]
pub struct TopicPattern {
    text: String,
    regex: Regex,
    /// The prefix excluded by a leading negative lookahead, as in `(?!__).*`.
    excluded_prefix: Option<Regex>,
}

impl TopicPattern {
    /// Compiles a pattern. Fails if the expression is invalid.
    pub fn new(text: &str) -> Result<TopicPattern, Failure> {
        let mut in_repetition = false;
        let comma_to_pipe = |c: char| {
            in_repetition = c == '{' || in_repetition && c != '}';
            if c == ',' && !in_repetition { '|' } else { c }
        };
        let text = text.trim().trim_matches(['"', '\'']);
        let text: String = text.chars().filter(|c| *c != ' ').map(comma_to_pipe).collect();
        let compile = |expression: String| {
            let regex = RegexBuilder::new(&expression).size_limit(SIZE_MAX_BYTES).build();
            regex.map_err(|error| Failure::Input(format!("{text} is an invalid regex: {error}")))
        };
        let (excluded_prefix, rest) = match split_negative_lookahead(&text) {
            Some((excluded_prefix, rest)) => (Some(compile(format!("^(?:{excluded_prefix})"))?), rest),
            None => (None, text.as_str()),
        };
        let regex = compile(format!("^(?:{rest})$"))?;
        Ok(TopicPattern { regex, excluded_prefix, text })
    }

    pub fn matches(&self, name: &str) -> bool {
        self.regex.is_match(name)
            && !self.excluded_prefix.as_ref().is_some_and(|excluded_prefix| excluded_prefix.is_match(name))
    }

    /// Returns whether the pattern contains `name` as a literal alternative. Deleting an internal topic requires this,
    /// so that `.*` does not delete the offsets of all groups.
    pub fn contains_literal(&self, name: &str) -> bool {
        self.text.split('|').any(|alternative| alternative.replace('\\', "") == name)
    }
}

/// Splits a leading `(?!…)` into its contents and the rest of the expression. `regex-lite` does not support
/// lookaround.
fn split_negative_lookahead(text: &str) -> Option<(&str, &str)> {
    let inside = text.trim_start_matches('^').strip_prefix("(?!")?;
    let mut depth = 1;
    let end = inside.char_indices().find(|(_, c)| {
        depth += i32::from(*c == '(') - i32::from(*c == ')');
        depth == 0
    });
    end.map(|(index, _)| (&inside[..index], &inside[index + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_must_match_the_whole_name() {
        let pattern = TopicPattern::new("a.*,b").unwrap();
        assert_eq!(["a", "ab", "b", "bb", "ca"].map(|name| pattern.matches(name)), [true, true, true, false, false]);
        let pattern = TopicPattern::new("^(?!__|(a|b)-).*").unwrap();
        assert_eq!(["c", "a", "a-x", "__x"].map(|name| pattern.matches(name)), [true, true, false, false]);
        let pattern = TopicPattern::new("orders-[0-9]{1,3}, x").unwrap();
        assert_eq!(["orders-12", "orders-1234", "x"].map(|name| pattern.matches(name)), [true, false, true]);
        assert!(TopicPattern::new("(").is_err() && TopicPattern::new("(?!a").is_err());
        assert!(!TopicPattern::new(".*").unwrap().contains_literal("__consumer_offsets"));
        assert!(TopicPattern::new("x,__consumer_offsets").unwrap().contains_literal("__consumer_offsets"));
    }
}
