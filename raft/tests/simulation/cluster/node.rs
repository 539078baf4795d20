//! One simulated machine: it runs a quorum member, and a client that proposes changes through that member.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use protocol::Uuid;
use raft::{MemberAddress, MultiNodeConfig, NodeRole, Quorum, QuorumChange, QuorumConfig, QuorumStatus};
use state::cluster::{Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::Level;

use super::disk::{DATA_DIR, Volume};

const PORT: u16 = 9093;
const PROPOSAL_INTERVAL: Duration = Duration::from_millis(400);
const VIEW_INTERVAL: Duration = Duration::from_millis(50);

/// State that the test shares with the nodes' processes.
#[derive(Default)]
pub(super) struct Shared<T>(Mutex<T>);

impl<T> Shared<T> {
    pub(super) fn new(value: T) -> Arc<Shared<T>> {
        Arc::new(Shared(Mutex::new(value)))
    }

    /// The holder must make no system call, because only there can another thread run, and a process cannot wake the
    /// threads of another.
    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.try_lock().expect("the state is locked twice, or across a system call")
    }
}

/// The state shared between the test and a machine.
pub(super) struct Machine {
    pub(super) node_id: i32,
    pub(super) host: String,
    /// The hosts in the node's configured list of voters.
    pub(super) voter_hosts: Vec<String>,
    pub(super) volume: Volume,
    pub(super) process: Process,
    /// Whether the node joins automatically, as with `--join`.
    pub(super) auto_join: bool,
    /// A change that an operator wants to make through this node.
    pub(super) requested_change: Option<QuorumChange>,
    /// Asks the process to shut down cleanly.
    pub(super) is_stopping: bool,
    pub(super) wait_reason: watch::Sender<Option<String>>,
}

pub(super) enum Process {
    Off,
    Starting,
    Ready(View),
    Exited(String),
}

/// What a node last reported. The test cannot call the `Quorum`, whose locks belong to the node's process.
#[derive(Clone)]
pub(super) struct View {
    pub(super) status: QuorumStatus,
    pub(super) image: Arc<Image>,
    pub(super) directory_id: Uuid,
}

/// The config changes that the simulated clients have proposed, and which of them were acknowledged.
#[derive(Default)]
pub(super) struct Workload {
    pub(super) is_idle: bool,
    pub(super) acknowledged: BTreeSet<String>,
    proposed: u64,
}

/// Returns the config keys in an image.
pub(super) fn config_keys(image: &Image) -> BTreeSet<String> {
    image.configs(&ConfigResource::DefaultBroker).iter().flat_map(|configs| configs.keys().cloned()).collect()
}

/// The main function of a node's process.
pub(super) fn main(machine: &Shared<Machine>, load: &Shared<Workload>, log_level: Option<Level>) -> i32 {
    std::panic::set_hook(Box::new(|panic| simos::fail(&panic.to_string())));
    if let Some(level) = log_level {
        tracing_subscriber::fmt().without_time().with_max_level(level).init();
    }
    let socket = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
    let config = config(&machine.lock(), socket);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let exit = runtime.block_on(async {
        match Quorum::start(config).await {
            Ok(quorum) => serve(&quorum, machine, load).await,
            Err(error) => Process::Exited(error.to_string()),
        }
    });
    machine.lock().process = exit;
    // Dropping the runtime would wait for a hung disk.
    std::process::exit(0)
}

async fn serve(quorum: &Quorum, machine: &Shared<Machine>, load: &Shared<Workload>) -> Process {
    tokio::select! {
        reason = quorum.failed() => return Process::Exited(reason),
        () = propose_forever(quorum, load) => {}
        () = request_changes(quorum, machine) => {}
        () = quorum.removed() => {
            quorum.shutdown().await;
            return Process::Exited("removed from the cluster".to_owned());
        }
        () = report_until_stopped(quorum, machine) => {}
    }
    quorum.shutdown().await;
    Process::Off
}

/// Reports each new image at once, so that the test knows what a backup of the volume holds.
async fn report_until_stopped(quorum: &Quorum, machine: &Shared<Machine>) {
    let mut images = quorum.watch_image();
    while !machine.lock().is_stopping {
        let view = View { status: quorum.status(), image: quorum.image(), directory_id: quorum.directory_id() };
        machine.lock().process = Process::Ready(view);
        let _ = timeout(VIEW_INTERVAL, images.changed()).await;
    }
}

async fn request_changes(quorum: &Quorum, machine: &Shared<Machine>) {
    loop {
        let change = machine.lock().requested_change.take();
        if let Some(change) = change {
            // The test checks the effect of a change, and repeats it until then.
            let _ = quorum.change(change).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

async fn propose_forever(quorum: &Quorum, load: &Shared<Workload>) {
    loop {
        sleep(PROPOSAL_INTERVAL).await;
        if load.lock().is_idle {
            continue;
        }
        load.lock().proposed += 1;
        let key = load.lock().proposed.to_string();
        let change = ConfigChange::Update(BTreeMap::from([(key.clone(), ConfigOperation::Set(String::new()))]));
        let command = Command::AlterConfigs(vec![ConfigAlteration { resource: ConfigResource::DefaultBroker, change }]);
        if quorum.propose(command).await.is_ok() {
            load.lock().acknowledged.insert(key);
        }
    }
}

fn config(machine: &Machine, socket: TcpListener) -> QuorumConfig {
    let nodes = machine
        .voter_hosts
        .iter()
        .map(|host| MemberAddress { node_id: None, host: host.clone(), port: PORT })
        .collect();
    let advertised = (machine.host.clone(), PORT);
    let members = MultiNodeConfig {
        role: NodeRole { is_controller: true, auto_join: machine.auto_join, ..NodeRole::default() },
        sockets: vec![socket],
        advertised,
        voters: nodes,
        secret: None,
        previous_secret: None,
        peer_authn: raft::PeerAuthn::None,
        tls: None,
    };
    QuorumConfig {
        disk: Arc::new(machine.volume.clone()),
        multi_node: Some(members),
        wait_reason: machine.wait_reason.clone(),
        snapshot_interval_entries: 40,
        ..QuorumConfig::new(DATA_DIR, machine.node_id)
    }
}
