//! Differential test of random schemas, schema pairs and payloads against Avro's Java library.
//! `tests/schemas/avro/run` passes the command that runs the library over a pipe.

mod generator;

use generator::{Generator, SplitMix64};
use schemas::json_parser::Value;
use schemas::{Import, Schema, SchemaKind, Strictness};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitCode, Stdio};

const SEEDS: u64 = 1500;
const PRINTED_MISMATCHES_MAX: usize = 10;

struct Oracle {
    process: Child,
    requests: ChildStdin,
    responses: BufReader<ChildStdout>,
}

impl Oracle {
    fn start(command: &[String]) -> Oracle {
        let (program, arguments) = command.split_first().expect("the command that starts the library");
        let mut command = Command::new(program);
        let mut process = command
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the oracle process starts");
        let requests = process.stdin.take().expect("a pipe");
        let responses = BufReader::new(process.stdout.take().expect("a pipe"));
        Oracle { process, requests, responses }
    }

    /// Sends a query to Avro's Java library. Returns the fields of the response, or the library's error.
    fn query(&mut self, fields: &[&str]) -> Result<Vec<String>, String> {
        writeln!(self.requests, "{}", fields.join("\t")).expect("the library reads the request");
        let mut line = String::new();
        self.responses.read_line(&mut line).expect("the library responds");
        let mut fields = line.trim_end_matches('\n').split('\t').map(str::to_owned);
        match fields.next().as_deref() {
            Some("ok") => Ok(fields.collect()),
            _ => Err(fields.collect()),
        }
    }
}

#[derive(Default)]
struct ComparisonStats {
    /// For each kind of query, the number sent and the number of responses that were neither errors nor empty.
    queries: BTreeMap<&'static str, (usize, usize)>,
    mismatches: usize,
}

impl ComparisonStats {
    fn compare(&mut self, kind: &'static str, seed: u64, request: &[&str], java: &str, ottla: &str) {
        let (queries, non_empty) = self.queries.entry(kind).or_default();
        *queries += 1;
        *non_empty += usize::from(!java.is_empty());
        if java == ottla {
            return;
        }
        self.mismatches += 1;
        if self.mismatches <= PRINTED_MISMATCHES_MAX {
            println!(
                "{kind}, seed {seed}\n  query: {}\n  Java:  {java}\n  Ottla: {ottla}",
                request.join("\n         ")
            );
        }
    }
}

fn main() -> ExitCode {
    let command: Vec<String> = std::env::args().skip(1).collect();
    let seeds = std::env::var("SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(SEEDS);
    let first = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(0);
    let (mut oracle, mut stats) = (Oracle::start(&command), ComparisonStats::default());
    for seed in first..first + seeds {
        let mut generator = Generator::new(SplitMix64::new(seed));
        let schemas = [generator.schema(), generator.schema()];
        compare_texts(&mut oracle, &mut stats, seed, &schemas);
        let later = [generator.evolve(&schemas[0]), generator.evolve(&schemas[0])];
        for (reader, writer) in [(&later[0], &schemas[0]), (&later[0], &later[1]), (&schemas[1], &schemas[0])] {
            compare_compatibility(&mut oracle, &mut stats, seed, reader, writer);
        }
        compare_payloads(&mut oracle, &mut stats, seed, &schemas[0]);
        compare_numbers(&mut oracle, &mut stats, seed, generator.bits());
    }
    drop(oracle.requests);
    let exited_ok = oracle.process.wait().is_ok_and(|status| status.success());
    for (kind, (compared, non_empty)) in &stats.queries {
        println!("{kind}: {compared} compared, {non_empty} of them with something to tell");
    }
    let compared: usize = stats.queries.values().map(|(compared, _)| compared).sum();
    println!("{} passed, {} failed", compared - stats.mismatches, stats.mismatches);
    if exited_ok && compared > 0 && stats.mismatches == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Compares the printed text of the first schema, and of the second with the first as its reference. A rejected schema
/// counts as empty text.
fn compare_texts(oracle: &mut Oracle, stats: &mut ComparisonStats, seed: u64, schemas: &[Value; 2]) {
    let [first, second] = schemas.each_ref().map(Value::to_string);
    let import = Import { name: "first".to_owned(), text: first.clone() };
    for (query_kind, strictness) in [("text", Strictness::New), ("known", Strictness::Stored)] {
        for (text, imports) in [(&first, &[][..]), (&second, std::slice::from_ref(&import))] {
            let mut request = vec![query_kind, text.as_str()];
            request.extend(imports.iter().map(|import| import.text.as_str()));
            let java = oracle.query(&request);
            // Skip a known failure: after a self-referencing import, the Java library fails on defaults that it
            // accepted earlier.
            if java.as_ref().is_err_and(|error| !imports.is_empty() && error.contains("Schema fields not set yet")) {
                continue;
            }
            let java = java.map(|fields| fields.join("\n")).unwrap_or_default();
            let ottla = Schema::parse(SchemaKind::Avro, text, imports, strictness).map(|schema| {
                let resolved = schema.formatted_text("resolved").unwrap_or_default();
                format!("{}\n{resolved}", schema.text())
            });
            stats.compare(query_kind, seed, &request, &java, &ottla.unwrap_or_default());
        }
    }
}

fn parsed(schema: &Value) -> Option<(String, Schema)> {
    let text = schema.to_string();
    let schema = Schema::parse(SchemaKind::Avro, &text, &[], Strictness::Stored).ok()?;
    Some((text, schema))
}

fn compare_compatibility(oracle: &mut Oracle, stats: &mut ComparisonStats, seed: u64, reader: &Value, writer: &Value) {
    let (Some((reader, reader_schema)), Some((writer, writer_schema))) = (parsed(reader), parsed(writer)) else {
        return;
    };
    let request = ["compare", reader.as_str(), writer.as_str()];
    let ottla = reader_schema.differences(&writer_schema);
    let java = oracle.query(&request);
    // If a reader field matches several writer fields, the Java library throws, whereas Ottla reports a difference.
    let is_ambiguous = ottla.iter().any(|difference| difference.error_type == "AMBIGUOUS_FIELD");
    let java = match java {
        Err(error) if is_ambiguous && error.contains("matches multiple fields") => return,
        Err(error) => error,
        Ok(fields) => fields.join("\n"),
    };
    let ottla = ottla.iter().flat_map(|difference| {
        let path = difference.description.split("path '").nth(1).and_then(|rest| rest.split('\'').next());
        let info = difference.additional_info.clone().unwrap_or_default();
        [difference.error_type.to_owned(), path.unwrap_or_default().to_owned(), info]
    });
    let ottla: Vec<String> = ottla.collect();
    stats.compare("compare", seed, &request, &java, &ottla.join("\n"));
}

fn compare_payloads(oracle: &mut Oracle, stats: &mut ComparisonStats, seed: u64, schema: &Value) {
    let Some((text, schema)) = parsed(schema) else { return };
    // Skip top-level `bytes`: Confluent's serializers and Ottla write it without a length prefix, unlike the Java
    // library.
    if schema.text().starts_with("\"bytes\"") || schema.text().starts_with("{\"type\":\"bytes\"") {
        return;
    }
    let seed_text = seed.to_string();
    let request = ["value", text.as_str(), &seed_text];
    let Ok(fields) = oracle.query(&request) else { return };
    let [hex, json] = fields.as_slice() else { panic!("expected two fields: {fields:?}") };
    // Skip a record without fields, for which the Java library prints nothing.
    if json.is_empty() {
        return;
    }
    let payload: Option<Vec<u8>> =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).ok()).collect();
    let ottla = schema.decode(&[], &payload.expect("hexadecimal digits")).unwrap_or_else(|e| e.to_string());
    stats.compare("decode", seed, &request, json, &ottla);
    let ottla =
        schema.encode(&[], json).map(|payload| payload.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    stats.compare("encode", seed, &request, hex, &ottla.unwrap_or_else(|e| e.to_string()));
}

/// Compares the formatting of a double and a float made from random bits.
fn compare_numbers(oracle: &mut Oracle, stats: &mut ComparisonStats, seed: u64, bits: u64) {
    let bits_text = bits.cast_signed().to_string();
    let request = ["numbers", bits_text.as_str()];
    let java = oracle.query(&request).unwrap_or_else(|error| vec![error]);
    let shown = |kind: &str, payload: &[u8]| {
        let schema = Schema::parse(SchemaKind::Avro, kind, &[], Strictness::New).expect("a schema");
        let text = schema.decode(&[], payload).expect("a number");
        text.trim_matches('"').to_owned()
    };
    let ottla = [shown("\"double\"", &bits.to_le_bytes()), shown("\"float\"", &(bits as u32).to_le_bytes())];
    stats.compare("numbers", seed, &request, &java.join("\n"), &ottla.join("\n"));
}
