//! The public handle. It validates keys, and applies the same deadlines, retries and counters to every kind of store.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, try_join_all};
use tokio::time::{Instant, sleep, timeout};

use crate::bucket_url::{BucketUrl, DEFAULT_TIMEOUT, Location, is_valid_key};
use crate::cloud::{self, Environment};
use crate::directory::DirectoryStore;
use crate::memory::MemoryStore;
use crate::store::Store;
use crate::{BucketError, ErrorKind, ObjectInfo};

/// The longest wait before each retry. These retries cover brief faults; callers handle outages.
const BACKOFFS_MS: [u64; 3] = [50, 150, 450];
/// The number of concurrent requests to a store that cannot delete in bulk.
const CONCURRENT_SINGLE_DELETES: usize = 8;

/// A bucket and a key prefix. Clones share connections and counters.
#[derive(Clone)]
pub struct Bucket(Arc<Shared>);

struct Shared {
    name: String,
    store: Box<dyn Store>,
    timeout: Duration,
    counts: Mutex<RequestCounts>,
}

/// Totals since the bucket was opened. Each retry counts as a request; requests for credentials do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestCounts {
    pub puts: u64,
    pub gets: u64,
    /// One for each page of a listing.
    pub lists: u64,
    /// Requests, not keys.
    pub deletes: u64,
    /// Failed requests, except reads of missing objects.
    pub failures: u64,
    pub uploaded_bytes: u64,
    pub downloaded_bytes: u64,
}

impl Bucket {
    /// Opens `url` with the credentials and options in the process environment. Performs no network I/O.
    pub fn open(url: &str) -> Result<Bucket, BucketError> {
        let all: Vec<_> = std::env::vars_os().collect();
        let variables: Vec<_> = all.iter().filter_map(|(name, value)| name.to_str().zip(value.to_str())).collect();
        Bucket::open_with(url, &variables)
    }

    /// Opens `url` with `variables` in place of the process environment, which a test cannot safely change.
    pub fn open_with(url: &str, variables: &[(&str, &str)]) -> Result<Bucket, BucketError> {
        let url = BucketUrl::parse(url).map_err(BucketError::config)?;
        let store = match url.location {
            Location::Directory(root) => Box::new(DirectoryStore::new(root)),
            Location::Cloud(location) => cloud::open(&location, &Environment::new(variables))?,
        };
        Ok(Bucket::new(url.without_query, store, url.timeout))
    }

    /// Creates an empty bucket in memory, for unit tests.
    pub fn in_memory() -> Bucket {
        Bucket::new("memory://".to_owned(), Box::<MemoryStore>::default(), DEFAULT_TIMEOUT)
    }

    fn new(name: String, store: Box<dyn Store>, timeout: Duration) -> Bucket {
        Bucket(Arc::new(Shared { name, store, timeout, counts: Mutex::default() }))
    }

    /// Atomically writes the concatenation of `parts`. The object is durable on return.
    pub async fn put(&self, key: &str, parts: Vec<Bytes>) -> Result<(), BucketError> {
        check_key(key)?;
        self.request(|counts| counts.puts += 1, &|| self.0.store.put(key, &parts)).await?;
        self.counts().uploaded_bytes += parts.iter().map(|part| part.len() as u64).sum::<u64>();
        Ok(())
    }

    /// Reads the part of `range` that lies within the object. An empty range makes no request.
    pub async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        check_key(key)?;
        // Stores parse positions as signed numbers.
        let range = range.start..range.end.min(i64::MAX as u64);
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let bytes = self.request(|counts| counts.gets += 1, &|| self.0.store.get(key, range.clone())).await?;
        self.counts().downloaded_bytes += bytes.len() as u64;
        Ok(bytes)
    }

    /// Visits every object below `directory`, in any order. A trailing slash is optional, and `""` lists everything.
    pub async fn list(&self, directory: &str, visit: &mut (dyn FnMut(ObjectInfo) + Send)) -> Result<(), BucketError> {
        let mut prefix = directory.trim_end_matches('/').to_owned();
        if !prefix.is_empty() {
            check_key(&prefix)?;
            prefix.push('/');
        }
        let mut token = None;
        loop {
            let page =
                self.request(|counts| counts.lists += 1, &|| self.0.store.list(&prefix, token.as_deref())).await?;
            page.objects.into_iter().for_each(&mut *visit);
            if page.next.is_none() {
                return Ok(());
            }
            if page.next == token {
                return Err(BucketError::unavailable("the store repeats a page of its listing: check the store's log"));
            }
            token = page.next;
        }
    }

    /// Deletes objects in any order. A missing key is not an error. After a failure, any subset may have been deleted.
    pub async fn delete(&self, keys: Vec<String>) -> Result<(), BucketError> {
        keys.iter().try_for_each(|key| check_key(key))?;
        let per_request = self.0.store.keys_per_delete();
        for round in keys.chunks(per_request.max(CONCURRENT_SINGLE_DELETES)) {
            self.delete_concurrently(round, per_request).await?;
        }
        Ok(())
    }

    fn delete_concurrently<'a>(&'a self, keys: &'a [String], per_request: usize) -> Request<'a, Vec<()>> {
        Box::pin(try_join_all(keys.chunks(per_request).map(|batch| async move {
            self.request(|counts| counts.deletes += 1, &|| self.0.store.delete(batch)).await
        })))
    }

    /// Returns the totals of this handle and its clones.
    pub fn request_counts(&self) -> RequestCounts {
        *self.counts()
    }

    fn counts(&self) -> MutexGuard<'_, RequestCounts> {
        self.0.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `attempt` with retries. Retries stop once one timeout has elapsed, which bounds the total at about two.
    async fn request<'a, T>(
        &self,
        count: fn(&mut RequestCounts),
        attempt: &(dyn Fn() -> Request<'a, T> + Sync),
    ) -> Result<T, BucketError> {
        let started = Instant::now();
        let mut backoffs_ms = BACKOFFS_MS.into_iter();
        loop {
            count(&mut self.counts());
            let error = match timeout(self.0.timeout, attempt()).await {
                Ok(Ok(value)) => return Ok(value),
                Ok(Err(error)) => error,
                Err(_) => BucketError::unavailable(
                    "the request timed out: check the store and the network, or raise timeout.ms in the bucket URL",
                ),
            };
            self.counts().failures += u64::from(error.kind != ErrorKind::NotFound);
            let may_retry = error.kind == ErrorKind::Unavailable && started.elapsed() < self.0.timeout;
            let Some(backoff_ms) = backoffs_ms.next().filter(|_| may_retry) else { return Err(error) };
            sleep(Duration::from_millis(fastrand::u64(backoff_ms / 2..=backoff_ms))).await;
        }
    }
}

type Request<'a, T> = BoxFuture<'a, Result<T, BucketError>>;

/// Keys may come from the contents of a bucket, so they must not be able to leave the prefix.
fn check_key(key: &str) -> Result<(), BucketError> {
    if is_valid_key(key) {
        return Ok(());
    }
    Err(BucketError::config("an object key is invalid: use a relative path without empty, '.' or '..' segments"))
}

/// Shows the URL without its query.
impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.name)
    }
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Bucket").field(&self.0.name).finish()
    }
}
