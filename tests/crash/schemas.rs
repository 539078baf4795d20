//! A schema ID must never be assigned to two schemas, even across kills, because IDs are embedded in long-lived
//! records.
//!
//! Concurrent clients register, look up and delete schemas while the broker is killed at seeded moments. Their
//! responses go into a ledger that must hold after every restart. `OTTLA_SEED=n` replays one seed.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use serde_json::{Value, json};

use crate::broker_process::{BrokerProcess, DEADLINE};
use crate::http_client::{Answer, get, send};
use crate::world::assert_calm;
use crate::{FIRST_SEED, in_lanes, number};

const WORLDS: u64 = 4;
const KILLS_PER_WORLD: u64 = 5;
const LANES: usize = 4;
const WRITERS: u32 = 4;
/// The broker is killed at most 3 ms after this many responses.
const ANSWERS: Range<usize> = 5..40;
/// Number of subjects that the clients share, in addition to their private ones.
const SHARED: u32 = 3;
/// Number of acknowledged schemas that are re-registered after each kill.
const AGAIN: usize = 10;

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
    fn heard(&mut self, id: u64, schema: &str) {
        match self.schemas.entry(id) {
            Entry::Occupied(known) => assert_eq!(known.get(), schema, "the id {id} has two schemas"),
            Entry::Vacant(place) => drop(place.insert(schema.to_owned())),
        }
    }
}

/// The state of one seeded run, which spans broker restarts.
struct World {
    random: fastrand::Rng,
    ledger: Mutex<Ledger>,
    /// Counts broker restarts, to keep schemas unique.
    lives: u32,
}

#[test]
fn no_id_is_given_twice() {
    let seed = number("OTTLA_SEED");
    let (first, worlds) = (seed.unwrap_or(FIRST_SEED), if seed.is_some() { 1 } else { WORLDS });
    let registered = Mutex::new(0);
    in_lanes(LANES, first..first + worlds, live, |count| *registered.lock().unwrap() += count);
    let registered = registered.into_inner().unwrap();
    eprintln!("{registered} ids in {worlds} worlds");
    assert!(registered > 50 * worlds as usize, "too few for anything to go wrong");
}

/// Runs one seed and returns the number of IDs assigned.
fn live(seed: u64) -> usize {
    let mut world = World { random: fastrand::Rng::with_seed(seed), ledger: Mutex::default(), lives: 0 };
    // Compaction removes deleted schemas, but their IDs must not be reused.
    let settings = [
        "log.cleaner.backoff.ms=10",
        "log.cleaner.min.cleanable.ratio=0",
        "log.roll.ms=100",
        "offsets.topic.num.partitions=1",
    ];
    let mut broker = BrokerProcess::start(&settings);
    let made = send(&registry(&broker), "PUT", "/config", r#"{"compatibility":"NONE"}"#);
    assert_eq!(made.status, 200, "{}", made.body);
    for _ in 0..KILLS_PER_WORLD {
        world.work_until_killed(&mut broker);
        assert_calm(&broker.log());
        broker = broker.restart();
        world.check(&registry(&broker), seed);
    }
    world.ledger.into_inner().unwrap().schemas.len()
}

fn registry(broker: &BrokerProcess) -> String {
    let line = broker.await_line(&["the Schema Registry over HTTP", "address="]);
    line.split_once("address=").unwrap().1.trim().to_owned()
}

impl World {
    fn work_until_killed(&mut self, broker: &mut BrokerProcess) {
        self.lives += 1;
        let (address, is_over) = (registry(broker), AtomicBool::new(false));
        let (answered, answers) = mpsc::sync_channel(0);
        let (count, after) = (self.random.usize(ANSWERS), Duration::from_micros(self.random.u64(..3000)));
        std::thread::scope(|scope| {
            for writer in 0..WRITERS {
                let (mut random, ledger, life) = (self.random.fork(), &self.ledger, self.lives);
                let (address, is_over, answered) = (&address, &is_over, answered.clone());
                scope.spawn(move || {
                    let mut number = 0;
                    while !is_over.load(Ordering::Acquire) {
                        number += 1;
                        write(address, ledger, &mut random, [writer, life, number]);
                        // The receiver is dropped just before the kill.
                        let _ = answered.send(());
                    }
                });
            }
            answers.iter().take(count).for_each(drop);
            drop(answers);
            std::thread::sleep(after);
            broker.crash();
            is_over.store(true, Ordering::Release);
        });
    }

    /// Checks that every acknowledged schema still has its ID, also when it is re-registered.
    fn check(&mut self, address: &str, seed: u64) {
        let ledger = self.ledger.get_mut().unwrap();
        let mut there = BTreeMap::new();
        for version in listed(address) {
            let [subject, schema] = ["subject", "schema"].map(|name| version[name].as_str().unwrap().to_owned());
            let id = version["id"].as_u64().unwrap();
            ledger.heard(id, &schema);
            there.insert((subject, schema), id);
        }
        ledger.registered.retain(|(subject, _), _| !ledger.deleted.contains(subject));
        for (place, id) in &ledger.registered {
            assert_eq!(there.get(place), Some(id), "{place:?} was answered; OTTLA_SEED={seed}");
        }
        let mut again: Vec<_> = ledger.registered.iter().collect();
        self.random.shuffle(&mut again);
        for ((subject, schema), id) in again.into_iter().take(AGAIN) {
            let answer = get(address, &format!("/schemas/ids/{id}"));
            assert_eq!(field(&answer, "schema"), *schema, "OTTLA_SEED={seed}");
            let answer = send(address, "POST", &format!("/subjects/{subject}/versions"), &submission(schema));
            assert_eq!(field(&answer, "id"), *id, "OTTLA_SEED={seed}");
        }
    }
}

/// Lists all schema versions, including deleted ones.
fn listed(address: &str) -> Vec<Value> {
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

fn field(answer: &Answer, name: &str) -> Value {
    assert_eq!(answer.status, 200, "{}", answer.body);
    serde_json::from_str::<Value>(&answer.body).unwrap()[name].clone()
}

/// Sends a request. Returns `None` if the broker died before the response was complete.
fn try_send(address: &str, method: &str, path: &str, body: &str) -> Option<Answer> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(DEADLINE)).ok()?;
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: application/json");
    stream.write_all(format!("{head}\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "))?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    (length.parse() == Ok(body.len())).then(|| Answer { status, head: head.to_owned(), body: body.to_owned() })
}

fn submission(schema: &str) -> String {
    json!({ "schema": schema }).to_string()
}

/// Registers a new schema, and occasionally deletes a subject permanently.
fn write(address: &str, ledger: &Mutex<Ledger>, random: &mut fastrand::Rng, [writer, life, number]: [u32; 3]) {
    let schema = format!(r#"{{"type":"fixed","name":"f{writer}_{life}_{number}","size":1}}"#);
    let is_shared = random.bool();
    let subject =
        if is_shared { format!("shared-{}", random.u32(..SHARED)) } else { format!("of-{writer}-{life}-{number}") };
    let path = format!("/subjects/{subject}");
    let Some(answer) = try_send(address, "POST", &format!("{path}/versions"), &submission(&schema)) else { return };
    let id = field(&answer, "id").as_u64().unwrap();
    {
        let mut ledger = ledger.lock().unwrap();
        ledger.heard(id, &schema);
        ledger.registered.insert((subject.clone(), schema), id);
    }
    if !is_shared && random.u32(..3) == 0 {
        ledger.lock().unwrap().deleted.insert(subject);
        for path in [path.clone(), format!("{path}?permanent=true")] {
            if let Some(answer) = try_send(address, "DELETE", &path, "") {
                assert_eq!(answer.status, 200, "{}", answer.body);
            }
        }
    }
}
