//! The calls that differ between Linux and other POSIX systems, such as macOS. `cargo xtask tidy` rejects them elsewhere.
//!
//! `linux/` documents each function. `posix.rs` has the same functions: it omits hints, reports what it cannot know as
//! unknown, and flushes as reliably.

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux;
#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
mod posix;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub use linux::*;
#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
pub use posix::*;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Returns the text of a file below `/proc`, or `None` if the system has no such file.
pub fn read_proc(name: &str) -> Option<String> {
    std::fs::read_to_string(proc_path(name)?).ok()
}

/// Returns the host name of the machine, container or pod.
pub fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Raises the open file limit to its maximum, as the JVM does. The usual default is 1,024, or 256 on macOS. A failure is
/// ignored, because running out of descriptors gives an error with the remedy.
pub fn raise_open_file_limit() {
    /// macOS has no hard limit, but may refuse a soft limit above this.
    const MACOS_MAX: u64 = 10_240;
    let limit = getrlimit(Resource::Nofile);
    let raise_to = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    let _ = raise_to(limit.maximum).or_else(|_| raise_to(limit.current.max(Some(MACOS_MAX))));
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn preallocation_keeps_the_length() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"abc").unwrap();
        preallocate(&file, 0, 1 << 20).unwrap();
        sync_data(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 3);
    }

    #[test]
    fn file_is_sent_from_a_position_up_to_its_end() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"0123456789").unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let sender = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let sent =
            [(2, 3), (8, 100), (10, 1)].map(|(at, length)| send_file(sender.as_fd(), &file, at, length).unwrap());
        drop(sender);
        let mut received = String::new();
        listener.accept().unwrap().0.read_to_string(&mut received).unwrap();
        assert_eq!((sent, received.as_str()), ([3, 2, 0], "23489"));
    }

    #[test]
    fn this_process_is_listed_with_its_arguments() {
        let program = std::env::args().next().unwrap();
        let all = processes().unwrap();
        let (_, arguments) = all.iter().find(|(id, _)| *id == std::process::id()).unwrap();
        assert!(arguments.join(" ").starts_with(&program), "{arguments:?}");
        assert!(memory_bytes() > 16 << 20);
    }
}
