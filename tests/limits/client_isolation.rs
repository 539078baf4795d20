//! One client must not stall other clients. The tests print the slowest response time, but assert only a bound that
//! holds on a busy machine: the broker closes a stalled connection after 30 s, and the other clients must not have
//! waited that long.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::frame::encode_request;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::{ApiVersionsRequest, CreateTopicsRequest, DescribeConfigsRequest, ProduceRequest};
use protocol::records::BatchBuilder;

use crate::limited_broker::{BlockingClient, LimitedBroker, MIB, all_ok, in_parallel, new_topic, produce_request};

const RESPONSE_TIME_MAX: Duration = Duration::from_secs(5);

fn batch(bytes: usize) -> Bytes {
    let mut batch = BatchBuilder::new(0);
    batch.append(1, None, Some(&vec![7; bytes]), &[]);
    batch.build().freeze()
}

#[test]
fn connections_stalled_mid_request_do_not_delay_produce() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 30, &[]);
    let large = encode_request(&produce_request("t", 0..30, &batch(1_000_000)), 9, 1, None).concat();
    let small = encode_request(&produce_request("t", 0..1, &batch(1_000_000)), 9, 1, None).concat();
    let mut stalled = Vec::new();
    for (frame, sent_bytes, connections) in [(&large, 17 * MIB, 3), (&small, 900_000, 60)] {
        for _ in 0..connections {
            let mut other = broker.connect();
            other.0.write_all(&frame[..sent_bytes]).unwrap();
            stalled.push((other, &frame[sent_bytes..]));
        }
    }
    let batch = batch(500_000);
    let produce = |_| {
        let start = Instant::now();
        assert!(all_ok(&client.produce("t", 0..1, &batch)));
        start.elapsed()
    };
    let slowest = (0..20).map(produce).max().unwrap();
    eprintln!("the slowest produce took {slowest:?}");
    assert!(slowest < RESPONSE_TIME_MAX, "{slowest:?}");

    for (mut other, rest) in stalled {
        other.0.write_all(rest).unwrap();
        let partitions = other.read::<ProduceRequest>(9).responses.remove(0).partition_responses;
        assert!(partitions.iter().all(|partition| !partition.error_code.is_error()), "a slow request is not lost");
    }
    broker.assert_within_limit("stalled requests");
}

#[test]
fn large_describe_configs_requests_do_not_delay_small_requests() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.send(&CreateTopicsRequest { topics: vec![new_topic("t", 1)], ..Default::default() }, 7);
    let resource = DescribeConfigsResource { resource_type: 2, resource_name: "t".into(), configuration_keys: None };
    let large = DescribeConfigsRequest { resources: vec![resource; 500], include_synonyms: true, ..Default::default() };
    // A request that blocks a worker does so in every round. A busy machine can pause the broker or this test in any one.
    let mut shares = [(); 5].map(|()| slowest_share(&broker, &mut client, &large));
    shares.sort_by(f64::total_cmp);
    assert!(shares[shares.len() / 2] < 0.25, "{shares:?}");
    broker.assert_within_limit("DescribeConfigs");
}

/// The response time of the slowest ApiVersions, as a share of the time that other clients need for `large`.
fn slowest_share(broker: &LimitedBroker, client: &mut BlockingClient, large: &DescribeConfigsRequest) -> f64 {
    let is_done = AtomicBool::new(false);
    let (mut slowest, started) = (Duration::ZERO, Instant::now());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // Use more clients than the broker has worker threads.
            in_parallel(6, || assert_eq!(broker.connect().send(large, 4).results.len(), 500));
            is_done.store(true, Ordering::Relaxed);
        });
        while !is_done.load(Ordering::Relaxed) && started.elapsed() < Duration::from_secs(300) {
            let start = Instant::now();
            client.send(&ApiVersionsRequest::default(), 0);
            slowest = slowest.max(start.elapsed());
        }
    });
    eprintln!("the slowest ApiVersions took {slowest:?} of {:?}", started.elapsed());
    slowest.div_duration_f64(started.elapsed())
}
