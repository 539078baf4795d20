//! The faults, and how a seed chooses them. Nothing here looks at the cluster, so a seed always gives the same steps.

use fastrand::Rng;

use crate::workload::{BUSY_TOPIC, IDLE_TOPIC, OFFSETS_TOPIC, PARTITIONS};

/// The number of arms in [`Fault::draw`]. Consecutive steps take them in turn, so that a short run is varied too.
const KINDS: u64 = 17;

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
    /// Copies the victim's directory, lets the cluster move on, and puts a part of the copy back.
    RollBack { part: Part, copied: Copied, restore: Restore, outage: Outage },
    /// Damages one file while the victim is down.
    Damage { file: File, damage: Damage, outage: Outage },
    /// Damages one file while the victim runs, and restarts it a little later.
    DamageLive { file: File, damage: Damage, ending: Ending },
    /// Flips a bit in a segment while the victim runs, and does not restart it.
    BitRot { partition: String },
    /// Deletes a whole directory; for [`Part::Everything`] that is a replaced disk.
    Wipe { part: Part, outage: Outage },
    /// Every fsync on the victim takes this long.
    SlowDisk { delay_ms: u64 },
    /// Every fsync on every node takes this long, and the victim is killed meanwhile.
    SlowDisks { delay_ms: u64 },
    /// No fsync on the victim returns, until the disk recovers or the victim is killed.
    HungDisk { is_killed: bool },
    /// The victim's machine loses power, or every machine does and the victim returns last.
    PowerCut { of_all: bool },
    /// Starts a copy of the victim's directory on other addresses.
    Clone { copied: Copied, list: VoterList },
    /// Stops all nodes, and starts them in any order.
    RestartAll { ending: Ending },
    /// No client writes for this long, and then the victim is killed.
    Idle { duration_ms: u64 },
}

#[derive(Debug)]
pub(super) enum Part {
    Everything,
    MetadataLog,
    Partition(String),
}

/// The state of a node while its directory is copied.
#[derive(Clone, Copy, Debug)]
pub(super) enum Copied {
    Stopped,
    Paused,
    Running,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Restore {
    /// As from a backup: every file is new.
    NewFiles,
    /// As from a volume snapshot: files keep their inodes and birth times.
    InPlace,
}

/// Which nodes are down while the victim's files change.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outage {
    Victim(Ending),
    /// The nodes end in any order, and start again in any order.
    All(Ending),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    Stop,
    Kill,
}

/// A group of files, one of which is picked when the fault is injected.
#[derive(Debug)]
pub(super) enum File {
    Segment(String),
    /// Indexes, producer snapshots and the like.
    BesideSegments(String),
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

/// What a clone gets as `controller.quorum.voters`.
#[derive(Clone, Copy, Debug)]
pub(super) enum VoterList {
    OnlyItself,
    ThreeNewAddresses,
    Production,
}

impl Step {
    /// Draws the step with this running number.
    pub(super) fn draw(number: u64, rng: &mut Rng) -> Step {
        let victim = if rng.u8(0..3) == 0 { Victim::Controller } else { Victim::Node(rng.i32(1..=3)) };
        Step { fault: Fault::draw(number % KINDS, rng), victim, is_idle: rng.u8(0..3) == 0 }
    }
}

impl Fault {
    fn draw(kind: u64, rng: &mut Rng) -> Fault {
        let topic = pick(rng, [BUSY_TOPIC, BUSY_TOPIC, IDLE_TOPIC, IDLE_TOPIC, OFFSETS_TOPIC]);
        let partition = format!("{topic}-{}", rng.i32(0..PARTITIONS));
        let ending = pick(rng, [Ending::Stop, Ending::Kill]);
        let outage = pick(rng, [Outage::Victim(ending), Outage::All(ending)]);
        let copied = pick(rng, [Copied::Stopped, Copied::Paused, Copied::Running]);
        let restore = pick(rng, [Restore::NewFiles, Restore::InPlace]);
        let damage = pick(rng, [Damage::Delete, Damage::Truncate, Damage::FlipBit]);
        let files = [
            File::Segment(partition.clone()),
            File::BesideSegments(partition.clone()),
            File::MetadataLog,
            File::TopLevel,
        ];
        match kind {
            0 => Fault::BitRot { partition },
            1 => Fault::Damage { file: File::TopLevel, damage, outage },
            2 => pick(rng, [Fault::SlowDisk { delay_ms: 700 }, Fault::SlowDisks { delay_ms: 350 }]),
            3 => Fault::Damage { file: File::BesideSegments(partition), damage, outage },
            4 => pick(rng, [Fault::RestartAll { ending }, Fault::Idle { duration_ms: 16_000 }]),
            5 => Fault::Wipe { part: pick(rng, [Part::MetadataLog, Part::Partition(partition)]), outage },
            6 => Fault::RollBack { part: Part::Everything, copied, restore, outage },
            7 => Fault::Damage { file: File::Segment(partition), damage, outage },
            8 => Fault::Damage { file: File::MetadataLog, damage, outage },
            9 => Fault::PowerCut { of_all: rng.bool() },
            10 => Fault::RollBack { part: Part::Partition(partition), copied, restore, outage },
            11 => {
                let list = pick(rng, [VoterList::OnlyItself, VoterList::ThreeNewAddresses, VoterList::Production]);
                Fault::Clone { copied, list }
            }
            12 => Fault::Wipe { part: Part::Everything, outage },
            13 => Fault::RollBack { part: Part::MetadataLog, copied, restore, outage },
            14 => Fault::HungDisk { is_killed: rng.bool() },
            _ => Fault::DamageLive { file: pick(rng, files), damage, ending },
        }
    }
}

fn pick<T, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
    rng.choice(choices).unwrap()
}
