//! The state that the tasks of a run share.

use std::cell::{Cell, RefCell, RefMut};
use std::io;
use std::net::Ipv4Addr;
use std::ops::{Range, RangeInclusive};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use simos::{Exit, Machine};
use test_support::fake_s3::FakeS3;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::sleep;

use super::ledger::Ledger;
use super::mirror::Mirror;
use super::node::{Node, spawn_ottla};
use super::plan::{CONTROLLER_ID, Plan};
use super::upgrade::Sample;

/// The machine of the clients, the operator and the bucket.
pub(super) const TEST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 200);
const FIRST_CLONE: u8 = 10;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);
const COMMAND_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) machine: Machine,
    pub(super) bucket: Option<FakeS3>,
    /// What an earlier release has left on the first nodes.
    pub(super) sample: Option<Sample>,
    pub(super) mirror: Mirror,
    /// The restore points that the operator has created, by name, and when each was requested.
    pub(super) restore_points: RefCell<Vec<(String, Duration)>>,
    /// The copies of topics that the operator has tried to restore, and when the restore point of each was requested.
    pub(super) restored_topics: RefCell<Vec<(String, Duration)>>,
    /// The only node whose data may be destroyed in this round, so that an intact copy always remains.
    pub(super) victim: Cell<u8>,
    /// The only node whose clock or settings may be wrong in this round.
    pub(super) misled_node: Cell<u8>,
    /// Another node, and those of its segments and their lengths that all replicas had when the round began.
    pub(super) settled_segments: RefCell<(u8, Vec<(PathBuf, u64)>)>,
    pub(super) has_rotted: Cell<bool>,
    /// Whether this round has changed a file under a running broker, and so in its page cache too.
    pub(super) has_live_damage: Cell<bool>,
    /// Ends the run, because its faults have destroyed the last intact replica after all.
    pub(super) is_unrecoverable: Notify,
    /// The objects that may be the last copy of tiered records.
    pub(super) irreplaceable_objects: RefCell<Vec<String>>,
    pub(super) has_lost_objects: Cell<bool>,
    /// Until then, no producer sends anything.
    pub(super) idle_until: Cell<Duration>,
    /// The number of the next machine that runs a copy of a node.
    pub(super) next_clone: Cell<u8>,
    pub(super) action_done: Notify,
    /// Held by the only fault or action of its kind that may be in progress.
    pub(super) outage: Mutex<()>,
    pub(super) unmounting: Mutex<()>,
    pub(super) changing_setting: Mutex<()>,
    controller: RefCell<Option<Rc<Node>>>,
    nodes: RefCell<Vec<Rc<Node>>>,
    /// The nodes that clients name.
    bootstrap_ids: RefCell<RangeInclusive<u8>>,
    ledger: RefCell<Ledger>,
    random: RefCell<Rng>,
    is_round_over: watch::Sender<bool>,
    log_level: String,
}

impl World {
    pub(super) fn new(seed: u64, machine: Machine, samples: Vec<Sample>, log_level: &str) -> World {
        let mut random = Rng::with_seed(!seed);
        let plan = Plan::draw(&mut random);
        World {
            bucket: plan.has_bucket.then(|| FakeS3::start_at(TEST_ADDRESS, seed)),
            sample: random.choice(samples).filter(|_| plan.is_upgrade),
            bootstrap_ids: RefCell::new(1..=plan.node_count),
            plan,
            machine,
            mirror: Mirror::default(),
            restored_topics: RefCell::default(),
            restore_points: RefCell::default(),
            victim: Cell::new(0),
            misled_node: Cell::new(0),
            settled_segments: RefCell::default(),
            has_rotted: Cell::new(false),
            has_live_damage: Cell::new(false),
            is_unrecoverable: Notify::new(),
            irreplaceable_objects: RefCell::default(),
            has_lost_objects: Cell::new(false),
            idle_until: Cell::default(),
            next_clone: Cell::new(FIRST_CLONE),
            action_done: Notify::new(),
            outage: Mutex::default(),
            unmounting: Mutex::default(),
            changing_setting: Mutex::default(),
            controller: RefCell::default(),
            nodes: RefCell::default(),
            ledger: RefCell::new(Ledger::new(super::plan::policy)),
            random: RefCell::new(random),
            is_round_over: watch::Sender::new(true),
            log_level: log_level.to_owned(),
        }
    }

    pub(super) fn ledger(&self) -> RefMut<'_, Ledger> {
        self.ledger.borrow_mut()
    }

    pub(super) fn number(&self, range: Range<u64>) -> u64 {
        self.random.borrow_mut().u64(range)
    }

    pub(super) fn one_in(&self, odds: u64) -> bool {
        self.number(0..odds) == 0
    }

    pub(super) fn pick<T: Clone>(&self, items: &[T]) -> Option<T> {
        self.random.borrow_mut().choice(items).cloned()
    }

    /// Picks an item of each sorted group, often its last. Now and then it keeps only one of those.
    pub(super) fn pick_from_groups<'a, T: Clone + 'a>(&self, groups: impl Iterator<Item = &'a [T]>) -> Vec<T> {
        let one_of = |group: &[T]| match self.number(0..6) {
            0 => group.first().cloned(),
            1 => self.pick(group),
            _ => group.last().cloned(),
        };
        let each: Vec<_> = groups.filter_map(one_of).collect();
        if self.one_in(5) { self.pick(&each).into_iter().collect() } else { each }
    }

    /// A number below `limit`, of which each order of magnitude is equally likely.
    pub(super) fn magnitude(&self, limit: u64) -> u64 {
        self.number(0..(limit >> self.number(0..u64::from(limit.max(2).ilog2()))).max(1))
    }

    /// The node that is only a controller, if there is one.
    pub(super) fn controller(&self) -> Option<Rc<Node>> {
        self.controller.borrow().clone()
    }

    /// The brokers that have not left the cluster.
    pub(super) fn nodes(&self) -> Vec<Rc<Node>> {
        self.nodes.borrow().iter().filter(|node| !node.is_retired()).cloned().collect()
    }

    pub(super) fn node(&self, id: u8) -> Option<Rc<Node>> {
        self.nodes().into_iter().find(|node| node.id == id)
    }

    pub(super) fn any_node(&self) -> Rc<Node> {
        self.pick(&self.nodes()).expect("the first nodes never leave")
    }

    pub(super) fn next_node_id(&self) -> u8 {
        self.nodes.borrow().len() as u8 + 1
    }

    /// The addresses of the first nodes, beginning with a random one.
    pub(super) fn bootstrap(&self) -> String {
        let mut addresses: Vec<_> = self.bootstrap_ids.borrow().clone().map(|id| self.plan.address(id)).collect();
        self.random.borrow_mut().shuffle(&mut addresses);
        addresses.join(",")
    }

    pub(super) fn bucket_url(&self) -> Option<String> {
        self.bucket.as_ref().map(|bucket| bucket.url("cluster"))
    }

    /// Starts one of the first nodes, or one that joins them.
    pub(super) fn add_member(&self, id: u8, is_joining: bool) {
        let first: Vec<_> = (1..=self.plan.node_count).map(|id| self.plan.host(id)).collect();
        let mut arguments = match first.len() {
            _ if self.plan.has_controller => {
                let role = if id == CONTROLLER_ID { "controller" } else { "broker" };
                let voter = format!("{CONTROLLER_ID}@{}:9093", self.plan.host(CONTROLLER_ID));
                format!("--set process.roles={role} --set controller.quorum.voters={voter}")
            }
            _ if is_joining => format!("--join {}", first.join(",")),
            1 => String::new(),
            _ => format!("--cluster {}", first.join(",")),
        };
        arguments.extend(self.bucket_url().map(|url| format!(" --set ottla.bucket={url}")));
        let sample = self.sample.as_ref().filter(|_| !is_joining);
        let unpack = || sample.map_or(Ok(()), |sample| sample.unpack(id, self.plan.log_dirs[0].as_ref()));
        let node = self.start_node(id, unpack, &arguments);
        match id {
            CONTROLLER_ID => drop(self.controller.replace(Some(node))),
            _ => self.nodes.borrow_mut().push(node),
        }
    }

    pub(super) fn retire_cluster(&self) {
        self.nodes().iter().chain(&self.controller()).for_each(|node| node.retire());
    }

    /// Continues the run with a new, empty cluster. Clients name its first node.
    pub(super) fn replace_cluster(&self, ids: RangeInclusive<u8>, arguments: impl Fn(u8) -> String) {
        self.retire_cluster();
        self.bootstrap_ids.replace(*ids.start()..=*ids.start());
        self.nodes.replace(ids.map(|id| self.start_node(id, || Ok(()), &arguments(id))).collect());
        self.ledger.replace(Ledger::new(super::plan::policy));
    }

    pub(super) fn start_node(&self, id: u8, prepare: impl FnOnce() -> io::Result<()>, arguments: &str) -> Rc<Node> {
        let settings: String = self.plan.settings.iter().map(|setting| format!(" --set {setting}")).collect();
        Node::start(id, &self.plan, prepare, &format!("{arguments}{settings} --set ottla.log.level={}", self.log_level))
    }

    /// Runs an `ottla` command against the cluster. Returns its output, as an error if it fails.
    pub(super) async fn command(&self, line: &str) -> Result<String, String> {
        let line = match line.split_once(' ').filter(|(tool, _)| tool.starts_with("kafka-")) {
            Some((tool, arguments)) => format!("{tool} --bootstrap-server {} {arguments}", self.bootstrap()),
            None => format!("{line} -b {}", self.bootstrap()),
        };
        self.command_on(self.machine, &line).await
    }

    pub(super) async fn command_on(&self, machine: Machine, line: &str) -> Result<String, String> {
        eprintln!("$ ottla {line}");
        let process = spawn_ottla(machine, "operator", line);
        let deadline = simos::elapsed() + COMMAND_TIMEOUT;
        while process.exit().is_none() && simos::elapsed() < deadline {
            sleep(COMMAND_POLL_INTERVAL).await;
        }
        process.kill();
        match process.exit() {
            Some(Exit::Code(0)) => Ok(process.output()),
            Some(Exit::Aborted | Exit::Code(2)) => simos::fail(&format!("ottla {line}: {}", process.output())),
            _ => Err(process.output()),
        }
    }

    /// Whether a node's records may be destroyed. Topics have three replicas only if the cluster started with as many nodes.
    pub(super) fn has_replicas(&self) -> bool {
        self.plan.node_count >= 3
    }

    pub(super) fn begin_round(&self, round: u32) {
        let pick = || if self.has_replicas() { self.any_node().id } else { 0 };
        self.victim.set(self.any_node().id);
        // The broker with the lowest ID acts for the whole cluster.
        self.misled_node.set(if self.one_in(3) { pick().min(1) } else { pick() });
        let other = self.node(pick()).filter(|node| node.id != self.victim.get());
        self.settled_segments.replace(other.map(|node| (node.id, node.segments(&self.plan))).unwrap_or_default());
        self.has_rotted.set(false);
        self.has_live_damage.set(false);
        self.irreplaceable_objects.replace(self.bucket.iter().flat_map(FakeS3::keys).collect());
        eprintln!("ROUND {round}: node {} may lose data", self.victim.get());
        self.is_round_over.send_replace(false);
    }

    pub(super) fn end_round(&self) {
        eprintln!("the faults stop");
        self.is_round_over.send_replace(true);
    }

    /// Runs `work`, and cancels it when the round ends.
    pub(super) async fn during_round<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut is_over = self.is_round_over.subscribe();
        tokio::select! {
            biased;
            _ = is_over.wait_for(|is_over| *is_over) => None,
            result = work => Some(result),
        }
    }

    /// Waits until a fault is due, which is often just after the operator has acted. Returns whether the round continues.
    pub(super) async fn next_fault(&self) -> bool {
        tokio::select! {
            biased;
            goes_on = self.pause(self.plan.fault_pause_ms) => goes_on,
            () = self.action_done.notified() => true,
        }
    }

    /// Waits for up to `limit_ms`. Returns whether the round continues.
    pub(super) async fn pause(&self, limit_ms: u64) -> bool {
        self.during_round(sleep(Duration::from_millis(self.number(0..limit_ms)))).await.is_some()
    }
}

/// Fails the run if the ledger has found a violation.
pub(super) fn ensure<T>(checked: Result<T, String>) -> T {
    checked.unwrap_or_else(|violation| simos::fail(&violation))
}
