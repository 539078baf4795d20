//! The keys and values of `kafka-producer-perf-test`. Values are random letters, increasing integers, or from a file.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::ParsedArgs;

/// The maximum record size.
const RECORD_MAX_BYTES: usize = 64 << 20;
/// The maximum size of a payload file, which is held in memory.
const FILE_MAX_BYTES: u64 = 1 << 30;

/// The source of record values.
pub(super) enum Payload {
    /// This many random letters per record.
    Random(usize),
    Monotonic,
    /// A random choice from these values.
    File(Vec<Bytes>),
}

impl Payload {
    /// Selects the source from the options.
    ///
    /// # Errors
    /// Fails unless exactly one source is given, or if the payload file is empty.
    pub(super) fn new(parsed: &ParsedArgs) -> Result<Payload, Failure> {
        let given: Vec<&str> =
            ["record-size", "payload-file", "payload-monotonic"].into_iter().filter(|flag| parsed.has(flag)).collect();
        match given[..] {
            ["record-size"] => match parsed.number("record-size")?.unwrap_or(0) {
                size if (1..=RECORD_MAX_BYTES).contains(&size) => Ok(Payload::Random(size)),
                _ => Err(usage(&format!("--record-size must be from 1 to {RECORD_MAX_BYTES}"))),
            },
            ["payload-monotonic"] => Ok(Payload::Monotonic),
            ["payload-file"] => Payload::read(parsed),
            [one, other, ..] => Err(usage(&format!("argument --{other}: not allowed with argument --{one}"))),
            _ => Err(usage("one of the arguments --record-size --payload-file --payload-monotonic is required")),
        }
    }

    fn read(parsed: &ParsedArgs) -> Result<Payload, Failure> {
        let path = parsed.required("payload-file")?;
        let delimiter = match parsed.value("payload-delimiter")?.unwrap_or("\\n") {
            "\\n" => "\n",
            "" => return Err(usage("--payload-delimiter must not be empty")),
            other => other,
        };
        let absolute = std::path::absolute(path)?;
        let unreadable = |error| Failure::Input(format!("{}: {error}", absolute.display()));
        let length = std::fs::metadata(path).map_err(unreadable)?.len();
        if length == 0 || length > FILE_MAX_BYTES {
            let text = format!(
                "{}: the file has {length} bytes, but must have from 1 to {FILE_MAX_BYTES}",
                absolute.display()
            );
            return Err(Failure::Input(text));
        }
        print_text(&format!("Reading payloads from: {}\n", absolute.display()))?;
        let text = config_files::decode(&std::fs::read(path).map_err(unreadable)?);
        let text = text.map_err(|cause| Failure::Input(format!("{}: {cause}", absolute.display())))?;
        let text = config_files::trim_trailing_blank_lines(&text);
        let value = |value: &str| Bytes::copy_from_slice(value.as_bytes());
        let values: Vec<Bytes> = match delimiter {
            "\n" => config_files::lines(text).map(value).collect(),
            // Like Java's split, this drops empty values at the end.
            _ => text.trim_end_matches(delimiter).split(delimiter).map(value).collect(),
        };
        if values.is_empty() {
            return Err(Failure::Input(format!("{}: the file contains only blank lines", absolute.display())));
        }
        print_text(&format!("Number of records read: {}\n", values.len()))?;
        Ok(Payload::File(values))
    }

    /// Returns the value of the record with this sequence number.
    pub(super) fn value(&self, number: u64, seed: u64) -> Bytes {
        match self {
            Payload::Random(length) => letters(hash(number, seed), *length),
            Payload::Monotonic => number.to_string().into(),
            Payload::File(values) => {
                let index = hash(number, seed) % values.len().max(1) as u64;
                values.get(index as usize).cloned().unwrap_or_default()
            }
        }
    }

    /// Returns the approximate record size, which determines how many records fit in a batch.
    pub(super) fn typical_bytes(&self) -> usize {
        match self {
            Payload::Random(length) => *length,
            Payload::Monotonic => 8,
            Payload::File(values) => values.iter().map(Bytes::len).max().unwrap_or(0),
        }
    }
}

/// The source of record keys, which are decimal numbers below a limit.
pub(super) enum Keys {
    None,
    RoundRobin(u64),
    Random(u64),
}

impl Keys {
    /// Selects the source from the options.
    ///
    /// # Errors
    /// Fails unless a distribution and a positive range are both given or both absent.
    pub(super) fn new(parsed: &ParsedArgs) -> Result<Keys, Failure> {
        match (parsed.value("key-distribution")?.unwrap_or("none"), parsed.number::<i32>("record-key-range")?) {
            (_, Some(..=0)) => Err(usage("--record-key-range should be greater than zero.")),
            ("none", None) => Ok(Keys::None),
            ("range", Some(keys)) => Ok(Keys::RoundRobin(keys.unsigned_abs().into())),
            ("random", Some(keys)) => Ok(Keys::Random(keys.unsigned_abs().into())),
            ("none", _) => {
                Err(usage("--key-distribution must be 'range' or 'random' when --record-key-range is specified."))
            }
            ("range" | "random", _) => {
                Err(usage("--record-key-range is required when --key-distribution is 'range' or 'random'."))
            }
            (other, _) => Err(usage(&format!("--key-distribution must be none, range or random, not '{other}'"))),
        }
    }

    /// Returns the key of the record with this sequence number.
    pub(super) fn key(&self, number: u64, seed: u64) -> Option<Bytes> {
        match self {
            Keys::None => None,
            Keys::RoundRobin(keys) => Some((number % keys).to_string().into()),
            // Invert the seed, so that the key does not determine which value is chosen from a file.
            Keys::Random(keys) => Some((hash(number, !seed) % keys).to_string().into()),
        }
    }
}

fn usage(text: &str) -> Failure {
    Failure::Usage(format!("kafka-producer-perf-test: error: {text}"))
}

/// Returns the number of warm-up records, which the steady-state results exclude. Fails if no records would remain.
pub(super) fn warmup(parsed: &ParsedArgs, records: u64) -> Result<u64, Failure> {
    let warmup: u64 = parsed.number("warmup-records")?.unwrap_or(0);
    if warmup > 0 && warmup >= records {
        return Err(usage(
            "The value for --warmup-records must be strictly fewer than the number of records in the test, --num-records.",
        ));
    }
    Ok(warmup)
}

/// Prints the warm-up notice of Kafka's tool.
pub(super) fn print_warmup_notice(records: u64) -> Outcome {
    match records {
        0 => Ok(()),
        _ => print_text(&format!(
            "Warmup first {records} records. Steady state results will print after the complete test summary.\n"
        )),
    }
}

/// A pseudo-random number for each record, which is the same in every run with the same seed.
fn hash(number: u64, seed: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((number, seed))
}

/// Generates pseudo-random capital letters, as Kafka's tool does. Each seed gives a different sequence.
fn letters(seed: u64, length: usize) -> Bytes {
    let mut state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let letter = |_| {
        // Xorshift is fast, and random enough that compression finds no patterns.
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        b'A' + (state % 26) as u8
    };
    (0..length).map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_are_random_letters_or_come_from_the_file() {
        let (one, other) = (letters(1, 100), letters(2, 100));
        assert!(one.iter().all(u8::is_ascii_uppercase) && one.len() == 100 && one != other);
        let values = Payload::File(vec!["a".into(), "b".into(), "c".into()]);
        let found: std::collections::BTreeSet<Bytes> = (0..100).map(|number| values.value(number, 0)).collect();
        assert_eq!(found.len(), 3);
    }
}
