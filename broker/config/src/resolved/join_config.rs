//! The settings that govern how this node joins and leaves a cluster.

use super::typed_reader::TypedReader;

/// A node that joins gets no vote and no existing replicas for this long, so that the cluster survives if it does not stay.
pub(super) const JOIN_PROBATION_MS: u64 = 10_000;

/// How this node joins and leaves a cluster.
#[derive(Clone, Copy, Debug)]
pub struct JoinConfig {
    /// Whether the node joins with `ottla.join` or `controller.quorum.auto.join.enable`, or is a member without a configured
    /// controller list.
    pub(crate) is_automatic: bool,
    /// `ottla.rejoin.after.removal`.
    pub(crate) rejoins_after_removal: bool,
    /// `ottla.auto.balance.enable`.
    pub balances_new_brokers: bool,
}

impl TypedReader<'_> {
    pub(super) fn join(&self) -> JoinConfig {
        let source = self.0.source();
        JoinConfig {
            is_automatic: source.is_joining()
                || source.lists_own_address
                || self.flag("controller.quorum.auto.join.enable"),
            rejoins_after_removal: self.flag("ottla.rejoin.after.removal"),
            balances_new_brokers: self.flag("ottla.auto.balance.enable"),
        }
    }
}
