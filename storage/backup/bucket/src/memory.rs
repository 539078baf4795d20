//! A store in memory, for unit tests.

use std::collections::BTreeMap;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::Mutex;

use crate::store::{Page, Store};
use crate::{BucketError, ObjectInfo};

#[derive(Default)]
pub(crate) struct MemoryStore(Mutex<BTreeMap<String, Bytes>>);

#[async_trait]
impl Store for MemoryStore {
    async fn put(&self, key: &str, parts: &[Bytes]) -> Result<(), BucketError> {
        self.0.lock().await.insert(key.to_owned(), parts.concat().into());
        Ok(())
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        let object = self.0.lock().await.get(key).cloned().ok_or_else(BucketError::not_found)?;
        let clamp = |position: u64| position.min(object.len() as u64) as usize;
        Ok(object.slice(clamp(range.start)..clamp(range.end)))
    }

    async fn list(&self, prefix: &str, _token: Option<&str>) -> Result<Page, BucketError> {
        let all = self.0.lock().await;
        // Reverse order exposes callers that depend on sorted listings, which some stores do not provide.
        let matching = all.iter().rev().filter(|(key, _)| key.starts_with(prefix));
        let objects = matching.map(|(key, object)| ObjectInfo { key: key.clone(), size_bytes: object.len() as u64 });
        Ok(Page { objects: objects.collect(), next: None })
    }

    async fn delete(&self, keys: &[String]) -> Result<(), BucketError> {
        let mut all = self.0.lock().await;
        for key in keys {
            all.remove(key);
        }
        Ok(())
    }
}
