//! Produces and consumes a record through a temporary topic, and uses its timestamp to measure the broker's clock
//! skew.

use std::time::{Duration, Instant};

use bytes::Bytes;
use client::health::DOCTOR_TOPIC_PREFIX;
use client::{Acks, ClientError, Cluster, Consumer, OutgoingRecord, Producer, StartOffset, TopicPartition};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::records::Codec;
use tokio::time::timeout;
use toolkit::admin::topics::{self, BROKER_DEFAULT};
use toolkit::clock::now_ms;

use super::report::Finding;

/// The name prefix of the temporary topic. The leading underscores keep the topic out of subscription patterns and
/// listings.
/// The clock skew that causes a warning, because it noticeably affects timestamps and retention.
const CLOCK_WARN_MS: u64 = 2_000;
/// The clock skew that fails the check, because a broker rejects records this far in the future
/// (`message.timestamp.after.max.ms`).
const CLOCK_FAIL_MS: u64 = 3_600_000;

/// The measurements of one round trip.
struct RoundTrip {
    elapsed: Duration,
    /// How far the broker's clock is ahead of the local clock; `None` if the broker returned no log append time.
    clock_ahead_ms: Option<i64>,
}

/// Creates a topic, then produces and consumes a record. Deletes the topic even after a failure or Ctrl-C.
pub(super) async fn check(cluster: &Cluster, check_timeout: Duration) -> Vec<Finding> {
    const CHECK: &str = "roundtrip";
    let topic = format!("{DOCTOR_TOPIC_PREFIX}-{}-{}", now_ms(), std::process::id());
    let mut create_denied = false;
    let round_trip = async {
        let started = Instant::now();
        create_topic(cluster, &topic).await.inspect_err(|error| create_denied = is_denied(error))?;
        produce_and_consume(cluster, &topic, started).await
    };
    let outcome = tokio::select! {
        outcome = timeout(check_timeout, round_trip) => outcome,
        _ = tokio::signal::ctrl_c() => Ok(Err(ClientError::NoAnswer { address: topic.clone(), reason: "interrupted" })),
    };
    let mut findings = match outcome {
        Ok(Ok(trip)) => {
            let message =
                format!("created a topic, then produced and consumed a record in {} ms", trip.elapsed.as_millis());
            let clock_finding = trip.clock_ahead_ms.map(clock_finding);
            std::iter::once(Finding::ok(CHECK, message)).chain(clock_finding).collect()
        }
        Ok(Err(error)) => vec![Finding::fail(CHECK, error.to_string(), remedy(&error))],
        Err(_) => {
            let remedy = "the disk may be slow or replicas may be offline; check the broker log";
            vec![Finding::fail(CHECK, format!("timed out after {} ms", check_timeout.as_millis()), remedy)]
        }
    };
    // Skip the deletion only if creating the topic was denied. After any other failure, such as a timeout, the topic
    // may exist.
    if create_denied {
        return findings;
    }
    if let Err(reason) =
        timeout(check_timeout, delete_topic(cluster, &topic)).await.unwrap_or(Err("the request timed out".into()))
    {
        let message = format!("cannot delete the temporary topic {topic}: {reason}");
        findings.push(Finding::warn(CHECK, message, format!("run `ottla topic delete {topic}`")));
    }
    findings
}

fn is_denied(error: &ClientError) -> bool {
    matches!(error.code(), Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED))
}

async fn produce_and_consume(cluster: &Cluster, topic: &str, started: Instant) -> Result<RoundTrip, ClientError> {
    let value = Bytes::from(format!("from {topic}"));
    let before_ms = now_ms();
    let record = OutgoingRecord { value: Some(value.clone()), timestamp_ms: before_ms, ..Default::default() };
    let written = Producer::new(cluster, Acks::All, Codec::None).send(topic, 0, &[record]).await?;
    let after_ms = now_ms();
    let mut consumer = Consumer::new(cluster);
    consumer.assign(&[TopicPartition::new(topic, 0)], StartOffset::Earliest).await?;
    // This loop needs no deadline, because the caller applies a timeout.
    let read = loop {
        if let Some(record) = consumer.next(Duration::from_secs(1)).await? {
            break record;
        }
    };
    if read.value.as_ref() != Some(&value) {
        let reason = "the consumed value differs from the produced value".to_string();
        return Err(ClientError::Corrupt { what: format!("the record of {topic}"), reason });
    }
    let broker_ms = Some(written.log_append_time_ms).filter(|time_ms| *time_ms >= 0);
    Ok(RoundTrip {
        elapsed: started.elapsed(),
        clock_ahead_ms: broker_ms.map(|broker| ahead_ms(broker, before_ms, after_ms)),
    })
}

/// Returns how far the broker's clock is ahead (positive) or behind (negative). `broker_ms` was taken between the local
/// times `before_ms` and `after_ms`, so any value in that range counts as 0.
fn ahead_ms(broker_ms: i64, before_ms: i64, after_ms: i64) -> i64 {
    if broker_ms < before_ms { broker_ms - before_ms } else { (broker_ms - after_ms).max(0) }
}

async fn create_topic(cluster: &Cluster, name: &str) -> Result<(), ClientError> {
    let config = |name: &str, value: &str| CreatableTopicConfig { name: name.into(), value: Some(value.into()) };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: BROKER_DEFAULT,
        configs: vec![config("message.timestamp.type", "LogAppendTime"), config("retention.ms", "60000")],
        ..Default::default()
    };
    topics::create(cluster, topic, false).await.map(|_| ())
}

async fn delete_topic(cluster: &Cluster, name: &str) -> Result<(), String> {
    let removed = topics::delete(cluster, &[name.into()]).await.map_err(|error| error.to_string())?;
    match removed.into_iter().find_map(|(_, result)| result.err()) {
        // The topic was never created.
        Some(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(()),
        Some(error) => Err(error.to_string()),
        None => Ok(()),
    }
}

fn clock_finding(ahead_ms: i64) -> Finding {
    const CHECK: &str = "clock";
    let remedy = "synchronize the clocks with chrony or systemd-timesyncd; in WSL2, run `sudo hwclock -s` after sleep";
    let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
    let message = format!("the broker's clock is {} ms {side} the local clock", ahead_ms.unsigned_abs());
    match ahead_ms.unsigned_abs() {
        0 => Finding::ok(CHECK, "the broker's clock matches the local clock"),
        1..CLOCK_WARN_MS => Finding::ok(CHECK, message),
        CLOCK_WARN_MS..CLOCK_FAIL_MS => Finding::warn(CHECK, message, remedy),
        _ => Finding::fail(CHECK, message, remedy),
    }
}

fn remedy(error: &ClientError) -> &'static str {
    match error.code() {
        Some(ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND) => {
            "the ISR is smaller than min.insync.replicas; start the stopped brokers, or lower the setting"
        }
        Some(ErrorCode::INVALID_REPLICATION_FACTOR) => {
            "default.replication.factor exceeds the number of available brokers; start the stopped brokers, or \
             lower the setting"
        }
        Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => {
            "this user is not authorized to create or use a temporary topic; use --read-only to skip this check"
        }
        Some(ErrorCode::KAFKA_STORAGE_ERROR) => "the disk is full or has failed; see the disk check and the broker log",
        Some(ErrorCode::MESSAGE_TOO_LARGE) => {
            "the broker rejected a record of only a few bytes; raise message.max.bytes"
        }
        _ => "check the broker log",
    }
}

#[cfg(test)]
mod tests {
    use super::super::report::Level;
    use super::*;

    #[test]
    fn clock_skew_is_the_distance_from_the_local_interval() {
        assert_eq!([5, 10, 20].map(|broker| ahead_ms(broker, 5, 20)), [0, 0, 0]);
        assert_eq!([2, 25].map(|broker| ahead_ms(broker, 5, 20)), [-3, 5]);
        let levels = [0, -1999, 2000, -3_599_999, 3_600_000].map(|ahead| clock_finding(ahead).level);
        assert_eq!(levels, [Level::Ok, Level::Ok, Level::Warn, Level::Warn, Level::Fail]);
        assert!(clock_finding(-5000).what.contains("5000 ms behind"));
    }
}
