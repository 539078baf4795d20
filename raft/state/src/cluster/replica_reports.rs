//! Applies the reports that replicas send to the controller: a loss of records, a summary of the replica's log, or a
//! leader that lacks records (metadata version 2).

use protocol::ErrorCode;

use super::api_error::ApiError;
use super::command::{BrokerIncarnation, ReplicaFinding, ReplicaReport};
use super::image::Image;
use super::log_election_state::{LogReport, Loss};
use super::partition::{NO_LEADER, PartitionState};

impl Image {
    pub(super) fn report_replicas(
        &mut self,
        replica: BrokerIncarnation,
        reports: &[ReplicaReport],
    ) -> Vec<Result<(), ApiError>> {
        if let Err(error) = self.check_incarnation(replica) {
            return vec![Err(error); reports.len()];
        }
        let broker_id = replica.broker_id;
        let change = |image: &Image, rules, partition: &mut PartitionState, report: &ReplicaReport| {
            image.check_finding(broker_id, partition, &report.finding)?;
            let mut next = partition.clone();
            match &report.finding {
                ReplicaFinding::Loss(loss) => next.record_loss(broker_id, *loss, image.tracked_directory(broker_id)),
                ReplicaFinding::Log { report, .. } => {
                    next.log_election.reports.retain(|existing| existing.broker_id != broker_id);
                    next.log_election.reports.push(LogReport { broker_id, ..report.clone() });
                }
                ReplicaFinding::LeaderLacksRecords { .. } => next.dispute_leader(broker_id),
            }
            let mut next = image.finalize_partition(rules, partition, next);
            let fences_fetches = matches!(report.finding, ReplicaFinding::Loss(loss) if loss > Loss::Unflushed);
            if fences_fetches && next.leader != NO_LEADER && next.leader_epoch == partition.leader_epoch {
                // Bump the leader epoch to fence the fetches that the replica sent before it lost records. Otherwise
                // such a fetch could make the leader add the replica to the ISR.
                next.leader_epoch += 1;
                next.partition_epoch = partition.partition_epoch + 1;
            }
            *partition = next;
            Ok(())
        };
        self.update_each_partition(reports, |report| report.partition, change)
    }

    fn check_finding(
        &self,
        broker_id: i32,
        partition: &PartitionState,
        finding: &ReplicaFinding,
    ) -> Result<(), ApiError> {
        let is_current = match finding {
            ReplicaFinding::Loss(_) => true,
            ReplicaFinding::Log { leader_epoch, .. } => {
                partition.leader == NO_LEADER && *leader_epoch == partition.leader_epoch
            }
            ReplicaFinding::LeaderLacksRecords { leader_epoch } => {
                partition.leader != NO_LEADER && *leader_epoch == partition.leader_epoch
            }
        };
        let error = match finding {
            _ if !partition.replicas.contains(&broker_id) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            _ if !is_current => ErrorCode::FENCED_LEADER_EPOCH,
            // The reporting broker is inactive, so the next election would ignore its log. Deposing the leader would
            // achieve nothing.
            ReplicaFinding::LeaderLacksRecords { .. } if !self.is_active(broker_id) => ErrorCode::INELIGIBLE_REPLICA,
            _ => return Ok(()),
        };
        Err(ApiError::new(error, error.default_message()))
    }
}

impl PartitionState {
    /// Deposes the leader after follower `broker_id` reported that the leader lacks records. Without a leader, no log
    /// changes while the controller compares the replicas' logs.
    fn dispute_leader(&mut self, broker_id: i32) {
        if self.log_election.compared.contains(&broker_id) {
            // The current leader has already won a log comparison against the reporting replica, so the leader has
            // committed other records at these offsets. Keep the leader and mark its epoch as unclean, which lets the
            // replica truncate.
            self.unclean_epoch = Some(self.leader_epoch);
            return;
        }
        for member in [self.isr.clone(), self.elr.clone()].concat() {
            self.demote_to_candidate(member);
        }
    }
}
