//! A promotion loses nothing or refuses, and a failover lists what it may lose.

use client::Isolation;
use client::mirror::State;
use test_support::backup::{assert_fails, broker_command, offset_at, run, run_with_input, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::transactional_producer::read_visible_values;

use super::{Pair, committed_offset, connect};

const PROMOTE: &str = "mirror promote m --idle-time 0s";

#[tokio::test]
async fn promotion_waits_for_everything_that_the_source_has() {
    let mut pair = Pair::mirrored();
    let mut open = pair.transact("one", "c").await;
    pair.await_copy();
    assert_fails(&pair.copy.address, &format!("{PROMOTE} --timeout 0s"), "transaction open");
    run(&pair.copy.address, "mirror pause m");
    open.end(true).await;
    run(&pair.source.address, "group reset g --topic t --to 2");
    assert_fails(&pair.copy.address, PROMOTE, "paused");
    run(&pair.copy.address, "mirror resume m");
    pair.source.crash();
    assert_fails(&pair.copy.address, &format!("{PROMOTE} --timeout 0s"), "ottla mirror failover m");
    assert_eq!(pair.status().state, State::Mirroring);

    pair.source = pair.source.restart();
    run(&pair.copy.address, PROMOTE);
    pair.copy = pair.copy.restart();
    assert_eq!(committed_offset(&pair.copy, "g"), Some(2));
    run_with_input(&pair.copy.address, "produce t", "d\n");
    pair.produce("late\n");
    pair.await_change("the late record is reported", || pair.status().topics[0].lag() == Some(1));
    assert_fails(&pair.copy.address, PROMOTE, "the source has records that they lack");
    run(&pair.copy.address, "mirror delete m");
    assert_eq!(pair.copied_values(), "a b c d");
}

#[test]
fn promotion_does_not_vouch_for_a_failover() {
    let mut pair = Pair::mirrored();
    pair.source.crash();
    run(&pair.copy.address, "mirror failover m --topics t");
    pair.copy = pair.copy.restart();
    assert_fails(&pair.copy.address, &format!("{PROMOTE} --topics t"), "a failover has ended their copying");
    run(&pair.copy.address, "mirror failover m");
    assert_fails(&pair.copy.address, PROMOTE, "a failover has ended their copying");
}

#[test]
fn problem_that_has_ended_is_not_reported_as_a_loss() {
    let mut pair = Pair::mirrored();
    run(&pair.copy.address, "topic create taken");
    run(&pair.source.address, "topic create taken");
    pair.await_change("the conflict is reported", || !pair.status().problems.is_empty());
    run(&pair.source.address, "topic delete taken");
    pair.source = pair.source.restart();
    let report = run(&pair.copy.address, PROMOTE);
    assert!(!report.contains("taken"), "{report}");
}

#[tokio::test]
async fn failover_aborts_open_transactions_and_lists_them() {
    let mut pair = Pair::mirrored();
    let open = pair.transact("one", "open").await;
    pair.produce("c\n");
    pair.await_copy();
    pair.source.crash();
    let report = run(&pair.copy.address, "mirror failover m");
    let aborted = format!("t-0: the transaction of producer {} from offset 2 on was aborted", open.producer_id);
    assert!(report.contains(&aborted), "{report}");
    pair.copy = pair.copy.restart();
    assert!(run(&pair.copy.address, "mirror failover m").contains(&aborted));

    // Local producer IDs must not be taken for the source's.
    let pair = Pair { source: pair.copy, copy: pair.source };
    pair.transact("one", "d").await.end(true).await;
    wait_until("the marker is written", || offset_at(&pair.source.address, "t", "latest") == Some(7));
    let cluster = connect(&pair.source).await;
    assert_eq!(read_visible_values(&cluster, "t", 0, Isolation::ReadCommitted).await, ["a", "b", "c", "d"]);
}

#[tokio::test]
async fn restored_cluster_starts_paused_and_continues_an_open_transaction() {
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    let mut pair = Pair::start(&[], &[&format!("ottla.bucket={url}")]);
    pair.produce("a\n");
    let mut open = pair.transact("one", "b").await;
    pair.create();
    run(&pair.copy.address, "backup now");
    pair.copy.crash();
    open.end(true).await;
    let settings = [&format!("ottla.restore.bucket={url}"), "ottla.restore=latest"];
    pair.copy = BrokerProcess::start_with_command(broker_command(), &settings);
    assert_eq!(pair.status().state, State::Paused);
    run(&pair.copy.address, "mirror resume m");
    run(&pair.copy.address, PROMOTE);
    let cluster = connect(&pair.copy).await;
    assert_eq!(read_visible_values(&cluster, "t", 0, Isolation::ReadCommitted).await, ["a", "b"]);
}

#[test]
fn what_was_never_copied_is_listed_after_the_source_has_gone() {
    let mut pair = Pair::start(&[], &[]);
    let (source, copy) = (pair.source.address.clone(), pair.copy.address.clone());
    [(&source, "taken"), (&copy, "taken"), (&source, "__named")].into_iter().for_each(|(address, topic)| {
        run(address, &format!("topic create {topic}"));
    });
    run(&copy, &format!("mirror create m --from {source} --topics nothing"));
    assert_fails(&copy, PROMOTE, "has no topics");
    run(&copy, &format!("mirror create m --from {source} --topics t.*|__n.* --update"));
    assert_eq!(pair.status().topics.iter().map(|topic| &topic.name).collect::<Vec<_>>(), ["__named", "t"]);
    pair.source.crash();
    pair.await_change("the source is missed", || pair.status().problems.len() == 2);
    assert!(run(&copy, "mirror failover m").contains("topic taken: "));

    pair.source = pair.source.restart();
    run(&source, "topic grow t -p 3");
    pair.await_change("the new partitions are reported", || {
        run(&copy, "mirror describe m").contains("topic t: only 1 of its 3 partitions were copied")
    });
}

#[test]
fn copy_that_the_size_limit_has_trimmed_is_not_promoted() {
    let pair = Pair::start(&[], &["ottla.log.retention.total.bytes=2097152"]);
    run(&pair.source.address, "config set --topic t segment.bytes=1048576");
    (0..6).for_each(|_| pair.produce(&"x".repeat(600_000)));
    pair.create();
    let reason = "ottla.log.retention.total.bytes has removed offsets 0 to";
    pair.await_problem(reason);
    assert_fails(&pair.copy.address, &format!("{PROMOTE} --timeout 0s"), reason);
    assert!(run(&pair.copy.address, "mirror failover m").contains(reason));
}
