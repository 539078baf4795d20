//! `ottla schema export` and `import`: copy a registry's contents to and from files, preserving schema IDs.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::io::{self, Read};
use std::path::Path;

use http_client::percent_encoded;
use ordered::{CollectOrdered, OrderBy};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_result, print_text};

use super::associations::{self, Association};
use super::references::resolve_in_context;
use super::registry_client::{RegisterResponse, RegistryClient};
use super::settings::Setting;
use super::version_json::SchemaVersion;

/// The path that selects standard input or output.
const PIPE: &str = "-";
/// The file stem for the global settings. It cannot clash with a subject's file, because `@` in a subject name is
/// percent-encoded.
const GLOBAL_FILE_STEM: &str = "@all";
const IMPORT: &str = "IMPORT";

/// A subject, a context such as `:.team:`, or the global scope, whose name is empty.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Scope {
    subject: String,
    /// The configuration set directly on this scope.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    config: Option<Value>,
    #[serde(default)]
    versions: Vec<SchemaVersion>,
    /// Omitted if empty, because earlier releases reject unknown fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    associations: Vec<Association>,
}

/// A subject and a version number.
type SubjectVersion = (String, u32);

pub(super) fn export(registry: &RegistryClient, to: &str, output: OutputArgs) -> Outcome {
    let mut scopes: BTreeMap<String, Scope> = BTreeMap::new();
    let contexts: Vec<String> = registry.get("/contexts").or_else(|error| {
        // Older registries do not support contexts.
        if error.code == 404 { Ok(Vec::new()) } else { Err(error) }
    })?;
    let named = contexts.into_iter().filter(|context| context != ".").map(|context| format!(":{context}:"));
    for scope in named.chain([String::new()]) {
        scopes.insert(scope.clone(), Scope { subject: scope, ..Scope::default() });
    }
    for version in all_versions(registry)? {
        let scope = scopes.entry(version.subject.clone()).or_default();
        scope.subject.clone_from(&version.subject);
        scope.versions.push(version);
    }
    for association in associations::fetch_all(registry)? {
        // An association cannot be imported without its subject, which ACLs may hide.
        match scopes.get_mut(&association.subject) {
            Some(scope) => scope.associations.push(association),
            None => eprintln!(
                "ottla: skipped an association with {}, because the subject is not visible; check its ACLs",
                association.subject
            ),
        }
    }
    for scope in scopes.values_mut() {
        scope.config = Setting::CompatibilityLevel.fetch(registry, &scope.subject)?;
    }
    let scopes: Vec<Scope> = scopes.into_values().collect();
    if to == PIPE {
        return print_text(&text(&scopes)?);
    }
    write_files(Path::new(to), &scopes)?;
    let versions: usize = scopes.iter().map(|scope| scope.versions.len()).sum();
    let association_count: usize = scopes.iter().map(|scope| scope.associations.len()).sum();
    let result = serde_json::json!({ "path": to, "versions": versions, "associations": association_count });
    let associations = match association_count {
        0 => String::new(),
        count => format!(" and {count} associations"),
    };
    print_result(output, &result, &format!("exported {versions} versions{associations} to {to}\n"))
}

/// Fetches all versions, including soft-deleted ones. Fills in the `deleted` field if the registry omits it.
fn all_versions(registry: &RegistryClient) -> Result<Vec<SchemaVersion>, Failure> {
    let mut versions = registry.versions(true)?;
    if versions.iter().any(|version| version.deleted.is_none()) {
        let live: BTreeSet<SubjectVersion> =
            registry.versions(false)?.into_iter().map(|live| (live.subject, live.version)).collect_set();
        for version in &mut versions {
            version.deleted = Some(!live.contains(&(version.subject.clone(), version.version)));
        }
    }
    Ok(versions)
}

fn text(value: &impl Serialize) -> Result<String, Failure> {
    Ok(serde_json::to_string_pretty(value).map_err(io::Error::from)? + "\n")
}

fn write_files(directory: &Path, scopes: &[Scope]) -> Outcome {
    let with_path = |path: &Path, error: io::Error| Failure::Input(format!("{}: {error}", path.display()));
    fs::create_dir_all(directory).map_err(|error| with_path(directory, error))?;
    let mut written = BTreeSet::new();
    for scope in scopes {
        let name = if scope.subject.is_empty() { GLOBAL_FILE_STEM.to_owned() } else { percent_encoded(&scope.subject) };
        let path = directory.join(format!("{name}.json"));
        fs::write(&path, text(scope)?).map_err(|error| with_path(&path, error))?;
        written.insert(path);
    }
    for path in files(directory)?.iter().filter(|path| !written.contains(*path)) {
        eprintln!(
            "{}: this file is not from this registry, but an import would read it too; remove it, or export to \
             another directory",
            path.display()
        );
    }
    Ok(())
}

fn files(directory: &Path) -> Result<Vec<std::path::PathBuf>, Failure> {
    let with_path = |error: io::Error| Failure::Input(format!("{}: {error}", directory.display()));
    let entries = fs::read_dir(directory).map_err(with_path)?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>().map_err(with_path)?;
    files.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    files.order();
    Ok(files)
}

fn read(from: &str) -> Result<Vec<Scope>, Failure> {
    if from == PIPE {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes)?;
        return parse("standard input", &bytes);
    }
    let scope = |path: std::path::PathBuf| {
        let name = path.display().to_string();
        parse(&name, &fs::read(&path).map_err(|error| Failure::Input(format!("{name}: {error}")))?)
    };
    files(Path::new(from))?.into_iter().map(scope).collect()
}

/// Parses an export file, which PowerShell's `>` may have saved as UTF-16.
fn parse<T: DeserializeOwned>(name: &str, bytes: &[u8]) -> Result<T, Failure> {
    let text = config_files::decode(bytes).map_err(|cause| Failure::Input(format!("{name}: {cause}")))?;
    serde_json::from_str(&text).map_err(|error| Failure::Input(format!("{name}: not a valid schema export: {error}")))
}

pub(super) fn import(registry: &RegistryClient, from: &str, output: OutputArgs) -> Outcome {
    let mut scopes = read(from)?;
    let versions: Vec<SchemaVersion> =
        scopes.iter_mut().flat_map(|scope| std::mem::take(&mut scope.versions)).collect();
    let associations: Vec<Association> =
        scopes.iter_mut().flat_map(|scope| std::mem::take(&mut scope.associations)).collect();
    let total = versions.len();
    let subjects: BTreeSet<String> = versions.iter().map(|version| version.subject.clone()).collect_set();
    let missing = missing(registry, versions)?;
    let missing_associations = associations::missing(registry, &associations)?;
    let mut written: BTreeSet<&str> = missing.iter().map(|version| version.subject.as_str()).collect_set();
    written.extend(missing_associations.iter().map(|association| association.subject.as_str()));
    let mut modes = Vec::new();
    let mut outcome = Ok(());
    for subject in subjects {
        let previous_mode = Setting::Mode.fetch(registry, &subject)?.map(|mode| Setting::Mode.value(&mode).to_owned());
        // Also include a subject that an interrupted import left in IMPORT mode, so that its mode is reset afterwards.
        if written.contains(subject.as_str()) || previous_mode.as_deref() == Some(IMPORT) {
            outcome = outcome.and_then(|()| Setting::Mode.set(registry, &subject, IMPORT).map_err(Failure::from));
            modes.push((subject, previous_mode.filter(|mode| mode != IMPORT)));
        }
    }
    let outcome = outcome.and_then(|()| write(registry, &missing));
    let outcome =
        outcome.and_then(|()| missing_associations.iter().try_for_each(|association| association.create(registry)));
    let restore_results = modes.into_iter().map(|(subject, previous_mode)| match previous_mode {
        Some(mode) => Setting::Mode.set(registry, &subject, &mode),
        None => Setting::Mode.unset(registry, &subject),
    });
    // Restore every mode, even if one request fails.
    let restore_results: Vec<_> = restore_results.collect();
    let restore_error =
        restore_results.iter().filter_map(|result| result.as_ref().err()).find(|error| !error.is_not_found());
    if let (Err(_), Some(error)) = (&outcome, restore_error) {
        eprintln!(
            "ottla: some subjects may still be in IMPORT mode; run the import again to restore their mode: {error}"
        );
    }
    outcome?;
    restore_results.into_iter().collect::<Result<(), _>>()?;
    for Scope { subject, config, .. } in &scopes {
        let Some(config) = config else { continue };
        if Setting::CompatibilityLevel.fetch(registry, subject)?.as_ref() != Some(config) {
            Setting::put_config(registry, subject, config)?;
        }
    }
    let (mut result, mut lines) = (serde_json::json!({}), String::new());
    for (noun, imported, total) in
        [("versions", missing.len(), total), ("associations", missing_associations.len(), associations.len())]
    {
        result[noun] = serde_json::json!({ "imported": imported, "existing": total - imported });
        if noun == "versions" || total > 0 {
            lines += &format!("imported {imported} {noun}; {} already existed\n", total - imported);
        }
    }
    print_result(output, &result, &lines)
}

/// Returns the versions that the registry lacks, in dependency order.
fn missing(registry: &RegistryClient, versions: Vec<SchemaVersion>) -> Result<Vec<SchemaVersion>, Failure> {
    let existing = all_versions(registry)?.into_iter();
    let existing: HashMap<SubjectVersion, SchemaVersion> =
        existing.map(|version| ((version.subject.clone(), version.version), version)).collect();
    let mut missing = Vec::new();
    for version in sort_by_dependency(versions) {
        match existing.get(&(version.subject.clone(), version.version)) {
            Some(other) if !is_same(&version, other) => {
                let SchemaVersion { subject, version, .. } = version;
                return Err(Failure::Input(format!(
                    "nothing was imported: {subject} version {version} already exists with a different schema; \
                     delete it with --permanent first, or remove it from the import"
                )));
            }
            Some(other) if other.deleted == version.deleted => {}
            _ => missing.push(version),
        }
    }
    Ok(missing)
}

/// Registers the versions, then soft-deletes those marked as deleted. Deletes in reverse order, so that a schema is
/// deleted before the schemas that it references.
fn write(registry: &RegistryClient, versions: &[SchemaVersion]) -> Outcome {
    for version in versions {
        let target = format!("/subjects/{}/versions", percent_encoded(&version.subject));
        let sent = SchemaVersion { deleted: None, subject: String::new(), ..version.clone() };
        let body = serde_json::to_value(&sent).map_err(io::Error::from)?;
        registry.send::<RegisterResponse>("POST", &target, Some(&body))?;
    }
    for version in versions.iter().rev().filter(|version| version.deleted == Some(true)) {
        let target = format!("/subjects/{}/versions/{}", percent_encoded(&version.subject), version.version);
        registry.send::<Value>("DELETE", &target, None)?;
    }
    Ok(())
}

/// Whether two versions have the same ID, type and text. Ignores whitespace, which differs between registry
/// implementations.
fn is_same(one: &SchemaVersion, other: &SchemaVersion) -> bool {
    let text = |version: &SchemaVersion| version.schema.split_whitespace().collect::<String>();
    one.id == other.id && one.kind_name() == other.kind_name() && text(one) == text(other)
}

/// Sorts topologically, so that referenced schemas and a subject's older versions come first.
fn sort_by_dependency(mut versions: Vec<SchemaVersion>) -> Vec<SchemaVersion> {
    versions.order_by(|a, b| (&a.subject, a.version).cmp(&(&b.subject, b.version)));
    let indexes: HashMap<SubjectVersion, usize> = versions
        .iter()
        .enumerate()
        .map(|(index, version)| ((version.subject.clone(), version.version), index))
        .collect();
    let dependencies = |index: usize| {
        let version = &versions[index];
        let referred = version.references.iter().filter_map(|reference| {
            let subject = resolve_in_context(&version.subject, &reference.subject);
            indexes.get(&(subject, u32::try_from(reference.version).ok()?)).copied()
        });
        let older = index.checked_sub(1).filter(|older| versions[*older].subject == version.subject);
        referred.chain(older).collect::<Vec<_>>()
    };
    let (mut is_visited, mut is_done) = (vec![false; versions.len()], vec![false; versions.len()]);
    let mut order = Vec::with_capacity(versions.len());
    for root in 0..versions.len() {
        let mut stack = vec![root];
        while let Some(index) = stack.last().copied() {
            if !std::mem::replace(&mut is_visited[index], true) {
                stack.extend(dependencies(index).into_iter().filter(|dependency| !is_visited[*dependency]));
                continue;
            }
            stack.pop();
            if !std::mem::replace(&mut is_done[index], true) {
                order.push(index);
            }
        }
    }
    let mut versions: Vec<Option<SchemaVersion>> = versions.into_iter().map(Some).collect();
    order.into_iter().filter_map(|index| versions[index].take()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::version_json::SchemaReference;

    #[test]
    fn referenced_schemas_are_sorted_first() {
        let version = |subject: &str, version, references: &[(&str, i64)]| SchemaVersion {
            subject: subject.into(),
            version,
            references: references
                .iter()
                .map(|(subject, version)| SchemaReference {
                    name: "n".into(),
                    subject: (*subject).into(),
                    version: *version,
                })
                .collect(),
            ..SchemaVersion::default()
        };
        let versions = vec![
            version("a", 2, &[]),
            version("a", 1, &[("c", 1), ("b", 1)]),
            version("b", 1, &[("c", 1)]),
            version("c", 1, &[]),
        ];
        let order: Vec<String> = sort_by_dependency(versions)
            .iter()
            .map(|version| format!("{}{}", version.subject, version.version))
            .collect();
        assert_eq!(order, ["c1", "b1", "a1", "a2"]);
        let cycle = vec![version("a", 1, &[("b", 1)]), version("b", 1, &[("a", 1)])];
        assert_eq!(sort_by_dependency(cycle).len(), 2);
    }
}
