//! What can go wrong between a client and a cluster.

use std::io;

use protocol::ErrorCode;
use protocol::wire::DecodeError;

use crate::TopicPartition;

/// Why a request has no answer, or a bad one.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No broker of the bootstrap list answered.
    #[error("cannot connect to any broker: {reason}")]
    NoBroker {
        /// What the last one said.
        reason: String,
    },
    /// The connection could not be opened, or broke.
    #[error("{address}: {source}")]
    Io {
        /// The broker.
        address: String,
        /// The operating system's reason.
        source: io::Error,
    },
    /// The cluster says that a broker is there, and nobody can be reached.
    #[error("cannot connect to the advertised broker address {address}: {source}")]
    Advertised {
        /// The broker, as its `advertised.listeners` has it.
        address: String,
        /// The operating system's reason.
        source: io::Error,
    },
    /// TLS cannot be spoken with the broker: one side does not accept the other's certificate, or its terms.
    #[error("{address}: TLS failed: {reason}")]
    Tls {
        /// The broker.
        address: String,
        /// Why.
        reason: String,
    },
    /// The broker refuses our login, or we its proof.
    #[error("{address}: SASL authentication failed: {reason}")]
    Login {
        /// The broker.
        address: String,
        /// As the broker says it.
        reason: String,
    },
    /// The broker closed the connection, or did not answer in time.
    #[error("{address} did not respond: {reason}")]
    NoAnswer {
        /// The broker.
        address: String,
        /// What happened.
        reason: &'static str,
    },
    /// The answer could not be read.
    #[error("cannot decode the response from {address}: {source}")]
    Decode {
        /// The broker.
        address: String,
        /// What is wrong with it.
        source: DecodeError,
    },
    /// The broker does not serve the API, or in no version that we know.
    #[error("{address} does not support {api}")]
    Unsupported {
        /// The broker.
        address: String,
        /// The API.
        api: &'static str,
    },
    /// The broker said no.
    #[error("{what}: {code} ({})", message.as_deref().unwrap_or(code.sentence()))]
    Kafka {
        /// What was asked.
        what: String,
        /// Kafka's code.
        code: ErrorCode,
        /// The broker's words, if it had any; otherwise Kafka's sentence for the code says what it means.
        message: Option<String>,
    },
    /// A group has committed no position, and there is no rule where to begin.
    #[error("Undefined offset with no reset policy for partitions: [{place}] in group {group_id}")]
    NoPosition {
        /// The group.
        group_id: String,
        /// The first partition without one.
        place: TopicPartition,
    },
    /// What a broker or another member sent does not make sense.
    #[error("cannot read {what}: {reason}")]
    Corrupt {
        /// Which bytes.
        what: String,
        /// What is wrong with them.
        reason: String,
    },
}

impl ClientError {
    /// An error code as an error; success is `Ok`.
    ///
    /// # Errors
    /// When `code` is not NONE.
    pub fn check(what: impl Into<String>, code: ErrorCode, message: Option<String>) -> Result<(), ClientError> {
        if code.is_none() { Ok(()) } else { Err(ClientError::Kafka { what: what.into(), code, message }) }
    }

    /// An answer that should say something about a partition and does not.
    pub(crate) fn silent_about(place: &TopicPartition) -> ClientError {
        ClientError::Corrupt {
            what: format!("the response for {place}"),
            reason: "the partition is missing from it".into(),
        }
    }

    /// What is wrong, in the words that Kafka's tools have for it: the broker's, or those that belong to the code.
    pub fn sentence(&self) -> String {
        match self {
            ClientError::Kafka { message: Some(message), .. } => message.clone(),
            ClientError::Kafka { code, .. } => code.sentence().into(),
            ClientError::Login { reason, .. } => reason.clone(),
            other => other.to_string(),
        }
    }

    /// The code, if the broker gave one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Kafka { code, .. } => Some(*code),
            ClientError::Login { .. } => Some(ErrorCode::SASL_AUTHENTICATION_FAILED),
            _ => None,
        }
    }

    /// Whether one side does not trust the other, which no other broker of the cluster will mend.
    pub fn is_distrust(&self) -> bool {
        matches!(self, ClientError::Tls { .. } | ClientError::Login { .. })
    }

    /// Whether the same request may succeed a little later, perhaps at another broker.
    ///
    /// After a lost connection it is unknown whether a request was carried out.
    pub fn is_retriable(&self) -> bool {
        match self {
            ClientError::NoBroker { .. }
            | ClientError::Io { .. }
            | ClientError::Advertised { .. }
            | ClientError::NoAnswer { .. } => true,
            ClientError::Kafka { code, .. } => code.is_retriable(),
            ClientError::Tls { .. }
            | ClientError::Login { .. }
            | ClientError::Decode { .. }
            | ClientError::Unsupported { .. }
            | ClientError::NoPosition { .. }
            | ClientError::Corrupt { .. } => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_read_as_one_sentence() {
        let refused = ClientError::check("topic t", ErrorCode::INVALID_PARTITIONS, Some("at least 1".into()));
        assert_eq!(refused.unwrap_err().to_string(), "topic t: INVALID_PARTITIONS (at least 1)");
        let refused = ClientError::check("t-0", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None).unwrap_err();
        let sentence = "This server does not host this topic-partition.";
        assert_eq!(refused.to_string(), format!("t-0: UNKNOWN_TOPIC_OR_PARTITION ({sentence})"));
        assert_eq!(refused.sentence(), sentence);
        assert!(refused.is_retriable());
        assert!(ClientError::check("t-0", ErrorCode::NONE, None).is_ok());
    }
}
