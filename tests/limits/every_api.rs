//! Sends every API that the broker advertises, with each of its lists and strings amplified (made very large) in turn.
//! The requests are generated from the message declarations, so a new API or field is covered without a change here.

use std::io::Write;

use protocol::api::ApiInfo;
use protocol::field::Kind;
use protocol::messages::{ALL, ApiVersionsRequest};
use protocol::wire::Encoder;

use crate::limited_broker::{AUTHORIZER_SETTINGS, BlockingClient, LimitedBroker, MIB, all_ok};

/// The name of the topic and of the group that the test creates. Generated requests use it for every string that is not
/// amplified, so that they refer to existing resources.
const NAME: &str = "existing";
/// Size of an amplified list, chosen so that decoding it in full would exceed the broker's memory limit for most APIs.
const LIST_BYTES: usize = 2 * MIB;
const LIST_ITEMS_MAX: usize = 60_000;
const LONG_TEXT_BYTES: usize = 32_000;
/// The number of items in the list that follows a long string. This catches a broker that copies the string once per
/// item.
const ITEMS_AFTER_LONG_TEXT: usize = 3_000;

#[derive(Clone, Copy, Debug)]
enum AmplifiedField {
    /// The request's nth list has many items.
    List(usize),
    /// The request's nth string is long, and the next list has many items.
    Text(usize),
    /// The request's nth bytes field is large.
    Bytes(usize),
}

struct RequestGenerator {
    version: i16,
    is_flexible: bool,
    amplified: AmplifiedField,
    /// How many lists, strings and bytes fields have been written.
    field_counts: [usize; 3],
    is_after_long_text: bool,
    was_amplified: bool,
}

impl RequestGenerator {
    fn length(&self, out: &mut Encoder, length: usize, is_wide: bool) {
        match (self.is_flexible, is_wide) {
            (true, _) => out.uvarint(length as u32 + 1),
            (false, true) => out.i32(length as i32),
            (false, false) => out.i16(length as i16),
        }
    }

    fn is_next_field_amplified(&mut self, kind: usize) -> bool {
        self.field_counts[kind] += 1;
        let is_amplified = match self.amplified {
            AmplifiedField::List(number) => (0, number),
            AmplifiedField::Text(number) => (1, number),
            AmplifiedField::Bytes(number) => (2, number),
        } == (kind, self.field_counts[kind] - 1);
        self.was_amplified |= is_amplified;
        is_amplified
    }

    fn value(&mut self, kind: &Kind, out: &mut Encoder) {
        match kind {
            Kind::Primitive("string") => {
                let is_long = self.is_next_field_amplified(1);
                self.is_after_long_text |= is_long;
                let text = if is_long { "x".repeat(LONG_TEXT_BYTES) } else { NAME.to_owned() };
                self.length(out, text.len(), false);
                out.slice(text.as_bytes());
            }
            Kind::Primitive("bytes" | "records") => {
                let length = if self.is_next_field_amplified(2) { 30 * MIB } else { 0 };
                self.length(out, length, true);
                out.slice(&vec![0; length]);
            }
            Kind::Primitive("bool" | "int8") => out.i8(2),
            Kind::Primitive("int16" | "uint16") => out.i16(1),
            Kind::Primitive("int32" | "uint32") => out.i32(0),
            Kind::Primitive("int64" | "float64") => out.i64(0),
            Kind::Primitive("uuid") => out.slice(&[0; 16]),
            Kind::Primitive(other) => panic!("no generator for {other}"),
            Kind::Array(item) => {
                let (is_long, is_after_long_text) =
                    (self.is_next_field_amplified(0), std::mem::take(&mut self.is_after_long_text));
                let mut item_bytes = Encoder::new();
                self.value(item, &mut item_bytes);
                let item_bytes = item_bytes.into_bytes();
                let count = match (is_long, is_after_long_text) {
                    (true, _) => (LIST_BYTES / item_bytes.len()).min(LIST_ITEMS_MAX),
                    (_, true) => ITEMS_AFTER_LONG_TEXT,
                    _ => 1,
                };
                self.length(out, count, true);
                out.slice(&item_bytes.repeat(count));
            }
            Kind::Struct(info) => {
                let version = self.version;
                info.fields.iter().filter(|field| field.meta.is_plain_in(version)).for_each(|field| {
                    if field.optional && matches!(field.kind, Kind::Struct(_)) {
                        out.i8(1);
                    }
                    self.value(&field.kind, out);
                });
                out.slice(if self.is_flexible { &[0] } else { &[] });
            }
        }
    }
}

/// Generates a request frame in which the `amplified` field is very large. Returns `None` if the request has no such
/// field.
fn frame(api: &ApiInfo, version: i16, amplified: AmplifiedField) -> Option<Vec<u8>> {
    let is_flexible = api.flexible_from.is_some_and(|first| version >= first);
    let mut generator = RequestGenerator {
        version,
        is_flexible,
        amplified,
        field_counts: [0; 3],
        is_after_long_text: false,
        was_amplified: false,
    };
    let mut out = Encoder::new();
    out.i16(api.key);
    out.i16(version);
    out.i32(1);
    out.i16(-1);
    out.slice(if is_flexible { &[0] } else { &[] });
    generator.value(&Kind::Struct(api.request), &mut out);
    let body = out.into_bytes();
    generator.was_amplified.then(|| [&(body.len() as u32).to_be_bytes(), &body[..]].concat())
}

/// The newest version that uses topic names, so that the generated requests refer to an existing topic.
fn newest_version_with_topic_names(api: &ApiInfo, newest: i16) -> i16 {
    fn has_topic_id(kind: &Kind, version: i16) -> bool {
        match kind {
            Kind::Primitive(_) => false,
            Kind::Array(item) => has_topic_id(item, version),
            Kind::Struct(info) => info.fields.iter().any(|field| {
                field.meta.is_plain_in(version) && (field.name == "topic_id" || has_topic_id(&field.kind, version))
            }),
        }
    }
    (0..=newest).rev().find(|version| !has_topic_id(&Kind::Struct(api.request), *version)).unwrap_or(newest)
}

#[test]
fn every_api_stays_within_the_limit_with_amplified_input() {
    let broker = LimitedBroker::start(&AUTHORIZER_SETTINGS);
    let mut client = broker.connect();
    let (mut responded, mut rejected) = (0, 0);
    for advertised in client.send(&ApiVersionsRequest::default(), 0).api_keys {
        let api = ALL.iter().find(|api| api.key == advertised.api_key).unwrap();
        // Create the topic and the group again, because an earlier request may have deleted them.
        client.create_topic(NAME, 2, &[]);
        assert!(all_ok(&client.commit(NAME, NAME, 0..1, &"m".repeat(1024))));
        let version = newest_version_with_topic_names(api, advertised.max_version);
        for kind in [AmplifiedField::List, AmplifiedField::Text, AmplifiedField::Bytes] {
            for (amplified, frame) in (0..).map(kind).map_while(|target| Some((target, frame(api, version, target)?))) {
                let mut other = BlockingClient::connect(&broker.process.address);
                // The broker may close the connection before it has read everything.
                let _ = other.0.write_all(&frame);
                let has_response = other.read_frame().is_some();
                *if has_response { &mut responded } else { &mut rejected } += 1;
                broker.assert_within_limit(&format!("{} v{version} {amplified:?}, answered: {has_response}", api.name));
            }
        }
        assert_eq!(client.send(&ApiVersionsRequest::default(), 0).api_keys[0].api_key, 0, "after {}", api.name);
    }
    assert!(responded > 100 && rejected > 0, "{responded} responded, {rejected} rejected");
    broker.process.await_line(&["lists more items than fit in memory", "ottla.memory.limit"]);
}
