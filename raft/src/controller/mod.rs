//! The controller role. The quorum leader is the active controller (`active_controller.rs`), and any node forwards
//! commands and heartbeats to it (`forwarding.rs`).

pub(crate) mod active_controller;
mod forwarding;
