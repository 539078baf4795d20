//! The simulated cluster, the operations that an operator or a failure performs on it, and the invariants.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use fastrand::Rng;
use simos::Link;
use state::cluster::Image;
use tokio::sync::watch;
use tracing::Level;

use super::disk::{Backup, Volume};
use super::node::{self, Machine, Process, Shared, View, Workload, config_keys};

/// The index of the spare machine, on which copies of other nodes are started.
pub(super) const SPARE: usize = 0;
/// One more than the largest number of voters that a cluster chooses by itself.
const RESIZABLE_NODES_MAX: usize = 6;
const CHECK_INTERVAL_MS: u64 = 50;
const HEAL_TIMEOUT_MS: u64 = 120_000;

pub(super) struct World {
    pub(super) random: Rng,
    /// The node IDs of the voters. A node's ID is also its index in `hosts`.
    pub(super) voters: Vec<usize>,
    /// The voters, followed by the observers.
    pub(super) members: Vec<usize>,
    /// Backups from earlier in the cluster's history, by node.
    pub(super) backups: BTreeMap<usize, Backup>,
    workload: Arc<Shared<Workload>>,
    hosts: Vec<Host>,
    /// The state of a link that is not cut.
    link: Link,
    log_level: Option<Level>,
    /// The first metadata image seen at each log index. Every node must have the same image at that index.
    images: BTreeMap<u64, Arc<Image>>,
}

/// A machine, and what stands for it in `simos`.
struct Host {
    machine: Arc<Shared<Machine>>,
    os: simos::Machine,
    process: Option<simos::Process>,
}

impl World {
    /// A cluster whose voters are those in the configured list.
    pub(super) fn listed(seed: u64, log_level: Option<Level>) -> World {
        World::new(seed, log_level, &[(3, 0), (3, 0), (3, 1), (5, 0)], false)
    }

    /// A cluster that nodes can join and leave.
    pub(super) fn resizable(seed: u64, log_level: Option<Level>) -> World {
        World::new(seed, log_level, &[(1, 0), (3, 0), (5, 0)], true)
    }

    /// `sizes` are the possible numbers of voters and observers at the start.
    fn new(seed: u64, log_level: Option<Level>, sizes: &[(usize, usize)], auto_join: bool) -> World {
        let mut random = Rng::with_seed(seed);
        let (voters, observers) = *random.choice(sizes).unwrap();
        let link = Link::Slow(Duration::from_millis(random.u64(1..20)));
        let mut hosts = Vec::new();
        for index in 0..=if auto_join { RESIZABLE_NODES_MAX } else { voters + observers } {
            let machine = Shared::new(Machine {
                node_id: index as i32,
                host: format!("n{index}"),
                voter_hosts: (1..=voters).map(|voter| format!("n{voter}")).collect(),
                volume: Volume::new(random.u64(..)),
                process: Process::Off,
                auto_join,
                requested_change: None,
                is_stopping: false,
                wait_reason: watch::Sender::new(None),
            });
            let os = simos::Machine::new(Ipv4Addr::new(10, 0, 0, index as u8 + 1), 1);
            os.publish(&format!("n{index}"));
            hosts.push(Host { machine, os, process: None });
        }
        let world = World {
            random,
            voters: (1..=voters).collect(),
            members: (1..=voters + observers).collect(),
            workload: Arc::default(),
            backups: BTreeMap::new(),
            hosts,
            link,
            log_level,
            images: BTreeMap::new(),
        };
        (0..world.hosts.len()).for_each(|node| world.set_links(node, link));
        world
    }

    pub(super) fn trace_event(&self, event: &str) {
        println!("{event}");
    }

    pub(super) fn machine(&self, node: usize) -> MutexGuard<'_, Machine> {
        self.hosts[node].machine.lock()
    }

    pub(super) fn workload(&self) -> MutexGuard<'_, Workload> {
        self.workload.lock()
    }

    /// The machines on which a new node can start.
    pub(super) fn absent_machines(&self) -> Vec<usize> {
        (1..self.hosts.len()).filter(|node| !self.members.contains(node)).collect()
    }

    /// Gives every member the addresses of all members, which a node needs after it has lost its log.
    pub(super) fn update_lists(&mut self) {
        let hosts: Vec<String> = self.members.iter().map(|node| format!("n{node}")).collect();
        self.members.iter().for_each(|node| self.machine(*node).voter_hosts.clone_from(&hosts));
        // A backup from before a membership change may not know any current member.
        self.backups.clear();
    }

    pub(super) fn view(&self, node: usize) -> Option<View> {
        match &self.machine(node).process {
            Process::Ready(view) => Some(view.clone()),
            _ => None,
        }
    }

    pub(super) fn exit_reason(&self, node: usize) -> Option<String> {
        match &self.machine(node).process {
            Process::Exited(reason) => Some(reason.clone()),
            _ => None,
        }
    }

    pub(super) fn controller(&self) -> usize {
        let leader = self.members.iter().find_map(|node| self.view(*node)?.status.leader_id);
        leader.map(|leader| leader as usize).filter(|leader| self.members.contains(leader)).unwrap_or(self.members[0])
    }

    pub(super) fn start(&mut self, node: usize) {
        self.trace_event(&format!("start {node}"));
        self.end_process(node);
        self.machine(node).process = Process::Starting;
        let host = &mut self.hosts[node];
        let (machine, workload, log_level) = (Arc::clone(&host.machine), Arc::clone(&self.workload), self.log_level);
        host.process = Some(host.os.spawn(&format!("n{node}"), move || node::main(&machine, &workload, log_level)));
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.trace_event(&format!("kill {node}"));
        self.end_process(node);
    }

    /// Leaves the machine running, so that it refuses connections.
    fn end_process(&mut self, node: usize) {
        self.hosts[node].process.take().into_iter().for_each(simos::Process::kill);
        self.hosts[node].os.power_on();
        self.machine(node).process = Process::Off;
        self.machine(node).is_stopping = false;
        self.machine(node).volume.disk.end_process();
    }

    pub(super) fn stop(&mut self, node: usize) {
        self.machine(node).is_stopping = true;
        self.run_until(5_000, |world| world.view(node).is_none());
        self.kill(node);
    }

    /// Simulates a power cut: the disk fails mid-operation, and the machine stops responding.
    pub(super) fn cut_power(&mut self, node: usize) {
        self.trace_event(&format!("power cut of {node}"));
        let disk = self.machine(node).volume.disk.clone();
        disk.fail_power_after(self.random.u64(..8));
        let delay_ms = self.random.u64(..300);
        self.run_ms(delay_ms);
        self.machine(node).process = Process::Off;
        self.hosts[node].os.cut_power();
        disk.restart(&mut self.random);
    }

    /// Takes a node down by a kill, a clean stop or a power cut, at random.
    pub(super) fn take_down(&mut self, node: usize) {
        match self.random.u8(..3) {
            0 => self.kill(node),
            1 => self.stop(node),
            _ => self.cut_power(node),
        }
    }

    /// Cuts all links of a node until [`World::heal`].
    pub(super) fn isolate(&mut self, node: usize) {
        self.trace_event(&format!("isolate {node}"));
        self.set_links(node, Link::Cut);
    }

    fn set_links(&self, node: usize, link: Link) {
        let own = self.hosts[node].os;
        for other in self.hosts.iter().map(|host| host.os).filter(|other| *other != own) {
            own.set_link(other, link);
            other.set_link(own, link);
        }
    }

    /// Resets the expected state to `image`, after an operator has accepted the loss of all changes that it lacks.
    pub(super) fn rewind_to(&mut self, image: &Image) {
        self.workload().acknowledged = config_keys(image);
        self.images.clear();
        self.backups.clear();
    }

    pub(super) fn run_ms(&mut self, duration_ms: u64) {
        self.run_until(duration_ms, |_| false);
    }

    /// Returns whether `is_done` became true in time.
    pub(super) fn run_until(&mut self, timeout_ms: u64, mut is_done: impl FnMut(&mut World) -> bool) -> bool {
        for _ in 0..timeout_ms.div_ceil(CHECK_INTERVAL_MS) {
            std::thread::sleep(Duration::from_millis(CHECK_INTERVAL_MS));
            self.check_images_agree();
            if is_done(self) {
                return true;
            }
        }
        false
    }

    fn check_images_agree(&mut self) {
        for node in &self.members {
            let Some(View { image, .. }) = self.view(*node) else { continue };
            let first = self.images.entry(image.applied_index()).or_insert_with(|| Arc::clone(&image));
            if first.controller_epoch() != image.controller_epoch() || first.all_configs().ne(image.all_configs()) {
                self.fail(&format!("node {node} has another image at entry {}", image.applied_index()));
            }
        }
    }

    /// Fails the test unless clients get a few more changes acknowledged within `timeout_ms`.
    pub(super) fn expect_progress(&mut self, timeout_ms: u64) {
        let target = self.workload().acknowledged.len() + 5;
        self.workload().is_idle = false;
        if !self.run_until(timeout_ms, |world| world.workload().acknowledged.len() >= target) {
            self.fail("the cluster makes no progress");
        }
    }

    /// Ends all network and disk faults, and starts the nodes that are down, other than `lost`, in random order.
    pub(super) fn end_faults_except(&mut self, lost: Option<usize>) {
        let mut members = self.members.clone();
        self.random.shuffle(&mut members);
        for node in &members {
            self.set_links(*node, self.link);
            self.machine(*node).volume.set_flush_ms(1);
        }
        for node in members {
            if matches!(self.machine(node).process, Process::Off) && Some(node) != lost {
                self.start(node);
                let delay_ms = self.random.choice([0, 0, 100, 1_000]).unwrap();
                self.run_ms(delay_ms);
            }
        }
    }

    /// Ends all faults, and checks that nothing is lost.
    pub(super) fn heal(&mut self) {
        self.end_faults_except(None);
        if self.machine(SPARE).auto_join {
            // Until the cluster has settled, only the number of voters is known.
            let count = self.members.len().min(5);
            self.voters = self.members[..count - (1 - count % 2)].to_vec();
        }
        if !self.run_until(HEAL_TIMEOUT_MS, World::is_healed) {
            self.fail("the cluster does not heal");
        }
        self.expect_progress(HEAL_TIMEOUT_MS);
        let acknowledged = self.workload().acknowledged.clone();
        let has_all = |world: &World, node: usize| {
            world.view(node).is_some_and(|view| config_keys(&view.image).is_superset(&acknowledged))
        };
        if !self.run_until(HEAL_TIMEOUT_MS, |world| {
            world.is_healed() && world.members.iter().all(|node| has_all(world, *node))
        }) {
            self.fail("an acknowledged change is lost");
        }
        let status = self.view(self.members[0]).unwrap().status;
        self.voters = status.voters.iter().map(|voter| voter.node_id as usize).collect();
        self.members.sort_by_key(|node| (!self.voters.contains(node), *node));
        self.trace_event(&format!("healed with {} changes", acknowledged.len()));
    }

    fn is_healed(&mut self) -> bool {
        if let Some(reason) = self.members.iter().find_map(|node| self.exit_reason(*node)) {
            self.fail(&format!("a node has exited: {reason}"));
        }
        let has_voters = |View { status, .. }| {
            status.voters.len() == self.voters.len() && status.observers.len() == self.members.len() - self.voters.len()
        };
        self.members.iter().all(|node| self.view(*node).is_some_and(has_voters))
    }

    pub(super) fn fail(&self, problem: &str) -> ! {
        let describe = |node: &usize| {
            let machine = self.machine(*node);
            match &machine.process {
                Process::Off => format!("{node}: off"),
                Process::Starting => format!("{node}: starting: {:?}", *machine.wait_reason.borrow()),
                Process::Ready(view) => format!("{node}: {:?}", view.status),
                Process::Exited(reason) => format!("{node}: exited: {reason}"),
            }
        };
        let nodes: Vec<String> = self.members.iter().map(describe).collect();
        simos::fail(&format!("{problem}\n{}", nodes.join("\n")))
    }
}
