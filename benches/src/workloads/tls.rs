//! TLS workloads on a single broker: produce, consume, connection churn and idle connections.

use std::time::Duration;

use client::Acks;
use load::{ProducerSettings, Workload};

use super::shapes::{catch_up, row, writers, written};
use super::{Group, KIB, Kind, Row, TLS_CONSUME, TLS_IDLE, TLS_LARGE, TLS_NEW, TLS_RESUMED, TLS_SMALL};
use crate::tls::OverTls;

/// Warm-up for the new topics and connections on an already warm broker.
const FIRST_TOUCH: Duration = Duration::from_millis(500);

pub(super) fn rows(seconds: f64) -> Vec<Row> {
    let over_tls = |name: &str, what| Row { group: Group::Tls, ..row(name, Kind::Tls(what)) };
    let load = |partitions, from: ProducerSettings| {
        let workload = Workload { warmup: FIRST_TOUCH, ..written(partitions, from, seconds) };
        OverTls::Load(Box::new(workload))
    };
    let visits = |resumes| OverTls::Visits { length: Duration::from_secs_f64(seconds / 2.0), resumes };
    let Kind::CatchUp { backlog, read, .. } = catch_up(TLS_CONSUME, (1, 12), seconds).kind else {
        unreachable!("that is how one catches up")
    };
    vec![
        // Use a new broker, so that memory freed by earlier workloads cannot be reused.
        Row { is_fresh: true, ..over_tls(TLS_IDLE, OverTls::Idle) },
        over_tls(TLS_NEW, visits(false)),
        over_tls(TLS_RESUMED, visits(true)),
        over_tls(TLS_LARGE, load(12, writers(4, KIB, 64 * KIB, Acks::Leader))),
        over_tls(TLS_CONSUME, OverTls::CatchUp { backlog, read }),
        over_tls(TLS_SMALL, load(16, writers(16, KIB, 1, Acks::Leader))),
    ]
}
