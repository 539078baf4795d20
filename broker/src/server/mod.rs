//! The network layer: accepts connections, reads request frames and writes responses in order.

mod answers;
mod at_hand;
mod connection;
mod frame_reader;
mod lent_room;
mod listener;
mod read_ahead;
mod send;
mod sniff;
mod spilled_frame;
mod tls_halves;
mod tls_handshake;
mod tls_stream;
mod traffic;

pub(crate) use listener::{BoundListener, bind, bind_tcp, serve};
pub(crate) use traffic::TRAFFIC;
