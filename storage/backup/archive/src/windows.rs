//! Reads small blocks of shared objects in larger windows.
//!
//! The tails of consecutive partitions are adjacent, and a restore reads the partitions in the same order. It therefore
//! takes one request for each window instead of one for each tail.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use tokio::sync::OnceCell;

use crate::error::ArchiveError;

/// The tails of a restore point come from the objects of many earlier points, each of which needs a window.
const WINDOWS_MAX: usize = 128;

type Window = Arc<OnceCell<Bytes>>;

pub(crate) struct Windows {
    window_bytes: u64,
    /// By key and index, the most recently used first.
    recent: Mutex<VecDeque<(String, u64, Window)>>,
}

impl Windows {
    pub(crate) fn new(memory_bytes: usize) -> Windows {
        Windows { window_bytes: (memory_bytes / WINDOWS_MAX).max(1) as u64, recent: Mutex::default() }
    }

    /// Returns a range of the object `key`. `download` gets a range of it from the bucket.
    pub(crate) async fn get<F: Future<Output = Result<Bytes, ArchiveError>>>(
        &self,
        key: &str,
        range: Range<u64>,
        download: impl Fn(Range<u64>) -> F,
    ) -> Result<Bytes, ArchiveError> {
        if !key.starts_with("shared/") || range.end - range.start >= self.window_bytes {
            return download(range).await;
        }
        let mut content = Vec::new();
        for index in range.start / self.window_bytes..range.end.div_ceil(self.window_bytes) {
            let (window, start) = (self.window(key, index), index * self.window_bytes);
            let bytes = window.get_or_try_init(|| download(start..start.saturating_add(self.window_bytes))).await?;
            let within = |position: u64| (position.saturating_sub(start) as usize).min(bytes.len());
            content.extend_from_slice(&bytes[within(range.start)..within(range.end)]);
        }
        Ok(content.into())
    }

    fn window(&self, key: &str, index: u64) -> Window {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let found = recent.iter().position(|(other_key, other_index, _)| *other_index == index && other_key == key);
        let entry = found.and_then(|position| recent.remove(position));
        let entry = entry.unwrap_or_else(|| (key.to_owned(), index, Window::default()));
        let window = Arc::clone(&entry.2);
        recent.push_front(entry);
        recent.truncate(WINDOWS_MAX);
        window
    }
}
