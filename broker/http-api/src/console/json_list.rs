//! JSON objects with one long list, such as all topics or all ACLs.

use serde_json::Value;
use tokio::sync::Semaphore;

use super::ApiError;
use super::kafka_client::ConsoleSession;
use crate::response::HttpResponse;

/// While the broker's long-lived state (metadata, groups and so on) is large, this semaphore lets only one request at a
/// time read all of that state.
static PERMIT: Semaphore = Semaphore::const_new(1);
/// The long-lived state counts as large once it exceeds the memory budget for request handling divided by this.
const LARGE_STATE_DIVISOR: usize = 4;

/// A JSON object that is kept in serialized form, because a tree of `Value`s would take ten times the memory.
pub(super) struct Listing(Vec<u8>);

impl Listing {
    /// Serializes an object with the fields of `fields` plus a list called `name`, whose `rows` are serialized one at a
    /// time.
    pub(super) fn new(fields: &Value, name: &str, rows: impl Iterator<Item = Value>) -> Listing {
        let mut text = String::from("{");
        for (key, value) in fields.as_object().into_iter().flatten() {
            text += &format!("{}:{value},", Value::from(key.as_str()));
        }
        text += &format!("{}:[", Value::from(name));
        for (index, row) in rows.enumerate() {
            text += if index == 0 { "" } else { "," };
            text += &row.to_string();
        }
        Listing((text + "]}").into_bytes())
    }
}

impl From<Value> for Listing {
    fn from(value: Value) -> Listing {
        Listing(value.to_string().into_bytes())
    }
}

/// Runs a route that builds a long list, and turns the list into the HTTP response. Such a route needs memory in
/// proportion to the broker's long-lived state (topics, groups and so on), so it first waits for a permit if that state
/// is large.
pub(super) async fn respond<L: Into<Listing>>(
    session: &ConsoleSession,
    route: impl Future<Output = Result<L, ApiError>>,
) -> Result<HttpResponse, ApiError> {
    let memory = session.broker().memory();
    let is_large = memory.state.total_bytes() > memory.work.capacity_bytes() / LARGE_STATE_DIVISOR;
    let _permit = if is_large { PERMIT.acquire().await.ok() } else { None };
    memory.will_allocate(memory.state.total_bytes());
    let Listing(text) = foundation::memory::run_blocking_if(is_large, async { route.await.map(L::into) }).await?;
    let body = memory
        .charge_or_spill_buffer(text)
        .map_err(|error| ApiError::new(503, "KAFKA_STORAGE_ERROR", error.to_string()))?;
    Ok(HttpResponse::json(200, body))
}
