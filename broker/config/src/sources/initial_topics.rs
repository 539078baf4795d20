//! Topics to create at startup, in the format of the wurstmeister/kafka container image:
//! `KAFKA_CREATE_TOPICS=orders:3:1,log:1:1:compact`.

use state::cluster::check_topic_name;

/// The keys for the topic list and its separator. They describe a one-time action and are not broker settings.
pub const KEYS: [&str; 2] = ["create.topics", "create.topics.separator"];

/// A topic that should exist when the broker is ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialTopic {
    pub name: String,
    pub partitions: i32,
    pub replication_factor: i16,
    pub cleanup_policy: Option<String>,
}

/// Parses `name:partitions:replicas[:cleanup.policy]` entries separated by any character in `separators`. A bare name
/// uses the broker's defaults. Returns the valid topics and one message per invalid entry, so that a bad entry does
/// not affect the others.
pub(crate) fn parse(text: &str, separators: Option<&str>) -> (Vec<InitialTopic>, Vec<String>) {
    // Compose files write a newline in the shell's `$'\n'` notation.
    let separators = match separators {
        None | Some("") => ",",
        Some("$'\\n'") => "\n",
        Some(custom) => custom,
    };
    let entries = text.split(|c| separators.contains(c)).map(str::trim).filter(|entry| !entry.is_empty());
    let (mut topics, mut problems) = (Vec::new(), Vec::new());
    for entry in entries {
        match parse_entry(entry) {
            Ok(topic) => topics.push(topic),
            Err(problem) => problems.push(problem),
        }
    }
    (topics, problems)
}

fn parse_entry(entry: &str) -> Result<InitialTopic, String> {
    let malformed =
        |problem: &str| format!("{entry}: {problem}; use name:partitions:replicas or name:partitions:replicas:policy");
    let fields: Vec<_> = entry.split(':').map(str::trim).collect();
    let (name, partitions, replicas, policy) = match fields[..] {
        // Other Kafka container images treat `KAFKA_CREATE_TOPICS` as a boolean. Do not take that for a topic name.
        ["true" | "false"] => return Err(malformed("invalid topic specification")),
        [name] => {
            check_topic_name(name).map_err(|rejection| malformed(&rejection.message))?;
            return Ok(InitialTopic {
                name: name.into(),
                partitions: -1,
                replication_factor: -1,
                cleanup_policy: None,
            });
        }
        [name, partitions, replicas] => (name, partitions, replicas, None),
        [name, partitions, replicas, policy] => {
            (name, partitions, replicas, Some(policy).filter(|text| !text.is_empty()))
        }
        _ => return Err(malformed("invalid topic specification")),
    };
    check_topic_name(name).map_err(|rejection| malformed(&rejection.message))?;
    let partitions = partitions.parse().ok().filter(|count| *count > 0);
    let replication_factor = replicas.parse().ok().filter(|count| *count > 0);
    Ok(InitialTopic {
        name: name.into(),
        partitions: partitions.ok_or_else(|| malformed("the partition count must be a positive integer"))?,
        replication_factor: replication_factor
            .ok_or_else(|| malformed("the replication factor must be a positive integer"))?,
        cleanup_policy: policy.map(str::to_owned),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(name: &str, partitions: i32, cleanup_policy: Option<&str>) -> InitialTopic {
        let cleanup_policy = cleanup_policy.map(str::to_owned);
        InitialTopic { name: name.into(), partitions, replication_factor: 1, cleanup_policy }
    }

    #[test]
    fn parses_compose_file_topic_lists() {
        let both = vec![topic("orders", 3, None), topic("state", 1, Some("compact"))];
        let topics = |text, separators| {
            let (topics, problems) = parse(text, separators);
            assert!(problems.is_empty(), "{problems:?}");
            topics
        };
        assert_eq!(topics("orders:3:1,state:1:1:compact", None), both);
        assert_eq!(topics(" orders:3:1 , state:1:1:compact,", None), both);
        assert_eq!(topics("\norders:3:1\nstate:1:1:compact\n", Some("$'\\n'")), both);
        assert_eq!(topics("orders:3:1;state:1:1:compact", Some(";")), both);
        assert_eq!(topics("", None), []);
        let plain = InitialTopic { replication_factor: -1, ..topic("hello_world", -1, None) };
        assert_eq!(topics("hello_world", None), [plain]);
    }

    #[test]
    fn invalid_entry_is_reported_and_the_rest_are_kept() {
        for text in ["true", "orders:3", "orders:x:1", "orders:0:1", "orders:1:0", "a b:1:1", "o:1:1:compact:x"] {
            let (topics, problems) = parse(&format!("{text},good:1:1"), None);
            assert_eq!(topics, [topic("good", 1, None)]);
            assert!(problems.len() == 1 && problems[0].starts_with(&format!("{text}: ")), "{problems:?}");
        }
    }
}
