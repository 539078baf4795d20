//! Estimates of the heap memory that cluster metadata takes on one broker.
//!
//! The estimates include what the broker derives from the metadata image (open partitions, the authorizer, quota
//! tables), B-tree nodes that may be half empty, and the allocator's rounding.

use super::client_quota::QuotaEntity;
use super::cow_map::SharedMap;
use super::delegation_token::DelegationToken;
use super::image::{ConfigResource, Configs, Image, Topic};
use super::partition::PartitionState;
use super::scram_credential::ScramCredentials;

impl Image {
    /// Returns how many more bytes of heap this image takes than `before` on broker `broker_id`. Each replica on that
    /// broker costs `replica_bytes`. If one image was derived from the other, this call takes time proportional to the
    /// changes between them.
    pub fn growth_bytes(&self, before: &Image, broker_id: i32, replica_bytes: usize) -> isize {
        let topic = |topic: &Topic| {
            let replicas = topic.partitions.iter().filter(|partition| partition.replicas.contains(&broker_id));
            288 + 2 * topic.name.len()
                + topic.partitions.len() * (size_of::<PartitionState>() + 32)
                + replicas.count() * (replica_bytes + 2 * topic.name.len())
        };
        growth(&before.topics, &self.topics, |_, value| topic(value))
            + growth(&before.configs, &self.configs, configs_bytes)
            + growth(&before.quotas, &self.quotas, |entity, _| quota_bytes(entity))
            + growth(&before.acls, &self.acls, |acl, ()| {
                768 + 4 * (acl.name.len() + acl.principal.len() + acl.host.len())
            })
            + growth(&before.scram, &self.scram, |user, credentials| user_bytes(user, credentials))
            + growth(&before.tokens, &self.tokens, |_, token| token_bytes(token))
            + growth(&before.partition_backups, &self.partition_backups, |_, _| 384)
            + growth(&before.mirrored_topics, &self.mirrored_topics, |_, _| 1024)
    }
}

fn growth<K: Ord + Clone, V: Clone + PartialEq>(
    before: &SharedMap<K, V>,
    after: &SharedMap<K, V>,
    bytes: impl Fn(&K, &V) -> usize,
) -> isize {
    let size = |key: &K, value: Option<&V>| value.map_or(0, |value| bytes(key, value)).cast_signed();
    let differences = before.differences(after, |old, new| old == new);
    differences.into_iter().map(|(key, old, new)| size(key, new) - size(key, old)).sum()
}

fn configs_bytes(resource: &ConfigResource, configs: &Configs) -> usize {
    let name_bytes = match resource {
        ConfigResource::Topic(name) | ConfigResource::Group(name) | ConfigResource::ClientMetrics(name) => name.len(),
        ConfigResource::Broker(_) | ConfigResource::DefaultBroker => 0,
    };
    768 + 2 * name_bytes + configs.iter().map(|(key, value)| 96 + key.len() + 3 * value.len()).sum::<usize>()
}

fn quota_bytes(entity: &QuotaEntity) -> usize {
    1536 + 4 * entity.0.values().flatten().map(String::len).sum::<usize>()
}

fn user_bytes(user: &str, credentials: &ScramCredentials) -> usize {
    let credentials = credentials.values().map(|stored| stored.salt.len() + 2 * stored.stored_key.len());
    1152 + 2 * user.len() + credentials.sum::<usize>()
}

fn token_bytes(token: &DelegationToken) -> usize {
    let texts = [&token.id, &token.owner, &token.requester].into_iter().chain(&token.renewers);
    256 + texts.map(|text| 32 + 2 * text.len()).sum::<usize>()
}
