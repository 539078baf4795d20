//! Injects faults and operator actions.

use state::cluster::{Command, ElectionKind, MetadataVersion, NO_LEADER, Reassignment};

use crate::controller::Asker;
use crate::log::Log;
use crate::process::{Drain, Role};
use crate::world::{Event, PARTITION, World};

impl World {
    pub(crate) fn make_trouble(&mut self) {
        if !self.is_storm {
            return;
        }
        let pause_ms = self.rng.u64(30..250);
        self.push(pause_ms, Event::Trouble);
        let index = self.rng.usize(0..self.brokers.len());
        let kinds = if self.setup.version == MetadataVersion::V1 { 16 } else { 19 };
        match self.rng.u8(0..kinds) {
            0..3 => self.kill(index),
            3..5 => self.cut_power(index),
            5 => self.wipe(index),
            6..9 => self.brokers[index].paused_until_ms = self.now_ms + self.rng.u64(20..900),
            9..12 => self.brokers[index].cut_until_ms = self.now_ms + self.rng.u64(50..900),
            12 => self.drain(index, true),
            13 => self.reassign(),
            14 => {
                let (kind, partitions) = (ElectionKind::Preferred, vec![PARTITION]);
                self.propose(None, Command::ElectLeaders { kind, partitions }, Asker::Nobody);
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
        if self.brokers[index].process.is_some() && self.partition().leader != NO_LEADER && self.may_hurt(index) {
            self.end_process(index);
            let broker = &mut self.brokers[index];
            broker.log.truncate_to(self.rng.i64(broker.log.start()..=broker.log.end()));
            broker.checked = broker.checked.min(broker.log.end());
            broker.checkpoint = broker.checkpoint.min(broker.log.end());
            self.damaged.push(broker.id);
            self.is_weak_rolled_back = true;
            self.outcome.rollbacks += 1;
        }
    }

    pub(crate) fn end_process(&mut self, index: usize) {
        let run = self.brokers[index].run();
        self.push(1, Event::Hint { run, is_refused: false });
        self.push(8, Event::Hint { run, is_refused: true });
        self.stop_machine(index);
    }

    fn stop_machine(&mut self, index: usize) {
        self.brokers[index].process = None;
        let pause_ms = self.rng.u64(20..500);
        self.push(pause_ms, Event::Start(index));
    }

    /// Cuts a broker's power. Its peers are not notified, and unflushed records may be lost.
    fn cut_power(&mut self, index: usize) {
        if self.brokers[index].process.is_none() || (!self.setup.is_durable && !self.may_hurt(index)) {
            return;
        }
        self.stop_machine(index);
        let is_durable = self.setup.is_durable;
        let broker = &mut self.brokers[index];
        broker.log.lose_power(&mut self.rng);
        broker.checked = broker.checked.min(broker.log.end());
        broker.checkpoint = broker.checkpoint.min(broker.log.end());
        if !is_durable {
            broker.lost_records = true;
            self.damaged.push(broker.id);
        }
        self.check_who_may_lead(Some(index));
    }

    fn wipe(&mut self, index: usize) {
        if self.brokers[index].process.is_some() && self.may_hurt(index) {
            self.end_process(index);
            let broker = &mut self.brokers[index];
            (broker.log, broker.checked, broker.checkpoint) = (Log::default(), 0, 0);
            broker.directory += 1;
            self.damaged.push(broker.id);
        }
    }

    pub(crate) fn is_weak_healed(&self) -> bool {
        self.weak.is_none_or(|weak| self.partition().isr.contains(&weak) && !self.damaged.contains(&weak))
    }

    /// Allows damage to one disk at a time: another only after the last damaged replica has caught up.
    fn may_hurt(&mut self, index: usize) -> bool {
        let id = self.brokers[index].id;
        let may = self.setup.min_isr > 1 && (self.weak == Some(id) || self.is_weak_healed());
        if may {
            self.is_weak_rolled_back &= !self.is_weak_healed();
            self.weak = Some(id);
            self.outcome.disks_hurt += 1;
        }
        may
    }

    /// Starts a leadership transfer, followed by a shutdown if `stops`.
    pub(crate) fn drain(&mut self, index: usize, stops: bool) {
        let until_ms = self.now_ms + 500;
        if let Some(process) = &mut self.brokers[index].process
            && process.broker_epoch.is_some()
        {
            process.drain = Some(Drain { until_ms, stops });
        }
    }

    fn reassign(&mut self) {
        let mut ids: Vec<i32> = self.brokers.iter().map(|broker| broker.id).collect();
        self.rng.shuffle(&mut ids);
        ids.truncate(3);
        let replicas = (self.rng.u8(0..4) > 0).then_some(ids);
        let reassignment = Reassignment { partition: PARTITION, replicas };
        self.propose(None, Command::ReassignPartitions(vec![reassignment]), Asker::Nobody);
    }

    /// Advances the leader's log start offset, at most to the high watermark, like DeleteRecords.
    fn delete_records(&mut self) {
        let (now_ms, is_durable) = (self.now_ms, self.setup.is_durable);
        for broker in &mut self.brokers {
            let high_watermark = broker.high_watermark();
            let log = &mut broker.log;
            if let Some(Role::Leader(leader)) = broker.process.as_mut().map(|process| &mut process.role) {
                log.delete_until(self.rng.i64(log.start()..=high_watermark));
                leader.grown(now_ms, log.range(is_durable));
            }
        }
        (0..self.brokers.len()).for_each(|index| self.check_shown(index));
    }
}
