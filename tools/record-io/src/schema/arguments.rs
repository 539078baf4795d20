//! The command-line arguments of `ottla schema`.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use schemas::SchemaKind;
use toolkit::error::Failure;
use toolkit::terminal_output::OutputArgs;

use super::version_json::SchemaReference;

/// The Schema Registry option.
#[derive(Clone, Debug, Default, Args)]
pub struct RegistryArgs {
    /// Schema Registry URL, or none to disable decoding [default: $OTTLA_REGISTRY_URL, $SCHEMA_REGISTRY_URL, or
    /// discovered from the broker]
    #[arg(long, value_name = "URL")]
    pub registry: Option<String>,
}

#[derive(Debug, Args)]
pub struct SchemaArgs {
    /// Schema Registry URL [default: $OTTLA_REGISTRY_URL, $SCHEMA_REGISTRY_URL, or discovered from the broker]
    #[arg(long, value_name = "URL", global = true)]
    pub registry: Option<String>,
    #[command(subcommand)]
    pub command: SchemaCommand,
}

#[derive(Debug, Subcommand)]
pub enum SchemaCommand {
    /// List subjects
    #[command(visible_alias = "ls")]
    List(SchemaListArgs),
    /// Show a schema by subject and version, or by ID
    #[command(visible_aliases = ["get", "describe"])]
    Show(SchemaShowArgs),
    /// Register a schema as the next version of a subject
    #[command(visible_alias = "create")]
    Register(SchemaRegisterArgs),
    /// Check whether a schema is compatible with a subject; exits with 1 and lists the conflicts if it is not
    Check(SchemaCheckArgs),
    /// Show the differences between two versions, or between the latest version and a file
    Diff(SchemaDiffArgs),
    /// Delete a subject, or one version of it
    #[command(visible_alias = "rm")]
    Delete(SchemaDeleteArgs),
    /// Show or set the compatibility level: none, backward, forward or full; the last three also take -transitive
    #[command(visible_alias = "compatibility")]
    Config(SchemaSettingArgs),
    /// Show or set the mode: readwrite, readonly or import
    Mode(SchemaSettingArgs),
    /// Export all subjects, including IDs, compatibility levels, associations and soft-deleted versions
    Export(SchemaTransferArgs),
    /// Import an export, preserving schema IDs and keeping existing schemas
    Import(SchemaTransferArgs),
}

#[derive(Debug, Args)]
pub struct SchemaListArgs {
    /// Include soft-deleted versions
    #[arg(long)]
    pub deleted: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaShowArgs {
    /// Subject name
    #[arg(required_unless_present = "id")]
    pub subject: Option<String>,
    /// Version number [default: latest]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub version: Option<u32>,
    /// Look up the schema by ID
    #[arg(long, value_name = "N", conflicts_with = "subject")]
    pub id: Option<u32>,
    /// Print only the schema, exactly as it is stored
    #[arg(long)]
    pub raw: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaRegisterArgs {
    /// Subject name
    pub subject: String,
    #[command(flatten)]
    pub file: SchemaFileArgs,
    /// Normalize the schema, so that equivalent schemas get the same ID
    #[arg(long)]
    pub(crate) normalize: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaCheckArgs {
    /// Subject name
    pub subject: String,
    #[command(flatten)]
    pub file: SchemaFileArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaDiffArgs {
    /// Subject name
    pub subject: String,
    /// A version number or a schema file
    #[arg(value_name = "VERSION|FILE")]
    pub first: String,
    /// Version number [default: latest]
    #[arg(value_name = "VERSION", value_parser = clap::value_parser!(u32).range(1..))]
    pub second: Option<u32>,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaDeleteArgs {
    /// Subject name
    pub subject: String,
    /// Version to delete [default: all versions]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub version: Option<u32>,
    /// Delete permanently; after a soft delete (the default), existing records can still be decoded
    #[arg(long)]
    pub(crate) permanent: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaSettingArgs {
    /// Subject name [default: the global setting]
    pub subject: Option<String>,
    /// Set a new value
    #[arg(long, value_name = "VALUE", conflicts_with = "unset")]
    pub set: Option<String>,
    /// Remove the value, which restores the default
    #[arg(long)]
    pub unset: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct SchemaTransferArgs {
    /// A directory, or - for standard output (export) or standard input (import)
    #[arg(value_name = "DIR|-")]
    pub path: String,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// A schema in a file.
#[derive(Debug, Args)]
pub struct SchemaFileArgs {
    /// Schema file
    pub file: PathBuf,
    /// Schema type [default: inferred from the file extension .avsc, .json or .proto]
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) schema_type: Option<SchemaType>,
    /// Add a schema reference; NAME is the name that the schema uses for it (repeatable)
    #[arg(long = "reference", value_name = "NAME=SUBJECT:VERSION", value_parser = reference)]
    pub references: Vec<SchemaReference>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SchemaType {
    Avro,
    Json,
    Protobuf,
}

impl SchemaFileArgs {
    /// Returns the schema type from `--type`, or else from the file extension.
    pub fn kind(&self) -> Result<SchemaKind, Failure> {
        match self.schema_type {
            Some(SchemaType::Avro) => Ok(SchemaKind::Avro),
            Some(SchemaType::Json) => Ok(SchemaKind::Json),
            Some(SchemaType::Protobuf) => Ok(SchemaKind::Protobuf),
            None => kind_from_extension(&self.file).ok_or_else(|| {
                let file = self.file.display();
                Failure::Input(format!(
                    "{file}: cannot infer the schema type from the file extension; add --type avro, json or \
                     protobuf"
                ))
            }),
        }
    }
}

/// Infers the schema type from a file extension.
pub(crate) fn kind_from_extension(file: &Path) -> Option<SchemaKind> {
    match file.extension()?.to_str()?.to_ascii_lowercase().as_str() {
        "avsc" | "avro" => Some(SchemaKind::Avro),
        "json" => Some(SchemaKind::Json),
        "proto" => Some(SchemaKind::Protobuf),
        _ => None,
    }
}

/// Parses `NAME=SUBJECT:VERSION` from the right, because a name may contain `=` and a subject may contain `:`.
fn reference(text: &str) -> Result<SchemaReference, String> {
    let parts = text.rsplit_once('=').and_then(|(name, target)| {
        let (subject, version) = target.rsplit_once(':')?;
        let version = if version == "latest" { -1 } else { version.parse().ok().filter(|version| *version > 0)? };
        (!name.is_empty() && !subject.is_empty()).then(|| SchemaReference {
            name: name.into(),
            subject: subject.into(),
            version,
        })
    });
    parts.ok_or_else(|| "expected NAME=SUBJECT:VERSION, where VERSION is a number or latest".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_have_names_subjects_and_versions() {
        let parts = |text| reference(text).map(|parsed| (parsed.name, parsed.subject, parsed.version));
        assert_eq!(parts("com.acme.Id=:.team:id-value:3"), Ok(("com.acme.Id".into(), ":.team:id-value".into(), 3)));
        assert_eq!(parts("http://a/?b=c=id:latest"), Ok(("http://a/?b=c".into(), "id".into(), -1)));
        for wrong in ["", "a", "a=b", "a=b:0", "a=b:x", "=b:1", "a=:1"] {
            assert!(reference(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn schema_type_is_inferred_from_the_file_extension() {
        let kinds = ["a.avsc", "a.JSON", "a.proto", "a.txt", "a"].map(|name| kind_from_extension(Path::new(name)));
        assert_eq!(kinds, [Some(SchemaKind::Avro), Some(SchemaKind::Json), Some(SchemaKind::Protobuf), None, None]);
    }
}
