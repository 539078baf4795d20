//! The simulated cluster, the operations that an operator or a failure performs on it, and the invariants.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use raft::Quorum;
use state::cluster::Image;
use tokio::sync::watch;
use turmoil::Sim;

use crate::disk::{Backup, Volume};
use crate::node::{self, Machine, Process, Workload, config_keys};

/// The index of the spare machine, on which copies of other nodes are started.
pub(crate) const SPARE: usize = 0;
/// One more than the largest number of voters that a cluster chooses by itself.
const RESIZABLE_NODES_MAX: usize = 6;
const TICK_MS: u64 = 2;
const CHECK_INTERVAL_MS: u64 = 50;
const HEAL_TIMEOUT_MS: u64 = 120_000;

pub(crate) struct World {
    pub(crate) random: Rng,
    /// The node IDs of the voters. A node's ID is also its index in `machines`.
    pub(crate) voters: Vec<usize>,
    /// The voters, followed by the observers.
    pub(crate) members: Vec<usize>,
    pub(crate) workload: Rc<RefCell<Workload>>,
    /// Backups from earlier in the cluster's history, by node.
    pub(crate) backups: BTreeMap<usize, Backup>,
    sim: Sim<'static>,
    machines: Vec<Rc<RefCell<Machine>>>,
    /// The first metadata image seen at each log index. Every node must have the same image at that index.
    images: BTreeMap<u64, Image>,
}

impl World {
    /// A cluster whose voters are those in the configured list.
    pub(crate) fn listed(seed: u64) -> World {
        World::new(seed, &[(3, 0), (3, 0), (3, 1), (5, 0)], false)
    }

    /// A cluster that nodes can join and leave.
    pub(crate) fn resizable(seed: u64) -> World {
        World::new(seed, &[(1, 0), (3, 0), (5, 0)], true)
    }

    /// `sizes` are the possible numbers of voters and observers at the start.
    fn new(seed: u64, sizes: &[(usize, usize)], auto_join: bool) -> World {
        raft::simulated::seed(seed);
        let mut random = Rng::with_seed(seed);
        let (voters, observers) = *random.choice(sizes).unwrap();
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .simulation_duration(Duration::from_secs(100_000))
            .tick_duration(Duration::from_millis(TICK_MS))
            .max_message_latency(Duration::from_millis(random.u64(1..20)))
            .tcp_capacity(4096)
            .ephemeral_ports(10_000..=65_535)
            .build();
        let (workload, mut machines) = (Rc::<RefCell<Workload>>::default(), Vec::new());
        for index in 0..=if auto_join { RESIZABLE_NODES_MAX } else { voters + observers } {
            let machine = Rc::new(RefCell::new(Machine {
                node_id: index as i32,
                host: format!("n{index}"),
                voter_hosts: (1..=voters).map(|voter| format!("n{voter}")).collect(),
                volume: Volume::new(random.u64(..)),
                process: Process::Off,
                auto_join,
                requested_change: None,
                is_stopping: false,
                wait_reason: watch::Sender::new(None),
            }));
            machines.push(Rc::clone(&machine));
            let workload = Rc::clone(&workload);
            sim.host(format!("n{index}"), move || node::run(Rc::clone(&machine), Rc::clone(&workload)));
        }
        World {
            random,
            voters: (1..=voters).collect(),
            members: (1..=voters + observers).collect(),
            workload,
            backups: BTreeMap::new(),
            sim,
            machines,
            images: BTreeMap::new(),
        }
    }

    pub(crate) fn trace_event(&self, event: &str) {
        println!("{:>8} ms: {event}", self.sim.elapsed().as_millis());
    }

    pub(crate) fn machine(&self, node: usize) -> RefMut<'_, Machine> {
        self.machines[node].borrow_mut()
    }

    /// The machines on which a new node can start.
    pub(crate) fn absent_machines(&self) -> Vec<usize> {
        (1..self.machines.len()).filter(|node| !self.members.contains(node)).collect()
    }

    /// Gives every member the addresses of all members, which a node needs after it has lost its log.
    pub(crate) fn update_lists(&mut self) {
        let hosts: Vec<String> = self.members.iter().map(|node| format!("n{node}")).collect();
        self.members.iter().for_each(|node| self.machine(*node).voter_hosts.clone_from(&hosts));
        // A backup from before a membership change may not know any current member.
        self.backups.clear();
    }

    pub(crate) fn quorum(&self, node: usize) -> Option<Quorum> {
        match &self.machine(node).process {
            Process::Ready(quorum) => Some(quorum.clone()),
            _ => None,
        }
    }

    pub(crate) fn exit_reason(&self, node: usize) -> Option<String> {
        match &self.machine(node).process {
            Process::Exited(reason) => Some(reason.clone()),
            _ => None,
        }
    }

    pub(crate) fn controller(&self) -> usize {
        let leader = self.members.iter().find_map(|node| self.quorum(*node)?.leader_id());
        leader.map(|leader| leader as usize).filter(|leader| self.members.contains(leader)).unwrap_or(self.members[0])
    }

    pub(crate) fn start(&mut self, node: usize) {
        self.trace_event(&format!("start {node}"));
        self.replace_process(node, Process::Starting);
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.trace_event(&format!("kill {node}"));
        self.replace_process(node, Process::Off);
    }

    fn replace_process(&mut self, node: usize, process: Process) {
        self.machine(node).process = process;
        self.machine(node).is_stopping = false;
        self.sim.bounce(format!("n{node}"));
        self.machine(node).volume.disk.end_process();
    }

    pub(crate) fn stop(&mut self, node: usize) {
        self.machine(node).is_stopping = true;
        self.run_until(5_000, |world| world.quorum(node).is_none());
        self.kill(node);
    }

    /// Simulates a power cut: the disk fails mid-operation, and the machine stops responding.
    pub(crate) fn cut_power(&mut self, node: usize) {
        self.trace_event(&format!("power cut of {node}"));
        let disk = self.machine(node).volume.disk.clone();
        disk.fail_power_after(self.random.u64(..8));
        let delay_ms = self.random.u64(..300);
        self.run_ms(delay_ms);
        self.machine(node).process = Process::Off;
        self.sim.crash(format!("n{node}"));
        disk.restart(&mut self.random);
    }

    /// Takes a node down by a kill, a clean stop or a power cut, at random.
    pub(crate) fn take_down(&mut self, node: usize) {
        match self.random.u8(..3) {
            0 => self.kill(node),
            1 => self.stop(node),
            _ => self.cut_power(node),
        }
    }

    /// Delays all traffic of a node until [`World::heal`].
    pub(crate) fn isolate(&mut self, node: usize) {
        self.trace_event(&format!("isolate {node}"));
        self.members
            .iter()
            .filter(|other| **other != node)
            .for_each(|other| self.sim.hold(format!("n{node}"), format!("n{other}")));
    }

    /// Resets the expected state to `image`, after an operator has accepted the loss of all changes that it lacks.
    pub(crate) fn rewind_to(&mut self, image: &Image) {
        self.workload.borrow_mut().acknowledged = config_keys(image);
        self.images.clear();
        self.backups.clear();
    }

    pub(crate) fn run_ms(&mut self, duration_ms: u64) {
        self.run_until(duration_ms, |_| false);
    }

    /// Returns whether `is_done` became true in time.
    pub(crate) fn run_until(&mut self, timeout_ms: u64, mut is_done: impl FnMut(&mut World) -> bool) -> bool {
        for _ in 0..timeout_ms.div_ceil(CHECK_INTERVAL_MS) {
            for _ in 0..CHECK_INTERVAL_MS / TICK_MS {
                self.sim.step().unwrap();
            }
            self.check_images_agree();
            if is_done(self) {
                return true;
            }
        }
        false
    }

    fn check_images_agree(&mut self) {
        for (node, quorum) in
            self.members.clone().into_iter().filter_map(|node| Some((node, self.quorum(node)?))).collect::<Vec<_>>()
        {
            let image = quorum.image();
            let first = self.images.entry(image.applied_index()).or_insert_with(|| Image::clone(&image));
            if first.controller_epoch() != image.controller_epoch() || first.all_configs().ne(image.all_configs()) {
                self.fail(&format!("node {node} has another image at entry {}", image.applied_index()));
            }
        }
    }

    /// Fails the test unless clients get a few more changes acknowledged within `timeout_ms`.
    pub(crate) fn expect_progress(&mut self, timeout_ms: u64) {
        let target = self.workload.borrow().acknowledged.len() + 5;
        self.workload.borrow_mut().is_idle = false;
        if !self.run_until(timeout_ms, |world| world.workload.borrow().acknowledged.len() >= target) {
            self.fail("the cluster makes no progress");
        }
    }

    /// Ends all network and disk faults, and starts the nodes that are down, other than `lost`, in random order.
    pub(crate) fn end_faults_except(&mut self, lost: Option<usize>) {
        let mut members = self.members.clone();
        self.random.shuffle(&mut members);
        for node in &members {
            members
                .iter()
                .filter(|other| *other > node)
                .for_each(|other| self.sim.release(format!("n{node}"), format!("n{other}")));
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
    pub(crate) fn heal(&mut self) {
        self.end_faults_except(None);
        if self.machines[SPARE].borrow().auto_join {
            // Until the cluster has settled, only the number of voters is known.
            let count = self.members.len().min(5);
            self.voters = self.members[..count - (1 - count % 2)].to_vec();
        }
        if !self.run_until(HEAL_TIMEOUT_MS, World::is_healed) {
            self.fail("the cluster does not heal");
        }
        self.expect_progress(HEAL_TIMEOUT_MS);
        let acknowledged = self.workload.borrow().acknowledged.clone();
        let has_all = |world: &World, node: usize| {
            world.quorum(node).is_some_and(|quorum| config_keys(&quorum.image()).is_superset(&acknowledged))
        };
        if !self.run_until(HEAL_TIMEOUT_MS, |world| {
            world.is_healed() && world.members.iter().all(|node| has_all(world, *node))
        }) {
            self.fail("an acknowledged change is lost");
        }
        let status = self.quorum(self.members[0]).unwrap().status();
        self.voters = status.voters.iter().map(|voter| voter.node_id as usize).collect();
        self.members.sort_by_key(|node| (!self.voters.contains(node), *node));
        self.trace_event(&format!("healed with {} changes", acknowledged.len()));
    }

    fn is_healed(&mut self) -> bool {
        if let Some(reason) = self.members.iter().find_map(|node| self.exit_reason(*node)) {
            self.fail(&format!("a node has exited: {reason}"));
        }
        let has_voters = |quorum: Quorum| {
            let status = quorum.status();
            status.voters.len() == self.voters.len() && status.observers.len() == self.members.len() - self.voters.len()
        };
        self.members.iter().all(|node| self.quorum(*node).is_some_and(has_voters))
    }

    pub(crate) fn fail(&self, problem: &str) -> ! {
        let describe = |node: &usize| match &self.machines[*node].borrow().process {
            Process::Off => format!("{node}: off"),
            Process::Starting => format!("{node}: starting: {:?}", *self.machines[*node].borrow().wait_reason.borrow()),
            Process::Ready(quorum) => format!("{node}: {:?}", quorum.status()),
            Process::Exited(reason) => format!("{node}: exited: {reason}"),
        };
        let nodes: Vec<String> = self.members.iter().map(describe).collect();
        panic!("{problem} at {:?}\n{}", self.sim.elapsed(), nodes.join("\n"));
    }
}
