//! Loopback ports and subnets for servers whose address must be known before they start.
//!
//! Tests run in many processes at once. Each reserves what it uses until it ends, by holding a UDP socket there.

use std::net::{TcpListener, UdpSocket};

/// Below the ephemeral range. A port from binding port 0 would not do: once it is released, the kernel may give it to any
/// other socket before the server binds it.
const FIRST_PORT: u32 = 10_000;
const PORT_COUNT: u32 = 20_000;
const SUBNET_COUNT: u32 = 250 * 256;

/// Returns a port that no other test uses.
///
/// # Panics
/// If all ports are in use.
pub fn free_port() -> u16 {
    let mut ports = candidates(PORT_COUNT).map(|number| (FIRST_PORT + number) as u16);
    ports.find(|port| reserve("127.0.0.1", *port) && TcpListener::bind(("127.0.0.1", *port)).is_ok()).unwrap()
}

/// Returns `127.0.0.1:PORT` with a [`free_port`].
pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// Returns the first three octets of a loopback subnet that no other test uses.
///
/// # Panics
/// If all subnets are in use.
pub fn free_subnet() -> String {
    let mut subnets = candidates(SUBNET_COUNT).map(|number| format!("127.{}.{}", 2 + number / 256, number % 256));
    subnets.find(|subnet| reserve(&format!("{subnet}.1"), 9092)).unwrap()
}

/// All numbers below `count`. Processes start far apart, so a test seldom gets what another has just released.
fn candidates(count: u32) -> impl Iterator<Item = u32> {
    let first = std::process::id() % count * 101;
    (first..first + count).map(move |number| number % count)
}

fn reserve(host: &str, port: u16) -> bool {
    UdpSocket::bind((host, port)).map(std::mem::forget).is_ok()
}
