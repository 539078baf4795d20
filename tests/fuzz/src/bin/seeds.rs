//! Writes the seed corpus, one directory per fuzz target: golden protocol frames, SASL exchanges, keystores, HTTP
//! requests, schemas and registry records.

use std::path::Path;
use std::{fs, io};

use test_support::fuzz::{certificate_chain, registry, sasl, schemas};
use test_support::golden::corpus;

#[allow(dead_code)]
#[path = "../../../../broker/http-api/src/framing.rs"]
mod framing;

#[allow(dead_code)]
#[path = "../http.rs"]
mod http;

fn main() -> io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus");
    write_all(&root.join("request"), corpus::requests())?;
    write_all(&root.join("response"), corpus::responses())?;
    write_all(&root.join("batch"), corpus::batches())?;
    write_all(&root.join("message_set"), corpus::message_sets())?;
    write_all(&root.join("http"), http::seeds())?;
    write_all(&root.join("login"), sasl::seeds())?;
    write_all(&root.join("registry"), registry::seeds())?;
    write_all(&root.join("schemas"), schemas::seeds())?;
    write_all(&root.join("certificate_chain"), certificate_chain::seeds())?;
    write_all(&root.join("store"), keystores()?)
}

/// The keystores of the TLS tests.
fn keystores() -> io::Result<Vec<Vec<u8>>> {
    let keystores = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../protocol/security/tests/tls/stores");
    fs::read_dir(keystores)?.map(|entry| fs::read(entry?.path())).collect()
}

fn write_all(dir: &Path, inputs: Vec<Vec<u8>>) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    println!("{} in {}", inputs.len(), dir.display());
    inputs.iter().enumerate().try_for_each(|(index, input)| fs::write(dir.join(format!("golden-{index:04}")), input))
}
