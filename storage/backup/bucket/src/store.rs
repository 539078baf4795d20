//! The interface between `Bucket` and the kinds of storage.

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;

use crate::BucketError;

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectInfo {
    /// The key, relative to the prefix of the bucket's URL.
    pub key: String,
    pub size_bytes: u64,
}

pub(crate) struct Page {
    pub(crate) objects: Vec<ObjectInfo>,
    /// The token of the next page, if there is one.
    pub(crate) next: Option<String>,
}

/// Each method makes one attempt, and is safe to cancel and to repeat. Keys are valid and ranges are not empty.
#[async_trait]
pub(crate) trait Store: Send + Sync {
    async fn put(&self, key: &str, parts: &[Bytes]) -> Result<(), BucketError>;

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, BucketError>;

    /// Lists keys that start with `prefix`, which is empty or ends with a slash.
    async fn list(&self, prefix: &str, token: Option<&str>) -> Result<Page, BucketError>;

    async fn delete(&self, keys: &[String]) -> Result<(), BucketError>;

    /// The number of keys that one request can delete.
    fn keys_per_delete(&self) -> usize {
        1000
    }
}
