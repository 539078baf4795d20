//! `ottla schema`: manages the subjects, schemas and settings of a Schema Registry.

mod arguments;
mod associations;
mod check;
mod decoder;
mod delete;
mod diff;
mod discovery;
mod encoder;
mod export_import;
mod pretty;
mod references;
mod registry_client;
mod settings;
mod version_json;

use std::collections::BTreeMap;

pub use arguments::{RegistryArgs, SchemaArgs};
use client::Target;
pub use decoder::{Decoder, Part};
pub use discovery::locate;
pub use encoder::Encoder;
use http_client::percent_encoded;
pub use registry_client::RegistryClient;
use schemas::SchemaKind;
use serde::Serialize;
use serde_json::{Value, json};
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::small_file;
use toolkit::table::Table;
use toolkit::terminal_output::{print_as, print_result};

use self::arguments::{SchemaCommand, SchemaFileArgs, SchemaListArgs, SchemaRegisterArgs, SchemaShowArgs};
use self::pretty::pretty_print;
use self::registry_client::RegisterResponse;
use self::settings::Setting;
use self::version_json::SchemaVersion;

/// Runs a subcommand. Requests to the registry are blocking.
pub fn run(args: &SchemaArgs, properties: &Properties, target: &Target) -> Outcome {
    let registry = locate(args.registry.as_deref(), properties, target)?;
    let registry = registry
        .map(RegistryClient::required)
        .ok_or_else(|| Failure::Input("the Schema Registry is set to none; set --registry URL".into()))?;
    match &args.command {
        SchemaCommand::List(args) => list(&registry, args),
        SchemaCommand::Show(args) => show(&registry, args),
        SchemaCommand::Register(args) => register(&registry, args),
        SchemaCommand::Check(args) => check::run(&registry, args),
        SchemaCommand::Diff(args) => diff::run(&registry, args),
        SchemaCommand::Delete(args) => delete::run(&registry, args),
        SchemaCommand::Config(args) => settings::run(&registry, Setting::CompatibilityLevel, args),
        SchemaCommand::Mode(args) => settings::run(&registry, Setting::Mode, args),
        SchemaCommand::Export(args) => export_import::export(&registry, &args.path, args.output),
        SchemaCommand::Import(args) => export_import::import(&registry, &args.path, args.output),
    }
}

#[derive(Serialize)]
struct Subject {
    name: String,
    versions: Vec<u32>,
    /// `schema_type` and `id` are those of the latest version.
    #[serde(rename = "type")]
    schema_type: String,
    id: u32,
    deleted: bool,
}

fn list(registry: &RegistryClient, args: &SchemaListArgs) -> Outcome {
    let mut subjects: BTreeMap<String, Subject> = BTreeMap::new();
    for version in registry.versions(args.deleted)? {
        let (schema_type, is_deleted) = (version.kind_name().to_owned(), version.deleted == Some(true));
        let subject = subjects.entry(version.subject.clone()).or_insert_with(|| Subject {
            name: version.subject,
            versions: Vec::new(),
            schema_type: String::new(),
            id: 0,
            deleted: true,
        });
        subject.versions.push(version.version);
        if !is_deleted || subject.deleted {
            (subject.schema_type, subject.id, subject.deleted) = (schema_type, version.id, is_deleted);
        }
    }
    let subjects: Vec<Subject> = subjects.into_values().collect();
    print_as(args.output, &subjects, |subjects| {
        let mut table = Table::new(&["SUBJECT", "VERSIONS", "TYPE", "ID"]);
        for subject in subjects {
            let note = if subject.deleted { " (deleted)" } else { "" };
            let name = format!("{}{note}", subject.name);
            table.row([name, ranges(&subject.versions), subject.schema_type.clone(), subject.id.to_string()]);
        }
        table.to_string()
    })
}

/// Formats 1, 2, 3 and 5 as `1-3,5`.
fn ranges(numbers: &[u32]) -> String {
    let mut ranges: Vec<(u32, u32)> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *number => *last = *number,
            _ => ranges.push((*number, *number)),
        }
    }
    let text = |(first, last): &(u32, u32)| if first == last { first.to_string() } else { format!("{first}-{last}") };
    ranges.iter().map(text).collect::<Vec<_>>().join(",")
}

fn show(registry: &RegistryClient, args: &SchemaShowArgs) -> Outcome {
    let version: SchemaVersion = match (&args.subject, args.id) {
        (Some(subject), _) => {
            let version = args.version.map_or_else(|| "latest".to_owned(), |version| version.to_string());
            registry.version(subject, &version)?
        }
        (None, id) => {
            let id = id.unwrap_or_default();
            SchemaVersion { id, ..registry.get(&format!("/schemas/ids/{id}"))? }
        }
    };
    if args.raw {
        return toolkit::terminal_output::print_data(&format!("{}\n", version.schema));
    }
    print_as(args.output, &version, format_version)
}

fn format_version(version: &SchemaVersion) -> String {
    let mut text = match version.subject.as_str() {
        "" => format!("id {}", version.id),
        subject => format!("{subject}  version {}  id {}", version.version, version.id),
    };
    text.push_str(&format!("  {}", version.kind_name()));
    if version.deleted == Some(true) {
        text.push_str("  deleted");
    }
    text.push('\n');
    for reference in &version.references {
        text.push_str(&format!(
            "reference {}: subject {} version {}\n",
            reference.name, reference.subject, reference.version
        ));
    }
    text + &pretty_print(&version.schema).replace("\r\n", "\n")
}

/// Builds the request body for a schema file.
fn request_body(file: &SchemaFileArgs) -> Result<Value, Failure> {
    let text = small_file::read_text(&file.file)?;
    if text.trim().is_empty() {
        // Reject an empty file. The registry treats an empty schema as the subject's latest version, so the command
        // would succeed and a deployment would continue without its new schema.
        return Err(Failure::Input(format!("{}: the file is empty", file.file.display())));
    }
    let kind: SchemaKind = file.kind()?;
    Ok(json!({"schemaType": kind.name(), "references": file.references, "schema": text}))
}

fn register(registry: &RegistryClient, args: &SchemaRegisterArgs) -> Outcome {
    let (subject, request_body) = (&args.subject, request_body(&args.file)?);
    let target = format!("/subjects/{}/versions?normalize={}", percent_encoded(subject), args.normalize);
    let registered: RegisterResponse = match registry.send("POST", &target, Some(&request_body)) {
        Err(error) if error.is_incompatible() => {
            // The registry rejected the schema as incompatible. Run a verbose compatibility check to get a readable
            // explanation.
            let report = check::check_compatibility(registry, subject, &request_body)?;
            return Err(if report.compatible { error.into() } else { Failure::Input(report.to_string()) });
        }
        registered => registered?,
    };
    let version = registered.version.map(|version| format!(" version {version}")).unwrap_or_default();
    let result = json!({ "subject": subject, "version": registered.version, "id": registered.id });
    print_result(args.output, &result, &format!("{subject}{version} has id {}\n", registered.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_versions_are_formatted_as_a_range() {
        assert_eq!(ranges(&[1, 2, 3, 5, 7, 8]), "1-3,5,7-8");
        assert_eq!(ranges(&[]), "");
    }
}
