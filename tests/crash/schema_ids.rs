//! A schema ID must never be assigned to two schemas, even across kills, because IDs are embedded in long-lived
//! records.
//!
//! Concurrent clients register, look up and delete schemas while the broker is killed at seeded moments. The test
//! records their responses in a `Ledger`, and checks the registry against it after every restart. `OTTLA_SEED=n`
//! replays one seed.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use serde_json::{Value, json};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client::{HttpResponse, get, send};
use test_support::seeds::env_number;

use crate::seed_run::assert_no_errors_logged;
use crate::{FIRST_SEED, run_seeds_in_parallel};

const SEEDS: u64 = 4;
const KILLS_PER_SEED: u64 = 5;
const PARALLEL_SEEDS: usize = 4;
const WRITERS: u32 = 4;
/// Before each kill, the test waits for a random number of responses in this range. The kill follows within 3 ms.
const RESPONSES_BEFORE_KILL: Range<usize> = 5..40;
/// Number of subjects that the clients share, in addition to their private ones.
const SHARED_SUBJECTS: u32 = 3;
/// Number of acknowledged schemas that are re-registered after each kill.
const REREGISTERED_PER_KILL: usize = 10;

/// What the clients of one seeded run have observed.
#[derive(Default)]
struct Ledger {
    /// Every ID ever observed, with its schema.
    schemas: BTreeMap<u64, String>,
    /// Schemas that must exist, by subject and text.
    registered: BTreeMap<(String, String), u64>,
    /// Subjects for which a permanent delete has been started.
    deleted: BTreeSet<String>,
}

impl Ledger {
    fn record_id(&mut self, id: u64, schema: &str) {
        match self.schemas.entry(id) {
            Entry::Occupied(known) => assert_eq!(known.get(), schema, "the id {id} has two schemas"),
            Entry::Vacant(slot) => drop(slot.insert(schema.to_owned())),
        }
    }
}

/// The state of one seeded run, which spans broker restarts.
struct SeedRun {
    random: fastrand::Rng,
    ledger: Mutex<Ledger>,
    /// The number of broker restarts so far. It is part of each generated schema's name, so that no schema is generated
    /// twice.
    incarnation: u32,
}

#[test]
fn schema_id_is_never_reused_across_kills() {
    let seed = env_number("OTTLA_SEED");
    let (first, seed_count) = (seed.unwrap_or(FIRST_SEED), if seed.is_some() { 1 } else { SEEDS });
    let registered = Mutex::new(0);
    run_seeds_in_parallel(PARALLEL_SEEDS, first..first + seed_count, run_seed, |count| {
        *registered.lock().unwrap() += count
    });
    let registered = registered.into_inner().unwrap();
    eprintln!("{registered} ids in {seed_count} worlds");
    assert!(registered > 50 * seed_count as usize, "too few registrations for a meaningful test");
}

/// Runs one seed and returns the number of IDs assigned.
fn run_seed(seed: u64) -> usize {
    let mut run = SeedRun { random: fastrand::Rng::with_seed(seed), ledger: Mutex::default(), incarnation: 0 };
    // Compact aggressively, to test that an ID is not reused even after compaction has removed its deleted schema.
    let settings = [
        "log.cleaner.backoff.ms=10",
        "log.cleaner.min.cleanable.ratio=0",
        "log.roll.ms=100",
        "offsets.topic.num.partitions=1",
    ];
    let mut broker = BrokerProcess::start(&settings);
    let response = send(&broker.registry_address(), "PUT", "/config", r#"{"compatibility":"NONE"}"#);
    assert_eq!(response.status, 200, "{}", response.body);
    for _ in 0..KILLS_PER_SEED {
        run.run_until_killed(&mut broker);
        assert_no_errors_logged(&broker.log());
        broker = broker.restart();
        run.check(&broker.registry_address(), seed);
    }
    run.ledger.into_inner().unwrap().schemas.len()
}

impl SeedRun {
    fn run_until_killed(&mut self, broker: &mut BrokerProcess) {
        self.incarnation += 1;
        let (address, is_stopped) = (broker.registry_address(), AtomicBool::new(false));
        let (response_sender, responses) = mpsc::sync_channel(0);
        let (count, after) = (self.random.usize(RESPONSES_BEFORE_KILL), Duration::from_micros(self.random.u64(..3000)));
        std::thread::scope(|scope| {
            for writer in 0..WRITERS {
                let (mut random, ledger, incarnation) = (self.random.fork(), &self.ledger, self.incarnation);
                let (address, is_stopped, response_sender) = (&address, &is_stopped, response_sender.clone());
                scope.spawn(move || {
                    let mut number = 0;
                    while !is_stopped.load(Ordering::Acquire) {
                        number += 1;
                        write(address, ledger, &mut random, [writer, incarnation, number]);
                        // Ignore a send error, because the receiver is dropped just before the kill.
                        let _ = response_sender.send(());
                    }
                });
            }
            responses.iter().take(count).for_each(drop);
            drop(responses);
            std::thread::sleep(after);
            broker.crash();
            is_stopped.store(true, Ordering::Release);
        });
    }

    /// Checks that every acknowledged schema still has its ID, also when it is re-registered.
    fn check(&mut self, address: &str, seed: u64) {
        let ledger = self.ledger.get_mut().unwrap();
        let mut present = BTreeMap::new();
        for version in list_versions(address) {
            let [subject, schema] = ["subject", "schema"].map(|name| version[name].as_str().unwrap().to_owned());
            let id = version["id"].as_u64().unwrap();
            ledger.record_id(id, &schema);
            present.insert((subject, schema), id);
        }
        ledger.registered.retain(|(subject, _), _| !ledger.deleted.contains(subject));
        for (key, id) in &ledger.registered {
            assert_eq!(present.get(key), Some(id), "{key:?} was acknowledged; OTTLA_SEED={seed}");
        }
        let mut to_reregister: Vec<_> = ledger.registered.iter().collect();
        self.random.shuffle(&mut to_reregister);
        for ((subject, schema), id) in to_reregister.into_iter().take(REREGISTERED_PER_KILL) {
            let response = get(address, &format!("/schemas/ids/{id}"));
            assert_eq!(field(&response, "schema"), *schema, "OTTLA_SEED={seed}");
            let response = send(address, "POST", &format!("/subjects/{subject}/versions"), &schema_body(schema));
            assert_eq!(field(&response, "id"), *id, "OTTLA_SEED={seed}");
        }
    }
}

/// Lists all schema versions, including deleted ones.
fn list_versions(address: &str) -> Vec<Value> {
    let mut all = Vec::new();
    loop {
        let page = get(address, &format!("/schemas?deleted=true&offset={}", all.len()));
        let page: Vec<Value> = serde_json::from_str(&page.body).unwrap();
        if page.is_empty() {
            return all;
        }
        all.extend(page);
    }
}

fn field(response: &HttpResponse, name: &str) -> Value {
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str::<Value>(&response.body).unwrap()[name].clone()
}

/// Sends a request. Returns `None` if the broker died before the response was complete.
fn try_send(address: &str, method: &str, path: &str, body: &str) -> Option<HttpResponse> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(DEADLINE)).ok()?;
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: application/json");
    stream.write_all(format!("{head}\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "))?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    (length.parse() == Ok(body.len())).then(|| HttpResponse { status, head: head.to_owned(), body: body.to_owned() })
}

fn schema_body(schema: &str) -> String {
    json!({ "schema": schema }).to_string()
}

/// Registers a new schema, and occasionally deletes a subject permanently.
fn write(address: &str, ledger: &Mutex<Ledger>, random: &mut fastrand::Rng, [writer, incarnation, number]: [u32; 3]) {
    let schema = format!(r#"{{"type":"fixed","name":"f{writer}_{incarnation}_{number}","size":1}}"#);
    let is_shared = random.bool();
    let subject = if is_shared {
        format!("shared-{}", random.u32(..SHARED_SUBJECTS))
    } else {
        format!("of-{writer}-{incarnation}-{number}")
    };
    let path = format!("/subjects/{subject}");
    let Some(response) = try_send(address, "POST", &format!("{path}/versions"), &schema_body(&schema)) else { return };
    let id = field(&response, "id").as_u64().unwrap();
    {
        let mut ledger = ledger.lock().unwrap();
        ledger.record_id(id, &schema);
        ledger.registered.insert((subject.clone(), schema), id);
    }
    if !is_shared && random.u32(..3) == 0 {
        ledger.lock().unwrap().deleted.insert(subject);
        for path in [path.clone(), format!("{path}?permanent=true")] {
            if let Some(response) = try_send(address, "DELETE", &path, "") {
                assert_eq!(response.status, 200, "{}", response.body);
            }
        }
    }
}
