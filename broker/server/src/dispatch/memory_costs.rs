//! How much memory each API needs beyond the size of its request, and which of its lists can be split across smaller
//! requests (pages).
//!
//! An API that is not listed here costs what `paging/message_walker.rs` estimates from the request alone, and is never paged.

use context::Context;
use foundation::memory::StateKind;
use protocol::api::Request;
use protocol::messages::*;

use super::paging::ResponseCosts;

/// How much broker state a response includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StateUsage {
    /// The response holds no more broker state than the size of the request.
    Negligible,
    /// The response holds up to this many bytes of state for each item that the request lists.
    PerItem(usize),
    /// The response holds one group or transaction for each item that the request lists.
    PerEntity(StateKind),
    /// The response holds a committed offset for each partition that the request lists, or all offsets of a group.
    Offsets,
    /// The response holds a start offset for each partition that the request lists, or for all partitions of a group.
    ShareOffsets,
    /// The response holds the producers of each partition that the request lists.
    Producers,
    /// The response holds every partition of every topic if the request's topic list is null.
    Topics,
    /// The response may hold all of the broker's state of this kind, whatever the request lists.
    All(StateKind),
}

/// What an API's requests cost in memory, and how a large one can be split into smaller ones.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemoryProfile {
    /// The names of the request's lists, at any depth, that can be split across sub-requests because their items are
    /// handled independently.
    pub(super) request_lists: &'static [&'static str],
    /// The names of the response's lists that hold the results for the items of `request_lists`.
    pub(super) response_lists: &'static [&'static str],
    /// Whether all memory that a waiting request retains is already charged elsewhere, as for a pending JoinGroup.
    pub(super) is_free_while_waiting: bool,
    /// Whether pages change how the request is served, so that it is split only if it would otherwise be refused.
    pub(super) is_paged_as_last_resort: bool,
    state_usage: StateUsage,
}

/// The memory to describe one resource's configs. A broker has about 300, each with its synonyms and documentation.
const CONFIGS_BYTES: usize = 128 << 10;
/// The memory for one topic in a CreateTopics response, which includes the topic's 35 configs.
const NEW_TOPIC_BYTES: usize = 8 << 10;
/// The memory for one partition or topic in a Metadata response, counting both the struct and its encoding.
const METADATA_ITEM_BYTES: usize = 256;
/// The memory to look up a share group's start offset in one partition.
const SHARE_OFFSET_BYTES: usize = 512;
/// The extra copies charged for ListGroups and ListTransactions, which copy their filters to the coordinators.
const FILTER_COPIES: usize = 16;
const ALL_METADATA: StateUsage = StateUsage::All(StateKind::Metadata);

impl MemoryProfile {
    fn unpaged(state_usage: StateUsage) -> MemoryProfile {
        MemoryProfile::paged(&[], &[], state_usage)
    }

    fn paged(
        request_lists: &'static [&'static str],
        response_lists: &'static [&'static str],
        state_usage: StateUsage,
    ) -> MemoryProfile {
        MemoryProfile {
            request_lists,
            response_lists,
            is_free_while_waiting: false,
            is_paged_as_last_resort: false,
            state_usage,
        }
    }

    pub(super) fn for_api(key: i16) -> MemoryProfile {
        const TOPICS: &[&str] = &["topics", "partitions"];
        const RESPONSES: &[&str] = &["responses", "partitions"];
        let paged = MemoryProfile::paged;
        let last_resort = |request_lists, response_lists| MemoryProfile {
            is_paged_as_last_resort: true,
            ..paged(request_lists, response_lists, StateUsage::Negligible)
        };
        match key {
            FetchRequest::KEY => last_resort(TOPICS, RESPONSES),
            ProduceRequest::KEY => {
                last_resort(&["topic_data", "partition_data"], &["responses", "partition_responses"])
            }
            MetadataRequest::KEY => paged(&["topics"], &["topics"], StateUsage::Topics),
            DescribeConfigsRequest::KEY => paged(&["resources"], &["results"], StateUsage::PerItem(CONFIGS_BYTES)),
            CreateTopicsRequest::KEY => paged(&["topics"], &["topics"], StateUsage::PerItem(NEW_TOPIC_BYTES)),
            OffsetFetchRequest::KEY => paged(
                &["groups", "topics", "partition_indexes"],
                &["groups", "topics", "partitions"],
                StateUsage::Offsets,
            ),
            DescribeGroupsRequest::KEY
            | ConsumerGroupDescribeRequest::KEY
            | ShareGroupDescribeRequest::KEY
            | StreamsGroupDescribeRequest::KEY => {
                paged(&["groups", "group_ids"], &["groups"], StateUsage::PerEntity(StateKind::Groups))
            }
            DescribeShareGroupOffsetsRequest::KEY => {
                const LISTS: &[&str] = &["groups", "topics", "partitions"];
                paged(LISTS, LISTS, StateUsage::ShareOffsets)
            }
            // DeleteGroups needs memory in proportion to the group, because it writes a tombstone for each of the
            // group's offsets.
            DeleteGroupsRequest::KEY => {
                paged(&["groups_names"], &["results"], StateUsage::PerEntity(StateKind::Groups))
            }
            DescribeTransactionsRequest::KEY => {
                paged(&["transactional_ids"], &["transaction_states"], StateUsage::PerEntity(StateKind::Transactions))
            }
            DescribeProducersRequest::KEY => paged(&["topics", "partition_indexes"], TOPICS, StateUsage::Producers),
            DescribeUserScramCredentialsRequest::KEY => paged(&["users"], &["results"], ALL_METADATA),
            ListPartitionReassignmentsRequest::KEY => paged(&["topics", "partition_indexes"], TOPICS, ALL_METADATA),
            ElectLeadersRequest::KEY => paged(
                &["topic_partitions", "partitions"],
                &["replica_election_results", "partition_result"],
                ALL_METADATA,
            ),
            LeaveGroupRequest::KEY => paged(&["members"], &["members"], StateUsage::Negligible),
            ListOffsetsRequest::KEY | OffsetForLeaderEpochRequest::KEY => paged(TOPICS, TOPICS, StateUsage::Negligible),
            OffsetCommitRequest::KEY | TxnOffsetCommitRequest::KEY => paged(TOPICS, TOPICS, StateUsage::Negligible),
            OffsetDeleteRequest::KEY | DeleteRecordsRequest::KEY => paged(TOPICS, TOPICS, StateUsage::Negligible),
            AlterPartitionReassignmentsRequest::KEY => paged(TOPICS, RESPONSES, StateUsage::Negligible),
            FindCoordinatorRequest::KEY => paged(&["coordinator_keys"], &["coordinators"], StateUsage::Negligible),
            DeleteTopicsRequest::KEY => paged(&["topics", "topic_names"], &["responses"], StateUsage::Negligible),
            CreatePartitionsRequest::KEY => paged(&["topics"], &["results"], StateUsage::Negligible),
            CreateAclsRequest::KEY => paged(&["creations"], &["results"], StateUsage::PerItem(1024)),
            AlterUserScramCredentialsRequest::KEY => {
                paged(&["deletions", "upsertions"], &["results"], StateUsage::PerItem(3072))
            }
            AlterClientQuotasRequest::KEY => paged(&["entries"], &["entries"], StateUsage::PerItem(2048)),
            AlterConfigsRequest::KEY | IncrementalAlterConfigsRequest::KEY => {
                paged(&["resources"], &["responses"], StateUsage::Negligible)
            }
            _ => MemoryProfile::for_unpaged_api(key),
        }
    }

    fn for_unpaged_api(key: i16) -> MemoryProfile {
        let unpaged = MemoryProfile::unpaged;
        match key {
            DescribeAclsRequest::KEY
            | describe_share_deliveries::DescribeShareDeliveriesRequest::KEY
            | DeleteAclsRequest::KEY
            | DescribeClientQuotasRequest::KEY
            | DescribeDelegationTokenRequest::KEY
            | DescribeLogDirsRequest::KEY
            | DescribeTopicPartitionsRequest::KEY
            | ListConfigResourcesRequest::KEY => unpaged(ALL_METADATA),
            ListGroupsRequest::KEY => unpaged(StateUsage::All(StateKind::Groups)),
            ListTransactionsRequest::KEY => unpaged(StateUsage::All(StateKind::Transactions)),
            // The request inside an Envelope is charged separately, when it is dispatched.
            JoinGroupRequest::KEY | SyncGroupRequest::KEY | EnvelopeRequest::KEY => {
                MemoryProfile { is_free_while_waiting: true, ..unpaged(StateUsage::Negligible) }
            }
            _ => unpaged(StateUsage::Negligible),
        }
    }

    /// Whether the API's memory cost depends on the request alone, and not on how much state the broker has.
    pub(super) fn reads_no_state(&self) -> bool {
        self.state_usage == StateUsage::Negligible
    }

    /// Estimates how much memory the response needs, given the broker's current state.
    pub(super) fn response_costs(&self, context: &Context) -> ResponseCosts {
        let (state, zero) = (&context.broker.memory().state, ResponseCosts::default());
        match self.state_usage {
            StateUsage::Negligible => zero,
            StateUsage::PerItem(item_bytes) => ResponseCosts { item_bytes, ..zero },
            StateUsage::PerEntity(kind) => ResponseCosts { item_bytes: 2 * state.largest_bytes(kind), ..zero },
            StateUsage::Offsets => ResponseCosts {
                item_bytes: 2 * context.broker.config().group.offset_metadata_max_bytes,
                null_bytes: 2 * state.largest_bytes(StateKind::Groups),
                ..zero
            },
            StateUsage::ShareOffsets => ResponseCosts {
                item_bytes: SHARE_OFFSET_BYTES,
                null_bytes: context.broker.image().partition_count() * SHARE_OFFSET_BYTES,
                ..zero
            },
            // The 1 MiB cap covers a partition's maximum of 10,000 producers, at about 100 bytes each in the response.
            StateUsage::Producers => {
                ResponseCosts { item_bytes: (state.used_bytes(StateKind::Producers) / 4).min(1 << 20), ..zero }
            }
            StateUsage::Topics => {
                let image = context.broker.image();
                ResponseCosts {
                    null_bytes: (image.partition_count() + 2 * image.topic_count()) * METADATA_ITEM_BYTES,
                    ..zero
                }
            }
            StateUsage::All(kind @ StateKind::Metadata) => {
                ResponseCosts { fixed_bytes: state.used_bytes(kind), ..zero }
            }
            StateUsage::All(kind) => {
                ResponseCosts { fixed_bytes: state.used_bytes(kind), extra_copies: FILTER_COPIES, ..zero }
            }
        }
    }
}
