//! TLS workloads on a single broker: produce, consume, connection churn and idle connections.

use std::time::Duration;

use client::Acks;
use loadgen::{ProducerSettings, Workload};

use super::builders::{benchmark, catch_up};
use super::{Benchmark, Group, Kind, TLS_CONSUME, TLS_IDLE, TLS_LARGE, TLS_NEW, TLS_RESUMED, TLS_SMALL};
use crate::load_builders::{KIB, produce_only, producers};
use crate::tls::TlsBench;

/// A short warm-up for a workload's new topics and connections. The broker itself is already warmed up.
const WARM_UP: Duration = Duration::from_millis(500);

pub(super) fn benchmarks(seconds: f64) -> Vec<Benchmark> {
    let over_tls = |name: &str, bench| Benchmark { group: Group::Tls, ..benchmark(name, Kind::Tls(bench)) };
    let load = |partitions, settings: ProducerSettings| {
        let workload = Workload { warmup: WARM_UP, ..produce_only(partitions, settings, seconds) };
        TlsBench::Load(Box::new(workload))
    };
    let reconnects = |resumes| TlsBench::Reconnects { duration: Duration::from_secs_f64(seconds / 2.0), resumes };
    let Kind::CatchUp { backlog, read, .. } = catch_up(TLS_CONSUME, 1, 12, seconds).kind else {
        unreachable!("catch_up returns Kind::CatchUp")
    };
    vec![
        // Use a new broker, so that memory freed by earlier workloads cannot be reused.
        Benchmark { needs_restart: true, ..over_tls(TLS_IDLE, TlsBench::Idle) },
        over_tls(TLS_NEW, reconnects(false)),
        over_tls(TLS_RESUMED, reconnects(true)),
        over_tls(TLS_LARGE, load(12, producers(4, KIB, 64 * KIB, Acks::Leader))),
        over_tls(TLS_CONSUME, TlsBench::CatchUp { backlog, read }),
        over_tls(TLS_SMALL, load(16, producers(16, KIB, 1, Acks::Leader))),
    ]
}
