//! Seeded random simulations of a registry, with restarts and compaction at arbitrary points.
//!
//! A registry that replays the topic, even fully compacted, must give the same responses as the one that wrote it. No
//! ID may ever identify two schemas.
//!
//! `REGISTRY_SIM_SEED=n` runs one seed, and `REGISTRY_SIM_RUNS=n` sets the number of runs.

use std::collections::BTreeMap;
use std::{env, thread};

use fastrand::Rng;
use registry::{Outcome, Registry};

use crate::harness::{TestRegistry, compacted, handle_request, replayed};

const SUBJECTS: [&str; 5] = ["a", "b", "a%2Fb", ":.c:a", ":.d:b"];
const SCOPES: [&str; 8] = ["", "/a", "/b", "/:.c:", "/:.c:a", "/:.d:b", "/:.__GLOBAL:", "/a%2Fb"];
/// These schemas are mutually compatible, so most registrations succeed.
const SCHEMAS: [&str; 6] = [
    r#"{"schema":"\"string\""}"#,
    r#"{"schema":"\"bytes\""}"#,
    r#"{"schema":"{\"type\":\"string\",\"k\":1}"}"#,
    r#"{"schema":"\"string\"","metadata":{"properties":{"k":"v"}}}"#,
    r#"{"schema":"{\"type\":\"bytes\",\"k\":1}"}"#,
    r#"{"schema":"\"string\"","references":[{"name":"x","subject":"b","version":1}]}"#,
];
const LEVELS: [&str; 4] = ["BACKWARD", "NONE", "FULL_TRANSITIVE", "FORWARD"];
const MODES: [&str; 5] = ["READWRITE", "READWRITE", "READWRITE", "READONLY", "IMPORT"];
const STEPS: usize = 120;

/// Collects the responses of the read endpoints.
fn all_read_responses(registry: &Registry) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for list in ["/subjects", "/subjects?deleted=true", "/subjects?deletedOnly=true", "/contexts"] {
        urls.push(list.to_owned());
    }
    for prefix in ["", ":.c:", ":.d:"] {
        urls.push(format!("/schemas?deleted=true&subjectPrefix={prefix}"));
        urls.extend((1..12).flat_map(|id| {
            let parts = ["", "/subjects", "/versions"];
            parts.map(|part| format!("/schemas/ids/{id}{part}?deleted=true&fetchMaxId=true&subject={prefix}"))
        }));
    }
    for subject in SUBJECTS {
        urls.push(format!("/subjects/{subject}/versions?deletedAsNegative=true"));
        urls.push(format!("/subjects/{subject}/versions/latest"));
        urls.push(format!("/subjects/{subject}/versions/1/referencedby?deleted=true"));
    }
    for scope in SCOPES {
        urls.push(format!("/config{scope}"));
        urls.push(format!("/mode{scope}"));
    }
    let response = |url: String| match handle_request(registry, "GET", &url, "", false) {
        Outcome::Respond(response) => format!("{url} {} {}", response.status, response.body),
        other => panic!("{url}: {other:?}"),
    };
    urls.into_iter().map(response).collect()
}

/// One simulation run, with its request history.
struct Simulation {
    seed: u64,
    rng: Rng,
    node: TestRegistry,
    /// The schema that each ID was assigned to, by context.
    assigned_ids: BTreeMap<(String, String), String>,
    history: Vec<String>,
}

impl Drop for Simulation {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("REGISTRY_SIM_SEED={}\n{}", self.seed, self.history.join("\n"));
        }
    }
}

impl Simulation {
    fn send(&mut self, method: &str, url: &str, body: &str) -> (u16, String) {
        let (status, response) = self.node.send(method, url, body);
        self.history.push(format!("{method} {url} {body} -> {status} {response}"));
        (status, response)
    }

    fn register(&mut self, subject: &str) {
        let at = self.rng.usize(..SCHEMAS.len());
        let schema = SCHEMAS[at];
        // Some requests import the schema under an explicit ID. Each schema has one such ID, from a separate range
        // starting at 100.
        let import = format!("{{\"id\":{},{}", 100 + at, &schema[1..]);
        let schema = if self.rng.u32(..4) == 0 { &import } else { schema };
        let (status, response) = self.send("POST", &format!("/subjects/{subject}/versions"), schema);
        if status == 200 {
            let id = response.split(&[':', ','][..]).nth(1).unwrap().to_owned();
            let context = subject.rsplit_once(':').map_or("", |(context, _)| context).to_owned();
            let guid = response.split("\"guid\":").nth(1).unwrap()[..38].to_owned();
            let earlier = self.assigned_ids.entry((context, id)).or_insert_with(|| guid.clone());
            assert_eq!(*earlier, guid, "one id maps to two schemas");
        }
    }

    fn step(&mut self) {
        let subject = SUBJECTS[self.rng.usize(..SUBJECTS.len())];
        let scope = SCOPES[self.rng.usize(..SCOPES.len())];
        let permanent = if self.rng.bool() { "?permanent=true" } else { "" };
        match self.rng.u32(..100) {
            0..50 => self.register(subject),
            50..65 => _ = self.send("DELETE", &format!("/subjects/{subject}{permanent}"), ""),
            65..80 => {
                let version = ["latest", "1", "2", "3"][self.rng.usize(..4)];
                self.send("DELETE", &format!("/subjects/{subject}/versions/{version}{permanent}"), "");
            }
            80..85 => {
                let body = format!("{{\"compatibility\":\"{}\"}}", LEVELS[self.rng.usize(..LEVELS.len())]);
                self.send("PUT", &format!("/config{scope}"), &body);
            }
            85..88 => _ = self.send("DELETE", &format!("/config{scope}"), ""),
            88..95 => {
                let body = format!("{{\"mode\":\"{}\"}}", MODES[self.rng.usize(..MODES.len())]);
                let force = self.rng.bool();
                self.send("PUT", &format!("/mode{scope}?force={force}"), &body);
            }
            _ => {
                let recursive = self.rng.bool();
                self.send("DELETE", &format!("/mode{scope}?recursive={recursive}"), "");
            }
        }
    }

    fn restart(&mut self) {
        let before = all_read_responses(&self.node.registry);
        if self.rng.bool() {
            self.history.push("compaction".to_owned());
            self.node.topic = compacted(&self.node.topic);
        }
        self.history.push("restart".to_owned());
        self.node.registry = replayed(&self.node.topic);
        for (before, after) in before.into_iter().zip(all_read_responses(&self.node.registry)) {
            assert_eq!(before, after);
        }
    }
}

fn run_seed(seed: u64) {
    let (rng, node) = (Rng::with_seed(seed), TestRegistry::new());
    let mut simulation = Simulation { seed, rng, node, assigned_ids: BTreeMap::new(), history: Vec::new() };
    for _ in 0..STEPS {
        simulation.step();
        if simulation.rng.u32(..10) == 0 {
            simulation.restart();
        }
    }
}

#[test]
fn replaying_the_topic_restores_the_same_state() {
    let number = |name| env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    match number("REGISTRY_SIM_SEED") {
        Some(seed) => run_seed(seed),
        None => (0..number("REGISTRY_SIM_RUNS").unwrap_or(40)).for_each(run_seed),
    }
}
