//! The associations between topics and subjects in a schema export.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use toolkit::error::{Failure, Outcome};

use super::registry_client::RegistryClient;

/// An association in the registry's JSON format, without the GUID and the timestamps, which a client cannot set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Association {
    pub(super) subject: String,
    resource_name: String,
    resource_namespace: String,
    resource_id: String,
    resource_type: String,
    association_type: String,
    lifecycle: String,
    #[serde(default)]
    frozen: bool,
}

impl Association {
    /// Creates the association. Its subject must have a version and, if the association is frozen, be in IMPORT mode.
    pub(super) fn create(&self, registry: &RegistryClient) -> Outcome {
        let body = json!({
            "resourceName": self.resource_name,
            "resourceNamespace": self.resource_namespace,
            "resourceId": self.resource_id,
            "resourceType": self.resource_type,
            "associations": [{
                "subject": self.subject,
                "associationType": self.association_type,
                "lifecycle": self.lifecycle,
                "frozen": self.frozen,
            }],
        });
        registry.send::<Value>("POST", "/associations", Some(&body))?;
        Ok(())
    }

    /// A resource has one association of each type.
    fn id_key(&self) -> [&str; 2] {
        [&self.resource_id, &self.association_type]
    }

    /// The key under which a registry stores the association. Creating another with this key would replace it.
    fn name_key(&self) -> [&str; 4] {
        [&self.resource_namespace, &self.resource_name, &self.association_type, &self.subject]
    }
}

/// Fetches all associations. A registry that does not support them has none.
pub(super) fn fetch_all(registry: &RegistryClient) -> Result<Vec<Association>, Failure> {
    match registry.get_all_pages("/associations/resources/-/-?resourceType=topic") {
        Err(error) if error.is_unknown_route() => Ok(Vec::new()),
        associations => Ok(associations?),
    }
}

/// Returns the associations that the registry lacks. Fails if one of them would replace an existing association.
pub(super) fn missing<'a>(
    registry: &RegistryClient,
    associations: &'a [Association],
) -> Result<Vec<&'a Association>, Failure> {
    let existing = if associations.is_empty() { Vec::new() } else { fetch_all(registry)? };
    let by_id: HashMap<_, _> = existing.iter().map(|other| (other.id_key(), other)).collect();
    let by_name: HashMap<_, _> = existing.iter().map(|other| (other.name_key(), other)).collect();
    let mut missing = Vec::new();
    for association in associations {
        match by_id.get(&association.id_key()).or_else(|| by_name.get(&association.name_key())) {
            None => missing.push(association),
            Some(other) if *other == association => {}
            Some(Association { resource_name, resource_id, association_type, .. }) => {
                return Err(Failure::Input(format!(
                    "nothing was imported: topic {resource_name} (resource ID {resource_id}) already has a different \
                     {association_type} association; delete it first, or remove the association from the import"
                )));
            }
        }
    }
    Ok(missing)
}
