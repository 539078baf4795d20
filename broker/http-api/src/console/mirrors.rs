//! `/api/mirrors`: describes, pauses and resumes mirrors.

use client::mirror::{Action, MirrorStatus, Verb};
use serde_json::{Value, json};

use super::kafka_client::ConsoleSession;
use super::{ApiError, check_code};

async fn send(session: &ConsoleSession, name: &str, verb: Verb) -> Result<Vec<MirrorStatus>, ApiError> {
    let mut response = session.send(&Action { name: name.to_owned(), verb }.request()).await?;
    check_code(response.error_code, response.error_message.take())?;
    client::mirror::parse_response(response)
        .map_err(|error| ApiError::new(500, "UNKNOWN_SERVER_ERROR", error.to_string()))
}

pub(super) async fn statuses(session: &ConsoleSession) -> Result<Vec<MirrorStatus>, ApiError> {
    Box::pin(send(session, "", Verb::Describe)).await
}

/// `GET /api/mirrors`
pub(super) async fn list(session: &ConsoleSession) -> Result<Value, ApiError> {
    let mirrors = statuses(session).await?;
    let findings: Vec<_> = mirrors.iter().flat_map(client::health::mirror).collect();
    Ok(json!({ "mirrors": mirrors, "findings": findings, "stale": session.is_stale() }))
}

/// `POST /api/mirrors/NAME/pause` and `POST /api/mirrors/NAME/resume`
pub(super) async fn set_paused(session: &ConsoleSession, name: &str, is_paused: bool) -> Result<Value, ApiError> {
    Box::pin(send(session, name, if is_paused { Verb::Pause } else { Verb::Resume })).await?;
    Ok(json!({ "name": name, "paused": is_paused }))
}
