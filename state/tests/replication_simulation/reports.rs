//! What a broker reports to the controller about its log, from metadata version 2.

use state::cluster::{
    BrokerIncarnation, Command, Finding, Image, LogReport, Loss, MetadataVersion, NO_LEADER, ReplicaReport,
};

use crate::controller::Proposer;
use crate::process::{Broker, Role};
use crate::world::{PARTITION, World};

/// A broker waits this many heartbeats after its start for the reports of other replicas.
const WAIT_HEARTBEATS: u64 = 2;

fn command(replica: BrokerIncarnation, finding: Finding) -> Command {
    Command::ReportReplicas { replica, reports: vec![ReplicaReport { partition: PARTITION, finding }] }
}

impl World {
    /// Sometimes writes the high watermark, so that a restart finds one that lags.
    pub(crate) fn checkpoint(&mut self, index: usize) {
        if self.setup.version >= MetadataVersion::V2 && self.rng.u8(0..8) == 0 {
            self.brokers[index].checkpoint = self.brokers[index].high_watermark();
        }
    }

    pub(crate) fn report_log(&mut self, index: usize) {
        // A rollback is undetectable if its only witness stays away for longer than the others wait.
        let needs_witness = self.is_last_damaged_rolled_back && !self.has_damaged_replica_recovered();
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
            has_waited: process.heartbeats > WAIT_HEARTBEATS && !needs_witness,
        };
        let finding = Finding::Log { leader_epoch: follower.leader_epoch(), report };
        self.propose(Some(index), command(incarnation, finding), Proposer::None);
    }

    pub(crate) fn dispute(&mut self, index: usize, leader_epoch: i32) {
        self.outcome.disputes += 1;
        let dispute = command(self.brokers[index].incarnation(), Finding::LeaderLacksRecords { leader_epoch });
        self.propose(Some(index), dispute, Proposer::None);
    }

    /// A broker reports this directly after its registration, before it serves.
    pub(crate) fn report_power_loss(&self, image: &mut Image, broker_id: i32) {
        if self.setup.version >= MetadataVersion::V2 && self.brokers[broker_id as usize].lost_records {
            let broker_epoch = image.broker(broker_id).expect("the broker has just registered").epoch;
            image.apply(&command(BrokerIncarnation { broker_id, broker_epoch }, Finding::Loss(Loss::Unflushed)));
        }
    }
}
