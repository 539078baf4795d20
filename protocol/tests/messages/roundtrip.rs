//! Round trips of every version of every message: generate, encode, decode and encode again.
//!
//! A failure prints its seed, and `OTTLA_SEED` runs only that seed.

use std::env;
use std::ops::RangeInclusive;

use bytes::Bytes;
use protocol::api::Message;
use protocol::fill::{FillMessage, Source, Visitor, visit_all};
use protocol::messages;
use protocol::wire::{Decoder, Encoder};

/// The seeds for each message.
const SEEDS: RangeInclusive<u64> = 1..=60;

fn seeds() -> RangeInclusive<u64> {
    match env::var("OTTLA_SEED").ok().map(|seed| seed.parse().expect("OTTLA_SEED is a number")) {
        Some(seed) => seed..=seed,
        None => SEEDS,
    }
}

fn encoded<M: Message>(message: &M, version: i16) -> Bytes {
    let mut encoder = Encoder::new();
    message.encode(&mut encoder, version);
    let length = encoder.len();
    let bytes = encoder.into_bytes();
    assert_eq!(bytes.len(), length);
    bytes
}

#[derive(Default)]
struct RoundTrips {
    messages: usize,
    layouts: usize,
    /// The total bytes encoded, to confirm that the generator produces data.
    bytes: usize,
}

impl Visitor for RoundTrips {
    fn visit<M: FillMessage>(&mut self, versions: RangeInclusive<i16>) {
        self.messages += 1;
        for version in versions {
            self.layouts += 1;
            for seed in seeds() {
                self.bytes += round_trip::<M>(version, seed);
            }
        }
    }
}

fn round_trip<M: FillMessage>(version: i16, seed: u64) -> usize {
    let context = format!("{} v{version}, OTTLA_SEED={seed}", M::INFO.name);
    let full = M::filled(&mut Source::new(seed));
    let fitted = full.fitted(version);
    let bytes = encoded(&full, version);
    assert_eq!(bytes, encoded(&fitted, version), "{context}: a field absent from this version was encoded");

    let mut decoder = Decoder::new(bytes.clone());
    let read = M::decode(&mut decoder, version).unwrap_or_else(|error| panic!("{context}: {error}: {fitted:?}"));
    assert_eq!(decoder.remaining(), 0, "{context}: bytes remain after decoding {fitted:?}");
    assert_eq!(read, fitted, "{context}");
    assert_eq!(encoded(&read, version), bytes, "{context}: re-encoding differs");

    // Decoding must leave trailing bytes unread.
    let mut decoder = Decoder::new([&bytes[..], b"next"].concat().into());
    assert_eq!(M::decode(&mut decoder, version).as_ref(), Ok(&fitted), "{context}: with trailing bytes");
    assert_eq!(decoder.rest(), "next", "{context}");
    bytes.len()
}

#[test]
fn every_message_version_round_trips() {
    let mut round_trips = RoundTrips::default();
    visit_all(&mut round_trips);
    assert_eq!(round_trips.messages, 2 * messages::ALL.len() + protocol::internal::ALL.len());
    let declared: usize = messages::ALL.iter().map(|api| 2 * api.versions.clone().count()).sum();
    assert!(round_trips.layouts > declared, "{} layouts of {declared}", round_trips.layouts);
    let average = round_trips.bytes / round_trips.layouts / seeds().count();
    assert!((50..5_000).contains(&average), "a filled message has {average} bytes");
    println!("{} messages, {} layouts, {average} bytes on average", round_trips.messages, round_trips.layouts);
}

/// Checks that messages with default values round-trip too, because most broker tests send such messages.
#[test]
fn default_messages_round_trip() {
    struct Defaults;
    impl Visitor for Defaults {
        fn visit<M: FillMessage>(&mut self, versions: RangeInclusive<i16>) {
            for version in versions {
                // A nonexistent version has no fields, so `fitted` resets every field to its default.
                let default = M::filled(&mut Source::new(0)).fitted(NO_VERSION);
                let bytes = encoded(&default, version);
                let read = M::decode(&mut Decoder::new(bytes.clone()), version);
                assert_eq!(read.as_ref(), Ok(&default.fitted(version)), "{} v{version}", M::INFO.name);
                assert_eq!(encoded(&default.fitted(version), version), bytes);
            }
        }
    }
    visit_all(&mut Defaults);
}

/// A version below every field's first version.
const NO_VERSION: i16 = -1;

/// Tests the message generator itself: if it skipped a field or never produced null, the tests above would silently be
/// weaker.
#[test]
fn filled_messages_differ_from_their_defaults_in_every_field() {
    struct Fields;
    impl Visitor for Fields {
        fn visit<M: FillMessage>(&mut self, _: RangeInclusive<i16>) {
            let filled: Vec<M> = (1..=40).map(|seed| M::filled(&mut Source::new(seed))).collect();
            for field in M::INFO.fields {
                let default = M::INFO.default_of(field).unwrap();
                let name = field.name.trim_start_matches("r#");
                let shown: Vec<String> = filled.iter().map(|message| format!("{message:?}")).collect();
                assert!(
                    shown.iter().any(|text| !text.contains(&format!("{name}: {default}"))),
                    "{}.{name} is always {default}",
                    M::INFO.name
                );
                let nulls = shown.iter().filter(|text| text.contains(&format!("{name}: None"))).count();
                assert!(!field.optional || nulls > 0, "{}.{name} is never null", M::INFO.name);
            }
        }
    }
    visit_all(&mut Fields);
}
