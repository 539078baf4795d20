//! Mirrors: read-only copies of another cluster's topics, with the same offsets.
//!
//! The leader of each partition fetches from the source as a consumer (`assignment.rs`, `fetcher.rs`), and appends what
//! continues its log (`copy.rs`). One broker copies the topics, their settings and the groups' offsets (`sync.rs`), and runs the
//! operator's actions (`actions.rs`, `promotion.rs`). The leaders complete a promotion by themselves (`upkeep.rs`).

mod actions;
mod assignment;
mod client_settings;
mod continuity;
mod copy;
mod fetch_session;
mod fetcher;
mod findings;
mod group_commits;
mod groups;
mod progress;
mod promotion;
mod settings;
mod source;
mod status;
mod steps;
mod sync;
mod topics;
mod upkeep;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};

use cluster::Cluster;
use coordinator_runtime::GroupCoordinators;
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use partition::{Partition, PartitionKey};
use progress::Progress;
use share::SharePartitions;
use state::cluster::{Image, MirroredTopic};
pub use status::LeaderStatus;
use sync::SyncReport;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// This broker's part in the cluster's mirrors.
pub struct Mirrors {
    cluster: Arc<Cluster>,
    groups: Arc<GroupCoordinators>,
    shares: Arc<SharePartitions>,
    runtimes: Mutex<Vec<Arc<Runtime>>>,
}

/// What this broker knows about one mirror beside the metadata. Losing it loses no position.
#[derive(Default)]
struct Runtime {
    name: String,
    /// Of the partitions that this broker leads.
    progress: Mutex<HashMap<PartitionKey, Arc<Mutex<Progress>>>>,
    /// Notified when the source's leaders may have changed.
    is_metadata_stale: Notify,
    /// Held for a synchronization or a promotion, so that older group offsets never follow newer ones.
    turn: tokio::sync::Mutex<()>,
    report: Mutex<SyncReport>,
}

/// A partition of a mirror that this broker leads.
struct LedPartition {
    partition: Arc<Partition>,
    /// The epoch in the image that `mirrored` is from. Appending in it fails once that image is out of date.
    leader_epoch: i32,
    mirrored: Arc<MirroredTopic>,
    progress: Arc<Mutex<Progress>>,
}

impl Mirrors {
    pub fn new(cluster: &Arc<Cluster>, groups: &Arc<GroupCoordinators>, shares: &Arc<SharePartitions>) -> Arc<Mirrors> {
        let (cluster, groups, shares) = (Arc::clone(cluster), Arc::clone(groups), Arc::clone(shares));
        Arc::new(Mirrors { cluster, groups, shares, runtimes: Mutex::default() })
    }

    /// Runs the tasks of each mirror while it exists, until `stop` changes. Without a mirror, this only waits for one.
    pub fn supervise(self: Arc<Self>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (mut images, mut running) = (self.cluster.applied_images(), Vec::<(String, JoinSet<()>)>::new());
            loop {
                let image = Arc::clone(&images.borrow_and_update());
                running.retain(|(name, _)| image.mirror(name).is_ok());
                lock(&self.runtimes).retain(|runtime| image.mirror(&runtime.name).is_ok());
                for (name, _) in image.mirrors() {
                    if running.iter().all(|(other, _)| other != name) {
                        let (runtime, mut tasks) = (self.runtime(name), JoinSet::new());
                        spawn(&mut tasks, assignment::run(Arc::clone(&self), Arc::clone(&runtime)));
                        spawn(&mut tasks, upkeep::run(Arc::clone(&self), Arc::clone(&runtime)));
                        spawn(&mut tasks, sync::run(Arc::clone(&self), runtime));
                        running.push((name.to_owned(), tasks));
                    }
                }
                drop(image);
                tokio::select! {
                    _ = images.changed() => {}
                    _ = stop.changed() => return,
                }
            }
        })
    }

    fn runtime(&self, name: &str) -> Arc<Runtime> {
        let mut runtimes = lock(&self.runtimes);
        if let Some(runtime) = runtimes.iter().find(|runtime| runtime.name == name) {
            return Arc::clone(runtime);
        }
        let runtime = Arc::new(Runtime { name: name.to_owned(), ..Runtime::default() });
        runtimes.push(Arc::clone(&runtime));
        runtime
    }

    /// The partitions that this broker leads, sorted by topic. Forgets the progress of all others.
    fn led_partitions(&self, runtime: &Runtime, image: &Image) -> Vec<LedPartition> {
        let (mut led, mut keys) = (Vec::new(), HashSet::new());
        for (topic, mirrored) in image.topics_of_mirror(&runtime.name) {
            let own = (0..).zip(&topic.partitions).filter(|(_, state)| state.leader == self.cluster.node_id());
            for (index, state) in own {
                keys.insert((topic.id, index));
                let partition = self.cluster.partitions().leader_by_id(topic.id, index).ok();
                let Some(partition) = partition.filter(|partition| partition.leader_epoch() == state.leader_epoch)
                else {
                    continue;
                };
                let new = || Arc::new(Mutex::new(Progress::new(&partition, mirrored.added_ms, self.now_ms())));
                let progress = Arc::clone(lock(&runtime.progress).entry(partition.key()).or_insert_with(new));
                lock(&progress).adopt(mirrored.findings.get(&index), state.leader_epoch);
                led.push(LedPartition {
                    partition,
                    leader_epoch: state.leader_epoch,
                    mirrored: Arc::clone(mirrored),
                    progress,
                });
            }
        }
        lock(&runtime.progress).retain(|key, _| keys.contains(key));
        led
    }

    /// The monotonic time.
    fn now_ms(&self) -> i64 {
        self.cluster.partitions().clock().monotonic_ms().cast_signed()
    }
}

/// The broker that synchronizes all mirrors and runs the actions on them.
fn coordinator(image: &Image) -> Option<i32> {
    image.brokers().map(|broker| broker.broker_id).find(|id| image.is_active(*id))
}

/// Boxes the task, so that tokio's code for running one is compiled only once.
fn spawn(tasks: &mut JoinSet<()>, task: impl Future<Output = ()> + Send + 'static) -> tokio::task::AbortHandle {
    tasks.spawn(Box::pin(task) as std::pin::Pin<Box<dyn Future<Output = ()> + Send>>)
}
