//! A process-wide cache of compiled regular expressions, of bounded size. A short pattern can compile to a megabyte and
//! a schema can have thousands of patterns, so schemas hold only the patterns' text.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The limits on a compiled pattern's size, in bytes, which compilation tries in turn. The first limit that suffices
/// serves as the estimate of the pattern's memory and matching time.
const SIZE_LIMITS: [usize; 6] = [1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20];
/// Estimates the worst-case matching time: each byte of input takes `compiled size / BYTES_PER_MICROSECOND`
/// microseconds.
const BYTES_PER_MICROSECOND: usize = 16 << 10;
/// Compiling a pattern takes about as long as matching it against this many bytes of text.
const COMPILE_COST_TEXT_BYTES: usize = 16;
const CACHE_MAX_BYTES: usize = 4 << 20;

struct CompiledPattern {
    /// `None` if the pattern needs backtracking or is too large.
    regex: Option<re2::Pattern>,
    /// An estimate of the compiled size: the smallest of `SIZE_LIMITS` that was not exceeded, or the largest if all
    /// were.
    size_bytes: usize,
}

impl CompiledPattern {
    fn new(pattern: &str) -> CompiledPattern {
        let whole = format!("(?s:.*)(?:{pattern})(?s:.*)");
        for size_bytes in SIZE_LIMITS {
            match re2::Pattern::with_size_limit(&whole, size_bytes) {
                Err(re2::PatternError::TooLarge(_)) => {}
                result => return CompiledPattern { regex: result.ok(), size_bytes },
            }
        }
        CompiledPattern { regex: None, size_bytes: SIZE_LIMITS[SIZE_LIMITS.len() - 1] }
    }

    /// The estimated memory of a cache entry. Besides the compiled states, the regex engine holds the pattern's text
    /// and scratch space for a search.
    fn retained_bytes(&self, pattern: &str) -> usize {
        512 + pattern.len() + if self.regex.is_some() { 3 * self.size_bytes } else { 0 }
    }

    fn cost_us(&self, text_bytes: usize) -> usize {
        self.size_bytes.saturating_mul(text_bytes) / BYTES_PER_MICROSECOND
    }
}

struct Cache {
    patterns: BTreeMap<Box<str>, Arc<CompiledPattern>>,
    bytes: usize,
}

static CACHE: Mutex<Cache> = Mutex::new(Cache { patterns: BTreeMap::new(), bytes: 0 });

impl Cache {
    /// Caches a pattern. Eviction is in key order, not by age, so that most of the cache stays useful when a schema
    /// cycles through more patterns than fit.
    fn insert(&mut self, pattern: &str, compiled: &Arc<CompiledPattern>) {
        let bytes = compiled.retained_bytes(pattern);
        if bytes > CACHE_MAX_BYTES || self.patterns.contains_key(pattern) {
            return;
        }
        while self.bytes + bytes > CACHE_MAX_BYTES
            && let Some((pattern, evicted)) = self.patterns.pop_last()
        {
            self.bytes -= evicted.retained_bytes(&pattern);
        }
        self.bytes += bytes;
        self.patterns.insert(pattern.into(), Arc::clone(compiled));
    }
}

/// A regex search that has not run yet, so that the caller can check its estimated cost first.
pub(super) struct Search<'a> {
    compiled: Arc<CompiledPattern>,
    text: &'a str,
    /// An upper estimate of the time for compiling and matching.
    pub(super) cost_us: usize,
}

impl Search<'_> {
    /// Whether the pattern matches a part of the text; `None` if the pattern is not supported.
    pub(super) fn is_match(&self) -> Option<bool> {
        self.compiled.regex.as_ref().map(|regex| regex.matches(self.text))
    }
}

pub(super) fn search<'a>(pattern: &str, text: &'a str) -> Search<'a> {
    let cache = || CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let cached = cache().patterns.get(pattern).cloned();
    let mut cost_us = 1;
    let compiled = cached.unwrap_or_else(|| {
        let compiled = Arc::new(CompiledPattern::new(pattern));
        cost_us += compiled.cost_us(COMPILE_COST_TEXT_BYTES) + pattern.len() / 8;
        cache().insert(pattern, &compiled);
        compiled
    });
    if compiled.regex.is_some() {
        cost_us = cost_us.saturating_add(compiled.cost_us(text.len() + 1));
    }
    Search { compiled, text, cost_us }
}
