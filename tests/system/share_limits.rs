//! The limits of share groups: group size, sessions, member expiry, quotas and memory.

use client::{Acks, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use serde_json::json;
use test_support::topics::{create_topic, record, record_of_size};

use crate::share_groups::{configure, describe, run, start, start_with, until_equal};
use crate::share_member::{Member, acquired_count};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_group_admits_a_member_once_another_has_expired() {
    let (broker, cluster) = start_with(1, &["group.share.max.size=1", "group.share.min.session.timeout.ms=500"]).await;
    let (first, second) =
        (Member::new(&broker, &cluster, "jobs", "first").await, Member::new(&broker, &cluster, "jobs", "second").await);
    assert_eq!(first.heartbeat(0).await, ErrorCode::NONE);
    assert_eq!(second.heartbeat(0).await, ErrorCode::GROUP_MAX_SIZE_REACHED);

    configure(&broker, "share.session.timeout.ms=500");
    assert_eq!(first.heartbeat(0).await, ErrorCode::NONE, "a member of a full group may rejoin");
    until_equal(json!("Empty"), async || describe(&broker)["state"].clone()).await;
    assert_eq!(first.heartbeat(1).await, ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(second.heartbeat(0).await, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_beyond_the_limit_is_refused_until_another_closes() {
    let (broker, cluster) = start_with(1, &["group.share.max.size=1", "group.share.max.share.sessions=1"]).await;
    let mut first = Member::new(&broker, &cluster, "jobs", "first").await;
    let mut second = Member::new(&broker, &cluster, "jobs", "second").await;
    assert_eq!(first.fetch(0, 0).await.error_code, ErrorCode::NONE);
    assert_eq!(second.fetch(0, 0).await.error_code, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    broker.await_line(&["share session refused", "group.share.max.share.sessions"]);

    first.session_epoch = 0;
    assert_eq!(first.fetch(0, 0).await.error_code, ErrorCode::NONE, "a member may replace its own session");
    drop(first);
    until_equal(ErrorCode::NONE, async || second.fetch(0, 0).await.error_code).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delivered_bytes_count_against_the_consumer_quota() {
    let (broker, cluster) = start(1).await;
    let mut free = Member::new(&broker, &cluster, "jobs", "free").await;
    let mut limited = Member::new(&broker, &cluster, "jobs", "limited").await;
    run(&broker, "kafka-configs --alter --client limited --add-config consumer_byte_rate=1000").unwrap();
    assert_eq!(acquired_count(&free.fetch(0, 20_000).await), 1);

    for (member, is_throttled) in [(&mut free, false), (&mut limited, true)] {
        Producer::new(&cluster, Acks::All, Codec::None).send("jobs", 0, &[record_of_size(50_000)]).await.unwrap();
        let response = member.fetch(0, 20_000).await;
        assert_eq!((acquired_count(&response), response.throttle_time_ms > 0), (1, is_throttled));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hundred_thousand_records_in_flight_take_less_than_10_mb() {
    const PARTITIONS: i32 = 10;
    const RECORDS: usize = 10_000;
    let settings = ["group.share.partition.max.record.locks=10000", "group.share.max.partition.max.record.locks=10000"];
    let (broker, cluster) = start_with(1, &settings).await;
    create_topic(&cluster, "backlog", PARTITIONS, &[("retention.ms", "-1")]).await;
    run(&broker, "group reset workers --topic backlog --to earliest").unwrap();
    let (mut producer, records) = (Producer::new(&cluster, Acks::All, Codec::None), vec![record("job"); RECORDS]);
    for partition in 0..PARTITIONS {
        for batch in records.chunks(100) {
            producer.send("backlog", partition, batch).await.unwrap();
        }
    }

    let (before_bytes, mut members) = (broker.anonymous_bytes(), Vec::new());
    for partition in 0..PARTITIONS {
        let mut member = Member::new(&broker, &cluster, "backlog", &format!("member-{partition}")).await;
        let mut acquired = 0;
        while acquired < RECORDS as i64 {
            acquired += acquired_count(&member.fetch(partition, 20_000).await);
        }
        members.push(member);
    }
    let positions = describe(&broker)["positions"].take();
    let in_flight =
        positions.as_array().unwrap().iter().map(|found| found["deliveries"]["in_flight"].as_i64().unwrap());
    assert_eq!(in_flight.sum::<i64>(), 100_000);
    let growth_bytes = broker.anonymous_bytes().saturating_sub(before_bytes);
    assert!(growth_bytes < 10_000_000, "the broker grew by {growth_bytes} bytes");
}
