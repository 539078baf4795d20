//! Self-describing record values that identify their producer, batch and index.

/// Identifies a batch. A batch must be in the log completely or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BatchId {
    pub(crate) writer: u32,
    /// Counts up per writer and partition, in the order of sending.
    pub(crate) number: u32,
}

/// Maximum padding in bytes, chosen so that a few hundred batches fill a 1 MiB segment.
const PADDING_MAX: usize = 3000;

/// Returns the incompressible value of record `index` in a batch of `count` records.
pub(crate) fn value(batch: BatchId, count: u32, index: u32) -> Vec<u8> {
    let BatchId { writer, number } = batch;
    let mut value = format!("{writer}/{number}/{count}/{index}/").into_bytes();
    value.extend(random_bytes(u64::from(writer) << 48 | u64::from(number) << 16 | u64::from(index), PADDING_MAX));
    value
}

/// Returns fewer than `length_max` pseudorandom bytes, determined by `seed`.
pub(crate) fn random_bytes(seed: u64, length_max: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(seed);
    let length = random.usize(..length_max);
    std::iter::repeat_with(|| random.u8(..)).take(length).collect()
}

/// Parses a value into batch, count and index. Returns `None` unless it matches [`value`] byte for byte.
pub(crate) fn parse(bytes: &[u8]) -> Option<(BatchId, u32, u32)> {
    let mut parts = bytes.splitn(5, |byte| *byte == b'/');
    let mut number = || std::str::from_utf8(parts.next()?).ok()?.parse::<u32>().ok();
    let (writer, batch, count, index) = (number()?, number()?, number()?, number()?);
    let id = BatchId { writer, number: batch };
    (value(id, count, index) == bytes).then_some((id, count, index))
}
