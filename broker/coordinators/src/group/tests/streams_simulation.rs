//! Runs a streams group from seeds, with lost responses, crashes, growing topics and reloads from a compacted log.
//!
//! No task may run as active on two members, or in two threads of one process. Once the faults end, the group must
//! converge on a complete and balanced assignment. `STREAMS_SIM_SEED` runs one seed.

use std::collections::BTreeSet;

use fastrand::Rng;
use protocol::messages::streams_group_heartbeat::{RequestedTaskIds, TaskIds, Topology};

use super::consumer_protocol::topics;
use super::streams_protocol::{joining, staying, subtopology};
use super::*;

/// One stream thread, modelled on the Java client.
#[derive(Default)]
struct Client {
    id: String,
    process: u8,
    is_static: bool,
    epoch: i32,
    running: Tasks,
    /// An assignment that the client has received but not applied, because it must first stop tasks.
    pending: Option<Tasks>,
    /// Whether the next heartbeat must list the running tasks.
    must_report: bool,
}

struct Simulation {
    rng: Rng,
    fixture: Fixture,
    clients: Vec<Client>,
    /// The partition count of the stateless subtopology's source. The stateful one has [`STATEFUL_TASKS`].
    stateless_tasks: usize,
    topics: Topics,
    standby_replicas: usize,
    started: u32,
}

const STATEFUL_TASKS: usize = 6;
const CLIENTS: usize = 7;

impl Simulation {
    fn restart(&mut self, index: usize) {
        self.started += 1;
        // The first clients are static members that stay in their process.
        let (id, is_static) = (format!("m{}", self.started), index < 2);
        let process = if is_static && self.rng.u8(..4) > 0 { 0 } else { self.rng.u8(..4) };
        self.clients[index] = Client { id, process, is_static, ..Client::default() };
    }

    fn request(&self, index: usize, epoch: i32) -> StreamsHeartbeat {
        let client = &self.clients[index];
        let mut join = joining(&client.id, &self.topics);
        join.settings.standby_replicas = self.standby_replicas;
        join.request.process_id = Some(client.process.to_string());
        join.request.instance_id = client.is_static.then(|| index.to_string());
        let subtopologies = vec![subtopology("0", "a", "", "", "b"), subtopology("1", "c", "", "", "")];
        join.request.topology = Some(Topology { epoch: 0, subtopologies });
        if epoch == 0 {
            return join;
        }
        let mut heartbeat = staying(&join, epoch, None);
        if client.must_report {
            let list = |tasks| {
                Some(TaskId::group(tasks, |subtopology_id, partitions| RequestedTaskIds { subtopology_id, partitions }))
            };
            let request = &mut heartbeat.request;
            (request.active_tasks, request.standby_tasks) =
                (list(&client.running.active), list(&client.running.standby));
            request.warmup_tasks = Some(Vec::new());
        }
        heartbeat
    }

    fn heartbeat(&mut self, index: usize, is_response_lost: bool) {
        let request = self.request(index, self.clients[index].epoch);
        let outcome = self.fixture.streams(&request);
        let client = &mut self.clients[index];
        client.must_report = is_response_lost;
        match outcome {
            _ if is_response_lost => {}
            Ok(StreamsHeartbeatOutcome { response, .. }) => {
                assert!(response.member_epoch >= client.epoch.max(1));
                client.epoch = response.member_epoch;
                let set = |list: Vec<TaskIds>| {
                    list.iter().flat_map(|entry| TaskId::list(&entry.subtopology_id, &entry.partitions)).collect()
                };
                if let (Some(active), Some(standby)) = (response.active_tasks, response.standby_tasks) {
                    client.pending = Some(Tasks { active: set(active), standby: set(standby) });
                }
                if client.pending.as_ref().is_some_and(|next| client.running.active.is_subset(&next.active)) {
                    self.apply_pending(index);
                }
            }
            Err(error) if error.error == ErrorCode::UNRELEASED_INSTANCE_ID => {}
            Err(error) => {
                assert_eq!(
                    error.error,
                    ErrorCode::UNKNOWN_MEMBER_ID,
                    "only a removed member is fenced: {}",
                    error.message
                );
                (client.epoch, client.running, client.pending) = (0, Tasks::default(), None);
            }
        }
    }

    fn apply_pending(&mut self, index: usize) {
        let client = &mut self.clients[index];
        if let Some(next) = client.pending.take() {
            client.must_report |= next != client.running;
            client.running = next;
        }
    }

    /// Reloads the coordinator from the encoded log, which keeps only the last record of each key and no tombstones.
    fn compact_and_reload(&mut self) {
        let encoded: Vec<_> = self.fixture.log.iter().map(|record| record.encode().unwrap()).collect();
        let last: BTreeMap<_, _> = encoded.iter().enumerate().map(|(index, (key, _))| (key, index)).collect();
        let kept = encoded.iter().enumerate().filter(|(index, (key, value))| last[key] == *index && value.is_some());
        let before = self.fixture.streams_group();
        self.fixture.log =
            kept.map(|(_, (key, value))| GroupRecord::decode(key, value.as_deref(), None).unwrap()).collect();
        self.fixture.reload();
        assert_eq!(self.fixture.streams_group(), before);
    }

    fn step(&mut self) {
        let index = self.rng.usize(..CLIENTS);
        match self.rng.u8(..100) {
            0..60 => {
                let is_response_lost = self.rng.u8(..6) == 0;
                self.heartbeat(index, is_response_lost);
            }
            60..80 => self.apply_pending(index),
            80..90 => self.fixture.advance_ms(self.rng.u64(..8_000)),
            90..92 => self.restart(index),
            92..96 => {
                let leave = self.request(index, if self.clients[index].is_static { -2 } else { -1 });
                drop(self.fixture.streams(&leave));
                self.restart(index);
            }
            96 => self.standby_replicas = self.rng.usize(..3),
            97 => {
                self.stateless_tasks += 1;
                self.topics = topics(&[STATEFUL_TASKS, STATEFUL_TASKS, self.stateless_tasks]);
            }
            _ => self.compact_and_reload(),
        }
    }

    /// A client that was removed may still run tasks, but then it cannot commit.
    fn check_ownership(&mut self) {
        let members: BTreeSet<_> =
            self.fixture.streams_group().members.into_iter().map(|member| member.member_id).collect();
        let (mut active, mut by_process) = (BTreeSet::new(), BTreeSet::new());
        for client in &self.clients {
            // A removed client stops its tasks before it joins again.
            let is_member = members.contains(&client.id);
            for task in client.running.iter().filter(|_| is_member) {
                assert!(by_process.insert((client.process, task)), "{task:?} runs twice in process {}", client.process);
                assert!(!client.running.active.contains(task) || active.insert(task), "{task:?} is active twice");
            }
            if let Some(task) = client.running.active.first().filter(|task| *task.subtopology == *"0") {
                let code = self.fixture.commit_task(&client.id, client.epoch, "a", task.partition);
                assert_eq!(code == ErrorCode::NONE, is_member, "{} committed {task:?}: {code}", client.id);
            }
        }
    }

    fn check_convergence(&mut self) {
        // Long enough for the sessions of crashed members to end.
        for _ in 0..40 {
            for index in 0..CLIENTS {
                self.heartbeat(index, false);
                self.apply_pending(index);
            }
            self.check_ownership();
            self.fixture.advance_ms(2_000);
        }
        assert_eq!(self.fixture.streams_group().group_state, "Stable");
        let counts: Vec<usize> = self.clients.iter().map(|client| client.running.active.len()).collect();
        assert_eq!(counts.iter().sum::<usize>(), STATEFUL_TASKS + self.stateless_tasks);
        assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        let processes: BTreeSet<u8> = self.clients.iter().map(|client| client.process).collect();
        let standbys: usize = self.clients.iter().map(|client| client.running.standby.len()).sum();
        assert_eq!(standbys, STATEFUL_TASKS * self.standby_replicas.min(processes.len() - 1));

        // A new epoch with the same members must not move an active task.
        let running: Vec<_> = self.clients.iter().map(|client| client.running.active.clone()).collect();
        self.standby_replicas += 1;
        for (index, active) in running.iter().enumerate() {
            self.heartbeat(index, false);
            self.apply_pending(index);
            assert_eq!(&self.clients[index].running.active, active);
        }
    }
}

#[test]
fn tasks_have_one_owner_and_the_group_converges() {
    let only = std::env::var("STREAMS_SIM_SEED").ok().map(|seed| seed.parse().unwrap());
    for seed in only.map_or(0..=59, |seed| seed..=seed) {
        println!("STREAMS_SIM_SEED={seed}");
        let mut simulation = Simulation {
            rng: Rng::with_seed(seed),
            fixture: Fixture::new(),
            clients: (0..CLIENTS).map(|_| Client::default()).collect(),
            stateless_tasks: 2,
            topics: topics(&[STATEFUL_TASKS, STATEFUL_TASKS, 2]),
            standby_replicas: 1,
            started: 0,
        };
        (0..CLIENTS).for_each(|index| simulation.restart(index));
        for _ in 0..400 {
            simulation.step();
            simulation.check_ownership();
        }
        simulation.check_convergence();
    }
}
