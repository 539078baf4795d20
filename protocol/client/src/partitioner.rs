//! Java-compatible partitioning of record keys, group ids and transactional ids.

/// Returns the partition for `key`: its murmur2 hash without the sign bit, modulo `partitions`. A partition count below
/// 1 is treated as 1.
pub fn partition_for_key(key: &[u8], partitions: i32) -> i32 {
    (murmur2(key) & 0x7fff_ffff) as i32 % partitions.max(1)
}

/// Returns the internal topic partition for a group id or transactional id: Java's string hash, made non-negative as
/// in Kafka, modulo `partitions`.
pub fn partition_for_id(id: &str, partitions: i32) -> i32 {
    let hash = id.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    let positive = if hash == i32::MIN { 0 } else { hash.abs() };
    positive % partitions.max(1)
}

/// MurmurHash2, 32 bits, with the seed that Kafka uses.
fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    let mut hash = SEED ^ data.len() as u32;
    let (words, rest) = data.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> 24;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !rest.is_empty() {
        for (index, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * index);
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_matches_java() {
        // The expected values come from Kafka's org.apache.kafka.common.utils.Utils.murmur2.
        for (key, hash) in [("21", -973_932_308), ("foobar", -790_332_482), ("a-little-bit-long-string", -985_981_536)]
        {
            assert_eq!(murmur2(key.as_bytes()) as i32, hash, "{key}");
        }
    }

    #[test]
    fn group_id_partition_matches_java() {
        // The expected values come from Java, as in Math.abs("group".hashCode()) % 50. "polygenelubricants" hashes to
        // Integer.MIN_VALUE.
        assert_eq!(partition_for_id("group", 50), 98_629_247 % 50);
        assert_eq!(partition_for_id("", 50), 0);
        assert_eq!(partition_for_id("polygenelubricants", 50), 0);
    }
}
