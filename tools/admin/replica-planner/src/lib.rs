//! Plans the partition reassignments that balance a cluster, drain brokers or change a topic's replication factor.
//!
//! Planning is deterministic and does no I/O: the same [`Layout`] always gives the same moves. A plan never puts a
//! replica on a broker that is down or cordoned, and never moves a replica in a way that spreads its partition over fewer racks,
//! unless the replica is on a broker that is being drained.

mod balance;
mod disk_space;
mod disk_usage;
mod drain;
mod layout;
mod leaders;
mod placement;
mod replication_factor;

pub use balance::balance;
pub use disk_space::check_disk_space;
pub use drain::drain;
pub use layout::{Broker, Layout, Move, Partition, PlanError};
pub use replication_factor::{change_replication_factor, raise_replication_factor};
