//! Makes appends durable: group commit, the write-ahead journal and checkpoints.

pub(super) mod checkpoints;
mod flush_pool;
mod flush_schedule;
pub(super) mod flusher;
pub(super) mod hidden_tail;
pub(super) mod journal;
pub(super) mod lone_producer;
pub(super) mod pacer;
