//! Checks that no schema or payload overflows the stack or uses memory out of proportion to its size.
//!
//! `INPUT_MAX_BYTES=1048576` runs the generators up to the maximum schema size, and `--nocapture` shows the memory use of
//! each.

use schemas::{Schema, SchemaKind, Strictness, TEXT_MAX_BYTES};
use test_support::allocator::{CountingAllocator, Scope};
use test_support::fuzz::schema_generators::{GENERATORS, Generator};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread).with_block_bytes(schemas::allocation_bytes);

const MIB: usize = 1 << 20;
/// The stack size of broker threads in a release build. This test's build has larger stack frames, so what fits here
/// also fits there.
const STACK_BYTES: usize = MIB;
/// Depths around the various nesting limits: 32, 64, 100, 200, 256, 400 and 1000.
const DEPTHS: [usize; 8] = [15, 31, 60, 125, 190, 248, 330, 2000];

/// The memory limit for one operation, including the process-wide pattern cache.
fn allowed_bytes(input_bytes: usize) -> usize {
    16 * MIB + 24 * input_bytes
}

/// Runs every schema operation on an input. Returns the highest peak memory use, and the name of the operation that
/// caused it.
fn exercise(generator: &Generator, text: &str, payload: &[u8]) -> (usize, &'static str) {
    let parse = |text: &str, strictness| Schema::parse(generator.kind, text, &[], strictness);
    let (bytes, _) = ALLOCATOR.peak_bytes(|| parse(text, Strictness::New).is_ok());
    let mut peaks = vec![(bytes, "parse")];
    // Parse leniently for the other operations, because imported and previously stored schemas need not pass the checks
    // for new schemas.
    if let Ok(schema) = parse(text, Strictness::Stored) {
        let other = parse(
            &text.replace("string", "integer").replace(r#""p"#, r#""q"#).replace("qrop", "prop"),
            Strictness::Stored,
        );
        let other = other.unwrap_or_else(|_| schema.clone());
        let estimate = schema.retained_bytes();
        other.retained_bytes();
        let json = String::from_utf8_lossy(payload);
        let operations: [(&str, &dyn Fn()); 6] = [
            ("normalize", &|| drop(schema.normalized_text())),
            ("format", &|| drop([schema.formatted_text("serialized"), schema.formatted_text("resolved")])),
            ("tags", &|| drop(schema.tags())),
            ("compare", &|| drop(schema.differences(&other))),
            ("decode", &|| drop(schema.decode(&[0], payload))),
            ("encode", &|| drop(schema.encode(&[0], &json))),
        ];
        peaks.extend(operations.map(|(name, operation)| (ALLOCATOR.peak_bytes(operation).0, name)));
        drop(other);
        let retained = ALLOCATOR.freed_bytes(schema);
        assert!(estimate >= retained, "{}: {retained} bytes were estimated as {estimate}", generator.name);
    }
    peaks.into_iter().max().unwrap_or_default()
}

fn check_generator(generator: &Generator, max_bytes: usize) {
    let length = |size| (generator.schema)(size).len().max((generator.payload)(size).len());
    let bytes_per_size = (length(4000) - length(2000)).div_ceil(2000).max(2);
    let largest = max_bytes.saturating_sub(length(1)) / bytes_per_size * 9 / 10;
    let mut highest = (0, "", 0);
    for size in DEPTHS.into_iter().filter(|size| *size < largest).chain([largest]) {
        let (text, payload) = ((generator.schema)(size), (generator.payload)(size));
        let input_bytes = text.len() + payload.len();
        let (peak, operation) = exercise(generator, &text, &payload);
        assert!(
            peak <= allowed_bytes(input_bytes),
            "{}: {operation} takes {peak} bytes for {input_bytes}",
            generator.name
        );
        highest = highest.max((peak, operation, input_bytes));
    }
    println!("{}: {} takes {} KiB for {} KiB", generator.name, highest.1, highest.0 / 1024, highest.2 / 1024);
}

fn check_generators(kind: SchemaKind) {
    let max_bytes =
        std::env::var("INPUT_MAX_BYTES").map_or(TEXT_MAX_BYTES / 4, |bytes| bytes.parse().expect("a number"));
    let fails = |generator: &&'static Generator| {
        let (generator, thread) =
            (*generator, std::thread::Builder::new().name(generator.name.to_owned()).stack_size(STACK_BYTES));
        thread.spawn(move || check_generator(generator, max_bytes)).expect("a thread").join().is_err()
    };
    let failed: Vec<&str> = GENERATORS
        .iter()
        .filter(|generator| generator.kind == kind)
        .filter(fails)
        .map(|generator| generator.name)
        .collect();
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn avro_memory_and_stack_are_bounded() {
    check_generators(SchemaKind::Avro);
}

#[test]
fn json_schema_memory_and_stack_are_bounded() {
    check_generators(SchemaKind::Json);
}

#[test]
fn protobuf_memory_and_stack_are_bounded() {
    check_generators(SchemaKind::Protobuf);
}

#[test]
fn encoding_with_thousands_of_patterns_uses_bounded_memory() {
    let patterns: Vec<String> =
        (0..3000).map(|at| format!(r#""^p{at}_[a-z]{{1,60}}$":{{"type":"integer"}}"#)).collect();
    let text = format!(r#"{{"patternProperties":{{{}}}}}"#, patterns.join(","));
    let schema = Schema::parse(SchemaKind::Json, &text, &[], Strictness::New).unwrap();
    let (peak, written) = ALLOCATOR.peak_bytes(|| schema.encode(&[], r#"{"p2999_a":1}"#));
    assert_eq!(written.unwrap(), br#"{"p2999_a":1}"#);
    assert!(peak < 6 * MIB, "{peak}");
    assert!(schema.encode(&[], r#"{"p2999_a":"x"}"#).unwrap_err().0.contains("expected a number"));
}
