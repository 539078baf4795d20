//! The public handle. It validates keys, and applies the same deadlines, retries and counters to every kind of store.

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, try_join_all};
use tokio::time::{Instant, sleep};

use crate::bucket_url::{BucketUrl, DEFAULT_TIMEOUT, Location, is_valid_key};
use crate::cloud::{self, Environment};
use crate::directory::DirectoryStore;
use crate::memory::MemoryStore;
use crate::progress::unless_stalled;
use crate::store::{Page, Store};
use crate::upload_window::UploadWindow;
use crate::{BucketError, ErrorKind, ObjectInfo};

/// The longest wait before each retry. These retries cover brief faults; callers handle outages.
const BACKOFFS_MS: [u64; 3] = [50, 150, 450];
/// The number of concurrent requests to a store that cannot delete in bulk.
const CONCURRENT_SINGLE_DELETES: usize = 8;
/// Smaller objects do not wait for other uploads.
const LARGE_UPLOAD_BYTES: u64 = 256 << 10;
/// An upload should take at most the timeout divided by this.
const UPLOAD_TARGET_DIVISOR: u32 = 4;

/// A bucket and a key prefix. Clones share connections and counters.
#[derive(Clone)]
pub struct Bucket {
    shared: Arc<Shared>,
    is_read_only: bool,
}

struct Shared {
    name: String,
    store: Box<dyn Store>,
    timeout: Duration,
    uploads: UploadWindow,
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
        let uploads = UploadWindow::new(timeout / UPLOAD_TARGET_DIVISOR);
        let shared = Arc::new(Shared { name, store, timeout, uploads, counts: Mutex::default() });
        Bucket { shared, is_read_only: false }
    }

    /// Returns a handle that refuses to write or delete, whatever its credentials allow.
    #[must_use]
    pub fn into_read_only(self) -> Bucket {
        Bucket { is_read_only: true, ..self }
    }

    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    fn check_writable(&self, key: &str) -> Result<(), BucketError> {
        if self.is_read_only {
            Err(BucketError::config("the bucket is opened for reading only"))
        } else {
            check_key(key)
        }
    }

    /// Atomically writes the concatenation of `parts`. The object is durable on return.
    pub fn put<'a>(&'a self, key: &'a str, parts: Vec<Bytes>) -> BoxFuture<'a, Result<(), BucketError>> {
        Box::pin(async move {
            self.check_writable(key)?;
            let size_bytes: u64 = parts.iter().map(|part| part.len() as u64).sum();
            let attempt = || self.shared.store.put(key, &parts);
            let upload = self.request(|counts| counts.puts += 1, &attempt);
            if size_bytes < LARGE_UPLOAD_BYTES { upload.await } else { self.shared.uploads.run(upload).await }?;
            self.counts().uploaded_bytes += size_bytes;
            Ok(())
        })
    }

    /// Reads the part of `range` that lies within the object. An empty range makes no request.
    pub fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Bytes, BucketError>> {
        Box::pin(async move {
            check_key(key)?;
            // Stores parse positions as signed numbers.
            let range = range.start..range.end.min(i64::MAX as u64);
            if range.is_empty() {
                return Ok(Bytes::new());
            }
            let bytes = self.request(|counts| counts.gets += 1, &|| self.shared.store.get(key, range.clone())).await?;
            self.counts().downloaded_bytes += bytes.len() as u64;
            Ok(bytes)
        })
    }

    /// Visits every object below `directory`, in any order. A trailing slash is optional, and `""` lists everything.
    pub async fn list(&self, directory: &str, visit: &mut (dyn FnMut(ObjectInfo) + Send)) -> Result<(), BucketError> {
        let mut token = None;
        loop {
            let page = self.list_page(directory, token).await?;
            page.objects.into_iter().for_each(&mut *visit);
            token = page.next;
            if token.is_none() {
                return Ok(());
            }
        }
    }

    /// Deletes the objects below `directory` that `selects`, with one listing however many there are.
    pub async fn delete_where(
        &self,
        directory: &str,
        selects: &mut (dyn FnMut(&ObjectInfo) -> bool + Send),
    ) -> Result<(), BucketError> {
        let mut token = None;
        loop {
            let page = self.list_page(directory, token).await?;
            self.delete(page.objects.into_iter().filter(&mut *selects).map(|object| object.key).collect()).await?;
            token = page.next;
            if token.is_none() {
                return Ok(());
            }
        }
    }

    async fn list_page(&self, directory: &str, token: Option<String>) -> Result<Page, BucketError> {
        let mut prefix = directory.trim_end_matches('/').to_owned();
        if !prefix.is_empty() {
            check_key(&prefix)?;
            prefix.push('/');
        }
        let page =
            self.request(|counts| counts.lists += 1, &|| self.shared.store.list(&prefix, token.as_deref())).await?;
        if page.next.is_some() && page.next == token {
            return Err(BucketError::unavailable("the store repeats a page of its listing: check the store's log"));
        }
        Ok(page)
    }

    /// Deletes objects in any order. A missing key is not an error. After a failure, any subset may have been deleted.
    pub fn delete(&self, keys: Vec<String>) -> BoxFuture<'_, Result<(), BucketError>> {
        Box::pin(async move {
            keys.iter().try_for_each(|key| self.check_writable(key))?;
            let per_request = self.shared.store.keys_per_delete();
            for round in keys.chunks(per_request.max(CONCURRENT_SINGLE_DELETES)) {
                self.delete_concurrently(round, per_request).await?;
            }
            Ok(())
        })
    }

    fn delete_concurrently<'a>(&'a self, keys: &'a [String], per_request: usize) -> Request<'a, Vec<()>> {
        Box::pin(try_join_all(keys.chunks(per_request).map(|batch| async move {
            self.request(|counts| counts.deletes += 1, &|| self.shared.store.delete(batch)).await
        })))
    }

    /// Returns the totals of this handle and its clones.
    pub fn request_counts(&self) -> RequestCounts {
        *self.counts()
    }

    fn counts(&self) -> MutexGuard<'_, RequestCounts> {
        self.shared.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `attempt` with retries. No retry starts once one timeout has elapsed.
    async fn request<'a, T>(
        &self,
        count: fn(&mut RequestCounts),
        attempt: &(dyn Fn() -> Request<'a, T> + Sync),
    ) -> Result<T, BucketError> {
        let started = Instant::now();
        let mut backoffs_ms = BACKOFFS_MS.into_iter();
        loop {
            count(&mut self.counts());
            let error = match unless_stalled(self.shared.timeout, attempt()).await {
                Some(Ok(value)) => return Ok(value),
                Some(Err(error)) => error,
                None => BucketError::unavailable(
                    "the request timed out: check the store and the network, or raise timeout.ms in the bucket URL",
                ),
            };
            self.counts().failures += u64::from(error.kind != ErrorKind::NotFound);
            let may_retry = error.kind == ErrorKind::Unavailable && started.elapsed() < self.shared.timeout;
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
        f.write_str(&self.shared.name)
    }
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Bucket").field(&self.shared.name).finish()
    }
}
