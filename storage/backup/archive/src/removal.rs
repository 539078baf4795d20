//! The gate for objects: the only code that deletes one. The crate `deletion` has the rules.

use bucket::ObjectInfo;
use deletion::Deletion;
use futures_util::future::BoxFuture;

use crate::block::ObjectWriter;
use crate::error::ArchiveError;
use crate::keys::{PointKey, SliceKey, generation_key};
use crate::store::Archive;

/// The result of a sweep.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SweepReport {
    pub deleted_objects: u64,
    pub deleted_bytes: u64,
    /// A generation because of which nothing was deleted. It may need any object: it has no restore point yet, or is
    /// restoring a topic.
    pub waits_for: Option<String>,
}

impl Archive {
    /// Deletes those restore points whose deletion is safe.
    pub(crate) async fn delete_points(
        &self,
        points: &[PointKey],
        reason: &(dyn Fn(&PointKey) -> Deletion<'static> + Sync),
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        let keys: Vec<String> = points.iter().filter(|key| reason(key).is_safe()).map(PointKey::to_string).collect();
        report.deleted_objects += keys.len() as u64;
        Ok(self.bucket().delete(keys).await?)
    }

    /// Deletes those slices whose deletion is safe.
    pub(crate) async fn delete_slices(
        &self,
        generation: &str,
        reason: &(dyn Fn(&SliceKey<'_>) -> Deletion<'static> + Sync),
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        self.delete_objects(&format!("slices/{generation}"), &|key| Some(reason(&SliceKey::parse(key)?)), report).await
    }

    /// Deletes those objects whose deletion is safe. `reason` returns `None` for a key that is not Ottla's.
    pub(crate) async fn delete_objects(
        &self,
        directory: &str,
        reason: &(dyn Fn(&str) -> Option<Deletion<'static>> + Sync),
        report: &mut SweepReport,
    ) -> Result<(), ArchiveError> {
        let mut selects = |object: &ObjectInfo| {
            let is_selected = reason(&object.key).is_some_and(|deletion| deletion.is_safe());
            if is_selected {
                report.deleted_objects += 1;
                report.deleted_bytes += object.size_bytes;
            }
            is_selected
        };
        Ok(self.bucket().delete_where(directory, &mut selects).await?)
    }

    /// Removes the description of a generation, unless it has a restore point.
    pub fn remove_unused_generation<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), ArchiveError>> {
        Box::pin(async move {
            let reason = Deletion::Abandoned { is_used: !self.catalog().await?.points(name).is_empty() };
            Ok(self.bucket().delete(Vec::from_iter(reason.is_safe().then(|| generation_key(name)))).await?)
        })
    }

    /// Stores `object`, which must have a new key, only while `test` runs. Nothing can refer to it afterwards.
    pub async fn with_test_object<T>(
        &self,
        object: ObjectWriter,
        test: impl Future<Output = T>,
    ) -> Result<T, ArchiveError> {
        let key = object.key().to_owned();
        self.put(object).await?;
        let result = test.await;
        // If this fails, a sweep deletes the object.
        let _ = self.bucket().delete(vec![key]).await;
        Ok(result)
    }
}
