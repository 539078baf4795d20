//! An in-memory S3 server with one bucket and seeded faults.
//!
//! It supports PUT, ranged GET, DELETE, ListObjectsV2 and DeleteObjects, for keys that need no XML escaping. It checks the
//! access key ID but not the signature. A seed repeats the sequence of faults, but not which concurrent request gets each.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::mock_http::{MockServer, Request, Response};

const BUCKET: &str = "test-bucket";
const ACCESS_KEY_ID: &str = "fake-access-key";
/// S3 may return fewer keys than requested. Short pages make small tests exercise paging.
const PAGE_KEYS: usize = 100;
const ETAG: (&str, &str) = ("ETag", "\"0\"");

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Healthy,
    /// About a third of the requests are lost, rejected with 503, delayed, applied up to 3 s late or applied twice, or
    /// have their response lost or truncated.
    Flaky,
    /// Closes connections without applying requests.
    Down,
    /// Holds requests until the mode changes, then drops them.
    Hanging,
    /// Responds with 403 AccessDenied.
    Denying,
    /// Like `Denying`, except for reads and listings.
    ReadOnly,
    /// Like `Denying`, but only for uploads of slices.
    RefusingSlices,
    /// Like `Healthy` until it has stored the marker of a restore, and then `ReadOnly`.
    ReadOnlyAfterMarker,
    /// Like `Healthy`, but requires a checksum with every upload, as a bucket with Object Lock does.
    Locked,
    /// Like `Healthy`, but drops the content of large objects, for benchmarks that exclude the cost of the store.
    Discarding,
    /// Like `Healthy`, but takes three seconds to delete restore points.
    SlowExpiry,
}

/// The server stops when this is dropped. Keys in its methods include the URL's prefix.
pub struct FakeS3 {
    server: MockServer,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    mode: Mode,
    random: fastrand::Rng,
    objects: BTreeMap<String, Vec<u8>>,
    /// The hash of the first PUT to each key.
    first_hashes: BTreeMap<String, u64>,
    overwritten: BTreeSet<String>,
    late_writes: Vec<(Instant, Request)>,
    /// The paths and bodies of the deletions that `SlowExpiry` has delayed.
    slow_deletions: String,
}

impl FakeS3 {
    /// The credentials that the server accepts.
    pub const ENVIRONMENT: [(&str, &str); 2] =
        [("AWS_ACCESS_KEY_ID", ACCESS_KEY_ID), ("AWS_SECRET_ACCESS_KEY", "fake-secret-key")];

    pub fn start(seed: u64) -> FakeS3 {
        FakeS3::start_at(Ipv4Addr::LOCALHOST, seed)
    }

    /// Starts the server on a simulated machine, whose loopback address the others cannot reach.
    pub fn start_at(ip: Ipv4Addr, seed: u64) -> FakeS3 {
        let state = Arc::new(Mutex::new(State { random: fastrand::Rng::with_seed(seed), ..State::default() }));
        let shared = state.clone();
        FakeS3 { server: MockServer::start_at(ip, move |request| handle(&shared, request)), state }
    }

    pub fn address(&self) -> SocketAddr {
        self.server.address
    }

    /// Returns a value for `ottla.bucket`.
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{BUCKET}/{prefix}?endpoint=http://{}&timeout.ms=2000", self.address())
    }

    /// A change to `Healthy` applies all late writes at once, so that they cannot disturb later assertions.
    pub fn set_mode(&self, mode: Mode) {
        lock(&self.state).mode = mode;
    }

    /// Returns all keys, sorted.
    pub fn keys(&self) -> Vec<String> {
        lock(&self.state).objects.keys().cloned().collect()
    }

    pub fn object(&self, key: &str) -> Option<Vec<u8>> {
        lock(&self.state).objects.get(key).cloned()
    }

    /// Creates or replaces an object. This does not count as overwriting it.
    pub fn set_object(&self, key: &str, content: Vec<u8>) {
        lock(&self.state).objects.insert(key.to_owned(), content);
    }

    pub fn remove(&self, key: &str) {
        lock(&self.state).objects.remove(key);
    }

    /// Returns the keys that received PUTs with different content, even with a deletion in between.
    pub fn overwritten_keys(&self) -> Vec<String> {
        lock(&self.state).overwritten.iter().cloned().collect()
    }

    /// Whether the deletion of a restore point has begun in `Mode::SlowExpiry`.
    pub fn has_begun_to_delete(&self, key: &str) -> bool {
        lock(&self.state).slow_deletions.contains(key)
    }
}

impl Drop for FakeS3 {
    /// Releases hanging requests.
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            state.mode = Mode::Down;
        }
    }
}

/// Locks the state and applies the late writes that are due.
fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    let mut state = state.lock().unwrap();
    for (due, request) in std::mem::take(&mut state.late_writes) {
        if due <= Instant::now() || state.mode == Mode::Healthy {
            state.apply(request);
        } else {
            state.late_writes.push((due, request));
        }
    }
    state
}

fn handle(state: &Mutex<State>, request: Request) -> Response {
    let mode = lock(state).mode;
    match mode {
        Mode::Discarding if request.body.len() > 1 << 20 => Response::new(200, &[ETAG], ""),
        Mode::ReadOnly if request.method != "GET" => error(403, "AccessDenied"),
        Mode::RefusingSlices if request.method == "PUT" && request.path.contains("/slices/") => {
            error(403, "AccessDenied")
        }
        Mode::Locked if request.method == "PUT" && request.header("x-amz-checksum-sha256").is_none() => {
            error(400, "InvalidRequest")
        }
        Mode::Discarding | Mode::Healthy | Mode::Locked | Mode::ReadOnly | Mode::RefusingSlices => {
            lock(state).apply(request)
        }
        Mode::ReadOnlyAfterMarker => {
            let mut state = lock(state);
            if request.method == "PUT" && request.path.contains("-restore-") {
                state.mode = Mode::ReadOnly;
            }
            state.apply(request)
        }
        Mode::Flaky => handle_with_faults(state, request),
        Mode::SlowExpiry => handle_with_slow_expiry(state, request),
        Mode::Down => Response::none(),
        Mode::Hanging => {
            while lock(state).mode == Mode::Hanging {
                sleep(Duration::from_millis(50));
            }
            Response::none()
        }
        Mode::Denying => error(403, "AccessDenied"),
    }
}

fn handle_with_slow_expiry(state: &Mutex<State>, request: Request) -> Response {
    if ["POST", "DELETE"].contains(&request.method.as_str()) {
        let keys = format!("{} {}", request.path, String::from_utf8_lossy(&request.body));
        if keys.contains("/points/") {
            lock(state).slow_deletions += &keys;
            sleep(Duration::from_secs(3));
        }
    }
    lock(state).apply(request)
}

fn handle_with_faults(state: &Mutex<State>, request: Request) -> Response {
    let mut random = lock(state).random.fork();
    let apply = |request| lock(state).apply(request);
    let due = Instant::now() + Duration::from_millis(random.u64(..3000));
    let apply_late = |request| lock(state).late_writes.push((due, request));
    let is_write = request.method != "GET";
    match random.u32(..20) {
        0 => Response::none(),
        1 => error(503, "SlowDown"),
        2 => apply(request).truncated(0),
        3 => apply(request).truncated(random.usize(50..100)),
        4 => {
            sleep(Duration::from_millis(random.u64(..500)));
            apply(request)
        }
        5 if is_write => {
            apply_late(request);
            Response::none()
        }
        6 if is_write => {
            apply_late(request.clone());
            apply(request)
        }
        _ => apply(request),
    }
}

impl State {
    fn apply(&mut self, request: Request) -> Response {
        if !request.header("authorization").unwrap_or_default().contains(&format!("Credential={ACCESS_KEY_ID}/")) {
            return error(403, "InvalidAccessKeyId");
        }
        let path = request.path.trim_start_matches('/');
        let (BUCKET, key) = path.split_once('/').unwrap_or((path, "")) else { return error(404, "NoSuchBucket") };
        match (request.method.as_str(), key) {
            ("GET", "") => self.list(&request),
            ("POST", "") if request.parameter("delete").is_some() => self.delete_objects(&request.body),
            ("GET", _) => self.get(key, request.header("range")),
            ("PUT", _) => self.put(key, request.body),
            ("DELETE", _) => {
                self.objects.remove(key);
                Response::new(204, &[], "")
            }
            _ => error(501, "NotImplemented"),
        }
    }

    fn put(&mut self, key: &str, content: Vec<u8>) -> Response {
        let mut hasher = DefaultHasher::new();
        hasher.write(&content);
        if *self.first_hashes.entry(key.to_owned()).or_insert(hasher.finish()) != hasher.finish() {
            self.overwritten.insert(key.to_owned());
        }
        self.objects.insert(key.to_owned(), content);
        Response::new(200, &[ETAG], "")
    }

    fn get(&self, key: &str, range: Option<&str>) -> Response {
        let Some(object) = self.objects.get(key) else { return error(404, "NoSuchKey") };
        let Some((first, last)) = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-')) else {
            return Response::new(200, &[ETAG], object);
        };
        let Some(first) = first.parse().ok().filter(|first| *first < object.len()) else {
            return error(416, "InvalidRange");
        };
        let last = last.parse().unwrap_or(usize::MAX).min(object.len() - 1);
        let range = format!("bytes {first}-{last}/{}", object.len());
        Response::new(206, &[ETAG, ("Content-Range", &range)], &object[first..=last])
    }

    fn list(&mut self, request: &Request) -> Response {
        let prefix = request.parameter("prefix").unwrap_or_default();
        let start = request.parameter("continuation-token").unwrap_or_else(|| prefix.clone());
        let mut matching = self.objects.range(start..).take_while(|(key, _)| key.starts_with(&prefix));
        let mut page: Vec<_> = matching.by_ref().take(PAGE_KEYS).collect();
        // Some stores do not sort their listings.
        self.random.shuffle(&mut page);
        let mut xml = String::new();
        for (key, object) in page {
            xml += &format!("<Contents><Key>{key}</Key><Size>{}</Size>", object.len());
            xml += "<LastModified>2020-01-01T00:00:00Z</LastModified></Contents>";
        }
        if let Some((next, _)) = matching.next() {
            xml += &format!("<IsTruncated>true</IsTruncated><NextContinuationToken>{next}</NextContinuationToken>");
        }
        Response::new(200, &[], format!("<ListBucketResult>{xml}</ListBucketResult>"))
    }

    fn delete_objects(&mut self, body: &[u8]) -> Response {
        let mut xml = String::new();
        for (key, _) in String::from_utf8_lossy(body).split("<Key>").filter_map(|rest| rest.split_once("</Key>")) {
            self.objects.remove(key);
            xml += &format!("<Deleted><Key>{key}</Key></Deleted>");
        }
        Response::new(200, &[], format!("<DeleteResult>{xml}</DeleteResult>"))
    }
}

/// Builds an error response in S3's format.
pub fn error(status: u16, code: &str) -> Response {
    Response::new(status, &[], format!("<Error>\n<Code>{code}</Code><RequestId>4442587FB7D0A2F9</RequestId></Error>"))
}
