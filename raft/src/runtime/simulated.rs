//! The simulated operating system: turmoil's network and clock on one thread, with seeded random numbers.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::io::ReadBuf;
pub(crate) use turmoil::net::{TcpListener, TcpStream};

use crate::config::MultiNodeConfig;

thread_local! {
    static RANDOM: RefCell<fastrand::Rng> = const { RefCell::new(fastrand::Rng::with_seed(0)) };
    static DISK_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Seeds the random numbers of this thread's simulation.
pub fn seed(seed: u64) {
    RANDOM.set(fastrand::Rng::with_seed(seed));
    DISK_TIME.take();
}

/// Called by a simulated disk to charge simulated time to the current operation.
pub fn spend_disk_time(time: Duration) {
    DISK_TIME.set(DISK_TIME.get() + time);
}

/// Runs disk work at once, then sleeps for the simulated time that the work reported through `spend_disk_time`.
pub(crate) async fn blocking<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    DISK_TIME.take();
    let result = work();
    tokio::time::sleep(DISK_TIME.take()).await;
    Ok(result)
}

pub(crate) fn fill_random(bytes: &mut [u8]) -> io::Result<()> {
    RANDOM.with_borrow_mut(|random| random.fill(bytes));
    Ok(())
}

pub(crate) async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(vec![SocketAddr::new(turmoil::lookup(host), port)])
}

/// Listens on the advertised port.
pub(crate) async fn listeners(members: &mut MultiNodeConfig) -> io::Result<Vec<TcpListener>> {
    Ok(vec![TcpListener::bind((Ipv4Addr::UNSPECIFIED, members.advertised.1)).await?])
}

pub(crate) fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)
}

/// Whether the connection is open and has no unread bytes.
pub(crate) fn is_idle(stream: &mut TcpStream) -> bool {
    stream.poll_peek(&mut Context::from_waker(Waker::noop()), &mut ReadBuf::new(&mut [0])).is_pending()
}
