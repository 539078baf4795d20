//! Tests of how long a consumer protocol rebalance takes in simulated time.

use super::consumer_protocol::{heartbeat_request, id, join_request, topics};
use super::*;

const MEMBERS: usize = 50;
const PARTITIONS: usize = 500;

/// A consumer that applies each assignment immediately.
struct Consumer {
    member_id: String,
    epoch: i32,
    owned: Vec<i32>,
    next_ms: u64,
    has_revoked: bool,
}

impl Consumer {
    fn new(number: usize, next_ms: u64) -> Consumer {
        Consumer { member_id: format!("m{number:02}"), epoch: 0, owned: Vec::new(), next_ms, has_revoked: false }
    }

    fn heartbeat(&mut self, fixture: &mut Fixture, topics: &Topics) {
        let mut request = if self.epoch == 0 {
            join_request(&self.member_id, &["a"], topics)
        } else {
            heartbeat_request(&self.member_id, self.epoch, topics)
        };
        if self.has_revoked {
            request.owned_partitions = Some(vec![(id(1), self.owned.clone())]);
        }
        let response = fixture.consumer_heartbeat(request);
        assert_eq!(response.error, ErrorCode::NONE, "{:?}", response.error_message);
        self.epoch = response.member_epoch;
        self.has_revoked = false;
        if let Some(assignment) = response.assignment {
            let assigned = assignment.get(&id(1)).cloned().unwrap_or_default();
            self.has_revoked = self.owned.iter().any(|partition| !assigned.contains(partition));
            self.owned = assigned;
        }
        let pause_ms = if self.has_revoked { 1 } else { u64::try_from(response.heartbeat_interval_ms).unwrap() };
        self.next_ms = fixture.now.monotonic_ms + pause_ms;
    }
}

/// Advances time until the assignment is balanced and returns the elapsed milliseconds.
fn run_until_balanced(fixture: &mut Fixture, consumers: &mut [Consumer], topics: &Topics) -> u64 {
    let start_ms = fixture.now.monotonic_ms;
    let shares =
        |consumers: &[Consumer]| -> Vec<usize> { consumers.iter().map(|consumer| consumer.owned.len()).collect() };
    loop {
        let min_share = PARTITIONS / consumers.len();
        let is_balanced = shares(consumers).iter().all(|&share| share == min_share || share == min_share + 1);
        if is_balanced
            && shares(consumers).iter().sum::<usize>() == PARTITIONS
            && fixture.consumer_state() == ConsumerGroupState::Stable
        {
            return fixture.now.monotonic_ms - start_ms;
        }
        let next = consumers.iter_mut().min_by_key(|consumer| consumer.next_ms).expect("there are consumers");
        fixture.advance_ms(next.next_ms.saturating_sub(fixture.now.monotonic_ms));
        assert!(fixture.now.monotonic_ms < start_ms + 60_000, "the group did not stabilize");
        next.heartbeat(fixture, topics);
    }
}

#[test]
fn a_rebalance_of_fifty_members_takes_one_heartbeat_interval() {
    let (mut fixture, topics) = (Fixture::with_pattern_compiler(), topics(&[PARTITIONS]));
    let within_ms = u64::try_from(fixture.config.consumer_heartbeat_interval_ms).unwrap() + 200;
    let now_ms = fixture.now.monotonic_ms;
    let mut consumers: Vec<Consumer> =
        (0..MEMBERS).map(|number| Consumer::new(number, now_ms + number as u64)).collect();
    let took_ms = run_until_balanced(&mut fixture, &mut consumers, &topics);
    println!("{MEMBERS} members that join at once: {took_ms} ms");
    assert!(took_ms <= within_ms, "{took_ms} ms");

    // From here on, heartbeats are spread over the interval, as with real clients.
    for (number, consumer) in consumers.iter_mut().enumerate() {
        consumer.next_ms = fixture.now.monotonic_ms + (number as u64 + 1) * 100;
    }
    consumers.push(Consumer::new(MEMBERS, fixture.now.monotonic_ms));
    let took_ms = run_until_balanced(&mut fixture, &mut consumers, &topics);
    println!("one more joins: {took_ms} ms");
    assert!(took_ms <= within_ms, "{took_ms} ms");

    let leaving = consumers.remove(7);
    let left = fixture.consumer_heartbeat(heartbeat_request(&leaving.member_id, -1, &topics));
    assert_eq!(left.error, ErrorCode::NONE);
    let took_ms = run_until_balanced(&mut fixture, &mut consumers, &topics);
    println!("one leaves: {took_ms} ms");
    assert!(took_ms <= within_ms, "{took_ms} ms");
}
