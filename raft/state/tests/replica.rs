//! Tests of replication edge cases that have caused bugs in other systems.

use protocol::ErrorCode;
use state::cluster::{BrokerIncarnation, IsrChange};
use state::replica::{
    Assignment, EpochEnd, FetchDecision, FollowerFetch, FollowerStep, LeaderConfig, LeaderResponse, LogRange,
    PartitionFollower, PartitionLeader, Replica, TruncationGuard,
};

const EPOCH: i32 = 5;
const MAX_LAG_MS: u64 = 1_000;

fn incarnation(broker_id: i32) -> BrokerIncarnation {
    BrokerIncarnation { broker_id, broker_epoch: i64::from(broker_id) + 10 }
}

/// A partition on brokers 1, 2 and 3 with a minimum ISR size of 2.
fn assignment(partition_epoch: i32, isr: &[i32]) -> Assignment {
    Assignment {
        leader_epoch: EPOCH,
        partition_epoch,
        replicas: [1, 2, 3].map(|id| Replica { incarnation: incarnation(id), is_active: true }).to_vec(),
        isr: isr.to_vec(),
        electable: isr.to_vec(),
        min_isr: 2,
        is_recovering: false,
        awaits_confirmation: false,
    }
}

fn log(end: i64) -> LogRange {
    LogRange { start: 0, end, acked_end: end, last_epoch: EPOCH }
}

/// Returns the leader state of broker 1, which becomes leader with log end offset 10 and high watermark 4.
fn leader(isr: &[i32]) -> PartitionLeader {
    let config = LeaderConfig { broker_id: 1, max_lag_ms: MAX_LAG_MS };
    PartitionLeader::new(0, config, assignment(0, isr), log(10), 4)
}

fn fetch(broker_id: i32, offset: i64) -> FollowerFetch {
    FollowerFetch { replica: incarnation(broker_id), leader_epoch: EPOCH, offset, last_epoch: EPOCH }
}

/// Sends a fetch from a follower whose log matches the leader's.
fn send_fetch(leader: &mut PartitionLeader, now_ms: u64, broker_id: i32, offset: i64) {
    let decision = leader.on_fetch(now_ms, &fetch(broker_id, offset), |epoch| EpochEnd { epoch, end: offset });
    assert_eq!(decision, FetchDecision::Read);
}

fn proposed_isr(change: Option<IsrChange>) -> Vec<i32> {
    change.map_or_else(Vec::new, |change| change.isr.iter().map(|incarnation| incarnation.broker_id).collect())
}

#[test]
fn new_leader_commits_nothing_until_the_whole_isr_has_fetched() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    assert_eq!(leader.high_watermark(), 4);
    send_fetch(&mut leader, 1, 3, 7);
    assert_eq!(leader.high_watermark(), 7);
    send_fetch(&mut leader, 2, 3, 10);
    leader.on_log_changed(3, LogRange { acked_end: 10, ..log(12) });
    send_fetch(&mut leader, 4, 2, 12);
    send_fetch(&mut leader, 4, 3, 12);
    assert_eq!(leader.high_watermark(), 10, "the leader has not flushed that far");
    leader.on_log_changed(5, log(12));
    assert_eq!(leader.high_watermark(), 12);
}

#[test]
fn empty_log_that_starts_after_the_leaders_starts_again_unless_it_is_electable() {
    let mut leader = leader(&[1]);
    let empty = |offset| FollowerFetch { last_epoch: -1, ..fetch(2, offset) };
    let restart = EpochEnd { epoch: EPOCH, end: 0 };
    // A follower that has not saved its log start offset reports -1.
    for (offset, log_start, tiered_end) in [(1, 1, 0), (10, 10, 0), (7, -1, 0), (7, 7, 6)] {
        assert_eq!(leader.restart_of_empty_log(&empty(offset), log_start, tiered_end), Some(restart), "{offset}");
    }
    for (offset, log_start, tiered_end) in [(0, 0, 0), (11, 11, 0), (7, 6, 0), (7, 7, 7)] {
        assert_eq!(leader.restart_of_empty_log(&empty(offset), log_start, tiered_end), None, "{offset}");
    }
    assert_eq!(leader.restart_of_empty_log(&fetch(2, 7), -1, 0), None, "its epoch can be compared");
    leader.update_assignment(1, Assignment { electable: vec![1, 2], ..assignment(1, &[1]) });
    assert_eq!(leader.restart_of_empty_log(&empty(7), 7, 0), None);

    let (mut follower, log) = (PartitionFollower::new(EPOCH, 7), LogRange { start: 7, last_epoch: -1, ..log(7) });
    let mut step = |response| follower.on_response(&empty(7), response, log, |epoch| EpochEnd { epoch, end: 7 });
    assert_eq!(step(LeaderResponse::OutOfRange { log_start: 0, log_end: 5 }), FollowerStep::Dispute(5));
    assert_eq!(step(LeaderResponse::Diverging(restart)), FollowerStep::ResetTo(0));
}

#[test]
fn follower_offset_may_decrease_but_the_high_watermark_does_not() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 2, 2, 3);
    assert_eq!(leader.high_watermark(), 10);
    leader.on_log_changed(3, log(20));
    assert_eq!(leader.high_watermark(), 10, "the follower is at 3, so the watermark stays");
}

#[test]
fn follower_returns_to_the_isr_of_an_idle_partition_without_fetching_again() {
    let restarted = BrokerIncarnation { broker_epoch: 99, ..incarnation(3) };
    for (current, wait_ms) in [(incarnation(3), MAX_LAG_MS + 1), (restarted, 0)] {
        let mut leader = leader(&[1, 2, 3]);
        send_fetch(&mut leader, 1, 2, 10);
        leader.on_fetch(1, &FollowerFetch { replica: current, ..fetch(3, 10) }, |epoch| EpochEnd { epoch, end: 10 });
        let mut shrunk = assignment(1, &[1, 2]);
        shrunk.replicas[2].incarnation = current;
        leader.update_assignment(2, shrunk);
        assert_eq!(leader.has_waiting_follower(2), wait_ms > 0);
        assert_eq!(proposed_isr(leader.next_isr_change(2 + wait_ms)), [1, 2, 3]);
        assert!(!leader.has_waiting_follower(2 + wait_ms));
    }
}

#[test]
fn below_min_isr_nothing_is_committed_and_acks_all_is_rejected() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 2, 10);
    assert_eq!((leader.check_acks_all(), leader.acks_all_result(EPOCH, 10)), (Ok(()), Some(Ok(()))));
    leader.update_assignment(2, assignment(1, &[1]));
    leader.on_log_changed(3, log(11));
    assert_eq!(leader.high_watermark(), 10, "broker 2 may be the next leader");
    assert_eq!(leader.check_acks_all(), Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(leader.acks_all_result(EPOCH, 10), Some(Err(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND)));
    assert_eq!(leader.acks_all_result(EPOCH, 11), None);
}

#[test]
fn isr_shrink_completes_pending_writes_without_other_traffic() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    assert_eq!(leader.acks_all_result(EPOCH, 10), None, "broker 3 is down");
    leader.update_assignment(2, assignment(1, &[1, 2]));
    assert_eq!(leader.acks_all_result(EPOCH, 10), Some(Ok(())));
}

#[test]
fn write_from_another_leader_epoch_is_not_acknowledged() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 2, 10);
    assert_eq!(leader.acks_all_result(EPOCH - 1, 8), Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
}

#[test]
fn pending_isr_shrink_does_not_advance_the_high_watermark() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, MAX_LAG_MS, 2, 10);
    let change = leader.next_isr_change(MAX_LAG_MS + 1);
    assert_eq!(proposed_isr(change.clone()), [1, 2]);
    assert_eq!(leader.high_watermark(), 4, "the controller may reject the shrink and elect broker 3");
    assert_eq!(leader.next_isr_change(MAX_LAG_MS + 2), None, "one proposal at a time");
    // After a timeout, the same proposal is resent.
    leader.on_isr_response(MAX_LAG_MS + 300, 0, Err(ErrorCode::REQUEST_TIMED_OUT));
    assert_eq!(leader.next_isr_change(MAX_LAG_MS + 301), None, "the retry waits for a backoff");
    assert_eq!(leader.next_isr_change(MAX_LAG_MS + 400), change);
    leader.on_isr_response(MAX_LAG_MS + 401, 0, Ok(()));
    assert_eq!(leader.high_watermark(), 4, "the change applies only through the metadata");
    leader.update_assignment(MAX_LAG_MS + 402, assignment(1, &[1, 2]));
    assert_eq!(leader.high_watermark(), 10);
}

#[test]
fn isr_expansion_with_unknown_outcome_holds_back_the_high_watermark() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 1, 3, 10);
    let propose = |leader: &mut PartitionLeader, now_ms| proposed_isr(leader.next_isr_change(now_ms));
    assert_eq!(propose(&mut leader, 2), [1, 2, 3]);
    leader.on_isr_response(3, 0, Err(ErrorCode::REQUEST_TIMED_OUT));
    // From here on broker 3 stops fetching and no longer counts as caught up.
    let now_ms = MAX_LAG_MS * 2;
    leader.on_log_changed(now_ms, log(11));
    send_fetch(&mut leader, now_ms, 2, 11);
    assert_eq!(leader.high_watermark(), 10);
    assert_eq!(propose(&mut leader, now_ms), [1, 2, 3]);
    leader.on_isr_response(now_ms, 0, Err(ErrorCode::INELIGIBLE_REPLICA));
    // The first proposal, which timed out, may still reach the controller and add broker 3 once it is eligible again.
    // The high watermark must therefore keep waiting for broker 3.
    assert_eq!(leader.high_watermark(), 10);
    assert_eq!(propose(&mut leader, now_ms + 100), [1, 2], "an epoch bump invalidates the earlier proposal");
    leader.update_assignment(now_ms + 101, assignment(1, &[1, 2]));
    assert_eq!(leader.high_watermark(), 11);
}

#[test]
fn definitive_rejection_clears_the_isr_proposal() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 1, 3, 10);
    assert_eq!(proposed_isr(leader.next_isr_change(2)), [1, 2, 3]);
    leader.on_isr_response(3, 7, Err(ErrorCode::INELIGIBLE_REPLICA));
    assert_eq!(leader.next_isr_change(100), None, "the response was for another proposal");
    leader.on_isr_response(4, 0, Err(ErrorCode::INELIGIBLE_REPLICA));
    let fenced = |mut assignment: Assignment| {
        assignment.replicas[2].is_active = false;
        assignment
    };
    leader.update_assignment(5, fenced(assignment(0, &[1, 2])));
    leader.on_log_changed(6, log(11));
    send_fetch(&mut leader, 6, 2, 11);
    assert_eq!(leader.high_watermark(), 11);
    assert_eq!(leader.next_isr_change(100), None);
}

#[test]
fn follower_joins_the_isr_only_after_reaching_the_epoch_start() {
    let mut leader = leader(&[1, 2]);
    // Broker 3 must reach offset 10 to join the ISR. The high watermark is only 4 because this leader is new, but the
    // previous leader may have committed up to 10.
    send_fetch(&mut leader, 1, 3, 9);
    assert_eq!(leader.next_isr_change(2), None);
    send_fetch(&mut leader, 2, 3, 10);
    assert_eq!(proposed_isr(leader.next_isr_change(2)), [1, 2, 3]);
}

#[test]
fn follower_joins_the_isr_only_after_deleting_what_the_leader_has_deleted() {
    let cases = [(2, false, &[][..]), (3, false, &[1, 2, 3]), (2, true, &[1, 2, 3]), (-1, true, &[])];
    for (log_start, is_tiered, isr) in cases {
        let mut leader = leader(&[1, 2]);
        send_fetch(&mut leader, 1, 3, 10);
        leader.on_follower_log_start(3, log_start);
        leader.set_tiered(is_tiered);
        leader.on_log_changed(1, LogRange { start: 3, ..log(10) });
        leader.update_assignment(2, assignment(1, &[1, 2]));
        assert_eq!(proposed_isr(leader.next_isr_change(2)), isr, "{log_start}");
    }
}

#[test]
fn only_the_registered_incarnation_joins_the_isr() {
    let mut leader = leader(&[1, 2]);
    let next_incarnation = BrokerIncarnation { broker_epoch: 20, ..incarnation(3) };
    let decision = |leader: &mut PartitionLeader, replica, offset| {
        leader.on_fetch(1, &FollowerFetch { replica, ..fetch(3, offset) }, |epoch| EpochEnd { epoch, end: 10 })
    };
    assert_eq!(decision(&mut leader, next_incarnation, 10), FetchDecision::Read);
    assert_eq!(leader.next_isr_change(2), None, "this incarnation is not registered yet");
    let late = decision(&mut leader, incarnation(3), 10);
    assert_eq!(late, FetchDecision::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER), "a stale incarnation");
    let mut assignment = assignment(0, &[1, 2]);
    assignment.replicas[2].incarnation = next_incarnation;
    leader.update_assignment(3, assignment.clone());
    assert_eq!(leader.next_isr_change(4).map(|change| change.isr[2]), Some(next_incarnation));
    // Broker 3 restarts again and has not fetched yet. Its recorded offset belongs to the previous incarnation, so it
    // must not be proposed for the ISR.
    assignment.replicas[2].incarnation.broker_epoch = 30;
    assignment.partition_epoch = 1;
    leader.update_assignment(5, assignment);
    assert_eq!(leader.next_isr_change(6), None);
}

#[test]
fn metadata_updates_keep_follower_progress() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 3, 10);
    for partition_epoch in 1..5 {
        leader.update_assignment(2, assignment(partition_epoch, &[1, 2]));
    }
    leader.update_assignment(3, assignment(0, &[1]));
    assert_eq!(proposed_isr(leader.next_isr_change(4)), [1, 2, 3], "older metadata is ignored");
}

#[test]
fn an_idle_partition_keeps_its_isr() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 1, 3, 10);
    assert_eq!(leader.next_isr_change(MAX_LAG_MS * 3_600), None);
}

#[test]
fn lag_on_an_idle_partition_starts_with_the_next_write() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 1, 3, 10);
    let written_ms = MAX_LAG_MS * 60;
    leader.on_log_changed(written_ms, log(11));
    assert_eq!(leader.next_isr_change(written_ms), None, "neither follower has had time to fetch");
    send_fetch(&mut leader, written_ms + 1, 2, 11);
    // Broker 3 has stopped fetching. Later writes must not postpone its removal from the ISR.
    leader.on_log_changed(written_ms + MAX_LAG_MS, log(12));
    assert_eq!(leader.next_isr_change(written_ms + MAX_LAG_MS), None);
    assert_eq!(proposed_isr(leader.next_isr_change(written_ms + MAX_LAG_MS + 1)), [1, 2]);
}

#[test]
fn repeated_fetch_is_detected_only_when_records_were_available() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 1, 3, 7);
    assert!(!leader.is_repeated_fetch(&fetch(2, 10)), "no records were available");
    assert!(leader.is_repeated_fetch(&fetch(3, 7)) && !leader.is_repeated_fetch(&fetch(3, 8)));
}

#[test]
fn constant_lag_stays_in_the_isr_but_growing_lag_does_not() {
    let mut leader = leader(&[1, 2, 3]);
    for round in 1..100 {
        let now_ms = round as u64 * 100;
        leader.on_log_changed(now_ms, log(10 + round * 10));
        send_fetch(&mut leader, now_ms, 2, round * 10);
        send_fetch(&mut leader, now_ms, 3, 10 + round * 5);
    }
    assert_eq!(proposed_isr(leader.next_isr_change(10_000)), [1, 2]);
}

#[test]
fn diverging_fetch_does_not_count_as_progress() {
    let mut leader = leader(&[1, 2]);
    let follower_fetch = FollowerFetch { last_epoch: EPOCH - 1, ..fetch(3, 10) };
    for epoch_end in [EpochEnd { epoch: EPOCH - 1, end: 8 }, EpochEnd { epoch: EPOCH - 2, end: 10 }] {
        assert_eq!(leader.on_fetch(1, &follower_fetch, |_| epoch_end), FetchDecision::Diverging(epoch_end));
    }
    assert_eq!(leader.next_isr_change(2), None, "the follower's log diverges from the leader's");
}

#[test]
fn fetches_with_a_wrong_epoch_replica_or_offset_are_rejected() {
    let mut leader = leader(&[1, 2]);
    let mut decision = |fetch| leader.on_fetch(1, &fetch, |epoch| EpochEnd { epoch, end: 10 });
    let rejected = FetchDecision::Rejected;
    let older = FollowerFetch { leader_epoch: EPOCH - 1, ..fetch(2, 10) };
    assert_eq!(decision(older), rejected(ErrorCode::FENCED_LEADER_EPOCH));
    let newer = FollowerFetch { leader_epoch: EPOCH + 1, ..fetch(2, 10) };
    assert_eq!(decision(newer), rejected(ErrorCode::UNKNOWN_LEADER_EPOCH));
    assert_eq!(decision(fetch(9, 10)), rejected(ErrorCode::UNKNOWN_LEADER_EPOCH), "an unknown replica");
    let empty = FollowerFetch { last_epoch: -1, ..fetch(2, 11) };
    assert_eq!(decision(empty), rejected(ErrorCode::OFFSET_OUT_OF_RANGE));
    leader.on_log_changed(2, LogRange { start: 4, ..log(10) });
    let before = leader.on_fetch(3, &fetch(2, 3), |epoch| EpochEnd { epoch, end: 10 });
    assert_eq!(before, rejected(ErrorCode::OFFSET_OUT_OF_RANGE));
}

#[test]
fn recovering_leader_proposes_an_unchanged_isr() {
    let config = LeaderConfig { broker_id: 1, max_lag_ms: MAX_LAG_MS };
    let recovering = Assignment { is_recovering: true, min_isr: 1, ..assignment(0, &[1]) };
    let mut leader = PartitionLeader::new(0, config, recovering, log(10), 0);
    assert_eq!(proposed_isr(leader.next_isr_change(1)), [1]);
}

#[test]
fn offset_above_the_high_watermark_gives_an_empty_read() {
    let log = LogRange { start: 3, ..log(10) };
    assert_eq!((log.readable_end(3, 6), log.readable_end(8, 6), log.readable_end(10, 6)), (Ok(6), Ok(8), Ok(10)));
    for offset in [2, 11] {
        assert_eq!(log.readable_end(offset, 6), Err(ErrorCode::OFFSET_OUT_OF_RANGE));
    }
}

fn handle_response(
    follower: &mut PartitionFollower,
    request: LogRange,
    current_log: LogRange,
    response: LeaderResponse,
) -> FollowerStep {
    let request = follower.fetch(incarnation(2), request);
    // The follower's log has epoch 1 up to offset 5, epoch 3 up to 8, and then epoch 4.
    follower.on_response(&request, response, current_log, |epoch| match epoch {
        ..1 => EpochEnd { epoch, end: 0 },
        1..3 => EpochEnd { epoch: 1, end: 5 },
        3 => EpochEnd { epoch: 3, end: 8 },
        _ => EpochEnd { epoch: 4, end: current_log.end },
    })
}

#[test]
fn follower_truncates_where_leader_epochs_diverge() {
    let log = LogRange { last_epoch: 4, ..log(10) };
    let mut follower = PartitionFollower::new(EPOCH, 9);
    follower.set_guard(TruncationGuard::Committed { unclean_epoch: Some(5) });
    for (epoch, end, expected, reason) in [
        (4, 9, 9, "the epoch ends earlier on the leader"),
        (3, 12, 8, "the previous epoch ends later on the leader"),
        (3, 6, 6, "the previous epoch ends earlier on the leader"),
        (2, 9, 5, "the follower lacks the epoch, so its next fetch sends an earlier one"),
        (0, 0, 0, "the logs have no common records"),
    ] {
        let (mut follower, diverging) = (follower, LeaderResponse::Diverging(EpochEnd { epoch, end }));
        assert_eq!(handle_response(&mut follower, log, log, diverging), FollowerStep::TruncateTo(expected), "{reason}");
        assert_eq!(follower.high_watermark(log), expected, "records that replace the truncated ones are not committed");
    }
    assert_eq!(follower.high_watermark(log), 9, "the response carries no high watermark");
    assert_eq!(follower.high_watermark(LogRange { end: 6, ..log }), 6, "the high watermark is capped at the log end");
}

#[test]
fn follower_vouches_once_for_a_log_that_it_knows_to_be_committed() {
    let log = LogRange { last_epoch: 3, ..log(10) };
    for (high_watermark, unclean_epoch, last_epoch) in [(10, None, -1), (9, None, 3), (10, Some(4), 3)] {
        let mut follower = PartitionFollower::new(EPOCH, high_watermark);
        follower.set_guard(TruncationGuard::Committed { unclean_epoch });
        assert_eq!(follower.vouch_for(log), last_epoch < 0);
        assert_eq!(follower.fetch(incarnation(2), log).last_epoch, last_epoch);
        assert_eq!(follower.fetch(incarnation(2), LogRange { end: 11, ..log }).last_epoch, 3);
        assert!(!follower.vouch_for(log), "a second refusal empties the log");
    }
}

#[test]
fn a_follower_disputes_a_leader_that_lacks_committed_records() {
    use FollowerStep::{Dispute, TruncateTo};
    let log = LogRange { last_epoch: 4, ..log(10) };
    let committed = |unclean_epoch| TruncationGuard::Committed { unclean_epoch };
    for (guard, end, expected) in [
        (committed(None), 9, TruncateTo(9)),
        (committed(None), 8, Dispute(8)),
        (committed(Some(4)), 8, Dispute(8)),
        (committed(Some(5)), 8, TruncateTo(8)),
        (TruncationGuard::All, 9, Dispute(9)),
        (TruncationGuard::Off, 8, TruncateTo(8)),
    ] {
        let responses = [
            LeaderResponse::Diverging(EpochEnd { epoch: 4, end }),
            LeaderResponse::OutOfRange { log_start: 0, log_end: end },
        ];
        for response in responses {
            let mut follower = PartitionFollower::new(EPOCH, 9);
            follower.set_guard(guard);
            assert_eq!(handle_response(&mut follower, log, log, response), expected, "{guard:?}, {response:?}");
        }
    }
}

#[test]
fn lagging_leader_high_watermark_does_not_lower_the_followers() {
    let mut follower = PartitionFollower::new(EPOCH, 9);
    handle_response(&mut follower, log(10), log(10), LeaderResponse::Records { log_start: 0, high_watermark: 2 });
    assert_eq!(follower.high_watermark(log(10)), 9);
}

#[test]
fn a_leader_commits_nothing_before_it_has_confirmed_its_isr() {
    let config = LeaderConfig { broker_id: 1, max_lag_ms: MAX_LAG_MS };
    let unconfirmed = Assignment { awaits_confirmation: true, ..assignment(0, &[1, 2]) };
    let mut leader = PartitionLeader::new(0, config, unconfirmed, log(10), 4);
    send_fetch(&mut leader, 1, 2, 10);
    assert_eq!((leader.high_watermark(), proposed_isr(leader.next_isr_change(1))), (4, vec![1, 2]));
    leader.update_assignment(2, assignment(1, &[1, 2]));
    assert_eq!(leader.high_watermark(), 10);
}

#[test]
fn stale_fetch_responses_are_ignored() {
    let log = LogRange { last_epoch: 4, ..log(10) };
    let mut follower = PartitionFollower::new(EPOCH, 9);
    let diverging = LeaderResponse::Diverging(EpochEnd { epoch: 3, end: 6 });
    let longer = LogRange { end: 11, ..log };
    assert_eq!(handle_response(&mut follower, log, longer, diverging), FollowerStep::Nothing);
    let rewritten = LogRange { last_epoch: 5, ..log };
    assert_eq!(
        handle_response(&mut follower, log, rewritten, diverging),
        FollowerStep::Nothing,
        "same length, different epoch"
    );
    let request = follower.fetch(incarnation(2), log);
    let mut next = PartitionFollower::new(EPOCH + 1, 9);
    let step = next.on_response(&request, diverging, log, |epoch| EpochEnd { epoch, end: 0 });
    assert_eq!(step, FollowerStep::Nothing, "a response from another leader");
}

#[test]
fn a_followers_high_watermark_and_start_stay_within_its_log() {
    let mut follower = PartitionFollower::new(EPOCH, 0);
    let records = LeaderResponse::Records { log_start: 7, high_watermark: 20 };
    let step = handle_response(&mut follower, log(5), log(5), records);
    assert_eq!(
        step,
        FollowerStep::Append { max_epoch: EPOCH },
        "a batch with a later epoch belongs to a truncated log"
    );
    assert_eq!((follower.high_watermark(log(6)), follower.log_start(log(6))), (6, 6));
    assert_eq!((follower.high_watermark(log(25)), follower.log_start(log(25))), (20, 7));
    let emptied = LogRange { start: 30, ..log(30) };
    assert_eq!((follower.high_watermark(emptied), follower.log_start(emptied)), (30, 30));
}

#[test]
fn out_of_range_never_refetches_the_whole_log() {
    let mut follower = PartitionFollower::new(EPOCH, 0);
    for (log_start, log_end, expected) in [
        (0, 7, FollowerStep::TruncateTo(7)),
        (15, 20, FollowerStep::ResetTo(15)),
        (0, 20, FollowerStep::Nothing),
        (10, 10, FollowerStep::Nothing),
    ] {
        let response = LeaderResponse::OutOfRange { log_start, log_end };
        assert_eq!(handle_response(&mut follower, log(10), log(10), response), expected, "{response:?}");
    }
}

#[test]
fn follower_outside_the_isr_truncates_fully_if_its_last_epoch_was_deleted() {
    let mut leader = leader(&[1, 2]);
    leader.on_log_changed(1, LogRange { start: 4, ..log(10) });
    let mut decide = |broker_id, offset| {
        let fetch = FollowerFetch { last_epoch: EPOCH - 1, ..fetch(broker_id, offset) };
        leader.on_fetch(2, &fetch, |epoch| EpochEnd { epoch, end: offset })
    };
    assert_eq!(decide(3, 4), FetchDecision::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE));
    assert_eq!(decide(3, 5), FetchDecision::Read, "the leader has a record of that epoch");
    assert_eq!(decide(2, 4), FetchDecision::Read, "nothing was committed without this follower");

    let old = LogRange { last_epoch: EPOCH - 1, ..log(4) };
    let response = LeaderResponse::OutOfRange { log_start: 4, log_end: 10 };
    assert_eq!(handle_response(&mut PartitionFollower::new(EPOCH, 0), old, old, response), FollowerStep::ResetTo(4));
}

/// A leader whose live follower, broker 3, left the ISR at 2 ms without the leader proposing it.
fn leader_after_follower_left_isr() -> PartitionLeader {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    send_fetch(&mut leader, 1, 3, 10);
    leader.update_assignment(2, assignment(1, &[1, 2]));
    leader
}

#[test]
fn follower_that_gave_up_rejoins_the_isr_by_fetching() {
    let mut leader = leader_after_follower_left_isr();
    assert_eq!(leader.next_isr_change(3), None);
    leader.on_log_changed(3, log(12));
    send_fetch(&mut leader, 4, 2, 12);
    assert_eq!(leader.high_watermark(), 12, "the leader does not wait for it");
    assert_eq!(leader.next_isr_change(4), None);
    send_fetch(&mut leader, 5, 3, 12);
    assert_eq!(proposed_isr(leader.next_isr_change(5)), [1, 2, 3]);
}

#[test]
fn idle_follower_that_gave_up_rejoins_the_isr_after_the_lag_time() {
    let mut leader = leader_after_follower_left_isr();
    assert_eq!(leader.next_isr_change(MAX_LAG_MS), None);
    assert_eq!(proposed_isr(leader.next_isr_change(MAX_LAG_MS + 3)), [1, 2, 3]);
}

/// Simulates a follower with a full disk, which leaves the ISR and repeats its fetch because it cannot append the
/// response. The high watermark must not wait for that follower.
#[test]
fn follower_that_gave_up_delays_no_commit_until_it_has_caught_up() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 3, 10);
    leader.on_log_changed(2, log(11));
    send_fetch(&mut leader, 3, 2, 11);
    assert_eq!(leader.high_watermark(), 10, "broker 3 is still in the ISR");
    leader.update_assignment(4, assignment(1, &[1, 2]));
    for end in 12..20 {
        let now_ms = end as u64;
        send_fetch(&mut leader, now_ms, 3, 10);
        leader.on_log_changed(now_ms, log(end));
        send_fetch(&mut leader, now_ms, 2, end);
        assert_eq!((leader.high_watermark(), leader.next_isr_change(now_ms)), (end, None));
    }
    send_fetch(&mut leader, 20, 3, 19);
    assert_eq!(proposed_isr(leader.next_isr_change(20)), [1, 2, 3]);
}

#[test]
fn follower_that_gave_up_does_not_rejoin_by_repeating_its_fetch_at_the_high_watermark() {
    let mut leader = leader_after_follower_left_isr();
    leader.on_log_changed(3, log(11));
    send_fetch(&mut leader, 4, 3, 10);
    assert_eq!((leader.high_watermark(), leader.next_isr_change(4)), (10, None));
}

#[test]
fn followers_that_were_removed_at_the_high_watermark_rejoin_only_once_they_append() {
    let mut leader = leader(&[1, 2, 3]);
    [2, 3].into_iter().for_each(|id| send_fetch(&mut leader, 1, id, 10));
    leader.on_log_changed(2, log(12));
    let late_ms = 3 + MAX_LAG_MS;
    assert_eq!(proposed_isr(leader.next_isr_change(late_ms)), [1]);
    leader.update_assignment(late_ms, assignment(1, &[1]));
    for now_ms in [late_ms, 10 * late_ms] {
        [2, 3].into_iter().for_each(|id| send_fetch(&mut leader, now_ms, id, 10));
        assert_eq!(leader.next_isr_change(now_ms), None);
    }
    let mut damaged = leader.clone();
    damaged.on_fetch_of_damage(2);
    assert_eq!(proposed_isr(damaged.next_isr_change(11 * late_ms)), [1, 2], "it has nothing that it could append");
    send_fetch(&mut leader, 11 * late_ms, 3, 11);
    assert_eq!(proposed_isr(leader.next_isr_change(11 * late_ms)), [1, 3]);
}

#[test]
fn commits_stop_waiting_for_a_follower_outside_the_isr_that_cannot_append() {
    let mut leader = leader(&[1, 2]);
    send_fetch(&mut leader, 1, 3, 8);
    leader.on_log_changed(2, log(12));
    send_fetch(&mut leader, 3, 2, 12);
    send_fetch(&mut leader, 4, 3, 10);
    leader.on_log_changed(5, log(13));
    send_fetch(&mut leader, 6, 2, 13);
    assert_eq!(leader.high_watermark(), 12, "broker 3 is about to join");
    send_fetch(&mut leader, 7, 3, 10);
    assert_eq!(leader.high_watermark(), 13);
}

#[test]
fn commits_wait_for_an_isr_member_that_cannot_append() {
    let mut leader = leader(&[1, 2, 3]);
    send_fetch(&mut leader, 1, 2, 10);
    for now_ms in 1..5 {
        send_fetch(&mut leader, now_ms, 3, 7);
    }
    assert_eq!((leader.high_watermark(), leader.next_isr_change(5)), (7, None), "it can still be elected");
}
