//! REST API errors, with the codes and messages that clients expect.

/// The error code for a write rejected by the memory limit. Confluent Schema Registry has no equivalent.
pub(crate) const OVER_MEMORY_LIMIT: u32 = 42290;

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub(crate) status: u16,
    pub(crate) code: u32,
    message: String,
}

impl Error {
    fn new(code: u32, message: String) -> Error {
        // The first three digits of an error code are its HTTP status.
        let status = if code > 999 { code / 100 } else { code };
        Error { status: u16::try_from(status).unwrap_or(500), code, message }
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Whether this is an invalid-schema error, which some endpoints report in their own format.
    pub(crate) fn is_invalid_schema(&self) -> bool {
        self.code == 42201
    }

    pub(crate) fn bad_request(reason: &str) -> Error {
        Error::new(400, reason.to_owned())
    }

    pub(crate) fn not_found() -> Error {
        Error::new(404, "HTTP 404 Not Found".to_owned())
    }

    pub(crate) fn method_not_allowed() -> Error {
        Error::new(405, "HTTP 405 Method Not Allowed".to_owned())
    }

    pub(crate) fn not_acceptable() -> Error {
        Error::new(406, "HTTP 406 Not Acceptable".to_owned())
    }

    pub(crate) fn unsupported_media_type() -> Error {
        Error::new(415, "HTTP 415 Unsupported Media Type".to_owned())
    }

    pub(crate) fn no_body() -> Error {
        Error::new(422, "The request body is empty; expected a JSON object".to_owned())
    }

    pub(crate) fn subject_not_found(subject: &str) -> Error {
        Error::new(40401, format!("Subject '{subject}' not found."))
    }

    pub(crate) fn version_not_found(version: i32) -> Error {
        Error::new(40402, format!("Version {version} not found."))
    }

    pub(crate) fn schema_not_found() -> Error {
        Error::new(40403, "Schema not found".to_owned())
    }

    pub(crate) fn id_not_found(id: &str) -> Error {
        Error::new(40403, format!("Schema {id} not found"))
    }

    pub(crate) fn subject_soft_deleted(subject: &str) -> Error {
        Error::new(40404, format!("Subject '{subject}' was soft deleted.Set permanent=true to delete permanently"))
    }

    pub(crate) fn subject_not_soft_deleted(subject: &str) -> Error {
        Error::new(40405, format!("Subject '{subject}' was not deleted first before being permanently deleted"))
    }

    pub(crate) fn version_soft_deleted(subject: &str, version: i32) -> Error {
        let message = "was soft deleted.Set permanent=true to delete permanently";
        Error::new(40406, format!("Subject '{subject}' Version {version} {message}"))
    }

    pub(crate) fn version_not_soft_deleted(subject: &str, version: u32) -> Error {
        let message = "was not deleted first before being permanently deleted";
        Error::new(40407, format!("Subject '{subject}' Version {version} {message}"))
    }

    pub(crate) fn no_config(subject: &str) -> Error {
        Error::new(40408, format!("Subject '{subject}' does not have subject-level compatibility configured"))
    }

    pub(crate) fn no_mode(subject: &str) -> Error {
        Error::new(40409, format!("Subject '{subject}' does not have subject-level mode configured"))
    }

    pub(crate) fn association_not_found(resource_id: &str) -> Error {
        Error::new(40410, format!("Association for '{resource_id}' not found."))
    }

    pub(crate) fn incompatible(subject: &str, messages: &[String]) -> Error {
        let details = messages.join(", ");
        let message = "Schema being registered is incompatible with an earlier schema for subject";
        Error::new(40901, format!("{message} \"{subject}\", details: [{details}]"))
    }

    pub(crate) fn resource_has_association(association_type: &str, name: &str) -> Error {
        Error::new(40903, format!("An association of type '{association_type}' already exists for resource '{name}'"))
    }

    pub(crate) fn subject_has_association(subject: &str) -> Error {
        Error::new(40904, format!("An association already exists for subject '{subject}'"))
    }

    pub(crate) fn subject_has_strong_association(subject: &str) -> Error {
        Error::new(40905, format!("A strong association already exists for subject '{subject}'"))
    }

    pub(crate) fn no_live_version(subject: &str) -> Error {
        Error::new(40907, format!("No active (non-deleted) version exists for subject '{subject}'"))
    }

    pub(crate) fn association_frozen(association_type: &str, subject: &str) -> Error {
        // The doubled space matches Confluent's message.
        Error::new(40908, format!("The association of type  '{association_type}' is frozen for subject '{subject}'"))
    }

    pub(crate) fn invalid_schema(reason: &str) -> Error {
        Error::new(42201, reason.to_owned())
    }

    pub(crate) fn invalid_version(version: &str) -> Error {
        let allowed = r#"Allowed values are between [1, 2^31-1] and the string "latest""#;
        Error::new(42202, format!("The specified version '{version}' is not a valid version id. {allowed}"))
    }

    pub(crate) fn invalid_level() -> Error {
        let levels = "none, backward, forward, full, backward_transitive, forward_transitive, and full_transitive";
        Error::new(42203, format!("Invalid compatibility level. Valid values are {levels}"))
    }

    pub(crate) fn invalid_mode() -> Error {
        Error::new(42204, "Invalid mode. Valid values are READWRITE, READONLY, IMPORT and FORWARD.".to_owned())
    }

    pub(crate) fn forward_is_global() -> Error {
        Error::new(42204, "Forward mode only supported on global level".to_owned())
    }

    pub(crate) fn not_permitted(reason: String) -> Error {
        Error::new(42205, reason)
    }

    pub(crate) fn referenced(subject: &str, version: u32) -> Error {
        let key = format!("{{magic=1,keytype=SCHEMA,subject={subject},version={version}}}");
        Error::new(42206, format!("One or more references exist to the schema {key}."))
    }

    pub(crate) fn invalid_subject(subject: &str) -> Error {
        Error::new(42208, format!("The specified subject '{subject}' is not a valid."))
    }

    pub(crate) fn too_large() -> Error {
        Error::new(42209, "Register operation failed because schema is too large".to_owned())
    }

    pub(crate) fn metadata_and_rules_too_large(max_bytes: usize) -> Error {
        Error::new(
            42209,
            format!("The metadata and rules are too large: they take more than {max_bytes} bytes of memory"),
        )
    }

    pub(crate) fn over_memory_limit(needed_bytes: usize, available_bytes: usize) -> Error {
        let message = format!(
            "The Schema Registry has used its share of ottla.memory.limit: this change needs {needed_bytes} bytes \
             and {available_bytes} are available. Delete subjects permanently, or raise ottla.memory.limit"
        );
        Error::new(OVER_MEMORY_LIMIT, message)
    }

    pub(crate) fn invalid_rules(reason: &str) -> Error {
        Error::new(42210, reason.to_owned())
    }

    pub(crate) fn context_not_empty(context: &str) -> Error {
        Error::new(42211, format!("The specified context '{context}' is not empty."))
    }

    pub(crate) fn invalid_association(property: &str, detail: &str) -> Error {
        Error::new(
            42212,
            format!("The association specified an invalid value for property: '{property}', detail: {detail}"),
        )
    }
}
