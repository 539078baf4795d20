//! Merges stack samples into a call tree.

use std::collections::BTreeMap;

/// Start of the kernel address space.
const KERNEL_BASE: u64 = 1 << 63;

/// A node of the call tree. Its sample count includes its callees.
#[derive(Debug, Default)]
pub(super) struct CallTree {
    pub(super) samples: u64,
    pub(super) is_kernel: bool,
    /// Keyed by function name.
    pub(super) callees: BTreeMap<String, CallTree>,
}

impl CallTree {
    /// Folds the output of `perf script --fields comm,ip,sym`. Each sample is a thread name, the frames (innermost
    /// first) and a blank line.
    pub(super) fn from_perf_script(perf_output: &str) -> CallTree {
        let mut root = CallTree::default();
        let (mut thread, mut frames) = (None, Vec::new());
        for line in perf_output.lines().chain([""]) {
            match (line.trim(), thread) {
                ("", Some(name)) => {
                    root.add(name, &frames);
                    (thread, frames) = (None, Vec::new());
                }
                ("", None) => {}
                (name, None) => thread = Some(name),
                (frame, Some(_)) => frames.push(frame),
            }
        }
        root
    }

    pub(super) fn samples(&self) -> u64 {
        self.samples
    }

    /// Depth of the subtree, excluding this frame.
    pub(super) fn depth(&self) -> usize {
        self.callees.values().map(|callee| 1 + callee.depth()).max().unwrap_or(0)
    }

    fn add(&mut self, thread: &str, frames: &[&str]) {
        self.samples += 1;
        let mut node = self.callees.entry(thread.to_owned()).or_default();
        node.samples += 1;
        for frame in frames.iter().rev() {
            let (address, symbol) = frame.split_once(' ').unwrap_or((frame, "[unknown]"));
            node = node.callees.entry(strip_symbol_suffix(symbol).to_owned()).or_default();
            node.samples += 1;
            node.is_kernel |= u64::from_str_radix(address, 16).is_ok_and(|address| address >= KERNEL_BASE);
        }
    }
}

/// Strips the compiler's hash and the offset from a symbol.
fn strip_symbol_suffix(symbol: &str) -> &str {
    let symbol = symbol.trim();
    let symbol = symbol.rsplit_once("+0x").map_or(symbol, |(name, _)| name);
    match symbol.rsplit_once("::h") {
        Some((name, hash)) if hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) => name,
        _ => symbol,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERF_OUTPUT: &str = "\
tokio-rt-worker 
\tffffffff81a00d10 _raw_spin_unlock_irqrestore
\t    55d0a1b2c3d4 broker::partition::append::h0123456789abcdef
\t    55d0a1b2c000 main

tokio-rt-worker 
\t    55d0a1b2c3d8 broker::partition::append::h0123456789abcdef
\t    55d0a1b2c000 main

flusher 
\t    7f0011223344 [unknown]
";

    #[test]
    fn stacks_are_counted_from_their_outermost_frame() {
        let tree = CallTree::from_perf_script(PERF_OUTPUT);
        assert_eq!((tree.samples(), tree.depth()), (3, 4));
        let append = &tree.callees["tokio-rt-worker"].callees["main"].callees["broker::partition::append"];
        assert_eq!((append.samples, append.is_kernel), (2, false));
        let kernel = &append.callees["_raw_spin_unlock_irqrestore"];
        assert_eq!((kernel.samples, kernel.is_kernel), (1, true));
        assert_eq!(tree.callees["flusher"].callees["[unknown]"].samples, 1);
        assert_eq!(CallTree::from_perf_script("").samples(), 0);
    }

    #[test]
    fn symbol_hash_and_offset_are_stripped() {
        assert_eq!(strip_symbol_suffix("a::b::h0123456789abcdef+0x1f"), "a::b");
        assert_eq!(strip_symbol_suffix("a::hash"), "a::hash");
        assert_eq!(strip_symbol_suffix("<T as core::ops::Fn>::call"), "<T as core::ops::Fn>::call");
    }
}
