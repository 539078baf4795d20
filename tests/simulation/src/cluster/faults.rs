//! The faults. Each is a task that undoes what it can when its time is up or the round ends, and several run at once.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use simos::{Link, Machine, Trigger};
use test_support::fake_s3::Mode;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::clients::stalled;
use super::damage::{self, Damage, Pending};
use super::losable_objects::losable;
use super::node::Node;
use super::outage;
use super::world::World;

const DURATION_MAX_MS: u64 = 30_000;
const USUAL_FLUSH_TIME: Duration = Duration::from_millis(2);
const DAY_MS: u64 = 86_400_000;
pub(super) const WRONG_DEFAULTS: [&str; 3] =
    ["log.retention.ms=1000", "log.retention.bytes=1", "log.cleanup.policy=compact"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    Restart,
    PowerCut,
    /// A power cut of all nodes, which return one by one.
    Blackout,
    /// The same, but only the processes end.
    KillAll,
    Pause,
    /// The node reaches no other node, but clients still reach it.
    Isolation,
    CutLink,
    SlowLink,
    SlowDisk,
    HungDisk,
    FullDisk,
    FailedFlush,
    UnmountedDisk,
    ClockJump,
    /// A node restarts with a default that deletes records.
    WrongDefault,
    /// Nodes restart with each other's address, and DNS follows late.
    AddressSwap,
    BucketOutage,
    LostObject,
    Damage(Damage),
    BitRot,
    Clone,
    /// No producer sends anything, so no new record sets a replica right.
    Idle,
    StalledClient,
}

impl Fault {
    pub(super) const ALL: &[Fault] = &[
        Fault::Kill,
        Fault::Restart,
        Fault::PowerCut,
        Fault::Blackout,
        Fault::KillAll,
        Fault::Pause,
        Fault::Isolation,
        Fault::CutLink,
        Fault::SlowLink,
        Fault::SlowDisk,
        Fault::HungDisk,
        Fault::FullDisk,
        Fault::FailedFlush,
        Fault::UnmountedDisk,
        Fault::ClockJump,
        Fault::WrongDefault,
        Fault::AddressSwap,
        Fault::BucketOutage,
        Fault::LostObject,
        Fault::Damage(Damage::FlippedBit),
        Fault::Damage(Damage::ZeroedBlocks),
        Fault::Damage(Damage::CutFile),
        Fault::Damage(Damage::MissingFile),
        Fault::Damage(Damage::OldFile),
        Fault::Damage(Damage::OldCopy),
        Fault::Damage(Damage::EmptyDisk),
        Fault::BitRot,
        Fault::Clone,
        Fault::Idle,
        Fault::StalledClient,
    ];
}

pub(super) async fn inject(world: Rc<World>) {
    let mut faults = JoinSet::new();
    while world.next_fault().await
        && let Some(fault) = world.pick(&world.plan.faults)
    {
        let node = match fault {
            Fault::Damage(_) | Fault::UnmountedDisk => world.node(world.victim.get()),
            Fault::ClockJump | Fault::WrongDefault => world.node(world.misled_node.get()),
            Fault::Clone => Some(world.any_node()),
            _ => world.controller().filter(|_| world.one_in(4)).or_else(|| Some(world.any_node())),
        };
        if let Some(node) = node {
            let world = Rc::clone(&world);
            faults.spawn_local(async move { Strike { world: &world, node: &node, fault }.run().await });
        }
    }
    faults.join_all().await;
}

/// The first node of a mirror's cluster, which synchronizes it, may also be misled. The second may lose its disks.
pub(super) async fn inject_into_mirror(world: Rc<World>) {
    use Fault::{ClockJump, CutLink, FailedFlush, FullDisk, HungDisk, Isolation, Kill, Pause, PowerCut, Restart};
    let all = [Kill, PowerCut, Restart, Pause, Isolation, CutLink, HungDisk, FullDisk, FailedFlush, Fault::Blackout];
    let (nodes, mut faults) = (world.mirror.nodes(), JoinSet::new());
    let mut kinds: Vec<_> = (0..3).filter_map(|_| world.pick(&all)).collect();
    kinds.extend(
        world.pick(&[ClockJump, Fault::WrongDefault, Fault::Damage(Damage::EmptyDisk)]).filter(|_| nodes.len() > 1),
    );
    while !nodes.is_empty()
        && world.next_fault().await
        && let Some(fault) = world.pick(&kinds)
    {
        let struck: Vec<_> = match fault {
            Fault::Blackout => nodes.clone(),
            ClockJump | Fault::WrongDefault => nodes[..1].to_vec(),
            Fault::Damage(_) => nodes[1..2].to_vec(),
            _ => world.pick(&nodes).into_iter().collect(),
        };
        for node in struck {
            let (world, fault) = (Rc::clone(&world), if fault == Fault::Blackout { PowerCut } else { fault });
            faults.spawn_local(async move {
                let strike = Strike { world: &world, node: &node, fault };
                if let Fault::Damage(_) = fault { strike.replace_disks().await } else { strike.run().await }
            });
        }
    }
    faults.join_all().await;
}

struct Strike<'run> {
    world: &'run World,
    node: &'run Node,
    fault: Fault,
}

impl Strike<'_> {
    async fn run(&self) {
        let Strike { world, node, fault } = *self;
        match fault {
            Fault::Kill | Fault::PowerCut => self.crash().await,
            Fault::Blackout | Fault::KillAll => outage::strike(world, fault == Fault::Blackout).await,
            Fault::Restart => {
                self.announce("");
                let _hold = node.stop().await;
                self.last("").await;
            }
            Fault::Pause => {
                let process = node.process();
                await_busy_moment(world, node).await;
                process.pause();
                self.last("").await;
                process.resume();
            }
            Fault::Isolation | Fault::CutLink | Fault::SlowLink => self.disturb_network().await,
            Fault::SlowDisk | Fault::HungDisk | Fault::FullDisk | Fault::FailedFlush | Fault::UnmountedDisk => {
                self.disturb_disk().await;
            }
            Fault::ClockJump => {
                let distance_ms =
                    if world.one_in(2) { world.magnitude(400 * DAY_MS) } else { world.number(0..30 * DAY_MS) };
                let offset_ms = distance_ms as i64 * if world.one_in(3) { -1 } else { 1 };
                node.machine.set_clock_offset(offset_ms);
                self.announce(&format!("by {offset_ms} ms"));
                if world.one_in(2) {
                    node.process().kill();
                }
                world.pause(4 * DURATION_MAX_MS).await;
                node.machine.set_clock_offset(0);
            }
            Fault::WrongDefault => {
                let setting = world.pick(&WRONG_DEFAULTS).unwrap_or_default();
                self.announce(setting);
                node.mistake.replace(format!("--set {setting}"));
                drop(node.stop().await);
                world.pause(4 * DURATION_MAX_MS).await;
                node.mistake.take();
                drop(node.stop().await);
            }
            Fault::AddressSwap => self.swap_addresses().await,
            Fault::StalledClient => tokio::select! {
                biased;
                () = self.last("") => {}
                _ = stalled::request_forever(world) => {}
            },
            Fault::BitRot => damage::rot_settled_records(world).await,
            Fault::Clone => damage::run_clone(world, node).await,
            Fault::Idle => {
                world.idle_until.set(simos::elapsed() + Duration::from_millis(world.number(0..DURATION_MAX_MS)))
            }
            Fault::BucketOutage | Fault::LostObject => self.disturb_bucket().await,
            Fault::Damage(damage) => Pending::prepare(world, node, damage).await.inflict(world, node).await,
        }
    }

    fn announce(&self, detail: &str) {
        eprintln!("FAULT {:?} of node {} {detail}", self.fault, self.node.id);
    }

    /// Announces the fault, and waits until it is over.
    async fn last(&self, detail: &str) {
        let duration_ms = match self.world.number(0..4) {
            0 => self.world.magnitude(DURATION_MAX_MS),
            1 => self.world.number(0..DURATION_MAX_MS),
            _ => self.world.number(0..10_000),
        };
        self.announce(&format!("for {duration_ms} ms {detail}"));
        self.world.during_round(sleep(Duration::from_millis(duration_ms))).await;
    }

    async fn crash(&self) {
        await_busy_moment(self.world, self.node).await;
        let _hold = self.node.crash(self.fault == Fault::PowerCut);
        self.last("").await;
    }

    async fn replace_disks(&self) {
        let _hold = self.node.crash(false);
        damage::replace_disks(self.world, self.node);
        self.last("").await;
    }

    async fn swap_addresses(&self) {
        let others = if self.world.one_in(2) { self.world.nodes() } else { vec![self.world.any_node()] };
        let all = || others.iter().map(Rc::as_ref).chain([self.node]);
        let holds: Vec<_> = all().map(|node| node.crash(false)).collect();
        // The connections close before the addresses change.
        sleep(Duration::from_millis(100)).await;
        others.iter().for_each(|other| self.node.machine.swap_addresses(other.machine));
        drop(holds);
        self.last(&format!("with nodes {:?}", others.iter().map(|other| other.id).collect::<Vec<_>>())).await;
        all().for_each(|node| node.machine.publish(&self.world.plan.host(node.id)));
    }

    async fn disturb_network(&self) {
        let Strike { world, node, fault } = *self;
        let other = world.any_node();
        let (others, detail): (Vec<Machine>, _) = match fault {
            Fault::Isolation => {
                let nodes = [world.nodes(), world.mirror.nodes()].concat();
                (nodes.iter().chain(&world.controller()).map(|node| node.machine).collect(), String::new())
            }
            _ if other.id == node.id => (vec![world.machine], "to the clients and the bucket".to_owned()),
            _ => (vec![other.machine], format!("to node {}", other.id)),
        };
        let is_one_way = world.one_in(4);
        let set = |link| {
            for other in others.iter().filter(|other| **other != node.machine) {
                node.machine.set_link(*other, link);
                other.set_link(node.machine, if is_one_way { Link::Up } else { link });
            }
        };
        set(if fault == Fault::SlowLink {
            Link::Slow(Duration::from_millis(world.magnitude(3_000)))
        } else {
            Link::Cut
        });
        self.last(&format!("{detail}{}", if is_one_way { ", one way" } else { "" })).await;
        set(Link::Up);
    }

    async fn disturb_disk(&self) {
        let Strike { world, node, fault } = *self;
        let (machine, Some(dir)) = (node.machine, world.pick(world.plan.log_dirs)) else { return };
        match fault {
            Fault::SlowDisk => {
                machine.set_flush_time(Duration::from_millis(world.magnitude(4_000)));
                self.last("").await;
                machine.set_flush_time(USUAL_FLUSH_TIME);
            }
            Fault::HungDisk => {
                machine.hang_disks(Duration::from_millis(DURATION_MAX_MS));
                self.last("").await;
                machine.hang_disks(Duration::ZERO);
            }
            Fault::FullDisk => {
                machine.fill(dir, Some(world.magnitude(1 << 28)));
                self.last(dir).await;
                machine.fill(dir, None);
            }
            // As the manual says, the broker needs a restart after a failed flush.
            Fault::FailedFlush => {
                machine.fail_next_sync(dir, true);
                self.last(dir).await;
                machine.fail_next_sync(dir, false);
                drop(node.stop().await);
            }
            // A node without any of its disks cannot tell that it is not new.
            _ if !world.has_replicas() && world.plan.log_dirs.len() == 1 => {}
            _ => {
                let Ok(_turn) = world.unmounting.try_lock() else { return };
                self.announce(dir);
                // With another disk to tell it what is missing, the node must come to no harm.
                node.is_damaged.set(node.is_damaged.get() || world.plan.log_dirs.len() == 1);
                let hold = node.stop().await;
                let has_file = |dir: &str, name| machine.tamper(|| Path::new(dir).join(name).exists());
                let knows_disks = world.plan.log_dirs.iter().all(|dir| has_file(dir, "ottla-dir-label"));
                machine.set_mounted(dir, false);
                let was_formatted = has_file(dir, "meta.properties");
                drop(hold);
                self.last(dir).await;
                let _hold = node.stop().await;
                if knows_disks && !node.is_damaged.get() && !was_formatted && has_file(dir, "meta.properties") {
                    simos::fail(&format!("node {} has formatted the mount point {dir}", node.id));
                }
                machine.set_mounted(dir, true);
            }
        }
    }

    async fn disturb_bucket(&self) {
        let world = self.world;
        let Some(bucket) = &world.bucket else { return };
        if self.fault == Fault::BucketOutage {
            let mode =
                world.pick(&[Mode::Flaky, Mode::Flaky, Mode::Down, Mode::Hanging, Mode::Denying]).unwrap_or_default();
            bucket.set_mode(mode);
            self.last(&format!("{mode:?}")).await;
            bucket.set_mode(Mode::Healthy);
            return;
        }
        let mut keys = losable(world, bucket.keys());
        // There are far more of some kinds than of others.
        let kind = world.pick(&["slices/", "slices/", "shared/", "points/", ""]).unwrap_or_default();
        keys.retain(|key| key.contains(kind));
        let is_sibling = |first: &String, second: &String| Path::new(first).parent() == Path::new(second).parent();
        for key in world.pick_from_groups(keys.chunk_by(is_sibling)) {
            self.announce(&key);
            bucket.remove(&key);
            world.has_lost_objects.set(true);
        }
    }
}

/// A broker is idle most of the time, so this usually pauses it in the middle of an operation.
pub(super) async fn await_busy_moment(world: &World, node: &Node) {
    let triggers = [None, Some(Trigger::DiskWrite), Some(Trigger::Rename), Some(Trigger::Send)];
    let Some(trigger) = world.pick(&triggers).flatten() else { return };
    let (process, deadline) = (node.process(), simos::elapsed() + Duration::from_secs(5));
    process.pause_after(trigger, 1 + world.magnitude(64) as u32);
    while !process.is_paused() && simos::elapsed() < deadline && world.pause(40).await {}
}
