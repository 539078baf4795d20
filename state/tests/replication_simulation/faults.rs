//! Injects faults and operator actions.

use state::cluster::{Command, ElectionKind, MetadataVersion, NO_LEADER, Reassignment};

use crate::broker_process::{Drain, Role};
use crate::controller::Proposer;
use crate::log::Log;
use crate::world::{Event, PARTITION, World};

impl World {
    pub(crate) fn inject_fault(&mut self) {
        if !self.faults_enabled {
            return;
        }
        let pause_ms = self.rng.u64(30..250);
        self.schedule(pause_ms, Event::Fault);
        let index = self.rng.usize(0..self.brokers.len());
        let kinds = if self.setup.version == MetadataVersion::V1 { 16 } else { 19 };
        match self.rng.u8(0..kinds) {
            0..3 => self.kill(index),
            3..5 => self.cut_power(index),
            5 => self.wipe(index),
            6..9 => self.brokers[index].paused_until_ms = self.now_ms + self.rng.u64(20..900),
            9..12 => self.brokers[index].isolated_until_ms = self.now_ms + self.rng.u64(50..900),
            12 => self.drain(index, true),
            13 => self.reassign(),
            14 => {
                let (kind, partitions) = (ElectionKind::Preferred, vec![PARTITION]);
                self.propose(None, Command::ElectLeaders { kind, partitions }, Proposer::None);
            }
            15 => self.delete_records(),
            16 => self.kill_all(),
            17 => self.roll_back(index),
            _ => {
                self.roll_back(index);
                self.kill_all();
            }
        }
    }

    /// Kills a broker process. Its host closes the connections and refuses new ones.
    pub(crate) fn kill(&mut self, index: usize) {
        if self.brokers[index].process.is_some() {
            self.end_process(index);
        }
    }

    fn kill_all(&mut self) {
        (0..self.brokers.len()).for_each(|index| self.kill(index));
    }

    /// Kills a broker and silently rolls its volume back to an earlier state.
    fn roll_back(&mut self, index: usize) {
        if self.brokers[index].process.is_some()
            && self.partition().leader != NO_LEADER
            && self.try_allow_disk_damage(index)
        {
            self.end_process(index);
            let broker = &mut self.brokers[index];
            broker.log.truncate_to(self.rng.i64(broker.log.start()..=broker.log.end()));
            broker.checked_offset = broker.checked_offset.min(broker.log.end());
            broker.checkpoint = broker.checkpoint.min(broker.log.end());
            self.damaged.push(broker.id);
            self.is_last_damaged_rolled_back = true;
            self.outcome.rollbacks += 1;
        }
    }

    pub(crate) fn end_process(&mut self, index: usize) {
        let incarnation = self.brokers[index].incarnation();
        self.schedule(1, Event::ConnectionFailure { incarnation, is_refused: false });
        self.schedule(8, Event::ConnectionFailure { incarnation, is_refused: true });
        self.stop_machine(index);
    }

    fn stop_machine(&mut self, index: usize) {
        self.brokers[index].process = None;
        let pause_ms = self.rng.u64(20..500);
        self.schedule(pause_ms, Event::Start(index));
    }

    /// Cuts a broker's power. Its peers are not notified, and unflushed records may be lost.
    fn cut_power(&mut self, index: usize) {
        if self.brokers[index].process.is_none() || (!self.setup.is_durable && !self.try_allow_disk_damage(index)) {
            return;
        }
        self.stop_machine(index);
        let is_durable = self.setup.is_durable;
        let broker = &mut self.brokers[index];
        broker.log.lose_power(&mut self.rng);
        broker.checked_offset = broker.checked_offset.min(broker.log.end());
        broker.checkpoint = broker.checkpoint.min(broker.log.end());
        if !is_durable {
            broker.lost_records = true;
            self.damaged.push(broker.id);
        }
        self.check_eligible_leaders(Some(index));
    }

    fn wipe(&mut self, index: usize) {
        if self.brokers[index].process.is_some() && self.try_allow_disk_damage(index) {
            self.end_process(index);
            let broker = &mut self.brokers[index];
            (broker.log, broker.checked_offset, broker.checkpoint) = (Log::default(), 0, 0);
            broker.directory += 1;
            self.damaged.push(broker.id);
        }
    }

    pub(crate) fn has_damaged_replica_recovered(&self) -> bool {
        self.last_damaged
            .is_none_or(|damaged_id| self.partition().isr.contains(&damaged_id) && !self.damaged.contains(&damaged_id))
    }

    /// Returns whether this broker's disk may be damaged now, and records the damage if so. Only one disk is damaged at
    /// a time: the last damaged replica must catch up before a different disk is damaged.
    fn try_allow_disk_damage(&mut self, index: usize) -> bool {
        let id = self.brokers[index].id;
        let is_allowed =
            self.setup.min_isr > 1 && (self.last_damaged == Some(id) || self.has_damaged_replica_recovered());
        if is_allowed {
            self.is_last_damaged_rolled_back &= !self.has_damaged_replica_recovered();
            self.last_damaged = Some(id);
            self.outcome.disks_damaged += 1;
        }
        is_allowed
    }

    /// Starts a leadership transfer, optionally followed by a shutdown.
    pub(crate) fn drain(&mut self, index: usize, shuts_down: bool) {
        let until_ms = self.now_ms + 500;
        if let Some(process) = &mut self.brokers[index].process
            && process.broker_epoch.is_some()
        {
            process.drain = Some(Drain { until_ms, shuts_down });
        }
    }

    fn reassign(&mut self) {
        let mut ids: Vec<i32> = self.brokers.iter().map(|broker| broker.id).collect();
        self.rng.shuffle(&mut ids);
        ids.truncate(3);
        let replicas = (self.rng.u8(0..4) > 0).then_some(ids);
        let reassignment = Reassignment { partition: PARTITION, replicas };
        self.propose(None, Command::ReassignPartitions(vec![reassignment]), Proposer::None);
    }

    /// Advances the leader's log start offset, at most to the high watermark, like DeleteRecords.
    fn delete_records(&mut self) {
        let (now_ms, is_durable) = (self.now_ms, self.setup.is_durable);
        for broker in &mut self.brokers {
            let high_watermark = broker.high_watermark();
            let log = &mut broker.log;
            if let Some(Role::Leader(leader)) = broker.process.as_mut().map(|process| &mut process.role) {
                log.delete_until(self.rng.i64(log.start()..=high_watermark));
                leader.on_log_changed(now_ms, log.range(is_durable));
            }
        }
        (0..self.brokers.len()).for_each(|index| self.check_visible_records(index));
    }
}
