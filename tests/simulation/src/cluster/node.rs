//! A machine with a broker, which is restarted whenever it exits, as by systemd or a kubelet.

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use broker::config::ConfigInput;
use cli::Invocation;
use simos::{Exit, Machine, Process};
use tokio::time::sleep;

use super::plan::{CONTROLLER_ID, PLAIN, Plan, QUEUE, TRANSACTIONAL, first_address};

const VOLUME_BYTES: u64 = 4 << 30;
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(250);
const FAILURE_BACKOFF: Duration = Duration::from_secs(3);
/// As in Kubernetes.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

pub(super) struct Node {
    pub(super) id: u8,
    pub(super) machine: Machine,
    /// How often the broker has exited with an error.
    pub(super) failures: Cell<u32>,
    /// Whether the operator has tried to remove the node.
    pub(super) is_leaving: Cell<bool>,
    /// Whether its files have been tampered with since the cluster was last healthy.
    pub(super) is_damaged: Cell<bool>,
    /// A wrong setting for its next starts, as a flag.
    pub(super) mistake: RefCell<String>,
    process: Cell<Process>,
    /// What its earlier processes have printed since [`Node::take_output`].
    earlier_output: RefCell<String>,
    /// The number of faults that keep the broker from starting.
    holds: Cell<u32>,
    is_retired: Cell<bool>,
}

/// While this exists, a broker that has exited is not restarted.
pub(super) struct Hold<'node>(&'node Node);

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.0.holds.update(|holds| holds - 1);
    }
}

impl Node {
    /// `prepare` may write to the volumes before the broker starts.
    pub(super) fn start(id: u8, plan: &Plan, prepare: impl FnOnce() -> io::Result<()>, arguments: &str) -> Rc<Node> {
        let machine = Machine::new(first_address(id), plan.processors);
        plan.log_dirs.iter().for_each(|dir| machine.add_volume(dir, VOLUME_BYTES));
        machine.tamper(prepare).expect("cannot prepare a volume");
        let (host, dirs) = (plan.host(id), plan.log_dirs.join(","));
        machine.publish(&host);
        let listeners = match id {
            CONTROLLER_ID => String::new(),
            _ => format!("--set listeners=PLAINTEXT://0.0.0.0:9092 --set advertised.listeners=PLAINTEXT://{host}:9092"),
        };
        let line = format!("--set node.id={id} {listeners} --set log.dirs={dirs} {arguments}");
        let spawn = move |mistake: &str| spawn_ottla(machine, &format!("node-{id}"), &format!("{line} {mistake}"));
        let node = Rc::new(Node {
            id,
            machine,
            failures: Cell::new(0),
            is_leaving: Cell::new(false),
            is_damaged: Cell::new(false),
            mistake: RefCell::default(),
            process: Cell::new(spawn("")),
            earlier_output: RefCell::default(),
            holds: Cell::new(0),
            is_retired: Cell::new(false),
        });
        tokio::task::spawn_local(Rc::clone(&node).supervise(spawn));
        node
    }

    async fn supervise(self: Rc<Node>, spawn: impl Fn(&str) -> Process) {
        loop {
            sleep(SUPERVISION_INTERVAL).await;
            let Some(exit) = self.process().exit() else { continue };
            match exit {
                Exit::Aborted => simos::fail(&format!("node {} aborted: {}", self.id, self.last_lines(4))),
                Exit::Code(code @ 1..) => {
                    eprintln!("node {} exited with code {code}", self.id);
                    self.check_reason_to_exit();
                    self.failures.update(|failures| failures + 1);
                    sleep(FAILURE_BACKOFF).await;
                }
                _ => {}
            }
            while self.holds.get() > 0 {
                sleep(SUPERVISION_INTERVAL).await;
            }
            if self.is_retired() {
                return;
            }
            self.machine.power_on();
            self.earlier_output.borrow_mut().push_str(&self.process().output());
            self.process.set(spawn(&self.mistake.borrow()));
        }
    }

    /// A broker must wait for other nodes, however long they take.
    fn check_reason_to_exit(&self) {
        let reason = self.last_lines(1);
        if ["has no known leader", "timed out waiting for the metadata quorum"].iter().any(|text| reason.contains(text))
        {
            simos::fail(&format!("node {} exited instead of waiting: {reason}", self.id));
        }
    }

    pub(super) fn process(&self) -> Process {
        self.process.get()
    }

    pub(super) fn is_running(&self) -> bool {
        self.process().exit().is_none()
    }

    /// What the running broker has printed, and those that have ended since the last call.
    pub(super) fn take_output(&self) -> String {
        self.earlier_output.take() + &self.process().output()
    }

    pub(super) fn has_printed(&self, text: &str) -> bool {
        self.earlier_output.borrow().contains(text) || self.process().output().contains(text)
    }

    pub(super) fn last_lines(&self, count: usize) -> String {
        let output = self.process().output();
        let lines: Vec<_> = output.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    /// All files and directories on its volumes.
    pub(super) fn paths(&self, plan: &Plan) -> Vec<PathBuf> {
        self.machine.tamper(|| plan.log_dirs.iter().flat_map(|dir| descendants(Path::new(dir))).collect())
    }

    /// The segments of the topics that are never compacted or tiered, with their lengths.
    pub(super) fn segments(&self, plan: &Plan) -> Vec<(PathBuf, u64)> {
        let is_segment = |path: &PathBuf| {
            let text = path.to_string_lossy();
            text.ends_with(".log")
                && [PLAIN, TRANSACTIONAL, QUEUE].iter().any(|topic| text.contains(&format!("/{topic}-")))
        };
        let paths = self.paths(plan).into_iter().filter(is_segment);
        self.machine.tamper(|| paths.filter_map(|path| Some((path.clone(), path.metadata().ok()?.len()))).collect())
    }

    pub(super) fn hold(&self) -> Hold<'_> {
        self.holds.update(|holds| holds + 1);
        Hold(self)
    }

    /// Kills the broker, or cuts the machine's power.
    pub(super) fn crash(&self, cuts_power: bool) -> Hold<'_> {
        if cuts_power {
            self.machine.cut_power()
        } else {
            self.process().kill()
        }
        self.hold()
    }

    /// Stops the broker with SIGTERM, and kills it after the grace period.
    pub(super) async fn stop(&self) -> Hold<'_> {
        let (hold, process, deadline) = (self.hold(), self.process(), simos::elapsed() + GRACE_PERIOD);
        process.terminate();
        while process.exit().is_none() && simos::elapsed() < deadline {
            sleep(SUPERVISION_INTERVAL).await;
        }
        process.kill();
        hold
    }

    /// Turns the machine off for good.
    pub(super) fn retire(&self) {
        self.is_retired.set(true);
        self.machine.cut_power();
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.get()
    }
}

pub(super) fn descendants(dir: &Path) -> Vec<PathBuf> {
    let children = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    children.flat_map(|child| [vec![child.clone()], descendants(&child)].concat()).collect()
}

/// Starts what the `ottla` binary's `main` runs for these arguments.
pub(super) fn spawn_ottla(machine: Machine, name: &str, line: &str) -> Process {
    let arguments = ["ottla"].into_iter().chain(line.split_whitespace()).map(OsString::from).collect();
    machine.spawn(name, move || {
        broker::abort_on_panic();
        let settings = |file| ConfigInput::from_process(Vec::new(), file).settings().map_err(|error| error.to_string());
        let code = match cli::parse_from(arguments) {
            Invocation::Broker { config, set } => broker::run(ConfigInput::from_process(set, config)),
            Invocation::Native(tool) => cli::run(tool, settings, broker::config::check_setting),
            Invocation::KafkaTool(call) => cli::run_kafka_tool(&call, settings),
            Invocation::Import(args) => cli::run_import(&args, |config, dir, is_dry_run, progress| {
                broker::import_kafka(&ConfigInput::from_process(Vec::new(), config), dir, is_dry_run, progress)
            }),
            _ => panic!("the simulation runs only brokers and tools"),
        };
        i32::from(code != ExitCode::SUCCESS)
    })
}
