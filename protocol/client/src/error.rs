//! Client errors.

use std::io;

use protocol::ErrorCode;
use protocol::wire::DecodeError;

use crate::TopicPartition;

/// The `reason` of [`ClientError::NoAnswer`] when the broker closed the connection. That variant has no separate cause
/// field, so `is_connection_closed` compares the reason with this text.
pub(crate) const CONNECTION_CLOSED: &str = "it closed the connection; check the broker log";

/// The reason that a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No bootstrap or known broker is reachable.
    #[error("cannot connect to any broker: {reason}")]
    NoBroker {
        /// The error from the last broker tried.
        reason: String,
    },
    /// The connection could not be opened or was lost.
    #[error("{address}: {source}")]
    Io {
        /// The broker's address.
        address: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A broker address advertised in the cluster metadata is unreachable.
    #[error("cannot connect to the advertised broker address {address}: {source}")]
    Advertised {
        /// The address from the broker's `advertised.listeners`.
        address: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// TLS failed: one side rejected the other's certificate or parameters.
    #[error("{address}: TLS failed: {reason}")]
    Tls {
        /// The broker's address.
        address: String,
        /// A description of the TLS error.
        reason: String,
    },
    /// SASL failed: the broker rejected the client's credentials, or the client rejected the broker's proof.
    #[error("{address}: SASL authentication failed: {reason}")]
    Login {
        /// The broker's address.
        address: String,
        /// The error message, usually from the broker.
        reason: String,
    },
    /// The broker closed the connection, or the request timed out.
    #[error("{address} did not respond: {reason}")]
    NoAnswer {
        /// The broker's address.
        address: String,
        /// A description of the failure.
        reason: &'static str,
    },
    /// The response could not be decoded.
    #[error("cannot decode the response from {address}: {source}")]
    Decode {
        /// The broker's address.
        address: String,
        /// The decoding error.
        source: DecodeError,
    },
    /// The broker and the client have no version of the API in common.
    #[error("{address} does not support {api}")]
    Unsupported {
        /// The broker's address.
        address: String,
        /// The API's name.
        api: &'static str,
    },
    /// The broker returned an error code.
    #[error("{what}: {code} ({})", message.as_deref().unwrap_or(code.default_message()))]
    Kafka {
        /// The operation or resource that the error applies to.
        what: String,
        /// The Kafka error code.
        code: ErrorCode,
        /// The broker's error message. If absent, Kafka's default message for the code is shown.
        message: Option<String>,
    },
    /// The group has no committed offset and no reset policy.
    #[error("Undefined offset with no reset policy for partitions: [{place}] in group {group_id}")]
    NoPosition {
        /// The group id.
        group_id: String,
        /// The first partition without a committed offset.
        place: TopicPartition,
    },
    /// Data from a broker or another group member is malformed.
    #[error("cannot read {what}: {reason}")]
    Corrupt {
        /// A description of the data.
        what: String,
        /// The reason that the data is invalid.
        reason: String,
    },
}

impl ClientError {
    /// Converts an error code to a `Result`; NONE is `Ok`.
    pub fn check(what: impl Into<String>, code: ErrorCode, message: Option<String>) -> Result<(), ClientError> {
        if code.is_none() { Ok(()) } else { Err(ClientError::Kafka { what: what.into(), code, message }) }
    }

    /// The error for a response that omits a requested partition.
    pub(crate) fn missing_partition(partition: &TopicPartition) -> ClientError {
        ClientError::Corrupt {
            what: format!("the response for {partition}"),
            reason: "the partition is missing from it".into(),
        }
    }

    /// Returns the message that Kafka's tools would print: the broker's message, or the code's default message.
    pub fn kafka_message(&self) -> String {
        match self {
            ClientError::Kafka { message: Some(message), .. } => message.clone(),
            ClientError::Kafka { code, .. } => code.default_message().into(),
            ClientError::Login { reason, .. } => reason.clone(),
            other => other.to_string(),
        }
    }

    /// The Kafka error code, if there is one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Kafka { code, .. } => Some(*code),
            ClientError::Login { .. } => Some(ErrorCode::SASL_AUTHENTICATION_FAILED),
            _ => None,
        }
    }

    /// Whether this is a TLS or SASL failure, which trying another broker will not fix.
    pub fn is_authentication_error(&self) -> bool {
        matches!(self, ClientError::Tls { .. } | ClientError::Login { .. })
    }

    /// Whether the broker accepted the connection and then closed it. After trying several brokers, this describes the
    /// last one.
    pub fn is_connection_closed(&self) -> bool {
        match self {
            ClientError::NoAnswer { reason, .. } => *reason == CONNECTION_CLOSED,
            ClientError::NoBroker { reason } => reason.contains(CONNECTION_CLOSED),
            _ => false,
        }
    }

    /// Whether connecting, the TLS handshake or a request timed out.
    pub fn is_timeout(&self) -> bool {
        matches!(self, ClientError::NoAnswer { reason, .. } if reason.ends_with("timed out"))
    }

    /// Whether a retry may succeed, possibly at another broker.
    ///
    /// After a connection error, the request may or may not have been applied.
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
    fn errors_display_context_code_and_message() {
        let rejected = ClientError::check("topic t", ErrorCode::INVALID_PARTITIONS, Some("at least 1".into()));
        assert_eq!(rejected.unwrap_err().to_string(), "topic t: INVALID_PARTITIONS (at least 1)");
        let rejected = ClientError::check("t-0", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None).unwrap_err();
        let default_message = "This server does not host this topic-partition.";
        assert_eq!(rejected.to_string(), format!("t-0: UNKNOWN_TOPIC_OR_PARTITION ({default_message})"));
        assert_eq!(rejected.kafka_message(), default_message);
        assert!(rejected.is_retriable());
        assert!(ClientError::check("t-0", ErrorCode::NONE, None).is_ok());
    }
}
