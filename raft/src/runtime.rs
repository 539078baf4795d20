//! Everything the quorum needs from the operating system besides the disk: sockets, blocking threads and random
//! numbers.
//!
//! With `--cfg simulation`, these items come from `runtime/simulated.rs`, so that `tests/simulation` runs the
//! production code on a simulated network and clock. For the same reason, the rest of the crate must read time from
//! `tokio::time`.

#[cfg(not(simulation))]
mod os;
#[cfg(simulation)]
pub mod simulated;

use std::time::Duration;

#[cfg(not(simulation))]
pub(crate) use os::*;
#[cfg(simulation)]
pub(crate) use simulated::*;

/// A random duration of at most `max`.
pub(crate) fn jitter(max: Duration) -> Duration {
    let mut bytes = [0; 2];
    // Ignore an error: the node could not have started without random numbers, and a zero delay is still correct.
    let _ = fill_random(&mut bytes);
    max.mul_f64(f64::from(u16::from_le_bytes(bytes)) / f64::from(u16::MAX))
}
