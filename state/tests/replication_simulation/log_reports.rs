//! What a broker reports to the controller about its log, in metadata version 2 and later.

use state::cluster::{
    BrokerIncarnation, Command, Image, LogReport, Loss, MetadataVersion, NO_LEADER, ReplicaFinding, ReplicaReport,
};

use crate::broker_process::{Broker, Role};
use crate::controller::Proposer;
use crate::world::{PARTITION, World};

/// The grace period, in heartbeats after a broker starts, in which an election waits for other replicas to report their
/// logs.
const WAIT_HEARTBEATS: u64 = 2;

fn report_command(replica: BrokerIncarnation, finding: ReplicaFinding) -> Command {
    Command::ReportReplicas { replica, reports: vec![ReplicaReport { partition: PARTITION, finding }] }
}

impl World {
    /// Checkpoints the high watermark only occasionally, so that a restart finds a stale one.
    pub(crate) fn checkpoint(&mut self, index: usize) {
        if self.setup.version >= MetadataVersion::V2 && self.rng.u8(0..8) == 0 {
            self.brokers[index].checkpoint = self.brokers[index].high_watermark();
        }
    }

    pub(crate) fn report_log(&mut self, index: usize) {
        // A broker cannot detect that its disk was rolled back to an older state; only another replica's log reveals
        // it. That replica could be down for longer than an election waits, so keep the election waiting until the
        // rolled-back replica has recovered.
        let awaits_intact_replica = self.is_last_damaged_rolled_back && !self.has_damaged_replica_recovered();
        let (incarnation, high_watermark) = (self.brokers[index].incarnation(), self.brokers[index].high_watermark());
        let Broker { log, process: Some(process), .. } = &mut self.brokers[index] else { return };
        process.heartbeats += 1;
        let Role::Follower { leader: NO_LEADER, follower } = &process.role else { return };
        if self.setup.version < MetadataVersion::V2 {
            return;
        }
        log.flush();
        let report = LogReport {
            broker_id: incarnation.broker_id,
            log: log.range(false).summary(high_watermark, |epoch| log.end_of_epoch(epoch)),
            is_damaged: false,
            has_waited: process.heartbeats > WAIT_HEARTBEATS && !awaits_intact_replica,
        };
        let finding = ReplicaFinding::Log { leader_epoch: follower.leader_epoch(), report };
        self.propose(Some(index), report_command(incarnation, finding), Proposer::None);
    }

    pub(crate) fn dispute(&mut self, index: usize, leader_epoch: i32) {
        self.outcome.disputes += 1;
        let dispute =
            report_command(self.brokers[index].incarnation(), ReplicaFinding::LeaderLacksRecords { leader_epoch });
        self.propose(Some(index), dispute, Proposer::None);
    }

    /// Reports the loss of unflushed records, as a broker does right after registering and before it serves.
    pub(crate) fn report_power_loss(&self, image: &mut Image, broker_id: i32) {
        if self.setup.version >= MetadataVersion::V2 && self.brokers[broker_id as usize].lost_records {
            let broker_epoch = image.broker(broker_id).expect("the broker has just registered").epoch;
            image.apply(&report_command(
                BrokerIncarnation { broker_id, broker_epoch },
                ReplicaFinding::Loss(Loss::Unflushed),
            ));
        }
    }
}
