//! Mutants in the wire protocol.

use super::Mutant;

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "api-versions-response-header-flexible",
        file: "protocol/src/frame.rs",
        find: "if api_key != API_VERSIONS_KEY && M::FLEXIBLE_FROM",
        replace: "if M::FLEXIBLE_FROM",
        package: "protocol",
        target: "messages",
        test: "golden_frames::encoded_frames_use_kafka_header_bytes",
        consequence: "clients read the ApiVersions response shifted by one byte",
    },
    Mutant {
        name: "array-length-trusted",
        file: "protocol/src/field.rs",
        find: "        decoder.charge(count.saturating_mul(size_of::<T>()))?;\n",
        replace: "",
        package: "protocol",
        target: "malformed_messages",
        test: "huge_counts_stay_within_the_memory_bound",
        consequence: "a small request takes all memory",
    },
    Mutant {
        name: "checksum-from-the-wrong-byte",
        file: "protocol/src/records/patch.rs",
        find: "crc32c::crc32c(&batch[ATTRIBUTES..end])",
        replace: "crc32c::crc32c(&batch[ATTRIBUTES + 1..end])",
        package: "protocol",
        target: "messages",
        test: "golden_batches::transaction_markers_match_java_bytes",
        consequence: "clients reject the batches that the broker writes",
    },
    Mutant {
        name: "error-number-wrong",
        file: "protocol/src/error_code.rs",
        find: "    56 KAFKA_STORAGE_ERROR retriable",
        replace: "    56 KAFKA_STORAGE_ERROR fatal",
        package: "protocol",
        target: "messages",
        test: "error_codes::error_codes_and_names_match_kafka",
        consequence: "clients fail on a retriable error, or retry a fatal one",
    },
    Mutant {
        name: "field-of-another-version",
        file: "protocol/src/messages/delete_topics.rs",
        find: "        topics: Vec<DeleteTopicState> [since 6],",
        replace: "        topics: Vec<DeleteTopicState> [since 5],",
        package: "protocol",
        target: "messages",
        test: "golden_frames::bodies_reencode_to_kafka_bytes",
        consequence: "a deletion by id deletes another topic, or fails",
    },
];
