//! The clients that work during a round. Each tells the ledger what it is about to do, and what it has seen.

pub(super) mod commits;
mod mirror_reader;
pub(super) mod queue;
pub(super) mod reader;
mod record;
pub(super) mod stalled;
pub(super) mod visitor;
mod writers;

use std::rc::Rc;

use client::{ClientError, Cluster};
use tokio::task::JoinSet;

use super::plan::{QUEUE, QUIET, TRANSACTIONAL};
use super::world::World;

pub(super) const SHARE_GROUP: &str = "workers";
pub(super) const DEAD_LETTERS: &str = "dlq.queue";

pub(super) fn start(world: &Rc<World>, tasks: &mut JoinSet<()>) {
    for &topic in world.plan.topics.iter().filter(|topic| **topic != QUIET) {
        for _ in 0..world.number(1..3) {
            let id = format!("writer-{}", world.number(0..3));
            match topic {
                TRANSACTIONAL => {
                    spawn(world, tasks, async move |world, cluster| writers::transact(world, cluster, &id).await)
                }
                _ => spawn(world, tasks, async move |world, cluster| writers::produce(world, cluster, topic).await),
            }
            if topic == QUEUE {
                spawn(world, tasks, queue::work);
            }
        }
    }
    spawn(world, tasks, commits::commit);
    spawn(world, tasks, reader::read_at_random);
    spawn(world, tasks, reader::follow);
    if world.plan.mirror_node_count > 0 {
        spawn(world, tasks, async |world, _| mirror_reader::read(world).await);
    }
}

/// Runs a client until the round ends, and starts it again after each error.
fn spawn(
    world: &Rc<World>,
    tasks: &mut JoinSet<()>,
    client: impl AsyncFn(&World, &Cluster) -> Result<(), ClientError> + 'static,
) {
    let world = Rc::clone(world);
    tasks.spawn_local(async move {
        while world.pause(1_000).await {
            world
                .during_round(async { client(&world, &Cluster::connect(&world.bootstrap(), "test").await?).await })
                .await;
        }
    });
}
