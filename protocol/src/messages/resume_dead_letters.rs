//! ResumeDeadLetters: a share coordinator tells a partition's leader that a group has unwritten dead-letter records.
//!
//! This API is Ottla's own. Kafka resumes such writes only when a member of the group fetches again.

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Makes the leader load a share partition.
    ResumeDeadLetters = 10005, versions 0..=0;

    request ResumeDeadLettersRequest {
        group_id: String,
        topic_id: Uuid,
        partition: i32,
    }

    response ResumeDeadLettersResponse {
        error_code: ErrorCode,
    }
}
