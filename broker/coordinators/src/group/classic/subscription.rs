//! Extracts topic names from a consumer's subscription.
//!
//! Member metadata is otherwise opaque to the coordinator, but offsets must not expire while a consumer subscribes to
//! the topic. Every version starts with a version number and the topic list, so only that prefix is parsed.

use std::collections::BTreeSet;

use crate::group::config::MAX_SUBSCRIBED_TOPICS;

/// Adds the topics of one subscription to `topics`. Returns `None` if `metadata` is not a valid subscription.
pub(super) fn parse_topics(metadata: &[u8], topics: &mut BTreeSet<String>) -> Option<()> {
    let mut rest = metadata;
    let version = i16::from_be_bytes(take(&mut rest)?);
    let count = usize::try_from(i32::from_be_bytes(take(&mut rest)?)).ok()?;
    if version < 0 || count > MAX_SUBSCRIBED_TOPICS {
        return None;
    }
    for _ in 0..count {
        let length = usize::try_from(i16::from_be_bytes(take(&mut rest)?)).ok()?;
        let (name, after) = rest.split_at_checked(length)?;
        rest = after;
        topics.insert(std::str::from_utf8(name).ok()?.to_owned());
    }
    Some(())
}

fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (head, after) = rest.split_first_chunk::<N>()?;
    *rest = after;
    Some(*head)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(metadata: &[u8]) -> Option<Vec<String>> {
        let mut topics = BTreeSet::new();
        parse_topics(metadata, &mut topics)?;
        Some(topics.into_iter().collect())
    }

    #[test]
    fn topics_are_parsed_from_any_version_ignoring_later_fields() {
        let v0 = b"\0\0\0\0\0\x02\0\x01b\0\x03abc\xff\xff\xff\xff";
        assert_eq!(read(v0), Some(vec!["abc".to_owned(), "b".to_owned()]));
        let v3 = b"\0\x03\0\0\0\x01\0\x01b\0\0\0\0 owned partitions, generation, rack";
        assert_eq!(read(v3), Some(vec!["b".to_owned()]));
        assert_eq!(read(b"\0\0\0\0\0\0"), Some(vec![]));
    }

    #[test]
    fn malformed_subscription_is_rejected() {
        for metadata in [
            &b""[..],
            b"\0",
            b"\0\0\0\0\0",
            b"\xff\xff\0\0\0\0",
            b"\0\0\xff\xff\xff\xff",
            b"\0\0\x7f\xff\xff\xff",
            b"\0\0\0\0\0\x01\0\x05abc",
            b"\0\0\0\0\0\x01\xff\xff",
            b"\0\0\0\0\0\x01\0\x02\xff\xfe",
        ] {
            assert_eq!(read(metadata), None, "{metadata:?}");
        }
    }
}
