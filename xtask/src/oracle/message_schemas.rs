//! Extracts Kafka's message schemas from the release jars.

use super::{Outcome, jars};
use crate::paths;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The Kafka releases to read: the newest, the default, and the last one that has the API versions that Kafka 4.0
/// removed.
const VERSIONS: [&str; 3] = ["4.4.0", jars::DEFAULT_VERSION, "3.9.1"];

/// Schema directories in the jars: requests and responses, and the records of internal topics.
const SCHEMA_DIRS: [&str; 2] = ["common/message", "common/metadata"];

pub(crate) fn write(dir: Option<PathBuf>) -> Outcome<()> {
    let dir = dir.unwrap_or_else(|| paths::target().join("oracle/schemas"));
    for version in VERSIONS {
        let out_dir = dir.join(version);
        let count = extract(version, &out_dir)?;
        println!("{}: {count} schemas", out_dir.display());
    }
    Ok(())
}

fn extract(version: &str, out_dir: &Path) -> Outcome<usize> {
    let jars = jars::fetch(version)?;
    fs::create_dir_all(out_dir).map_err(|e| format!("{}: {e}", out_dir.display()))?;
    let scratch = out_dir.join(".unpacked");
    let failed = |e: std::io::Error| format!("{}: {e}", out_dir.display());
    for jar in fs::read_dir(&jars).map_err(failed)?.flatten().map(|entry| entry.path()) {
        let name = jar.file_name().unwrap_or_default().to_string_lossy();
        if !name.starts_with("kafka-") || !name.ends_with(".jar") {
            continue;
        }
        fs::create_dir_all(&scratch).map_err(failed)?;
        let mut unpack = Command::new("jar");
        unpack.arg("xf").arg(&jar).args(SCHEMA_DIRS).current_dir(&scratch).stderr(Stdio::null());
        unpack.status().map_err(|e| format!("jar: {e} (a JDK, 17 or newer, is needed)"))?;
        for schema_dir in SCHEMA_DIRS {
            let Ok(found) = fs::read_dir(scratch.join(schema_dir)) else { continue };
            for file in
                found.flatten().filter(|file| file.path().extension().is_some_and(|extension| extension == "json"))
            {
                fs::rename(file.path(), out_dir.join(file.file_name())).map_err(failed)?;
            }
        }
        fs::remove_dir_all(&scratch).map_err(failed)?;
    }
    let written = fs::read_dir(out_dir).map_err(failed)?.count();
    if written == 0 {
        return Err(format!("no schemas in {}", jars.display()));
    }
    Ok(written)
}
