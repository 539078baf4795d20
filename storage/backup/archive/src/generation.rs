//! A generation, and where it left the history of its ancestors.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The description of a generation, which is written before its other objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    pub cluster_id: String,
    /// The generations whose slices this one may use, oldest first.
    pub ancestors: Vec<String>,
    /// `None` if an early release started the generation.
    #[serde(default)]
    pub origin: Option<Origin>,
}

/// Where a generation left the history of its ancestors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// For each ancestor, the number of its last restore point in this generation's history, if that is known.
    pub branch_points: BTreeMap<String, u64>,
    /// The settings that restored the cluster, as [`crate::restore_settings`] formats them.
    pub restore_settings: Option<String>,
}

impl Generation {
    /// Describes a generation that continues this one, whose name is `name`, after the restore point `number`.
    #[must_use]
    pub fn successor(&self, name: &str, number: u64, restore_settings: Option<String>) -> Generation {
        let mut branch_points = self.origin.clone().unwrap_or_default().branch_points;
        branch_points.insert(name.to_owned(), number);
        Generation {
            cluster_id: self.cluster_id.clone(),
            ancestors: self.ancestors.iter().cloned().chain([name.to_owned()]).collect(),
            origin: Some(Origin { branch_points, restore_settings }),
        }
    }

    pub fn descends_from(&self, ancestor: &str) -> bool {
        self.ancestors.iter().any(|name| name == ancestor)
    }

    pub(crate) fn branch_point(&self, ancestor: &str) -> Option<u64> {
        self.origin.as_ref()?.branch_points.get(ancestor).copied()
    }
}
