//! The registry's JSON representation of schemas.

use schemas::SchemaKind;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A version of a subject, or a schema fetched by ID, which has no subject or version.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SchemaVersion {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subject: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub version: u32,
    #[serde(skip_serializing_if = "is_zero")]
    pub id: u32,
    /// `None` means Avro.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) schema_type: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<SchemaReference>,
    pub schema: String,
    /// Older registries omit this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule_set: Option<Value>,
}

/// A reference to another schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaReference {
    /// The name by which the referring schema imports it.
    pub name: String,
    pub subject: String,
    /// -1 means the latest version.
    pub version: i64,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl SchemaVersion {
    /// Returns the registry's name for the schema type.
    pub(crate) fn kind_name(&self) -> &str {
        self.schema_type.as_deref().unwrap_or(SchemaKind::Avro.name())
    }
}
