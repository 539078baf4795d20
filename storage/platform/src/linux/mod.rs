//! The implementation for Linux.

mod cachestat;
mod file_systems;
mod files;
mod page_in;
mod process;
mod sockets;
mod writeback;

pub use cachestat::is_cached;
pub use file_systems::*;
pub use files::*;
pub use page_in::page_in;
pub use process::*;
pub use sockets::*;
pub use writeback::write_back;
