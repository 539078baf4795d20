//! Resolves schema references through the registry.

use std::collections::HashSet;

use schemas::{Import, Schema, SchemaKind, Strictness, TEXT_MAX_BYTES};
use toolkit::error::Failure;

use super::registry_client::RegistryClient;
use super::version_json::{SchemaReference, SchemaVersion};

/// The maximum number of direct and transitive references of a schema.
const REFERENCES_MAX: usize = 1000;

/// Parses a version's schema, fetching its references from the registry.
pub(super) fn load_schema(registry: &RegistryClient, version: &SchemaVersion) -> Result<Schema, Failure> {
    let kind = SchemaKind::from_name(version.kind_name())
        .ok_or_else(|| Failure::Input(format!("unsupported schema type {}", version.kind_name())))?;
    let imports = imports(registry, &version.subject, &version.references)?;
    Schema::parse(kind, &version.schema, &imports, Strictness::Stored)
        .map_err(|reason| Failure::Input(reason.to_string()))
}

/// Fetches all direct and transitive references of a schema in `subject`, dependencies first.
///
/// # Errors
/// Fails if a registry request fails or the references exceed the limits.
fn imports(registry: &RegistryClient, subject: &str, references: &[SchemaReference]) -> Result<Vec<Import>, Failure> {
    let (mut imports, mut names, mut bytes) = (Vec::new(), HashSet::new(), 0);
    let reversed = |references: &[SchemaReference]| references.iter().rev().cloned().collect::<Vec<_>>();
    let mut stack = vec![(subject.to_owned(), reversed(references), None::<Import>)];
    while let Some((parent, unvisited, _)) = stack.last_mut() {
        let Some(reference) = unvisited.pop() else {
            imports.extend(stack.pop().and_then(|(_, _, import)| import));
            continue;
        };
        if !names.insert(reference.name.clone()) {
            continue;
        }
        let target = resolve_in_context(parent, &reference.subject);
        let version = if reference.version == -1 { "latest".to_owned() } else { reference.version.to_string() };
        let SchemaVersion { schema, references, .. } = registry.version(&target, &version)?;
        bytes += schema.len();
        if names.len() > REFERENCES_MAX || bytes > TEXT_MAX_BYTES {
            let limits = format!("{REFERENCES_MAX} schemas and {TEXT_MAX_BYTES} bytes");
            return Err(Failure::Input(format!("the schema's references exceed the total limit of {limits}")));
        }
        stack.push((target, reversed(&references), Some(Import { name: reference.name, text: schema })));
    }
    Ok(imports)
}

/// Qualifies the subject name `other` with the Schema Registry context of `subject`, unless `other` names a non-default
/// context itself. For example, a reference from `:.team:order` to `id` means `:.team:id`.
pub(super) fn resolve_in_context(subject: &str, other: &str) -> String {
    let context = subject.strip_prefix(":.").and_then(|rest| rest.find(':')).map_or("", |end| &subject[..end + 3]);
    let other = other.strip_prefix(":.:").unwrap_or(other);
    if other.starts_with(":.") { other.to_owned() } else { format!("{context}{other}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn referenced_subject_inherits_the_context_of_the_referrer() {
        let resolve = |subject, other| resolve_in_context(subject, other);
        assert_eq!(resolve("order", "id"), "id");
        assert_eq!(resolve(":.team:order", "id"), ":.team:id");
        assert_eq!(resolve(":.team:order", ":.:id"), ":.team:id");
        assert_eq!(resolve(":.team:order", ":.other:id"), ":.other:id");
    }
}
