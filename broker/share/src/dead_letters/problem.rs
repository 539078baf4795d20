//! The reasons why a dead-letter record cannot be written, each with its remedy.

use std::fmt;

use protocol::ErrorCode;
use state::cluster::ApiError;

pub(super) enum Problem {
    /// The topic's name lacks this prefix.
    WrongPrefix(String),
    MissingTopic,
    CreationFailed(ApiError),
    NotEnabled,
    UnreadableOriginal(String),
    OutOfMemory,
    WriteFailed(ApiError),
}

impl Problem {
    /// Whether the problem is expected during a failover, or while brokers learn of a new topic.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Problem::CreationFailed(error) | Problem::WriteFailed(error) => {
                error.error.is_retriable() && error.error != ErrorCode::CORRUPT_MESSAGE
            }
            _ => false,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::WrongPrefix(prefix) => write!(
                out,
                "the topic's name does not start with '{prefix}'; change the group's errors.deadletterqueue.topic.name \
                 or the broker's errors.deadletterqueue.topic.name.prefix"
            ),
            Problem::MissingTopic => out.write_str(
                "the topic does not exist; create it with errors.deadletterqueue.group.enable=true, or set \
                 errors.deadletterqueue.auto.create.topics.enable=true for the brokers",
            ),
            Problem::CreationFailed(error) => write!(
                out,
                "the topic cannot be created ({error}); check the group's errors.deadletterqueue.topic.name, and create \
                 the topic with errors.deadletterqueue.group.enable=true"
            ),
            Problem::NotEnabled => out.write_str(
                "the topic does not accept dead-letter records; set errors.deadletterqueue.group.enable=true on it",
            ),
            Problem::UnreadableOriginal(reason) => write!(
                out,
                "the original record cannot be read ({reason}); check this broker's disk, or set the group's \
                 errors.deadletterqueue.copy.record.enable=false"
            ),
            Problem::OutOfMemory => out.write_str(
                "there is not enough memory for the record; raise ottla.memory.limit, or set the group's \
                 errors.deadletterqueue.copy.record.enable=false",
            ),
            Problem::WriteFailed(error) => {
                let remedy = match error.error {
                    ErrorCode::INVALID_RECORD => "set its cleanup.policy to delete, because records may have no key",
                    ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
                        "raise its max.message.bytes and segment.bytes"
                    }
                    _ => "check its leaders, ISR and disks with `ottla doctor`",
                };
                write!(out, "the topic cannot be written ({error}); {remedy}")
            }
        }
    }
}
