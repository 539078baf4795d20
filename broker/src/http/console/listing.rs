//! JSON objects with one long list, such as all topics or all ACLs.

use serde_json::Value;
use tokio::sync::Semaphore;

use super::Problem;
use super::asker::Asker;
use crate::http::response::Response;

/// Serializes the routes that read all state, while the state is large.
static TURN: Semaphore = Semaphore::const_new(1);
/// The state is large once it exceeds the work budget divided by this.
const LARGE_PART: usize = 4;

/// A serialized JSON object. A tree of values would take ten times the memory.
pub(super) struct Listing(Vec<u8>);

impl Listing {
    /// Serializes the fields of the object `others` and the list `name`, one row at a time.
    pub(super) fn new(others: &Value, name: &str, rows: impl Iterator<Item = Value>) -> Listing {
        let mut text = String::from("{");
        for (key, value) in others.as_object().into_iter().flatten() {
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

/// Runs a route whose memory use is proportional to the total state.
pub(super) async fn respond<L: Into<Listing>>(
    asker: &Asker,
    route: impl Future<Output = Result<L, Problem>>,
) -> Result<Response, Problem> {
    let memory = asker.broker().memory();
    let is_large = memory.state.total_bytes() > memory.work.capacity_bytes() / LARGE_PART;
    let _turn = if is_large { TURN.acquire().await.ok() } else { None };
    memory.will_allocate(memory.state.total_bytes());
    let Listing(text) = crate::memory::run_on(is_large, async { route.await.map(L::into) }).await?;
    let body = memory.hold_buffer(text).map_err(|error| Problem::new(503, "KAFKA_STORAGE_ERROR", error.to_string()))?;
    Ok(Response::json(200, body))
}
