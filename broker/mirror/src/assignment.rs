//! Gives each partition that this broker leads to the fetcher for its leader at the source.

use std::sync::Arc;
use std::time::Duration;

use foundation::mutex::lock;
use ordered::OrderBy;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::copy::PartitionCopy;
use super::fetcher::Fetcher;
use super::source::{Obstacle, Source, SourceLeader, SourceView};
use super::{LedPartition, Mirrors, Runtime, spawn};

const METADATA_MAX_AGE: Duration = Duration::from_secs(5);
const METADATA_MIN_AGE: Duration = Duration::from_millis(200);
/// The broker's lease can return without a new image.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The answer to a request for the metadata of `topics`.
struct Lookup {
    topics: Vec<String>,
    found: Result<(Arc<Source>, SourceView), String>,
}

/// A fetcher, which is replaced when anything that it was started for changes.
struct Running {
    source: Arc<Source>,
    /// The address of each `Partition`, its leader epoch, and its leader at the source.
    partitions: Vec<(usize, i32, SourceLeader)>,
    task: AbortHandle,
}

pub(super) async fn run(mirrors: Arc<Mirrors>, runtime: Arc<Runtime>) {
    let (wanted, lookups) = (watch::Sender::new(Vec::new()), watch::Sender::new(None));
    tokio::join!(
        look_up(&mirrors, &runtime, wanted.subscribe(), &lookups),
        assign(&mirrors, &runtime, &wanted, lookups.subscribe())
    );
}

/// Keeps the source's metadata for the `wanted` topics up to date.
async fn look_up(
    mirrors: &Mirrors,
    runtime: &Runtime,
    mut wanted: watch::Receiver<Vec<String>>,
    lookups: &watch::Sender<Option<Arc<Lookup>>>,
) {
    let mut source: Option<Arc<Source>> = None;
    loop {
        let (topics, image) = (wanted.borrow_and_update().clone(), mirrors.cluster.image());
        let Some(mirror) = image.mirror(&runtime.name).ok().filter(|_| !topics.is_empty()) else {
            source = None;
            lookups.send_replace(None);
            let _ = timeout(METADATA_MAX_AGE, wanted.changed()).await;
            continue;
        };
        // After a failure, the client settings are read again.
        let opened = source.take().filter(|source| source.is_of(mirror)).map(Ok);
        let found = match opened.unwrap_or_else(|| Source::open(&mirrors.cluster, &runtime.name, mirror).map(Arc::new))
        {
            Ok(opened) => opened.view(Some(&topics)).await.map(|view| (Arc::clone(source.insert(opened)), view)),
            Err(problem) => Err(problem),
        };
        let is_incomplete = found.as_ref().is_ok_and(|(_, view)| {
            view.topics.values().flat_map(|topic| &topic.partitions).any(|partition| partition.leader_id < 0)
        });
        let max_age = if found.is_err() || is_incomplete { CHECK_INTERVAL } else { METADATA_MAX_AGE };
        lookups.send_replace(Some(Arc::new(Lookup { topics, found })));
        sleep(METADATA_MIN_AGE).await;
        tokio::select! {
            () = sleep(max_age) => {}
            () = runtime.is_metadata_stale.notified() => {}
            _ = wanted.changed() => {}
        }
    }
}

async fn assign(
    mirrors: &Arc<Mirrors>,
    runtime: &Arc<Runtime>,
    wanted: &watch::Sender<Vec<String>>,
    mut lookups: watch::Receiver<Option<Arc<Lookup>>>,
) {
    let (mut images, mut tasks, mut running) =
        (mirrors.cluster.applied_images(), JoinSet::new(), Vec::<Running>::new());
    loop {
        let (image, lookup) = (Arc::clone(&images.borrow_and_update()), lookups.borrow_and_update().clone());
        let mut led = mirrors.led_partitions(runtime, &image);
        let mirror = image.mirror(&runtime.name).ok().filter(|mirror| !mirror.is_paused);
        led.retain(|led| mirror.is_some() && !led.mirrored.is_promoted);
        let mut topics: Vec<String> = led.iter().map(|led| led.partition.topic().to_owned()).collect();
        topics.dedup();
        topics.order();
        wanted.send_if_modified(|wanted| std::mem::replace(wanted, topics) != *wanted);

        let mut before = std::mem::take(&mut running);
        for (source, copies) in lookup.iter().flat_map(|lookup| group_by_leader(lookup, std::mem::take(&mut led))) {
            let identity = |(led, leader): &(LedPartition, SourceLeader)| {
                (Arc::as_ptr(&led.partition).addr(), led.leader_epoch, leader.clone())
            };
            let partitions: Vec<_> = copies.iter().map(identity).collect();
            let is_same = |old: &Running| Arc::ptr_eq(&old.source, &source) && old.partitions == partitions;
            if let Some(position) = before.iter().position(is_same) {
                running.push(before.swap_remove(position));
                continue;
            }
            let address = copies[0].1.address.clone();
            let copies = copies.into_iter().map(|(led, leader)| PartitionCopy::new(led, leader)).collect();
            let task = spawn(&mut tasks, Fetcher::new(mirrors, runtime, &source, address, copies).run());
            running.push(Running { source, partitions, task });
        }
        before.iter().for_each(|old| old.task.abort());
        while tasks.try_join_next().is_some() {}
        drop((image, lookup));
        tokio::select! {
            _ = images.changed() => {}
            _ = lookups.changed() => {}
            () = sleep(CHECK_INTERVAL) => {}
        }
    }
}

type Assigned = Vec<(LedPartition, SourceLeader)>;

/// Groups the partitions that can be read by the address to read them at, and notes why the others cannot.
fn group_by_leader(lookup: &Lookup, led: Vec<LedPartition>) -> Vec<(Arc<Source>, Assigned)> {
    let mut groups: Vec<(Arc<Source>, Assigned)> = Vec::new();
    for led in led {
        let (name, index) = (led.partition.topic(), led.partition.key().1);
        let found: Result<_, Obstacle> = match &lookup.found {
            Err(problem) => Err(Obstacle::of_source(problem)),
            Ok(_) if lookup.topics.binary_search_by(|topic| topic.as_str().cmp(name)).is_err() => continue,
            Ok((source, view)) => view.leader(name, led.mirrored.source_id, index).map(|leader| (source, leader)),
        };
        match found {
            Err(obstacle) => {
                let mut progress = lock(&led.progress);
                // Another topic or cluster has taken the source's place.
                progress.source_end.take_if(|_| obstacle.is_lasting);
                progress.block(&led.partition, obstacle);
            }
            Ok((source, leader)) => match groups.iter_mut().find(|(_, group)| group[0].1.address == leader.address) {
                Some((_, group)) => group.push((led, leader)),
                None => groups.push((Arc::clone(source), vec![(led, leader)])),
            },
        }
    }
    groups
}
