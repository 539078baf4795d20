//! Formats errors as Kafka's tools do.

use client::ClientError;
use protocol::ErrorCode;
use toolkit::error::Failure;

/// Formats a failure for standard error. The message comes before any hint, because scripts match the start of the
/// output.
pub(crate) fn explain(failure: &Failure, tool: &str) -> String {
    match failure {
        Failure::AlreadyReported => String::new(),
        Failure::Several(all) => all.iter().map(|failure| explain(failure, tool)).collect(),
        Failure::Usage(text) => format!("{text}\n{tool} --help lists the options\n"),
        Failure::Input(_) | Failure::Io(_) => format!("{failure}\n"),
        Failure::Client(_) | Failure::Exception(_) | Failure::Registry(_) => {
            format!("{}\n{}", message(failure), failure.remedy_line())
        }
    }
}

/// Returns the error message in the wording of Kafka's tools.
pub(crate) fn message(failure: &Failure) -> String {
    match failure {
        Failure::Client(error) => error.kafka_message(),
        Failure::Exception(error) => exception(error),
        other => other.to_string(),
    }
}

/// Formats an error as a Java exception: the class name, then the message.
pub(crate) fn exception(error: &ClientError) -> String {
    let message = error.kafka_message();
    match error.code() {
        Some(code) => format!("{}: {message}", exception_class(code)),
        None => message,
    }
}

/// Returns the exception class that Kafka's producer reports for this error.
pub(crate) fn send_exception(error: &ClientError) -> String {
    exception_class(error.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION))
}

fn exception_class(code: ErrorCode) -> String {
    let package = match code {
        ErrorCode::INVALID_RECORD => "org.apache.kafka.common",
        _ => "org.apache.kafka.common.errors",
    };
    format!("{package}.{}", code.exception())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_without_a_message_uses_the_kafka_default() {
        let error = ClientError::check("group g", ErrorCode::NON_EMPTY_GROUP, None).unwrap_err();
        assert_eq!(exception(&error), "org.apache.kafka.common.errors.GroupNotEmptyException: The group is not empty.");
        let error = ClientError::check("group g", ErrorCode::INVALID_RECORD, Some("Why.".into())).unwrap_err();
        assert_eq!(exception(&error), "org.apache.kafka.common.InvalidRecordException: Why.");
        let error = ClientError::check("topic t", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, None).unwrap_err();
        let text = explain(&error.into(), "kafka-any");
        assert!(
            text.starts_with("This server does not host this topic-partition.\n  run `ottla topic list`"),
            "{text}"
        );
    }
}
