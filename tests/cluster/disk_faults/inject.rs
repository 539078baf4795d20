//! Carries out one fault. Afterwards all nodes are started and their disks work, and the cluster is left to heal.

use std::path::PathBuf;
use std::time::Duration;

use fastrand::Rng;
use rustix::process::Signal;
use test_support::fault_injection::InjectedFault as Strace;
use test_support::supervisor::Supervisor;

use super::plan::{BackupState, Damage, Fault, FileGroup, Outage, Shutdown, Step, Victim};
use super::{files, restore_drill};
use crate::workload::Workload;

/// An fsync delay that is longer than any test, so the fsync effectively hangs.
const FOREVER_MS: u64 = 600_000;

pub(super) struct FaultInjector<'a> {
    pub(super) nodes: &'a mut Supervisor,
    pub(super) workload: &'a mut Workload,
    pub(super) rng: Rng,
}

impl FaultInjector<'_> {
    pub(super) async fn run(&mut self, step: &Step) {
        self.workload.await_progress(self.nodes).await;
        let id = match step.victim {
            Victim::Controller => self.nodes.controller().await,
            Victim::Node(id) => id,
        };
        let data_dir = self.nodes.node(id).data_dir.clone();
        let backup = match step.fault {
            Fault::RollBack { backup_state, .. } | Fault::Clone { backup_state, .. } => {
                self.back_up(id, backup_state).await
            }
            _ => PathBuf::new(),
        };
        if step.is_idle {
            self.workload.pause().await;
        }
        self.run_for_random_time(1500).await;
        match &step.fault {
            Fault::RollBack { part, restore, outage, .. } => {
                let roll_back = |_: &mut Self| files::restore(&part.path(&backup), &part.path(&data_dir), *restore);
                self.with_outage(*outage, id, roll_back).await;
            }
            Fault::Damage { file, damage, outage } => {
                self.with_outage(*outage, id, |injector| injector.damage(id, file, *damage)).await;
            }
            Fault::DamageLive { file, damage, shutdown } => {
                self.damage(id, file, *damage);
                self.run_for_random_time(2000).await;
                self.with_outage(Outage::Victim(*shutdown), id, |_| {}).await;
            }
            Fault::BitRot { partition } => self.damage(id, &FileGroup::Segment(partition.clone()), Damage::FlipBit),
            Fault::Wipe { part, outage } => {
                self.with_outage(*outage, id, |_| files::remove(&part.path(&data_dir))).await
            }
            Fault::SlowDisk { delay_ms } => {
                let _slow = self.delay_fsync(id, *delay_ms);
                self.run_for_random_time(4000).await;
                self.workload.await_progress(self.nodes).await;
            }
            Fault::SlowDisks { delay_ms } => self.fail_over_on_slow_disks(id, *delay_ms).await,
            Fault::HungDisk { is_killed } => self.hang_disk(id, *is_killed).await,
            Fault::PowerCut { all_nodes } => self.cut_power(id, *all_nodes).await,
            Fault::Clone { voters: list, .. } => restore_drill::run_clone(self.nodes, id, &backup, *list).await,
            Fault::RestartAll { shutdown } => self.with_outage(Outage::All(*shutdown), id, |_| {}).await,
            Fault::Idle { duration_ms } => {
                self.workload.pause().await;
                self.nodes.run_for(Duration::from_millis(*duration_ms)).await;
                self.kill_and_await_progress(id).await;
                self.nodes.node(id).start();
            }
        }
    }

    async fn run_for_random_time(&mut self, max_ms: u64) {
        self.nodes.run_for(Duration::from_millis(self.rng.u64(0..=max_ms))).await;
    }

    /// Copies a node's directory, and returns once the cluster has acknowledged writes that the copy lacks.
    async fn back_up(&mut self, id: i32, backup_state: BackupState) -> PathBuf {
        let backup = self.nodes.root().join("backup");
        files::remove(&backup);
        let node = self.nodes.node(id);
        match backup_state {
            BackupState::Stopped => node.stop(),
            BackupState::Paused => node.signal(Signal::STOP),
            BackupState::Running => {}
        }
        files::copy(&node.data_dir, &backup);
        node.annotate_log("the directory is copied");
        match backup_state {
            BackupState::Stopped => node.start(),
            BackupState::Paused => node.signal(Signal::CONT),
            BackupState::Running => {}
        }
        self.nodes.wait_until_healthy().await;
        self.workload.await_progress(self.nodes).await;
        backup
    }

    /// Takes nodes down, runs `change`, and starts them again.
    async fn with_outage(&mut self, outage: Outage, victim: i32, change: impl FnOnce(&mut Self)) {
        let (mut ids, shutdown) = match outage {
            Outage::Victim(shutdown) => (vec![victim], shutdown),
            Outage::All(shutdown) => (vec![1, 2, 3], shutdown),
        };
        self.rng.shuffle(&mut ids);
        for id in &ids {
            // The exit status does not matter: a node with damaged files may fail to shut down cleanly.
            self.nodes.node(*id).signal(if matches!(shutdown, Shutdown::Stop) { Signal::TERM } else { Signal::KILL });
            self.nodes.node(*id).wait();
            self.maybe_run_for_random_time(1000).await;
        }
        change(self);
        let stop_order = ids.clone();
        self.rng.shuffle(&mut ids);
        eprintln!("    the victim is node {victim}; ended {stop_order:?}, starting {ids:?}");
        for id in ids {
            self.nodes.node(id).start();
            self.maybe_run_for_random_time(2500).await;
        }
    }

    /// Waits a random time in half of the calls, because some races need events in quick succession and other races
    /// need them far apart.
    async fn maybe_run_for_random_time(&mut self, max_ms: u64) {
        if self.rng.bool() {
            self.run_for_random_time(max_ms).await;
        }
    }

    fn damage(&mut self, id: i32, file: &FileGroup, damage: Damage) {
        let node = self.nodes.node(id);
        let description = files::damage(&node.data_dir, file, damage, &mut self.rng);
        eprintln!("    node {id}: {description}");
        node.annotate_log(&description);
    }

    /// Delays every fsync of a node until the returned value is dropped.
    fn delay_fsync(&mut self, id: i32, delay_ms: u64) -> Option<Strace> {
        let node = self.nodes.node(id);
        node.annotate_log(&format!("every fsync takes {delay_ms} ms"));
        Strace::attach(node.pid(), &format!("fsync,fdatasync:delay_enter={delay_ms}ms"), None)
    }

    /// Kills a node, and waits until the other two acknowledge writes.
    async fn kill_and_await_progress(&mut self, id: i32) {
        self.nodes.node(id).kill();
        self.workload.await_progress(self.nodes).await;
    }

    async fn fail_over_on_slow_disks(&mut self, id: i32, delay_ms: u64) {
        let _slow: Vec<_> =
            (1..=3).filter(|other| *other != id).map(|other| self.delay_fsync(other, delay_ms)).collect();
        self.kill_and_await_progress(id).await;
        self.nodes.node(id).start();
    }

    /// Makes a node's disk hang. The other nodes must take over while the disk still hangs.
    async fn hang_disk(&mut self, id: i32, is_killed: bool) {
        let hung = self.delay_fsync(id, FOREVER_MS);
        self.workload.await_progress(self.nodes).await;
        if is_killed {
            self.nodes.node(id).signal(Signal::KILL);
            hung.into_iter().for_each(Strace::remove_after_kill);
            self.nodes.node(id).wait();
            self.nodes.node(id).start();
        } else {
            drop(hung);
            self.nodes.node(id).annotate_log("the disk works again");
        }
    }

    /// Simulates a power loss. Blocks fsync shortly before killing the nodes, so that the test knows which appends
    /// cannot be durable.
    async fn cut_power(&mut self, victim: i32, all_nodes: bool) {
        let ids = if all_nodes { vec![1, 2, 3] } else { vec![victim] };
        let hung: Vec<Option<Strace>> = ids.iter().map(|id| self.delay_fsync(*id, FOREVER_MS)).collect();
        let data_dirs: Vec<PathBuf> = ids.iter().map(|id| self.nodes.node(*id).data_dir.clone()).collect();
        let mut durable: Vec<_> = data_dirs.iter().map(|data_dir| files::segment_sizes(data_dir)).collect();
        tokio::time::sleep(Duration::from_millis(self.rng.u64(0..200))).await;
        ids.iter().for_each(|id| self.nodes.node(*id).signal(Signal::KILL));
        let is_traced = hung.iter().all(Option::is_some);
        hung.into_iter().flatten().for_each(Strace::remove_after_kill);
        ids.iter().for_each(|id| _ = self.nodes.node(*id).wait());
        for (data_dir, durable) in data_dirs.iter().zip(&mut durable) {
            if !is_traced {
                *durable = files::segment_sizes(data_dir);
            }
            files::lose_power(data_dir, durable, self.rng.fork());
        }
        // Keep the victim down at first: the other two nodes still have all their flushed data, so they must serve
        // without it.
        ids.iter().filter(|id| **id != victim).for_each(|id| self.nodes.node(*id).start());
        self.workload.await_progress(self.nodes).await;
        self.nodes.node(victim).start();
    }
}
