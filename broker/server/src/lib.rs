//! The network layer: accepts connections, reads request frames and writes responses in order.

mod connection;
mod connection_stats;
mod controller_listener;
pub mod dispatch;
mod frame_reader;
mod listener;
mod poll_once;
mod protocol_mismatch;
mod read_half;
mod response_queue;
mod scratch_buffer;
mod socket_budget;
mod socket_writer;
mod spilled_frame;
mod tls_halves;
mod tls_handshake;
mod tls_stream;

pub use connection_stats::CONNECTION_STATS;
pub use controller_listener::serve_controller_clients;
pub use listener::{BoundListener, bind, bind_tcp, serve};
