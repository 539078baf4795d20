//! Performance regression check: half a minute of rounds that alternate between the broker and the baseline server.
//!
//! Only ratios within a round count, and the thresholds are a third below typical results, so that a slow or busy
//! machine passes. Allocations per request are checked in `broker/tests/allocations.rs`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::contender::Contender;
use crate::measure::Table;
use crate::round::{Condition, Player, Taken};
use crate::workloads::{self, Kind, Row};
use crate::{Outcome, bars, report, tree};

/// Odd, so that the median is the result of one round.
const ROUNDS: usize = 5;
/// Measurement time per workload and contender.
const SECONDS: f64 = 1.2;

/// Runs the rounds and prints the results. Builds the broker if `broker` is `None`.
///
/// # Errors
/// A threshold was missed or a measurement failed.
pub(crate) async fn gate(broker: Option<PathBuf>, out: &Path) -> Outcome<()> {
    let ottla = broker.map_or_else(tree::build_alike, Ok)?;
    fs::create_dir_all(out)?;
    let scratch = tempfile::tempdir_in(out)?;
    let rows = rows();
    let mut table = Table::default();
    let places = (scratch.path(), ottla.as_path());
    let mut players =
        [Contender::Ottla, Contender::Limit].map(|who| Player::new(who, Condition::Running, places, &rows));
    for round in 0..ROUNDS {
        for player in &mut players {
            let contender = player.contender;
            let mut take = |workload: &str, taken| match taken {
                Taken::Numbers(numbers) => table.add(round, workload, contender, &numbers),
                Taken::Failed(error) => table.fail(round, contender, &format!("{workload}: {error}")),
                Taken::Flame(_) => {}
            };
            player.play(false, &mut take).await;
        }
        players.reverse();
    }
    let verdicts = bars::judge_gate(&table);
    print!("{}", report::verdicts(&verdicts));
    if !table.failures().is_empty() {
        return Err(format!("not everything was measured:\n{}", table.failures().join("\n")).into());
    }
    match verdicts.iter().filter(|verdict| !verdict.reached).count() {
        0 => Ok(()),
        missed => Err(format!("{missed} bars missed: what a request costs has grown, or the machine was not measurable; `compare` tells more").into()),
    }
}

/// Large batches, small requests and catch-up reads. There is no warm-up because neither contender has a JIT.
fn rows() -> Vec<Row> {
    let mut rows = workloads::rows(SECONDS);
    rows.retain(|row| [workloads::LARGE, workloads::SMALL, workloads::CATCH_UP].contains(&row.name.as_str()));
    for row in &mut rows {
        if let Kind::Load(workload) | Kind::CatchUp { read: workload, .. } = &mut row.kind {
            workload.warmup = Duration::ZERO;
        }
    }
    rows
}
