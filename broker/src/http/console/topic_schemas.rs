//! `GET /api/topics/NAME/schemas`: the schemas that serializers use for a topic by default (`TopicNameStrategy`).

use serde_json::{Value, json};

use super::Problem;
use super::asker::Asker;
use crate::schema_registry::Asked;

pub(super) async fn latest(asker: &Asker, name: &str) -> Result<Value, Problem> {
    let topic = asker.topic(name)?;
    let key = of_subject(asker, format!("{}-key", topic.name)).await?;
    let value = of_subject(asker, format!("{}-value", topic.name)).await?;
    Ok(json!({ "key": key, "value": value }))
}

/// Null if the subject does not exist or the user may not read it.
async fn of_subject(asker: &Asker, subject: String) -> Result<Value, Problem> {
    // Topic names need no percent-encoding.
    let request = Asked::get(format!("/subjects/{subject}/versions/latest"));
    let response = asker.broker().schema_registry().answer(&request, asker.client().caller()).await;
    let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
    match response.status {
        200 => {
            let kind = body["schemaType"].as_str().unwrap_or("AVRO");
            Ok(json!({ "subject": subject, "id": body["id"], "version": body["version"], "type": kind }))
        }
        ..500 => Ok(Value::Null),
        _ => {
            let message = body["message"].as_str().unwrap_or("the Schema Registry is unavailable");
            Err(Problem::new(503, "BROKER_NOT_AVAILABLE", message))
        }
    }
}
