//! Runs one contender through all workloads of a round.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use crate::contender::{Contender, Trio};
use crate::flame::{self, Flame};
use crate::measure::Numbers;
use crate::stage::Stage;
use crate::workloads::{Kind, Row};
use crate::{Outcome, clusters, restart};

/// The state of a contender at the start of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// Restarted for every round.
    Cold,
    /// Kept running between rounds.
    Running,
    /// Kept running, and warmed up until steady (at most this long) before each workload's first measurement.
    Warm(Duration),
}

/// A contender with its workloads and its state between rounds.
pub(crate) struct Player<'a> {
    pub(crate) contender: Contender,
    condition: Condition,
    /// Parent of the contender's temporary directories.
    scratch: &'a Path,
    /// Ottla's binary.
    ottla: &'a Path,
    rows: &'a [Row],
    /// Instances kept running between rounds: plaintext, TLS and the three-broker cluster.
    stage: Option<Stage>,
    tls_stage: Option<Stage>,
    trio: Option<(Trio, TempDir)>,
    /// The workloads that have been warmed up.
    warm: BTreeSet<&'a str>,
}

/// A result of running a workload.
pub(crate) enum Taken {
    Numbers(Numbers),
    Flame(Flame),
    Failed(String),
}

impl<'a> Player<'a> {
    /// Does not start the contender.
    pub(crate) fn new(
        contender: Contender,
        condition: Condition,
        (scratch, ottla): (&'a Path, &'a Path),
        rows: &'a [Row],
    ) -> Player<'a> {
        Player {
            contender,
            condition,
            scratch,
            ottla,
            rows,
            stage: None,
            tls_stage: None,
            trio: None,
            warm: BTreeSet::new(),
        }
    }

    /// Runs all applicable workloads and passes each result to `take`. `flame` enables stack sampling.
    pub(crate) async fn play(&mut self, flame: bool, take: &mut impl FnMut(&str, Taken)) {
        let (contender, rows) = (self.contender, self.rows);
        for row in rows.iter().filter(|row| row.is_for(contender)) {
            let measured = match &row.kind {
                Kind::Restart { gigabytes } => restart::measure(contender, *gigabytes, self.scratch, self.ottla).await,
                Kind::Three(part) => self.play_on_three(row, part).await,
                _ => self.play_on_one(row, flame, take).await,
            };
            take(&row.name, measured.map_or_else(|error| Taken::Failed(error.to_string()), Taken::Numbers));
        }
        if self.condition == Condition::Cold {
            (self.stage, self.tls_stage, self.trio) = (None, None, None);
        }
    }

    /// Runs on the shared single broker, or on a new one if the workload requires that.
    async fn play_on_one(&mut self, row: &'a Row, flame: bool, take: &mut impl FnMut(&str, Taken)) -> Outcome<Numbers> {
        let has_tls = matches!(row.kind, Kind::Tls(_));
        let kept = if row.is_fresh { None } else { self.kept(has_tls).take() };
        let has_died = kept.as_ref().is_some_and(|stage| !stage.is_alive());
        if has_died {
            // The replacement process has not been warmed up.
            self.warm.clear();
        }
        let stage = match kept.filter(|_| !has_died) {
            Some(stage) => stage,
            None if has_tls => Stage::start_with_tls(self.contender, self.scratch, self.ottla).await?,
            None => Stage::start(self.contender, self.scratch, self.ottla).await?,
        };
        let measured = one(row, &stage, (self.warm_up_max(row), flame), take).await;
        if !row.is_fresh {
            *self.kept(has_tls) = Some(stage);
        }
        measured
    }

    fn kept(&mut self, has_tls: bool) -> &mut Option<Stage> {
        if has_tls { &mut self.tls_stage } else { &mut self.stage }
    }

    async fn play_on_three(&mut self, row: &'a Row, part: &clusters::Part) -> Outcome<Numbers> {
        let kept = if row.is_fresh { None } else { self.trio.take() };
        let mut three = match kept {
            Some(three) => three,
            None => {
                let directory = tempfile::tempdir_in(self.scratch)?;
                (Trio::start(self.contender, directory.path(), self.ottla)?, directory)
            }
        };
        let measured = clusters::measure(part, &mut three.0, self.warm_up_max(row)).await;
        if !row.is_fresh {
            self.trio = Some(three);
        }
        measured
    }

    fn warm_up_max(&mut self, row: &'a Row) -> Duration {
        match self.condition {
            Condition::Warm(limit) if !row.is_fresh && self.warm.insert(&row.name) => limit,
            _ => Duration::ZERO,
        }
    }
}

/// Runs one workload after a warm-up of at most `warm_up_max`. The flame graph, if any, is passed to `take`.
async fn one(
    row: &Row,
    stage: &Stage,
    (warm_up_max, flame): (Duration, bool),
    take: &mut impl FnMut(&str, Taken),
) -> Outcome<Numbers> {
    let flame = if flame && stage.contender.is_ottla() {
        match flame::Recording::start(stage.pid(), stage.directory()) {
            Ok(recording) => Some(recording),
            Err(error) => {
                take(&row.name, Taken::Failed(format!("no flame graph: {error}")));
                None
            }
        }
    } else {
        None
    };
    let measured = stage.measure(row, warm_up_max).await;
    match flame.map(flame::Recording::finish) {
        Some(Ok(flame)) => take(&row.name, Taken::Flame(flame)),
        Some(Err(error)) => take(&row.name, Taken::Failed(format!("no flame graph: {error}"))),
        None => {}
    }
    measured
}
