//! The container image's paths, links and startup configuration.

use std::fs;
use std::path::{Path, PathBuf};

#[path = "../../../xtask/src/image/layout.rs"]
mod layout;

pub(super) fn lines() -> Vec<String> {
    let docker = Path::new(env!("CARGO_MANIFEST_DIR")).join("docker");
    let rootfs = docker.join("rootfs");
    // Skip a symlink if `docker/rootfs` has a file at its path, because the file takes precedence in the image.
    let links = layout::links().into_iter().filter(|(from, _)| !rootfs.join(from).is_file());
    let mut lines: Vec<String> = links.map(|(from, to)| format!("image /{from}: link={to}")).collect();
    for directory in layout::directories() {
        let writable = if layout::WORLD_WRITABLE_DIRS.contains(&directory) { " writable" } else { "" };
        lines.push(format!("image /{directory}: directory{writable}"));
    }
    for path in files(&rootfs) {
        let text = fs::read_to_string(&path).unwrap();
        let kind = if text.starts_with("#!") { "script" } else { "file" };
        lines.push(format!("image /{}: {kind}", path.strip_prefix(&rootfs).unwrap().display()));
        lines.extend(variables(&text).map(|variable| format!("variable {variable}: image")));
    }
    lines.extend(instructions(&fs::read_to_string(docker.join("Dockerfile")).unwrap()));
    lines
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The `OTTLA_` and `KAFKA_` variables that a script reads.
fn variables(script: &str) -> impl Iterator<Item = &str> {
    let name = |text: &'_ str| text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    let read = script.split('$').skip(1).map(|rest| rest.strip_prefix('{').unwrap_or(rest));
    read.map(move |rest| &rest[..name(rest)]).filter(|name| name.starts_with("OTTLA_") || name.starts_with("KAFKA_"))
}

/// The runtime instructions of the Dockerfile's final stage, one per line.
fn instructions(dockerfile: &str) -> Vec<String> {
    let (_, stage) = dockerfile.split_once("FROM scratch\n").expect("the image is built FROM scratch");
    let is_runtime_instruction =
        |line: &&str| !line.starts_with([' ', '#']) && !line.starts_with("LABEL") && !line.starts_with("COPY");
    let line =
        |line: &str| line.split_once(' ').map(|(instruction, arguments)| format!("image {instruction}: {arguments}"));
    stage.lines().filter(is_runtime_instruction).filter_map(line).collect()
}
