//! What can be asked of the cluster, and what comes of it.
//!
//! Commands stand in the metadata log for as long as it is kept: fields are only ever added, with a default, and a
//! variant never changes its meaning.

use std::collections::BTreeMap;
use std::fmt;

use protocol::{ErrorCode, Uuid};
use serde::{Deserialize, Serialize};

use super::acls::{AclBinding, AclFilter};
use super::image::{ConfigResource, Listener};
use super::metadata_version::MetadataVersion;
use super::quotas::QuotaAlteration;
use super::replica_reports::ReplicaReport;
use super::scram::ScramAlteration;
use super::serde_form;
use super::tokens::DelegationToken;

/// A change to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first command of a cluster. Proposed again with the same id it changes nothing.
    ClusterCreated {
        /// 22 characters, see `protocol::Uuid`.
        cluster_id: String,
        /// Feature levels (KIP-584).
        features: BTreeMap<String, i16>,
    },
    /// A node has become leader of the quorum.
    ControllerElected {
        /// Its node.id.
        controller_id: i32,
        /// What its file says of `min.insync.replicas`: that holds for every topic that has no other.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        min_insync_replicas: Option<i32>,
        /// The same of `unclean.leader.election.enable`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unclean_leader_election: bool,
    },
    /// Every member supports this metadata version. A version below the current one changes nothing.
    RaiseMetadataVersion(MetadataVersion),
    /// A broker has started.
    RegisterBroker(RegisterBroker),
    /// New topics, each on its own.
    CreateTopics(Vec<NewTopic>),
    /// Topics to remove, with their configs, each on its own.
    DeleteTopics(#[serde(with = "serde_form::uuids")] Vec<Uuid>),
    /// More partitions for topics, each on its own.
    CreatePartitions(Vec<MorePartitions>),
    /// New overrides, each resource on its own.
    AlterConfigs(Vec<ConfigAlteration>),
    /// A block of producer ids for a broker to hand out (KIP-730).
    AllocateProducerIds {
        /// Who asks.
        broker_id: i32,
        /// The epoch of its registration; an older one is refused.
        broker_epoch: i64,
        /// How many ids, at least 1.
        count: i32,
    },
    /// New quotas, each entity on its own.
    AlterClientQuotas(Vec<QuotaAlteration>),
    /// A broker is not heard of any more, or does not want to serve: it leaves every ISR, and others lead.
    FenceBroker(BrokerRun),
    /// A broker serves, and leads where nobody else could.
    UnfenceBroker(BrokerRun),
    /// A broker is about to stop: it leaves every ISR, and others lead. This run of it does not take part again.
    StopBroker(BrokerRun),
    /// Other ISRs, as the leader of the partitions asks for, each on its own.
    AlterPartitions {
        /// Who asks.
        leader: BrokerRun,
        /// What for.
        partitions: Vec<AlterPartition>,
    },
    /// Leaders that somebody wants elected, each on its own.
    ElectLeaders {
        /// Which ones may be.
        kind: ElectionKind,
        /// Where.
        partitions: Vec<PartitionId>,
    },
    /// Other replicas, each partition on its own.
    ReassignPartitions(Vec<Reassignment>),
    /// More replicas, each partition on its own. Refused unless the partition is not being reassigned and the new list begins
    /// with its current replicas, so it never overrides another reassignment. Needs [`MetadataVersion::V2`].
    AddReplicas(Vec<Reassignment>),
    /// A broker, by its id, that is fenced and does not come back: the cluster forgets it.
    UnregisterBroker(i32),
    /// New access rules, each on its own.
    CreateAcls(Vec<AclBinding>),
    /// Access rules to remove, by what is said of them: all together, so that none escapes that was made meanwhile.
    DeleteAcls(Vec<AclFilter>),
    /// New credentials, each user on his own.
    AlterScramCredentials(Vec<ScramAlteration>),
    /// A new token, with an id that its proposer drew.
    CreateDelegationToken(DelegationToken),
    /// A token ends at another time.
    RenewDelegationToken {
        /// Which one.
        id: String,
        /// When, in milliseconds since 1970-01-01 UTC; never after its last day.
        expiry_timestamp_ms: i64,
    },
    /// Tokens, by their ids, that are of no use any more.
    RemoveDelegationTokens(Vec<String>),
    /// A broker cannot write to partitions any more: others lead them and are in sync, where there are others. Each on its
    /// own.
    GiveUpPartitions {
        /// Who.
        replica: BrokerRun,
        /// What.
        partitions: Vec<PartitionId>,
    },
    /// A broker's findings about its replicas, each applied on its own. Requires metadata version 2.
    ReportReplicas {
        /// The broker.
        replica: BrokerRun,
        /// Its findings.
        reports: Vec<ReplicaReport>,
    },
}

impl Command {
    /// Whether it may be proposed again by whoever did not hear what came of it: the second time it changes nothing,
    /// and says what the first one would have said.
    pub fn is_repeatable(&self) -> bool {
        match self {
            Command::ClusterCreated { .. } | Command::RegisterBroker(_) | Command::CreateTopics(_) => true,
            Command::CreateAcls(_) | Command::CreateDelegationToken(_) | Command::RemoveDelegationTokens(_) => true,
            // A repeated finding is recorded once, or refused for its old leader epoch.
            Command::ReportReplicas { .. } => true,
            // What the first one gave is used by nobody.
            Command::AllocateProducerIds { .. } => true,
            _ => false,
        }
    }

    /// Whether a client may have asked for it, who looks at what came of it next, on whichever node.
    pub fn is_a_clients(&self) -> bool {
        match self {
            Command::CreateTopics(_) | Command::DeleteTopics(_) | Command::CreatePartitions(_) => true,
            Command::AlterConfigs(_) | Command::AlterClientQuotas(_) | Command::AlterScramCredentials(_) => true,
            Command::CreateAcls(_) | Command::DeleteAcls(_) | Command::CreateDelegationToken(_) => true,
            Command::RenewDelegationToken { .. } | Command::RemoveDelegationTokens(_) => true,
            Command::ElectLeaders { .. } | Command::ReassignPartitions(_) | Command::UnregisterBroker(_) => true,
            Command::ClusterCreated { .. } | Command::ControllerElected { .. } | Command::RegisterBroker(_) => false,
            Command::AddReplicas(_) => false,
            Command::RaiseMetadataVersion(_) => false,
            Command::AllocateProducerIds { .. } | Command::AlterPartitions { .. } => false,
            Command::FenceBroker(_) | Command::UnfenceBroker(_) | Command::StopBroker(_) => false,
            Command::GiveUpPartitions { .. } | Command::ReportReplicas { .. } => false,
        }
    }
}

/// What a broker says of itself at its start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterBroker {
    /// node.id, at least 0.
    pub broker_id: i32,
    /// Drawn at each start: the same one again means the same registration again.
    #[serde(with = "serde_form::uuid")]
    pub incarnation_id: Uuid,
    /// From meta.properties.
    #[serde(with = "serde_form::uuid")]
    pub directory_id: Uuid,
    /// Where it is reached.
    pub listeners: Vec<Listener>,
    /// broker.rack.
    pub rack: Option<String>,
    /// Whether it starts without serving.
    pub fenced: bool,
    /// The epoch of the registration this one replaces, or -1 when the proposer saw none.
    pub replaces_epoch: i64,
    /// Whether its logs may lack records that it has acknowledged: its data directory is an older copy or, below metadata
    /// version 2, the machine lost power. Such a broker leaves the ISR and ELR of every partition that has other replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost_records: bool,
}

/// One run of a broker: from a registration to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BrokerRun {
    /// node.id.
    pub broker_id: i32,
    /// The epoch of its registration.
    pub broker_epoch: i64,
}

/// A partition, wherever its topic's name went.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionId {
    /// The topic's id.
    #[serde(with = "serde_form::uuid")]
    pub topic_id: Uuid,
    /// The partition's index.
    pub partition: i32,
}

/// Another ISR for a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterPartition {
    /// Which one.
    pub partition: PartitionId,
    /// What its leader wants.
    pub change: IsrChange,
}

/// The ISR that a leader wants, and the state that it knew when it did. Accepted, it raises the partition's epoch, even
/// if the ISR is the same: whatever the leader asked for before is void then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrChange {
    /// The epoch it leads in.
    pub leader_epoch: i32,
    /// The epoch of the state that shall change.
    pub partition_epoch: i32,
    /// Who shall be in sync, itself among them, each in the run that the leader saw catch up.
    pub isr: Vec<BrokerRun>,
}

/// Which leaders an election may bring (KIP-460).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ElectionKind {
    /// The first replica, if it is in sync.
    Preferred,
    /// Any that is alive, where there is no leader: what only others had is lost.
    Unclean,
}

/// Other replicas for a partition (KIP-455).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reassignment {
    /// Which one.
    pub partition: PartitionId,
    /// Who shall have it, the preferred leader first; `None` takes back a reassignment that is not complete.
    pub replicas: Option<Vec<i32>>,
}

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTopic {
    /// Its name.
    pub name: String,
    /// Drawn by the proposer. The same name and id again mean the same topic again, which is no error.
    #[serde(with = "serde_form::uuid")]
    pub id: Uuid,
    /// The replicas of each partition, the one with index 0 first.
    pub assignments: Vec<Vec<i32>>,
    /// Its overrides, already checked against the config table.
    pub configs: BTreeMap<String, String>,
}

/// Partitions to add to a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MorePartitions {
    /// Which topic.
    #[serde(with = "serde_form::uuid")]
    pub topic_id: Uuid,
    /// How many it shall have in the end.
    pub count: i32,
    /// The replicas of each new partition.
    pub assignments: Vec<Vec<i32>>,
}

/// A change of one resource's overrides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigAlteration {
    /// Whose.
    pub resource: ConfigResource,
    /// What.
    pub change: ConfigChange,
}

/// How overrides change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigChange {
    /// These and no others (the AlterConfigs API).
    Replace(BTreeMap<String, String>),
    /// Key by key (IncrementalAlterConfigs, KIP-339).
    Update(BTreeMap<String, ConfigOperation>),
}

/// What happens to one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigOperation {
    /// It has this value.
    Set(String),
    /// It has its default again.
    Delete,
    /// These are added to its list, where they are missing.
    Append {
        /// The items to add.
        items: Vec<String>,
        /// The list it has while nobody set one, comma separated.
        default: String,
    },
    /// These are taken out of its list.
    Subtract {
        /// The items to remove.
        items: Vec<String>,
        /// The list it has while nobody set one, comma separated.
        default: String,
    },
}

/// Why something was not done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// For the program.
    #[serde(with = "serde_form::error_code")]
    pub error: ErrorCode,
    /// For the person.
    pub message: String,
}

impl Refusal {
    /// A refusal with a message.
    pub fn new(error: ErrorCode, message: impl Into<String>) -> Refusal {
        Refusal { error, message: message.into() }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.error, self.message)
    }
}

impl std::error::Error for Refusal {}

/// Producer ids that belong to one broker and to nobody else, ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerIdBlock {
    /// The first id.
    pub first: i64,
    /// How many.
    pub count: i32,
}

/// What came of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Applied {
    /// One result per item, in the order of the command: CreateTopics, DeleteTopics, CreatePartitions, AlterConfigs,
    /// AlterClientQuotas, AlterPartitions, ElectLeaders, ReassignPartitions, GiveUpPartitions, ReportReplicas, CreateAcls,
    /// AlterScramCredentials and RemoveDelegationTokens; ClusterCreated, FenceBroker, UnfenceBroker, StopBroker, UnregisterBroker,
    /// CreateDelegationToken and RenewDelegationToken are their only item. A refused item left no trace, but for
    /// NEW_LEADER_ELECTED: that ISR is in force, and the one who asked for it does not lead any more.
    Items(Vec<Result<(), Refusal>>),
    /// The epoch of the registration.
    BrokerEpoch(Result<i64, Refusal>),
    /// The new controller epoch.
    ControllerEpoch(Result<i32, Refusal>),
    /// The block.
    ProducerIds(Result<ProducerIdBlock, Refusal>),
    /// The access rules that are gone, by filter.
    DeletedAcls(Result<Vec<Vec<AclBinding>>, Refusal>),
}

impl Applied {
    /// The results of a command with items.
    ///
    /// A command of another kind has a single result, without its value.
    pub fn into_items(self) -> Vec<Result<(), Refusal>> {
        match self {
            Applied::Items(items) => items,
            Applied::BrokerEpoch(result) => vec![result.map(|_| ())],
            Applied::ControllerEpoch(result) => vec![result.map(|_| ())],
            Applied::ProducerIds(result) => vec![result.map(|_| ())],
            Applied::DeletedAcls(result) => vec![result.map(|_| ())],
        }
    }

    /// The epoch that RegisterBroker gave, or why there is none.
    pub fn into_broker_epoch(self) -> Result<i64, Refusal> {
        match self {
            Applied::BrokerEpoch(result) => result,
            other => Err(other.not("a registration")),
        }
    }

    /// The block that AllocateProducerIds gave, or why there is none.
    pub fn into_producer_ids(self) -> Result<ProducerIdBlock, Refusal> {
        match self {
            Applied::ProducerIds(result) => result,
            other => Err(other.not("an allocation of producer ids")),
        }
    }

    /// The access rules that DeleteAcls removed, by filter, or why it removed none.
    pub fn into_deleted_acls(self) -> Result<Vec<Vec<AclBinding>>, Refusal> {
        match self {
            Applied::DeletedAcls(result) => result,
            other => Err(other.not("an ACL deletion")),
        }
    }

    fn not(&self, expected: &str) -> Refusal {
        Refusal::new(
            ErrorCode::UNKNOWN_SERVER_ERROR,
            format!("The controller returned an unexpected result for {expected}."),
        )
    }
}
