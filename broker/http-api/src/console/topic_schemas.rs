//! `GET /api/topics/NAME/schemas`: the schemas that serializers use for a topic by default (`TopicNameStrategy`).

use registry_service::RawRequest;
use serde_json::{Value, json};

use super::ApiError;
use super::kafka_client::ConsoleSession;

pub(super) async fn latest(session: &ConsoleSession, name: &str) -> Result<Value, ApiError> {
    let topic = session.topic(name)?;
    let key = latest_version(session, format!("{}-key", topic.name)).await?;
    let value = latest_version(session, format!("{}-value", topic.name)).await?;
    Ok(json!({ "key": key, "value": value }))
}

/// Returns the subject's latest schema version, or null if the subject does not exist or the user may not read it.
async fn latest_version(session: &ConsoleSession, subject: String) -> Result<Value, ApiError> {
    // Topic names need no percent-encoding.
    let request = RawRequest::get(format!("/subjects/{subject}/versions/latest"));
    let response = session.broker().schema_registry().handle(&request, session.client().caller()).await;
    let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
    match response.status {
        200 => {
            let kind = body["schemaType"].as_str().unwrap_or("AVRO");
            Ok(json!({ "subject": subject, "id": body["id"], "version": body["version"], "type": kind }))
        }
        ..500 => Ok(Value::Null),
        _ => {
            let message = body["message"].as_str().unwrap_or("the Schema Registry is unavailable");
            Err(ApiError::new(503, "BROKER_NOT_AVAILABLE", message))
        }
    }
}
