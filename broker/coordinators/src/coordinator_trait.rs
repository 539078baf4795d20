//! The interface of the group and transaction coordinators' state machines.
//!
//! A state machine receives the time, requests and logged records, and returns records to append and replies to send.
//! It does no I/O and reads no clock, so races can be reproduced in unit tests and runs can be replayed from a seed.
//! One async driver in the broker runs all of these state machines.

/// The current time, supplied by the caller.
///
/// `monotonic_ms` drives deadlines; `wall_ms` is for stored timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Now {
    /// Milliseconds since some moment before the process started.
    pub monotonic_ms: u64,
    /// Milliseconds since 1970-01-01 UTC.
    pub wall_ms: i64,
}

/// An opaque request handle, chosen by the caller and returned with the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyTo(pub u64);

/// When a reply may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendWhen {
    /// Once all records that the state machine has returned so far are committed.
    Committed,
    /// Immediately. Used for heartbeats, so that slow replication cannot expire a whole group.
    Now,
}

/// A response and the condition for sending it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply<R> {
    /// The request that this reply belongs to.
    pub to: ReplyTo,
    pub response: R,
    /// When the reply may be sent.
    pub when: SendWhen,
}

/// The output of one call to a state machine. The caller appends and applies `records`, sends each reply according to
/// its [`SendWhen`], and starts each side effect once all records appended so far are committed.
pub struct Output<M: Machine + ?Sized> {
    /// The records to append, in this order and as one atomic batch.
    pub records: Vec<M::Record>,
    /// The replies to send.
    pub replies: Vec<Reply<M::Response>>,
    /// The side effects to start, in this order, once all records appended so far are committed.
    pub effects: Vec<M::Effect>,
}

impl<M: Machine + ?Sized> Default for Output<M> {
    fn default() -> Self {
        Output { records: Vec::new(), replies: Vec::new(), effects: Vec::new() }
    }
}

/// A replicated state machine.
///
/// `handle` and `expire` may change only in-memory state that is safe to lose, such as waiting requests and deadlines.
/// Durable state changes only in `apply`, which is also used to load the log. If an append fails or leadership moves,
/// the caller drops the machine and loads a new one.
pub trait Machine {
    /// The request type.
    type Request;
    /// The response type.
    type Response;
    /// The log record type.
    type Record;
    /// A side effect for the caller to perform. Its outcome is reported back as a request.
    /// [`std::convert::Infallible`] if there are none.
    type Effect;

    /// Handles one request.
    fn handle(&mut self, now: Now, reply_to: ReplyTo, request: Self::Request) -> Output<Self>;

    /// Handles the deadlines that have passed.
    fn expire(&mut self, now: Now) -> Output<Self>;

    /// Sets whether `expire` may remove state because of its age by the wall clock. It may by default.
    fn trust_wall_clock(&mut self, _is_trusted: bool) {}

    /// The monotonic time at which `expire` must be called next.
    fn next_deadline_ms(&self) -> Option<u64>;

    /// Applies a log record, both during operation and while loading.
    fn apply(&mut self, record: &Self::Record);

    /// An estimate of the memory that the machine's state takes.
    fn footprint(&self) -> Footprint {
        Footprint::default()
    }

    /// Limits how much memory the next request may add to the state. The limit does not affect records from the log,
    /// which are always applied.
    fn set_headroom(&mut self, _headroom: Headroom) {}

    /// Whether a request was rejected for exceeding the memory limits (`Headroom`) since the last call.
    fn take_memory_rejection(&mut self) -> bool {
        false
    }
}

/// The estimated heap size of a machine's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    /// The size of all groups or transactions together.
    pub total_bytes: usize,
    /// The largest size that any single group or transaction has reached.
    pub largest_bytes: usize,
}

/// How many bytes a request may add to a state machine's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Headroom {
    /// The limit for a request that adds a group, member or transactional ID.
    pub new_bytes: usize,
    /// The limit for a request that grows an existing group, member or transactional ID. It exceeds `new_bytes`, so
    /// that running applications continue while new applications are rejected.
    pub existing_bytes: usize,
    /// The size that a single group may reach.
    pub group_max_bytes: usize,
}

impl Default for Headroom {
    /// No limit.
    fn default() -> Headroom {
        Headroom { new_bytes: usize::MAX, existing_bytes: usize::MAX, group_max_bytes: usize::MAX }
    }
}
