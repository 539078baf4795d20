//! The software bill of materials, in CycloneDX format: the crates in the binary, and the image's other programs.

use serde_json::{Value, json};

use super::VERSION;
use crate::image::Target;
use crate::process;

/// `programs` has the name and Debian version of each program that the image bundles.
pub(super) fn build(targets: &[Target], programs: &[(String, String)]) -> Result<Value, String> {
    let mut args = vec!["--package", "ottla", "--edges", "normal,no-proc-macro", "--format", "{l}|{p}"];
    args.extend(targets.iter().flat_map(|target| ["--target", target.triple()]));
    let crates = process::cargo_tree(&args)?;
    let library = |line: &String| {
        let (license, package) = line.split_once('|')?;
        // The workspace's own crates have a path after their version.
        let (name, version) = package.split_once(" v").filter(|(_, version)| !version.contains(' '))?;
        Some(json!({
            "type": "library",
            "name": name,
            "version": version,
            "purl": format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")),
            "licenses": [{ "expression": license.replace('/', " OR ") }],
        }))
    };
    let program = |(name, version): &(String, String)| {
        let purl = format!("pkg:deb/debian/{name}@{}", version.replace('+', "%2B"));
        json!({ "type": "application", "name": name, "version": version, "purl": purl })
    };
    let components: Vec<Value> = crates.iter().filter_map(library).chain(programs.iter().map(program)).collect();
    let ottla = json!({ "type": "application", "name": "ottla", "version": VERSION, "licenses": [{ "expression": "Apache-2.0" }] });
    Ok(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": { "component": ottla },
        "components": components,
    }))
}
