//! Reads the mirror's topics, which must be the source's at every moment.

use client::{ClientError, Cluster, StartOffset, list_offsets};

use super::reader::{Fetch, decode};
use crate::cluster::ledger::Read;
use crate::cluster::mirror::bootstrap;
use crate::cluster::world::{World, ensure};

pub(super) async fn read(world: &World) -> Result<(), ClientError> {
    let cluster = Cluster::connect(&bootstrap(world), "test").await?;
    while world.pause(world.plan.request_pause_ms / 2).await {
        let Some(partition) = world.pick(&world.ledger().all_partitions()) else { break };
        let start = list_offsets(&cluster, std::slice::from_ref(&partition), StartOffset::Earliest).await?[&partition];
        ensure(world.ledger().check_start(&partition, start, simos::elapsed()));
        let offset = if world.one_in(4) { start } else { start.max(world.mirror.kept_end(&partition)) };
        let leader = cluster.broker(cluster.topic(&partition.topic).await?.leader(partition.partition)?).await?;
        let data = Fetch::at(&partition, offset).send(&leader).await?;
        // A failover appends its own markers.
        if !world.mirror.may_have_ended(&partition.topic) {
            let mut read = Read { offsets: offset..offset, ..Read::default() };
            decode(world, &partition, data, &mut read)?;
            world.mirror.must_keep(&partition, read.offsets.end);
            ensure(world.ledger().check_mirrored_read(&partition, read, simos::elapsed()));
        }
    }
    Ok(())
}
