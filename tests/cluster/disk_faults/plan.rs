//! The faults, and how a seed chooses them. Nothing here looks at the cluster, so a seed always gives the same steps.

use fastrand::Rng;

use crate::workload::{BUSY_TOPIC, IDLE_TOPIC, OFFSETS_TOPIC, PARTITIONS};

/// The number of match arms in [`Fault::draw`]. Consecutive steps cycle through the arms, so that even a short run has
/// varied faults.
const FAULT_KINDS: u64 = 17;

#[derive(Debug)]
pub(super) struct Step {
    pub(super) fault: Fault,
    pub(super) victim: Victim,
    /// Whether the clients are paused during the fault and the recovery.
    pub(super) is_idle: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Victim {
    Controller,
    Node(i32),
}

#[derive(Debug)]
pub(super) enum Fault {
    /// Copies the victim node's data directory, lets the cluster accept more writes, and restores a part of the copy.
    RollBack { part: DataDirPart, backup_state: BackupState, restore: RestoreMode, outage: Outage },
    /// Damages one file while the victim is down.
    Damage { file: FileGroup, damage: Damage, outage: Outage },
    /// Damages one file while the victim runs, and restarts it a little later.
    DamageLive { file: FileGroup, damage: Damage, shutdown: Shutdown },
    /// Flips a bit in a segment while the victim runs, and does not restart it.
    BitRot { partition: String },
    /// Deletes a whole directory; for [`DataDirPart::Everything`] that is a replaced disk.
    Wipe { part: DataDirPart, outage: Outage },
    /// Every fsync on the victim takes this long.
    SlowDisk { delay_ms: u64 },
    /// Every fsync on every node takes this long, and the victim is killed meanwhile.
    SlowDisks { delay_ms: u64 },
    /// No fsync on the victim returns, until the disk recovers or the victim is killed.
    HungDisk { is_killed: bool },
    /// The victim's machine loses power, or every machine does and the victim returns last.
    PowerCut { all_nodes: bool },
    /// Starts a copy of the victim's directory on other addresses.
    Clone { backup_state: BackupState, voters: VoterList },
    /// Stops all nodes, and starts them in any order.
    RestartAll { shutdown: Shutdown },
    /// No client writes for this long, and then the victim is killed.
    Idle { duration_ms: u64 },
}

#[derive(Debug)]
pub(super) enum DataDirPart {
    Everything,
    MetadataLog,
    Partition(String),
}

/// The state of a node while its directory is copied.
#[derive(Clone, Copy, Debug)]
pub(super) enum BackupState {
    Stopped,
    Paused,
    Running,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum RestoreMode {
    /// Restores as from a backup: every file is newly created.
    NewFiles,
    /// Restores as from a volume snapshot: files keep their inodes and birth times.
    InPlace,
}

/// Which nodes are down while the victim's files change.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outage {
    Victim(Shutdown),
    /// The nodes shut down in any order, and start again in any order.
    All(Shutdown),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Shutdown {
    Stop,
    Kill,
}

/// A group of files, one of which is picked when the fault is injected.
#[derive(Debug)]
pub(super) enum FileGroup {
    Segment(String),
    /// Indexes, producer snapshots and the like.
    SegmentSidecars(String),
    MetadataLog,
    /// Checkpoints, `meta.properties` and the like.
    TopLevel,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Damage {
    Delete,
    Truncate,
    FlipBit,
}

/// The `controller.quorum.voters` of a node that is started from a copy of another node's directory.
#[derive(Clone, Copy, Debug)]
pub(super) enum VoterList {
    OnlyItself,
    ThreeNewAddresses,
    Production,
}

impl Step {
    /// Randomly chooses the step with this sequence number.
    pub(super) fn draw(number: u64, rng: &mut Rng) -> Step {
        let victim = if rng.u8(0..3) == 0 { Victim::Controller } else { Victim::Node(rng.i32(1..=3)) };
        Step { fault: Fault::draw(number % FAULT_KINDS, rng), victim, is_idle: rng.u8(0..3) == 0 }
    }
}

impl Fault {
    fn draw(kind: u64, rng: &mut Rng) -> Fault {
        let topic = pick(rng, [BUSY_TOPIC, BUSY_TOPIC, IDLE_TOPIC, IDLE_TOPIC, OFFSETS_TOPIC]);
        let partition = format!("{topic}-{}", rng.i32(0..PARTITIONS));
        let shutdown = pick(rng, [Shutdown::Stop, Shutdown::Kill]);
        let outage = pick(rng, [Outage::Victim(shutdown), Outage::All(shutdown)]);
        let backup_state = pick(rng, [BackupState::Stopped, BackupState::Paused, BackupState::Running]);
        let restore = pick(rng, [RestoreMode::NewFiles, RestoreMode::InPlace]);
        let damage = pick(rng, [Damage::Delete, Damage::Truncate, Damage::FlipBit]);
        let files = [
            FileGroup::Segment(partition.clone()),
            FileGroup::SegmentSidecars(partition.clone()),
            FileGroup::MetadataLog,
            FileGroup::TopLevel,
        ];
        match kind {
            0 => Fault::BitRot { partition },
            1 => Fault::Damage { file: FileGroup::TopLevel, damage, outage },
            2 => pick(rng, [Fault::SlowDisk { delay_ms: 700 }, Fault::SlowDisks { delay_ms: 350 }]),
            3 => Fault::Damage { file: FileGroup::SegmentSidecars(partition), damage, outage },
            4 => pick(rng, [Fault::RestartAll { shutdown }, Fault::Idle { duration_ms: 16_000 }]),
            5 => Fault::Wipe { part: pick(rng, [DataDirPart::MetadataLog, DataDirPart::Partition(partition)]), outage },
            6 => Fault::RollBack { part: DataDirPart::Everything, backup_state, restore, outage },
            7 => Fault::Damage { file: FileGroup::Segment(partition), damage, outage },
            8 => Fault::Damage { file: FileGroup::MetadataLog, damage, outage },
            9 => Fault::PowerCut { all_nodes: rng.bool() },
            10 => Fault::RollBack { part: DataDirPart::Partition(partition), backup_state, restore, outage },
            11 => {
                let voters = pick(rng, [VoterList::OnlyItself, VoterList::ThreeNewAddresses, VoterList::Production]);
                Fault::Clone { backup_state, voters }
            }
            12 => Fault::Wipe { part: DataDirPart::Everything, outage },
            13 => Fault::RollBack { part: DataDirPart::MetadataLog, backup_state, restore, outage },
            14 => Fault::HungDisk { is_killed: rng.bool() },
            _ => Fault::DamageLive { file: pick(rng, files), damage, shutdown },
        }
    }
}

fn pick<T, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
    rng.choice(choices).unwrap()
}
