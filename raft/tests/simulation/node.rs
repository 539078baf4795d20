//! One simulated machine: it runs a quorum member, and a client that proposes changes through that member.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use raft::{MemberAddress, MultiNodeConfig, NodeRole, Quorum, QuorumChange, QuorumConfig};
use state::cluster::{Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::disk::{DATA_DIR, Volume};

const PORT: u16 = 9093;
const PROPOSAL_INTERVAL: Duration = Duration::from_millis(400);

/// The state shared between the test and a machine.
pub(crate) struct Machine {
    pub(crate) node_id: i32,
    pub(crate) host: String,
    /// The hosts in the node's configured list of voters.
    pub(crate) voter_hosts: Vec<String>,
    pub(crate) volume: Volume,
    pub(crate) process: Process,
    /// Whether the node joins automatically, as with `--join`.
    pub(crate) auto_join: bool,
    /// A change that an operator wants to make through this node.
    pub(crate) requested_change: Option<QuorumChange>,
    /// Asks the process to shut down cleanly.
    pub(crate) is_stopping: bool,
    pub(crate) wait_reason: watch::Sender<Option<String>>,
}

pub(crate) enum Process {
    Off,
    Starting,
    Ready(Quorum),
    Exited(String),
}

/// The config changes that the simulated clients have proposed, and which of them were acknowledged.
#[derive(Default)]
pub(crate) struct Workload {
    pub(crate) is_idle: bool,
    pub(crate) acknowledged: BTreeSet<String>,
    proposed: u64,
}

/// Returns the config keys in an image.
pub(crate) fn config_keys(image: &Image) -> BTreeSet<String> {
    image.configs(&ConfigResource::DefaultBroker).iter().flat_map(|configs| configs.keys().cloned()).collect()
}

/// The main function of a simulated machine. Without a running process, the machine refuses connections.
pub(crate) async fn run(machine: Rc<RefCell<Machine>>, load: Rc<RefCell<Workload>>) -> turmoil::Result {
    if matches!(machine.borrow().process, Process::Starting) {
        let config = config(&machine.borrow());
        let exit = match Quorum::start(config).await {
            Ok(quorum) => serve(&quorum, &machine, &load).await,
            Err(error) => Process::Exited(error.to_string()),
        };
        machine.borrow_mut().process = exit;
    }
    pending().await
}

async fn serve(quorum: &Quorum, machine: &RefCell<Machine>, load: &RefCell<Workload>) -> Process {
    machine.borrow_mut().process = Process::Ready(quorum.clone());
    let stop_requested = async {
        while !machine.borrow().is_stopping {
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        reason = quorum.failed() => return Process::Exited(reason),
        () = propose_forever(quorum, load) => {}
        () = request_changes(quorum, machine) => {}
        () = quorum.removed() => {
            quorum.shutdown().await;
            return Process::Exited("removed from the cluster".to_owned());
        }
        () = stop_requested => {}
    }
    quorum.shutdown().await;
    Process::Off
}

async fn request_changes(quorum: &Quorum, machine: &RefCell<Machine>) {
    loop {
        let change = machine.borrow_mut().requested_change.take();
        if let Some(change) = change {
            // The test checks the effect of a change, and repeats it until then.
            let _ = quorum.change(change).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

async fn propose_forever(quorum: &Quorum, load: &RefCell<Workload>) {
    loop {
        sleep(PROPOSAL_INTERVAL).await;
        if load.borrow().is_idle {
            continue;
        }
        load.borrow_mut().proposed += 1;
        let key = load.borrow().proposed.to_string();
        let change = ConfigChange::Update(BTreeMap::from([(key.clone(), ConfigOperation::Set(String::new()))]));
        let command = Command::AlterConfigs(vec![ConfigAlteration { resource: ConfigResource::DefaultBroker, change }]);
        if quorum.propose(command).await.is_ok() {
            load.borrow_mut().acknowledged.insert(key);
        }
    }
}

fn config(machine: &Machine) -> QuorumConfig {
    let nodes = machine
        .voter_hosts
        .iter()
        .map(|host| MemberAddress { node_id: None, host: host.clone(), port: PORT })
        .collect();
    let advertised = (machine.host.clone(), PORT);
    let members = MultiNodeConfig {
        role: NodeRole { is_controller: true, auto_join: machine.auto_join, ..NodeRole::default() },
        sockets: Vec::new(),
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
