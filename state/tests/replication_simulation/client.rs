//! Simulated clients: producers that retry until acknowledged, and consumers that read from any replica.

use protocol::ErrorCode;
use state::cluster::NO_LEADER;
use state::replica::check_leader_epoch;

use crate::broker_process::{Broker, ProcessId, Role};
use crate::log::Record;
use crate::world::{Event, World};

const TIMEOUT_MS: u64 = 300;
const READ_MAX: usize = 20;

/// A client that produces one record at a time and consumes all records.
#[derive(Default)]
pub(crate) struct Client {
    /// The ID of the record that is about to be produced or awaits its acknowledgement; 0 if there is none.
    id: u64,
    tries: u32,
    pending: Option<PendingWrite>,
    pub(crate) acknowledged: u64,
    position: i64,
    /// The highest leader epoch seen.
    leader_epoch: i32,
}

#[derive(Clone, Copy)]
struct PendingWrite {
    leader_process: ProcessId,
    leader_epoch: i32,
    end: i64,
    until_ms: u64,
}

impl World {
    pub(crate) fn client_step(&mut self, number: usize) {
        let pause_ms = self.rng.u64(8..25);
        self.schedule(pause_ms, Event::Client(number));
        self.read(number);
        match self.clients[number].pending {
            Some(pending) => self.poll_pending_write(number, pending),
            None if self.is_writing => self.write(number),
            None => {}
        }
    }

    fn poll_pending_write(&mut self, number: usize, pending: PendingWrite) {
        let broker = &self.brokers[pending.leader_process.broker];
        let process = broker.process.as_ref().filter(|process| process.number == pending.leader_process.number);
        let outcome = match process.map(|process| &process.role) {
            Some(_) if broker.paused_until_ms > self.now_ms => None,
            Some(Role::Leader(leader)) => leader.acks_all_result(pending.leader_epoch, pending.end),
            _ => return self.clients[number].pending = None,
        };
        match outcome {
            Some(Ok(())) => self.acknowledge(number),
            Some(Err(_)) => self.clients[number].pending = None,
            None if self.now_ms >= pending.until_ms => self.clients[number].pending = None,
            None => {}
        }
    }

    fn acknowledge(&mut self, number: usize) {
        let client = &mut self.clients[number];
        self.checker.acknowledged(client.id);
        self.outcome.acknowledged += 1;
        client.acknowledged += 1;
        (client.id, client.tries, client.pending) = (0, 0, None);
        self.longest_gap_ms = self.longest_gap_ms.max(self.now_ms - self.last_acknowledged_ms);
        self.last_acknowledged_ms = self.now_ms;
    }

    fn write(&mut self, number: usize) {
        let leader = self.partition().leader;
        let has_wrong_leader = leader == NO_LEADER || self.rng.u8(0..8) == 0;
        let index = if has_wrong_leader { self.rng.usize(0..self.brokers.len()) } else { leader as usize };
        if self.faults_enabled && self.rng.u8(0..4) == 0 {
            // Simulate a fire-and-forget producer, which does not wait for an acknowledgement.
            self.next_record += 1;
            self.append(index, self.next_record, true);
        }
        if self.clients[number].id == 0 {
            self.next_record += 1;
            self.clients[number].id = self.next_record;
        }
        let (id, is_first) = (self.clients[number].id, self.clients[number].tries == 0);
        let Some((leader_epoch, end)) = self.append(index, id, is_first) else { return };
        self.clients[number].tries += 1;
        if !self.acks_all {
            return self.acknowledge(number);
        }
        let leader_process = ProcessId {
            broker: index,
            number: self.brokers[index].process.as_ref().map_or(0, |process| process.number),
        };
        let until_ms = self.now_ms + TIMEOUT_MS;
        self.clients[number].pending = Some(PendingWrite { leader_process, leader_epoch, end, until_ms });
    }

    /// Appends a record on broker `index` unless it is a duplicate. Returns the leader epoch and the offset after the
    /// record, or `None` if the broker cannot accept the write.
    fn append(&mut self, index: usize, id: u64, is_new: bool) -> Option<(i32, i64)> {
        let (now_ms, is_durable, acks_all) = (self.now_ms, self.setup.is_durable, self.acks_all);
        let Broker { log, process: Some(process), paused_until_ms, .. } = &mut self.brokers[index] else { return None };
        let Role::Leader(leader) = &mut process.role else { return None };
        if *paused_until_ms > now_ms || process.drain.is_some() || !process.lease.is_valid(now_ms) {
            return None;
        }
        if acks_all && leader.check_acks_all().is_err() {
            return None;
        }
        let epoch = leader.leader_epoch();
        let existing_offset = || {
            let deleted = &self.checker.committed()[..log.start() as usize];
            log.offset_of(id).or_else(|| deleted.iter().position(|record| record.id == id).map(|offset| offset as i64))
        };
        if let Some(offset) = if is_new { None } else { existing_offset() } {
            return Some((epoch, offset + 1));
        }
        log.append(Record { epoch, id });
        leader.on_log_changed(now_ms, log.range(is_durable));
        let end = log.end();
        self.flush_soon(index);
        self.after_leader_event(index);
        Some((epoch, end))
    }

    /// Reads from the leader or from a follower that has the offset, and checks that visible records never change.
    fn read(&mut self, number: usize) {
        let index = self.rng.usize(0..self.brokers.len());
        let (client, broker) = (&mut self.clients[number], &self.brokers[index]);
        let Some(process) = &broker.process else { return };
        if broker.paused_until_ms > self.now_ms || !process.lease.is_valid(self.now_ms) {
            return;
        }
        let (log, range) = (&broker.log, broker.log.range(self.setup.is_durable));
        let epoch = match &process.role {
            Role::Leader(leader) => leader.leader_epoch(),
            Role::Follower { follower, .. } if client.position <= log.end() => follower.leader_epoch(),
            Role::Follower { .. } | Role::None => return,
        };
        if check_leader_epoch(client.leader_epoch, epoch) == Err(ErrorCode::UNKNOWN_LEADER_EPOCH) {
            return;
        }
        client.leader_epoch = epoch;
        client.position = client.position.max(log.start());
        let end = range.readable_end(client.position, broker.high_watermark());
        let end = end.unwrap_or_else(|error| panic!("{error}: broker {index} lacks {}", client.position));
        let count = usize::try_from(end - client.position).expect("the end is not below the position").min(READ_MAX);
        let records = &log.read(client.position)[..count];
        let offset = client.position as usize;
        assert_eq!(records, &self.checker.committed()[offset..offset + count], "consumed and committed records differ");
        client.position += count as i64;
    }
}
