//! Tests of replication edge cases that have caused bugs in other systems.

use protocol::ErrorCode;
use state::cluster::{BrokerRun, IsrChange};
use state::replica::{
    Assignment, EpochEnd, FetchVerdict, FollowerFetch, FollowerStep, LeaderAnswer, LeaderConfig, LogRange,
    PartitionFollower, PartitionLeader, Replica, TruncationGuard,
};

const EPOCH: i32 = 5;
const LAG_MAX_MS: u64 = 1_000;

fn run(broker_id: i32) -> BrokerRun {
    BrokerRun { broker_id, broker_epoch: i64::from(broker_id) + 10 }
}

/// A partition on brokers 1, 2 and 3 with a minimum ISR size of 2.
fn assignment(partition_epoch: i32, isr: &[i32]) -> Assignment {
    Assignment {
        leader_epoch: EPOCH,
        partition_epoch,
        replicas: [1, 2, 3].map(|id| Replica { run: run(id), is_active: true }).to_vec(),
        isr: isr.to_vec(),
        min_isr: 2,
        is_recovering: false,
        awaits_confirmation: false,
    }
}

fn log(end: i64) -> LogRange {
    LogRange { start: 0, end, kept: end, last_epoch: EPOCH }
}

/// Broker 1 leads from offset 10 on.
fn leader(isr: &[i32]) -> PartitionLeader {
    let config = LeaderConfig { broker_id: 1, lag_max_ms: LAG_MAX_MS };
    PartitionLeader::new(0, config, assignment(0, isr), log(10), 4)
}

fn fetch(broker_id: i32, offset: i64) -> FollowerFetch {
    FollowerFetch { replica: run(broker_id), leader_epoch: EPOCH, offset, last_epoch: EPOCH }
}

/// Sends a fetch from a follower whose log matches the leader's.
fn fetched(leader: &mut PartitionLeader, now_ms: u64, broker_id: i32, offset: i64) {
    let verdict = leader.fetched(now_ms, &fetch(broker_id, offset), |epoch| EpochEnd { epoch, end: offset });
    assert_eq!(verdict, FetchVerdict::Read);
}

fn members(change: Option<IsrChange>) -> Vec<i32> {
    change.map_or_else(Vec::new, |change| change.isr.iter().map(|run| run.broker_id).collect())
}

#[test]
fn a_new_leader_commits_nothing_before_everybody_in_sync_has_fetched() {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    assert_eq!(leader.high_watermark(), 4);
    fetched(&mut leader, 1, 3, 7);
    assert_eq!(leader.high_watermark(), 7);
    fetched(&mut leader, 2, 3, 10);
    leader.grown(3, LogRange { kept: 10, ..log(12) });
    fetched(&mut leader, 4, 2, 12);
    fetched(&mut leader, 4, 3, 12);
    assert_eq!(leader.high_watermark(), 10, "the leader's own disk is not so far");
    leader.grown(5, log(12));
    assert_eq!(leader.high_watermark(), 12);
}

#[test]
fn a_follower_that_lost_records_is_believed_and_the_high_watermark_stays() {
    let mut leader = leader(&[1, 2]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 2, 2, 3);
    assert_eq!(leader.high_watermark(), 10);
    leader.grown(3, log(20));
    assert_eq!(leader.high_watermark(), 10, "it has 3, not 10, and not 20");
}

#[test]
fn below_min_isr_nothing_is_committed_and_acks_all_is_refused() {
    let mut leader = leader(&[1, 2]);
    fetched(&mut leader, 1, 2, 10);
    assert_eq!((leader.check_acks_all(), leader.outcome(EPOCH, 10)), (Ok(()), Some(Ok(()))));
    leader.follow(2, assignment(1, &[1]));
    leader.grown(3, log(11));
    assert_eq!(leader.high_watermark(), 10, "broker 2 may lead next");
    assert_eq!(leader.check_acks_all(), Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(leader.outcome(EPOCH, 10), Some(Err(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND)));
    assert_eq!(leader.outcome(EPOCH, 11), None);
}

#[test]
fn a_smaller_isr_commits_what_waits_without_other_traffic() {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    assert_eq!(leader.outcome(EPOCH, 10), None, "broker 3 is dead");
    leader.follow(2, assignment(1, &[1, 2]));
    assert_eq!(leader.outcome(EPOCH, 10), Some(Ok(())));
}

#[test]
fn what_was_written_in_another_epoch_is_not_acknowledged_by_its_offset() {
    let mut leader = leader(&[1, 2]);
    fetched(&mut leader, 1, 2, 10);
    assert_eq!(leader.outcome(EPOCH - 1, 8), Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)));
}

#[test]
fn who_left_by_a_request_that_is_not_settled_still_counts() {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, LAG_MAX_MS, 2, 10);
    let change = leader.next_isr_change(LAG_MAX_MS + 1);
    assert_eq!(members(change.clone()), [1, 2]);
    assert_eq!(leader.high_watermark(), 4, "the controller may refuse, and elect broker 3");
    assert_eq!(leader.next_isr_change(LAG_MAX_MS + 2), None, "one at a time");
    // After a timeout, the same proposal is resent.
    leader.isr_answered(LAG_MAX_MS + 300, 0, Err(ErrorCode::REQUEST_TIMED_OUT));
    assert_eq!(leader.next_isr_change(LAG_MAX_MS + 301), None, "after a pause");
    assert_eq!(leader.next_isr_change(LAG_MAX_MS + 400), change);
    leader.isr_answered(LAG_MAX_MS + 401, 0, Ok(()));
    assert_eq!(leader.high_watermark(), 4, "the metadata settles it, in its order");
    leader.follow(LAG_MAX_MS + 402, assignment(1, &[1, 2]));
    assert_eq!(leader.high_watermark(), 10);
}

#[test]
fn who_may_have_joined_counts_until_it_is_known_that_it_has_not() {
    let mut leader = leader(&[1, 2]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 1, 3, 10);
    let ask = |leader: &mut PartitionLeader, now_ms| members(leader.next_isr_change(now_ms));
    assert_eq!(ask(&mut leader, 2), [1, 2, 3]);
    leader.isr_answered(3, 0, Err(ErrorCode::REQUEST_TIMED_OUT));
    // From here on broker 3 stops fetching and no longer counts as caught up.
    let now_ms = LAG_MAX_MS * 2;
    leader.grown(now_ms, log(11));
    fetched(&mut leader, now_ms, 2, 11);
    assert_eq!(leader.high_watermark(), 10);
    assert_eq!(ask(&mut leader, now_ms), [1, 2, 3]);
    leader.isr_answered(now_ms, 0, Err(ErrorCode::INELIGIBLE_REPLICA));
    // The first attempt may still arrive when broker 3 is eligible again.
    assert_eq!(leader.high_watermark(), 10);
    assert_eq!(ask(&mut leader, now_ms + 100), [1, 2], "a change of the epoch alone makes it void");
    leader.follow(now_ms + 101, assignment(1, &[1, 2]));
    assert_eq!(leader.high_watermark(), 11);
}

#[test]
fn a_refusal_that_can_only_be_final_is() {
    let mut leader = leader(&[1, 2]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 1, 3, 10);
    assert_eq!(members(leader.next_isr_change(2)), [1, 2, 3]);
    leader.isr_answered(3, 7, Err(ErrorCode::INELIGIBLE_REPLICA));
    assert_eq!(leader.next_isr_change(100), None, "that was the answer to something else");
    leader.isr_answered(4, 0, Err(ErrorCode::INELIGIBLE_REPLICA));
    let fenced = |mut assignment: Assignment| {
        assignment.replicas[2].is_active = false;
        assignment
    };
    leader.follow(5, fenced(assignment(0, &[1, 2])));
    leader.grown(6, log(11));
    fetched(&mut leader, 6, 2, 11);
    assert_eq!(leader.high_watermark(), 11);
    assert_eq!(leader.next_isr_change(100), None);
}

#[test]
fn who_joins_has_what_is_committed_and_what_may_be() {
    let mut leader = leader(&[1, 2]);
    // The high watermark is 4 because this leader is new, but the previous leader may have committed up to 10.
    fetched(&mut leader, 1, 3, 9);
    assert_eq!(leader.next_isr_change(2), None);
    fetched(&mut leader, 2, 3, 10);
    assert_eq!(members(leader.next_isr_change(2)), [1, 2, 3]);
}

#[test]
fn only_the_run_that_the_cluster_knows_joins() {
    let mut leader = leader(&[1, 2]);
    let next_run = BrokerRun { broker_epoch: 20, ..run(3) };
    let verdict = |leader: &mut PartitionLeader, replica, offset| {
        leader.fetched(1, &FollowerFetch { replica, ..fetch(3, offset) }, |epoch| EpochEnd { epoch, end: 10 })
    };
    assert_eq!(verdict(&mut leader, next_run, 10), FetchVerdict::Read);
    assert_eq!(leader.next_isr_change(2), None, "the metadata does not know this run yet");
    let late = verdict(&mut leader, run(3), 10);
    assert_eq!(late, FetchVerdict::Refused(ErrorCode::NOT_LEADER_OR_FOLLOWER), "a run that is over");
    let mut assignment = assignment(0, &[1, 2]);
    assignment.replicas[2].run = next_run;
    leader.follow(3, assignment.clone());
    assert_eq!(leader.next_isr_change(4).map(|change| change.isr[2]), Some(next_run));
    // A new incarnation that has not fetched yet; the recorded offset belongs to the previous one.
    assignment.replicas[2].run.broker_epoch = 30;
    assignment.partition_epoch = 1;
    leader.follow(5, assignment);
    assert_eq!(leader.next_isr_change(6), None);
}

#[test]
fn metadata_in_between_does_not_wipe_progress() {
    let mut leader = leader(&[1, 2]);
    fetched(&mut leader, 1, 3, 10);
    for partition_epoch in 1..5 {
        leader.follow(2, assignment(partition_epoch, &[1, 2]));
    }
    leader.follow(3, assignment(0, &[1]));
    assert_eq!(members(leader.next_isr_change(4)), [1, 2, 3], "and what is older is passed over");
}

#[test]
fn an_idle_partition_keeps_its_isr() {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 1, 3, 10);
    assert_eq!(leader.next_isr_change(LAG_MAX_MS * 3_600), None);
}

#[test]
fn lag_on_an_idle_partition_starts_with_the_next_write() {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 1, 3, 10);
    let written_ms = LAG_MAX_MS * 60;
    leader.grown(written_ms, log(11));
    assert_eq!(leader.next_isr_change(written_ms), None, "neither follower has had time to fetch");
    fetched(&mut leader, written_ms + 1, 2, 11);
    // Broker 3 has stopped fetching. Later writes do not give it more time.
    leader.grown(written_ms + LAG_MAX_MS, log(12));
    assert_eq!(leader.next_isr_change(written_ms + LAG_MAX_MS), None);
    assert_eq!(members(leader.next_isr_change(written_ms + LAG_MAX_MS + 1)), [1, 2]);
}

#[test]
fn a_follower_that_does_not_take_records_repeats_its_fetch() {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 1, 3, 7);
    assert!(!leader.is_repeated(&fetch(2, 10)), "there was nothing to take");
    assert!(leader.is_repeated(&fetch(3, 7)) && !leader.is_repeated(&fetch(3, 8)));
}

#[test]
fn a_constant_lag_under_load_is_none_and_a_growing_one_is() {
    let mut leader = leader(&[1, 2, 3]);
    for turn in 1..100 {
        let now_ms = turn as u64 * 100;
        leader.grown(now_ms, log(10 + turn * 10));
        fetched(&mut leader, now_ms, 2, turn * 10);
        fetched(&mut leader, now_ms, 3, 10 + turn * 5);
    }
    assert_eq!(members(leader.next_isr_change(10_000)), [1, 2]);
}

#[test]
fn a_diverging_fetch_is_no_progress() {
    let mut leader = leader(&[1, 2]);
    let theirs = FollowerFetch { last_epoch: EPOCH - 1, ..fetch(3, 10) };
    for ours in [EpochEnd { epoch: EPOCH - 1, end: 8 }, EpochEnd { epoch: EPOCH - 2, end: 10 }] {
        assert_eq!(leader.fetched(1, &theirs, |_| ours), FetchVerdict::Diverging(ours));
    }
    assert_eq!(leader.next_isr_change(2), None, "what it has is not what the leader has");
}

#[test]
fn fetches_for_another_leader_are_refused() {
    let mut leader = leader(&[1, 2]);
    let mut verdict = |fetch| leader.fetched(1, &fetch, |epoch| EpochEnd { epoch, end: 10 });
    let refused = FetchVerdict::Refused;
    let older = FollowerFetch { leader_epoch: EPOCH - 1, ..fetch(2, 10) };
    assert_eq!(verdict(older), refused(ErrorCode::FENCED_LEADER_EPOCH));
    let newer = FollowerFetch { leader_epoch: EPOCH + 1, ..fetch(2, 10) };
    assert_eq!(verdict(newer), refused(ErrorCode::UNKNOWN_LEADER_EPOCH));
    assert_eq!(verdict(fetch(9, 10)), refused(ErrorCode::UNKNOWN_LEADER_EPOCH), "no replica that it knows");
    let empty = FollowerFetch { last_epoch: -1, ..fetch(2, 11) };
    assert_eq!(verdict(empty), refused(ErrorCode::OFFSET_OUT_OF_RANGE));
    leader.grown(2, LogRange { start: 4, ..log(10) });
    let before = leader.fetched(3, &fetch(2, 3), |epoch| EpochEnd { epoch, end: 10 });
    assert_eq!(before, refused(ErrorCode::OFFSET_OUT_OF_RANGE));
}

#[test]
fn a_leader_that_may_lack_records_takes_note_of_it() {
    let config = LeaderConfig { broker_id: 1, lag_max_ms: LAG_MAX_MS };
    let recovering = Assignment { is_recovering: true, min_isr: 1, ..assignment(0, &[1]) };
    let mut leader = PartitionLeader::new(0, config, recovering, log(10), 0);
    assert_eq!(members(leader.next_isr_change(1)), [1]);
}

#[test]
fn consumers_wait_for_what_they_were_shown_by_the_last_leader() {
    let log = LogRange { start: 3, ..log(10) };
    assert_eq!((log.readable_end(3, 6), log.readable_end(8, 6), log.readable_end(10, 6)), (Ok(6), Ok(8), Ok(10)));
    for offset in [2, 11] {
        assert_eq!(log.readable_end(offset, 6), Err(ErrorCode::OFFSET_OUT_OF_RANGE));
    }
}

fn answered(follower: &mut PartitionFollower, asked: LogRange, now: LogRange, answer: LeaderAnswer) -> FollowerStep {
    let asked = follower.fetch(run(2), asked);
    // The follower's log has epoch 1 up to offset 5, epoch 3 up to 8, and then epoch 4.
    follower.answered(&asked, answer, now, |epoch| match epoch {
        ..1 => EpochEnd { epoch, end: 0 },
        1..3 => EpochEnd { epoch: 1, end: 5 },
        3 => EpochEnd { epoch: 3, end: 8 },
        _ => EpochEnd { epoch: 4, end: now.end },
    })
}

#[test]
fn logs_part_where_their_epochs_do() {
    let log = LogRange { last_epoch: 4, ..log(10) };
    let mut follower = PartitionFollower::new(EPOCH, 9);
    follower.set_guard(TruncationGuard::Committed { unclean_epoch: Some(5) });
    for (epoch, end, expected, why) in [
        (4, 9, 9, "the leader has less of the epoch"),
        (3, 12, 8, "the leader has more of the epoch before"),
        (3, 6, 6, "it has less of that too"),
        (2, 9, 5, "an epoch that this log has not: the next fetch asks for the one before"),
        (0, 0, 0, "nothing in common"),
    ] {
        let (mut follower, diverging) = (follower, LeaderAnswer::Diverging(EpochEnd { epoch, end }));
        assert_eq!(answered(&mut follower, log, log, diverging), FollowerStep::TruncateTo(expected), "{why}");
        assert_eq!(follower.high_watermark(log), expected, "what replaces the truncated records is not committed");
    }
    assert_eq!(follower.high_watermark(log), 9, "it says nothing of what is committed");
    assert_eq!(follower.high_watermark(LogRange { end: 6, ..log }), 6, "what was shown is cut off all the same");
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
        let answers = [
            LeaderAnswer::Diverging(EpochEnd { epoch: 4, end }),
            LeaderAnswer::OutOfRange { log_start: 0, log_end: end },
        ];
        for answer in answers {
            let mut follower = PartitionFollower::new(EPOCH, 9);
            follower.set_guard(guard);
            assert_eq!(answered(&mut follower, log, log, answer), expected, "{guard:?}, {answer:?}");
        }
    }
}

#[test]
fn a_new_leaders_lagging_high_watermark_uncommits_nothing() {
    let mut follower = PartitionFollower::new(EPOCH, 9);
    answered(&mut follower, log(10), log(10), LeaderAnswer::Records { log_start: 0, high_watermark: 2 });
    assert_eq!(follower.high_watermark(log(10)), 9);
}

#[test]
fn a_leader_commits_nothing_before_it_has_confirmed_its_isr() {
    let config = LeaderConfig { broker_id: 1, lag_max_ms: LAG_MAX_MS };
    let held = Assignment { awaits_confirmation: true, ..assignment(0, &[1, 2]) };
    let mut leader = PartitionLeader::new(0, config, held, log(10), 4);
    fetched(&mut leader, 1, 2, 10);
    assert_eq!((leader.high_watermark(), members(leader.next_isr_change(1))), (4, vec![1, 2]));
    leader.follow(2, assignment(1, &[1, 2]));
    assert_eq!(leader.high_watermark(), 10);
}

#[test]
fn late_answers_are_for_another_log() {
    let log = LogRange { last_epoch: 4, ..log(10) };
    let mut follower = PartitionFollower::new(EPOCH, 9);
    let diverging = LeaderAnswer::Diverging(EpochEnd { epoch: 3, end: 6 });
    let longer = LogRange { end: 11, ..log };
    assert_eq!(answered(&mut follower, log, longer, diverging), FollowerStep::Nothing);
    let mended = LogRange { last_epoch: 5, ..log };
    assert_eq!(answered(&mut follower, log, mended, diverging), FollowerStep::Nothing, "as long, and another");
    let asked = follower.fetch(run(2), log);
    let mut next = PartitionFollower::new(EPOCH + 1, 9);
    let step = next.answered(&asked, diverging, log, |epoch| EpochEnd { epoch, end: 0 });
    assert_eq!(step, FollowerStep::Nothing, "of another leader");
}

#[test]
fn a_followers_high_watermark_and_start_stay_within_its_log() {
    let mut follower = PartitionFollower::new(EPOCH, 0);
    let records = LeaderAnswer::Records { log_start: 7, high_watermark: 20 };
    let step = answered(&mut follower, log(5), log(5), records);
    assert_eq!(step, FollowerStep::Append { epoch_max: EPOCH }, "a batch of a later epoch is of a log that is no more");
    assert_eq!((follower.high_watermark(log(6)), follower.log_start(log(6))), (6, 6));
    assert_eq!((follower.high_watermark(log(25)), follower.log_start(log(25))), (20, 7));
    let emptied = LogRange { start: 30, ..log(30) };
    assert_eq!((follower.high_watermark(emptied), follower.log_start(emptied)), (30, 30));
}

#[test]
fn out_of_range_never_means_from_the_beginning() {
    let mut follower = PartitionFollower::new(EPOCH, 0);
    for (log_start, log_end, expected) in [
        (0, 7, FollowerStep::TruncateTo(7)),
        (15, 20, FollowerStep::BeginAt(15)),
        (0, 20, FollowerStep::Nothing),
        (10, 10, FollowerStep::Nothing),
    ] {
        let answer = LeaderAnswer::OutOfRange { log_start, log_end };
        assert_eq!(answered(&mut follower, log(10), log(10), answer), expected, "{answer:?}");
    }
}

/// A leader whose live follower, broker 3, left the ISR at 2 ms without the leader proposing it.
fn left_by_one() -> PartitionLeader {
    let mut leader = leader(&[1, 2, 3]);
    fetched(&mut leader, 1, 2, 10);
    fetched(&mut leader, 1, 3, 10);
    leader.follow(2, assignment(1, &[1, 2]));
    leader
}

#[test]
fn whose_disk_failed_comes_back_by_fetching() {
    let mut leader = left_by_one();
    assert_eq!(leader.next_isr_change(3), None);
    leader.grown(3, log(12));
    fetched(&mut leader, 4, 2, 12);
    assert_eq!(leader.high_watermark(), 12, "nobody waits for it");
    assert_eq!(leader.next_isr_change(4), None);
    fetched(&mut leader, 5, 3, 12);
    assert_eq!(members(leader.next_isr_change(5)), [1, 2, 3]);
}

#[test]
fn who_left_for_a_moment_and_has_nothing_to_fetch_is_believed_after_a_while() {
    let mut leader = left_by_one();
    assert_eq!(leader.next_isr_change(LAG_MAX_MS), None);
    assert_eq!(members(leader.next_isr_change(LAG_MAX_MS + 3)), [1, 2, 3]);
}
