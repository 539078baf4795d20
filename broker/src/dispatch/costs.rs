//! What each API costs beyond the size of its request, and which of its lists can be cut into pages.
//!
//! An API that is not listed here costs what `paging/layout.rs` estimates from the request alone, and is never paged.

use protocol::api::Request;
use protocol::messages::*;

use super::paging::Prices;
use crate::context::Context;
use crate::memory::StateKind;

/// How much broker state a response includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reads {
    /// No more than the request's own size.
    Little,
    /// Up to this many bytes for each listed item.
    PerItem(usize),
    /// One group or transaction for each listed item.
    Entities(StateKind),
    /// An offset for each listed partition, or all offsets of a group.
    Offsets,
    /// The producers of each listed partition.
    Producers,
    /// Every partition, if the list is null.
    Topics,
    /// Up to all state of a kind, whatever the request lists.
    All(StateKind),
}

/// The memory profile of an API.
#[derive(Clone, Copy, Debug)]
pub(super) struct Profile {
    /// The names of the request's lists whose items are handled independently, at any depth.
    pub(super) request_lists: &'static [&'static str],
    /// The lists of the response that have the results of those items.
    pub(super) response_lists: &'static [&'static str],
    /// Whether a waiting request keeps nothing that is not charged elsewhere, as a parked JoinGroup does.
    pub(super) waits_for_free: bool,
    reads: Reads,
}

/// A broker has about 300 settings, each with its synonyms and documentation.
const CONFIGS_BYTES: usize = 128 << 10;
/// A created topic is returned with its 35 settings.
const NEW_TOPIC_BYTES: usize = 8 << 10;
/// One partition or topic in a Metadata response, as a struct and encoded.
const DESCRIBED_BYTES: usize = 256;
/// ListGroups and ListTransactions copy their filters to each of the 50 coordinators.
const FILTER_COPIES: usize = 16;

impl Profile {
    pub(super) fn of(key: i16) -> Profile {
        const TOPICS: &[&str] = &["topics", "partitions"];
        const ALL_METADATA: Reads = Reads::All(StateKind::Metadata);
        let whole = |reads| Profile { request_lists: &[], response_lists: &[], waits_for_free: false, reads };
        let paged = |request_lists, response_lists, reads| Profile { request_lists, response_lists, ..whole(reads) };
        match key {
            MetadataRequest::KEY => paged(&["topics"], &["topics"], Reads::Topics),
            DescribeConfigsRequest::KEY => paged(&["resources"], &["results"], Reads::PerItem(CONFIGS_BYTES)),
            CreateTopicsRequest::KEY => paged(&["topics"], &["topics"], Reads::PerItem(NEW_TOPIC_BYTES)),
            OffsetFetchRequest::KEY => {
                paged(&["groups", "topics", "partition_indexes"], &["groups", "topics", "partitions"], Reads::Offsets)
            }
            DescribeGroupsRequest::KEY | ConsumerGroupDescribeRequest::KEY => {
                paged(&["groups", "group_ids"], &["groups"], Reads::Entities(StateKind::Groups))
            }
            // Deleting a group writes a tombstone for each of its offsets.
            DeleteGroupsRequest::KEY => paged(&["groups_names"], &["results"], Reads::Entities(StateKind::Groups)),
            DescribeTransactionsRequest::KEY => {
                paged(&["transactional_ids"], &["transaction_states"], Reads::Entities(StateKind::Transactions))
            }
            DescribeProducersRequest::KEY => paged(&["topics", "partition_indexes"], TOPICS, Reads::Producers),
            DescribeUserScramCredentialsRequest::KEY => paged(&["users"], &["results"], ALL_METADATA),
            ListPartitionReassignmentsRequest::KEY => paged(&["topics", "partition_indexes"], TOPICS, ALL_METADATA),
            ElectLeadersRequest::KEY => paged(
                &["topic_partitions", "partitions"],
                &["replica_election_results", "partition_result"],
                ALL_METADATA,
            ),
            LeaveGroupRequest::KEY => paged(&["members"], &["members"], Reads::Little),
            ListOffsetsRequest::KEY | OffsetForLeaderEpochRequest::KEY => paged(TOPICS, TOPICS, Reads::Little),
            OffsetCommitRequest::KEY | TxnOffsetCommitRequest::KEY => paged(TOPICS, TOPICS, Reads::Little),
            OffsetDeleteRequest::KEY | DeleteRecordsRequest::KEY => paged(TOPICS, TOPICS, Reads::Little),
            AlterPartitionReassignmentsRequest::KEY => paged(TOPICS, &["responses", "partitions"], Reads::Little),
            FindCoordinatorRequest::KEY => paged(&["coordinator_keys"], &["coordinators"], Reads::Little),
            DeleteTopicsRequest::KEY => paged(&["topics", "topic_names"], &["responses"], Reads::Little),
            CreatePartitionsRequest::KEY => paged(&["topics"], &["results"], Reads::Little),
            CreateAclsRequest::KEY => paged(&["creations"], &["results"], Reads::PerItem(1024)),
            AlterUserScramCredentialsRequest::KEY => {
                paged(&["deletions", "upsertions"], &["results"], Reads::PerItem(3072))
            }
            AlterClientQuotasRequest::KEY => paged(&["entries"], &["entries"], Reads::PerItem(2048)),
            AlterConfigsRequest::KEY | IncrementalAlterConfigsRequest::KEY => {
                paged(&["resources"], &["responses"], Reads::Little)
            }
            DescribeAclsRequest::KEY
            | DeleteAclsRequest::KEY
            | DescribeClientQuotasRequest::KEY
            | DescribeDelegationTokenRequest::KEY
            | DescribeLogDirsRequest::KEY
            | DescribeTopicPartitionsRequest::KEY
            | ListConfigResourcesRequest::KEY => whole(ALL_METADATA),
            ListGroupsRequest::KEY => whole(Reads::All(StateKind::Groups)),
            ListTransactionsRequest::KEY => whole(Reads::All(StateKind::Transactions)),
            // The request in an Envelope is admitted on its own.
            JoinGroupRequest::KEY | SyncGroupRequest::KEY | EnvelopeRequest::KEY => {
                Profile { waits_for_free: true, ..whole(Reads::Little) }
            }
            _ => whole(Reads::Little),
        }
    }

    /// Whether the cost depends on the request alone.
    pub(super) fn reads_little(&self) -> bool {
        self.reads == Reads::Little
    }

    /// The prices for the broker's current state.
    pub(super) fn prices(&self, context: &Context) -> Prices {
        let (state, free) = (&context.broker.memory().state, Prices::default());
        match self.reads {
            Reads::Little => free,
            Reads::PerItem(item_bytes) => Prices { item_bytes, ..free },
            Reads::Entities(kind) => Prices { item_bytes: 2 * state.largest_bytes(kind), ..free },
            Reads::Offsets => Prices {
                item_bytes: 2 * context.broker.config().group.offset_metadata_max_bytes,
                null_bytes: 2 * state.largest_bytes(StateKind::Groups),
                ..free
            },
            // A partition has at most 10,000 producers, each of about 100 bytes here.
            Reads::Producers => {
                Prices { item_bytes: (state.used_bytes(StateKind::Producers) / 4).min(1 << 20), ..free }
            }
            Reads::Topics => {
                let image = context.broker.image();
                Prices { null_bytes: (image.partition_count() + 2 * image.topic_count()) * DESCRIBED_BYTES, ..free }
            }
            Reads::All(kind @ StateKind::Metadata) => Prices { request_bytes: state.used_bytes(kind), ..free },
            Reads::All(kind) => Prices { request_bytes: state.used_bytes(kind), extra_copies: FILTER_COPIES, ..free },
        }
    }
}
