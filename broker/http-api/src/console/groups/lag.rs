//! Consumer lag summed over partitions, some of which may be unavailable.

use std::iter::Sum;

use serde_json::{Value, json};

#[derive(Clone, Copy)]
pub(super) struct Lag {
    /// The lag on the partitions where it is known.
    pub(super) records: i64,
    /// If false, `records` is a lower bound.
    pub(super) is_exact: bool,
}

impl Lag {
    pub(super) fn exact_if(self, condition: bool) -> Lag {
        Lag { is_exact: self.is_exact && condition, ..self }
    }

    /// Adds the lag to the JSON `object`. If only a lower bound is known, it goes in `lag_at_least` instead of `lag`,
    /// so that a script that reads `lag` never sees it fall during an outage.
    pub(super) fn write_to(self, object: &mut Value) {
        object["lag"] = json!(self.is_exact.then_some(self.records));
        if !self.is_exact {
            object["lag_at_least"] = json!(self.records);
        }
    }
}

impl From<Option<i64>> for Lag {
    fn from(records: Option<i64>) -> Lag {
        Lag { records: records.unwrap_or(0), is_exact: records.is_some() }
    }
}

impl Sum for Lag {
    fn sum<I: Iterator<Item = Lag>>(lags: I) -> Lag {
        let add = |a: Lag, b: Lag| Lag { records: a.records + b.records, is_exact: a.is_exact && b.is_exact };
        lags.fold(Lag::from(Some(0)), add)
    }
}
