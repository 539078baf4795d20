//! Charges the metadata image's memory to the budget for broker state, and rejects metadata commands that would exceed
//! that budget.
//!
//! The broker that receives a request checks its own limit before it proposes the command. Applying a command never
//! depends on memory, because all nodes must reach the same image.

use std::sync::{Arc, Mutex};

use foundation::memory::{StateAccount, StateBudget, StateKind};
use foundation::mutex::lock;
use protocol::ErrorCode;
use state::cluster::{ApiError, BackupChange, Command, CommandResult, Image, MirrorChange, SCHEMAS_TOPIC, is_internal};

/// The estimated heap size of an open partition with one segment.
const REPLICA_BYTES: usize = 2560;

pub(super) struct MetadataBudget {
    node_id: i32,
    budget: Arc<StateBudget>,
    account: StateAccount,
    /// The metadata image whose size `account` currently reflects. The next image is charged by its difference from
    /// this one.
    charged_image: Mutex<Image>,
}

impl MetadataBudget {
    pub(super) fn new(node_id: i32, budget: &Arc<StateBudget>, image: &Image) -> MetadataBudget {
        let account = budget.account(StateKind::Metadata);
        let metadata = MetadataBudget { node_id, budget: Arc::clone(budget), account, charged_image: Mutex::default() };
        metadata.apply_image(image);
        metadata
    }

    pub(super) fn apply_image(&self, image: &Image) {
        let mut charged_image = lock(&self.charged_image);
        let growth_bytes = image.growth_bytes(&charged_image, self.node_id, REPLICA_BYTES);
        self.account.set_bytes(self.account.bytes().saturating_add_signed(growth_bytes));
        *charged_image = image.clone();
    }

    /// Reserves the memory that `command` would add to the metadata image, until the returned account is dropped.
    ///
    /// # Errors
    /// If that memory is not available, returns the result to send to the client: `POLICY_VIOLATION` for every item of
    /// the command that is otherwise valid.
    pub(super) fn reserve(&self, image: &Image, command: &Command) -> Result<StateAccount, CommandResult> {
        let reserved = self.budget.account(StateKind::Metadata);
        let available_bytes = match command {
            // Internal topics are always allowed, because groups, transactions and schemas depend on them.
            Command::CreateTopics(topics)
                if topics.iter().all(|topic| is_internal(&topic.name) || topic.name == SCHEMAS_TOPIC) =>
            {
                return Ok(reserved);
            }
            Command::CreateTopics(_) | Command::CreatePartitions(_) | Command::CreateAcls(_) => {
                reserved.headroom().new_bytes
            }
            Command::ChangeBackup(BackupChange::RestoreTopic(_)) => reserved.headroom().new_bytes,
            Command::ChangeMirrors(MirrorChange::AddTopics { .. } | MirrorChange::AddPartitions { .. }) => {
                reserved.headroom().new_bytes
            }
            Command::AlterScramCredentials(_) | Command::CreateDelegationToken(_) => reserved.headroom().new_bytes,
            // These commands get the higher limit that applies to growing existing state, because operators need them
            // to recover a broker that is at its memory limit.
            Command::AlterConfigs(_) | Command::AlterClientQuotas(_) => reserved.headroom().existing_bytes,
            _ => return Ok(reserved),
        };
        let mut after = image.clone();
        let outcome = after.apply(command);
        let growth_bytes = usize::try_from(after.growth_bytes(image, self.node_id, REPLICA_BYTES)).unwrap_or(0);
        if growth_bytes <= available_bytes {
            reserved.set_bytes(growth_bytes);
            return Ok(reserved);
        }
        reserved.log_rejection();
        let message = format!(
            "The request needs {growth_bytes} bytes of memory on broker {}, which has {available_bytes} bytes left \
             for metadata. Delete unused topics, ACLs or users, or raise ottla.memory.limit.",
            self.node_id
        );
        let error = ApiError::new(ErrorCode::POLICY_VIOLATION, message);
        Err(CommandResult::Items(outcome.into_items().into_iter().map(|item| item.and(Err(error.clone()))).collect()))
    }
}
