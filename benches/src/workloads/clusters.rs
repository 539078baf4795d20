//! Three-broker workloads, with replication factor 3 and `min.insync.replicas=2`.

use client::Acks;
use load::ProducerSettings;

use super::shapes::{row, writers, written};
use super::{Group, KIB, Kind, Row, THREE_LARGE};
use crate::clusters::{Fault, Part};
use crate::contender::IDS;

const PARTITIONS: i32 = 12;

pub(super) fn rows(seconds: f64) -> Vec<Row> {
    let flat_out = writers(4, KIB, 64 * KIB, Acks::All);
    let paced = ProducerSettings { rate: Some(10_000.0), pre_encoded: false, ..writers(1, KIB, 16 * KIB, Acks::All) };
    let of_three = |what: &str, part| Row { group: Group::Clusters, ..row(&format!("three brokers, {what}"), part) };
    let fresh = |what, part| Row { is_fresh: true, ..of_three(what, Kind::Three(part)) };
    let fault = |what, fault| fresh(what, Part::Fault(fault));
    vec![
        fresh("nothing to do", Part::Idle),
        Row { group: Group::Clusters, ..row(THREE_LARGE, replicated(flat_out, seconds)) },
        of_three("10,000 records a second", replicated(paced, 2.0 * seconds)),
        fault("a leader is killed", Fault::LeaderKilled),
        fault("the controller is killed", Fault::ControllerKilled),
        fault("one stands still", Fault::Paused),
        fault("restarted one by one", Fault::Restarts),
    ]
}

fn replicated(from: ProducerSettings, seconds: f64) -> Kind {
    let mut workload = written(PARTITIONS, from, seconds);
    if let Some(create) = &mut workload.topics.create {
        create.replication_factor = IDS.len() as i16;
        create.settings = vec![("min.insync.replicas".to_owned(), "2".to_owned())];
    }
    Kind::Three(Part::Load(Box::new(workload)))
}
