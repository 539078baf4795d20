//! Differential test of random schemas, schema pairs and payloads against Avro's Java library.
//! `tests/schemas/avro/run` passes the command that runs the library over a pipe.

mod generator;

use generator::{Generator, Source};
use schemas::document::Value;
use schemas::{Import, Kind, Schema, Strictness};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitCode, Stdio};

const SEEDS: u64 = 1500;
const SHOWN_MAX: usize = 10;

struct Oracle {
    process: Child,
    requests: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl Oracle {
    fn start(command: &[String]) -> Oracle {
        let (program, arguments) = command.split_first().expect("the command that starts the library");
        let mut command = Command::new(program);
        let mut process =
            command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let requests = process.stdin.take().expect("a pipe");
        let answers = BufReader::new(process.stdout.take().expect("a pipe"));
        Oracle { process, requests, answers }
    }

    /// Returns the fields of the response, or the library's error.
    fn ask(&mut self, words: &[&str]) -> Result<Vec<String>, String> {
        writeln!(self.requests, "{}", words.join("\t")).expect("the library reads");
        let mut line = String::new();
        self.answers.read_line(&mut line).expect("the library answers");
        let mut words = line.trim_end_matches('\n').split('\t').map(str::to_owned);
        match words.next().as_deref() {
            Some("ok") => Ok(words.collect()),
            _ => Err(words.collect()),
        }
    }
}

#[derive(Default)]
struct Tally {
    /// For each kind of query, the number sent and the number of responses that were neither errors nor empty.
    asked: BTreeMap<&'static str, (usize, usize)>,
    wrong: usize,
}

impl Tally {
    fn compare(&mut self, what: &'static str, seed: u64, question: &[&str], theirs: &str, ours: &str) {
        let (asked, told) = self.asked.entry(what).or_default();
        *asked += 1;
        *told += usize::from(!theirs.is_empty());
        if theirs == ours {
            return;
        }
        self.wrong += 1;
        if self.wrong <= SHOWN_MAX {
            println!(
                "{what}, seed {seed}\n  asked: {}\n  Java:  {theirs}\n  ours:  {ours}",
                question.join("\n         ")
            );
        }
    }
}

fn main() -> ExitCode {
    let command: Vec<String> = std::env::args().skip(1).collect();
    let seeds = std::env::var("SEEDS").ok().and_then(|seeds| seeds.parse().ok()).unwrap_or(SEEDS);
    let first = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(0);
    let (mut oracle, mut tally) = (Oracle::start(&command), Tally::default());
    for seed in first..first + seeds {
        let mut generator = Generator::new(Source::new(seed));
        let schemas = [generator.schema(), generator.schema()];
        texts(&mut oracle, &mut tally, seed, &schemas);
        let later = [generator.changed(&schemas[0]), generator.changed(&schemas[0])];
        for (reader, writer) in [(&later[0], &schemas[0]), (&later[0], &later[1]), (&schemas[1], &schemas[0])] {
            verdicts(&mut oracle, &mut tally, seed, reader, writer);
        }
        values(&mut oracle, &mut tally, seed, &schemas[0]);
        numbers(&mut oracle, &mut tally, seed, generator.bits());
    }
    drop(oracle.requests);
    let ended = oracle.process.wait().is_ok_and(|status| status.success());
    for (what, (asked, told)) in &tally.asked {
        println!("{what}: {asked} compared, {told} of them with something to tell");
    }
    let asked: usize = tally.asked.values().map(|(asked, _)| asked).sum();
    println!("{} passed, {} failed", asked - tally.wrong, tally.wrong);
    if ended && asked > 0 && tally.wrong == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Compares the printed text of the first schema, and of the second with the first as its reference. A rejected schema
/// counts as empty text.
fn texts(oracle: &mut Oracle, tally: &mut Tally, seed: u64, schemas: &[Value; 2]) {
    let [first, second] = schemas.each_ref().map(Value::to_string);
    let import = Import { name: "first".to_owned(), text: first.clone() };
    for (word, strictness) in [("text", Strictness::New), ("known", Strictness::Known)] {
        for (text, imports) in [(&first, &[][..]), (&second, std::slice::from_ref(&import))] {
            let mut question = vec![word, text.as_str()];
            question.extend(imports.iter().map(|import| import.text.as_str()));
            let theirs = oracle.ask(&question);
            // After a self-referencing import, the library fails on defaults that it accepted earlier.
            if theirs.as_ref().is_err_and(|why| !imports.is_empty() && why.contains("Schema fields not set yet")) {
                continue;
            }
            let theirs = theirs.map(|texts| texts.join("\n")).unwrap_or_default();
            let ours = Schema::parse(Kind::Avro, text, imports, strictness).map(|schema| {
                let resolved = schema.formatted_text("resolved").unwrap_or_default();
                format!("{}\n{resolved}", schema.text())
            });
            tally.compare(word, seed, &question, &theirs, &ours.unwrap_or_default());
        }
    }
}

fn parsed(schema: &Value) -> Option<(String, Schema)> {
    let text = schema.to_string();
    let schema = Schema::parse(Kind::Avro, &text, &[], Strictness::Known).ok()?;
    Some((text, schema))
}

fn verdicts(oracle: &mut Oracle, tally: &mut Tally, seed: u64, reader: &Value, writer: &Value) {
    let (Some((reader, reading)), Some((writer, writing))) = (parsed(reader), parsed(writer)) else { return };
    let question = ["compare", reader.as_str(), writer.as_str()];
    let ours = reading.differences(&writing);
    let theirs = oracle.ask(&question);
    // The library throws if a field matches several writer fields.
    let is_ambiguous = ours.iter().any(|difference| difference.error_type == "AMBIGUOUS_FIELD");
    let theirs = match theirs {
        Err(why) if is_ambiguous && why.contains("matches multiple fields") => return,
        Err(why) => why,
        Ok(words) => words.join("\n"),
    };
    let ours = ours.iter().flat_map(|difference| {
        let place = difference.description.split("path '").nth(1).and_then(|rest| rest.split('\'').next());
        let info = difference.additional_info.clone().unwrap_or_default();
        [difference.error_type.to_owned(), place.unwrap_or_default().to_owned(), info]
    });
    let ours: Vec<String> = ours.collect();
    tally.compare("compare", seed, &question, &theirs, &ours.join("\n"));
}

fn values(oracle: &mut Oracle, tally: &mut Tally, seed: u64, schema: &Value) {
    let Some((text, schema)) = parsed(schema) else { return };
    // Confluent's serializers write top-level bytes without a length prefix, unlike the library.
    if schema.text().starts_with("\"bytes\"") || schema.text().starts_with("{\"type\":\"bytes\"") {
        return;
    }
    let seed_word = seed.to_string();
    let question = ["value", text.as_str(), &seed_word];
    let Ok(words) = oracle.ask(&question) else { return };
    let [hex, json] = words.as_slice() else { panic!("two words were expected: {words:?}") };
    // The library prints nothing for a record without fields.
    if json.is_empty() {
        return;
    }
    let payload: Option<Vec<u8>> =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).ok()).collect();
    let ours = schema.decode(&[], &payload.expect("hexadecimal digits")).unwrap_or_else(|e| e.to_string());
    tally.compare("decode", seed, &question, json, &ours);
    let ours =
        schema.encode(&[], json).map(|payload| payload.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    tally.compare("encode", seed, &question, hex, &ours.unwrap_or_else(|e| e.to_string()));
}

/// Compares the formatting of a double and a float made from random bits.
fn numbers(oracle: &mut Oracle, tally: &mut Tally, seed: u64, bits: u64) {
    let word = bits.cast_signed().to_string();
    let question = ["numbers", word.as_str()];
    let theirs = oracle.ask(&question).unwrap_or_else(|why| vec![why]);
    let shown = |kind: &str, payload: &[u8]| {
        let schema = Schema::parse(Kind::Avro, kind, &[], Strictness::New).expect("a schema");
        let text = schema.decode(&[], payload).expect("a number");
        text.trim_matches('"').to_owned()
    };
    let ours = [shown("\"double\"", &bits.to_le_bytes()), shown("\"float\"", &(bits as u32).to_le_bytes())];
    tally.compare("numbers", seed, &question, &theirs.join("\n"), &ours.join("\n"));
}
