//! The error type of the command-line tools, and the remedies printed with errors.

use std::fmt;
use std::io;
use std::path::Path;

use archive::ArchiveError;
use client::ClientError;
use loadgen::LoadError;
use protocol::ErrorCode;
use replica_planner::PlanError;
use security::escape;

use crate::registry_error::RegistryError;

/// The reason why a command failed.
#[derive(Debug)]
pub enum Failure {
    /// A request to the cluster failed.
    Client(ClientError),
    /// Like `Client`, but printed as a Java exception by the Kafka-compatible tools.
    Exception(ClientError),
    /// A request to the Schema Registry failed.
    Registry(RegistryError),
    /// Reading standard input or writing standard output failed.
    Io(io::Error),
    /// Invalid input. The text is the complete message.
    Input(String),
    /// An invalid command line.
    Usage(String),

    /// The tool has already reported the error in its own format.
    AlreadyReported,
    /// Several independent operations failed. See [`add_failure`].
    Several(Vec<Failure>),
}

/// The result of a command.
pub type Outcome = Result<(), Failure>;

/// Adds a failure to `outcome`, so that a command can continue with its other operations and report every failure.
pub fn add_failure(outcome: &mut Outcome, failure: impl Into<Failure>) {
    let failure = failure.into();
    *outcome = Err(match std::mem::replace(outcome, Ok(())) {
        Ok(()) => failure,
        Err(Failure::Several(mut all)) => {
            all.push(failure);
            Failure::Several(all)
        }
        Err(first) => Failure::Several(vec![first, failure]),
    });
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure::Client(error)
    }
}

impl From<ArchiveError> for Failure {
    fn from(error: ArchiveError) -> Failure {
        Failure::Input(error.to_string())
    }
}

impl From<LoadError> for Failure {
    fn from(error: LoadError) -> Failure {
        match error {
            LoadError::Client(error) => Failure::Client(error),
            LoadError::Workload(text) => Failure::Input(text),
            error @ LoadError::System { .. } => Failure::Input(error.to_string()),
        }
    }
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Failure {
        Failure::Input(error.to_string())
    }
}

impl From<RegistryError> for Failure {
    fn from(error: RegistryError) -> Failure {
        Failure::Registry(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Io(error)
    }
}

impl Failure {
    /// The cluster has no active controller.
    pub fn no_quorum() -> Failure {
        Failure::Input(
            "the controller quorum is unavailable: a majority of the controller nodes must be running to change the \
             cluster\n  start the stopped nodes (`ottla doctor` lists them), then check whether the change was applied \
             before you retry"
                .into(),
        )
    }

    /// The output is incomplete. `missing` describes what is absent.
    pub fn incomplete(missing: String) -> Failure {
        let missing = escape::line(&missing);
        Failure::Input(format!("incomplete result: {missing}\n  run `ottla doctor` to see which brokers are down"))
    }

    /// Returns whether the reader of standard output has exited, as `head` does. This needs no error message.
    pub fn is_closed_pipe(&self) -> bool {
        matches!(self, Failure::Io(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Formats the full error message, with the broker address and the remedy.
    pub fn explain(&self, bootstrap: &str) -> String {
        if let Failure::Several(all) = self {
            return all.iter().map(|failure| failure.explain(bootstrap)).collect();
        }
        let mut text = format!("ottla: {self}");
        if matches!(self, Failure::Client(_)) && !text.contains(bootstrap) {
            text.push_str(&format!(" [broker {bootstrap}]"));
        }
        text.push('\n');
        text + &self.remedy_line()
    }

    /// Returns the remedy as an indented line, or an empty string if there is none.
    pub fn remedy_line(&self) -> String {
        self.remedy().map(|remedy| format!("  {remedy}\n")).unwrap_or_default()
    }

    /// Formats the error and its remedy on one line.
    pub fn with_remedy(&self) -> String {
        match self.remedy() {
            Some(remedy) => format!("{self}; {remedy}"),
            None => self.to_string(),
        }
    }

    /// Returns the remedy, if one is known.
    pub fn remedy(&self) -> Option<&'static str> {
        match self {
            Failure::Client(error @ ClientError::NoBroker { .. }) if error.is_connection_closed() => Some(
                "the listener may require TLS or SASL; run `ottla doctor` to check, and pass the client settings \
                 with --command-config",
            ),
            Failure::Client(ClientError::NoBroker { .. } | ClientError::Io { .. }) => Some(
                "start a broker with `ottla`, or set its address with --bootstrap-server or \
                     $OTTLA_BOOTSTRAP_SERVER",
            ),
            Failure::Client(ClientError::Advertised { .. }) => Some(
                "start that broker, or correct its advertised.listeners if it is running; `ottla doctor` shows \
                 which applies",
            ),
            Failure::Client(error) if error.is_timeout() => {
                Some("run `ottla doctor` to check the brokers and the controller quorum, and check the broker log")
            }
            Failure::Client(ClientError::NoAnswer { .. }) => {
                Some("check the broker log, and run `ottla doctor` to see whether the listener requires TLS or SASL")
            }
            Failure::Client(ClientError::Unsupported { .. }) => {
                Some("upgrade the broker to a version that supports it")
            }
            Failure::Client(error) | Failure::Exception(error) => {
                authentication_remedy(error).or_else(|| error.code().and_then(remedy_for_code))
            }
            Failure::Registry(error) => error.remedy(),
            Failure::Io(_) | Failure::Input(_) | Failure::Usage(_) | Failure::AlreadyReported | Failure::Several(_) => {
                None
            }
        }
    }
}

/// Returns the remedy for a SASL authentication failure, by matching the error messages of Kafka's brokers.
pub fn authentication_remedy(error: &ClientError) -> Option<&'static str> {
    Some(match error {
        ClientError::Login { reason, .. } if reason.contains("enabled mechanisms are []") => {
            "this listener does not use SASL; set security.protocol to PLAINTEXT or SSL, or connect to another \
             listener"
        }
        ClientError::Login { reason, .. } if reason.contains("enabled mechanisms are") => {
            "set sasl.mechanism to one of the enabled mechanisms"
        }
        ClientError::Login { reason, .. } if reason.contains("invalid_token") => {
            "the token has expired, or its issuer, audience or signing key is not accepted; check the broker log \
             for the reason"
        }
        ClientError::Login { .. } => {
            "the user name or password is wrong, or the user has no credential for this mechanism; check the \
             broker log and `ottla user list`"
        }
        _ => return None,
    })
}

fn remedy_for_code(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            "run `ottla topic list` to see the existing topics, or `ottla topic create NAME` to create one"
        }
        ErrorCode::TOPIC_ALREADY_EXISTS => "choose another name, or add --if-not-exists to keep the existing topic",
        ErrorCode::INVALID_TOPIC_EXCEPTION => {
            "use 1 to 249 letters, digits, dots, underscores and hyphens; the names . and .. are not allowed, nor one that collides with another topic"
        }
        ErrorCode::INVALID_REPLICATION_FACTOR => {
            "the replication factor cannot exceed the number of brokers; lower --replication-factor, or omit it \
             to use the default"
        }
        ErrorCode::OFFSET_OUT_OF_RANGE => "run `ottla topic describe TOPIC` to see the start and end offsets",
        ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
            "raise the topic's max.message.bytes, or send smaller records"
        }
        ErrorCode::GROUP_ID_NOT_FOUND => "run `ottla group list` to see the existing groups",
        ErrorCode::NON_EMPTY_GROUP | ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => {
            "stop the group's consumers first; `ottla group describe GROUP` lists them with their hosts"
        }
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => {
            "run `ottla acl check USER OPERATION RESOURCE` to see the deciding ACL, and `ottla acl allow` to \
             grant access"
        }
        ErrorCode::SECURITY_DISABLED => {
            "ACLs are disabled; to enable them, set \
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        }
        ErrorCode::COORDINATOR_NOT_AVAILABLE => {
            "the coordinator is unavailable; run `ottla doctor` to see which brokers are down"
        }
        ErrorCode::LEADER_NOT_AVAILABLE | ErrorCode::NOT_LEADER_OR_FOLLOWER => {
            "the leader is unavailable; run `ottla doctor` to see which brokers are down"
        }
        _ => return None,
    })
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Client(error) | Failure::Exception(error) => f.write_str(&escape::line(&error.to_string())),
            Failure::Registry(error) => error.fmt(f),
            Failure::Io(error) => error.fmt(f),
            Failure::Input(text) | Failure::Usage(text) => f.write_str(text),
            Failure::AlreadyReported => Ok(()),
            Failure::Several(all) => {
                let all: Vec<String> = all.iter().map(Failure::to_string).collect();
                f.write_str(&all.join("; "))
            }
        }
    }
}

/// Returns a closure that adds the path to an I/O error.
pub fn io_error_at(path: &Path) -> impl Fn(io::Error) -> Failure + '_ {
    move |error| Failure::Input(format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_message_names_the_broker_once_and_a_remedy() {
        let unknown = ClientError::check("topic t", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None).unwrap_err();
        let text = Failure::from(unknown).explain("k:1");
        assert!(
            text.starts_with("ottla: topic t: UNKNOWN_TOPIC_OR_PARTITION (This server does not host")
                && text.contains(".) [broker k:1]\n  run `ottla topic list`"),
            "{text}"
        );
        let refused = ClientError::NoBroker { reason: "k:1: Connection refused".into() };
        let text = Failure::from(refused).explain("k:1");
        assert!(
            text.starts_with("ottla: cannot connect to any broker: k:1: Connection refused\n  start a broker"),
            "{text}"
        );
        assert_eq!(Failure::Input("line 1 is bad".into()).explain("k:1"), "ottla: line 1 is bad\n");
    }

    #[test]
    fn every_failure_is_reported() {
        let mut outcome = Ok(());
        for (topic, code) in [
            ("a", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            ("b", ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            ("c", ErrorCode::NOT_CONTROLLER),
        ] {
            add_failure(&mut outcome, ClientError::check(format!("topic {topic}"), code, None).unwrap_err());
        }
        let text = outcome.unwrap_err().explain("k:1");
        let reported: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("ottla: topic ")).collect();
        assert!(reported.len() == 3 && reported[2].starts_with("c: NOT_CONTROLLER"), "{text}");
        assert!(
            text.contains("ottla topic list") && text.contains("ottla acl check"),
            "each failure has a remedy: {text}"
        );
    }

    #[test]
    fn broken_pipe_is_recognized() {
        assert!(Failure::from(io::Error::from(io::ErrorKind::BrokenPipe)).is_closed_pipe());
        assert!(!Failure::from(io::Error::from(io::ErrorKind::NotFound)).is_closed_pipe());
    }
}
