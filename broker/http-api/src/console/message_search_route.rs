//! `GET /api/topics/NAME/messages`: searches a topic's records, newest first or forward from a position, and streams
//! the matches as lines.

use std::collections::BTreeMap;
use std::ops::Range;

use record_view::{Filter, csv};
use serde_json::json;
use state::acl::{Operation, Resource};
use state::cluster::Topic;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::ApiError;
use super::kafka_client::{ConsoleSession, EARLIEST, LATEST, READ_COMMITTED, READ_UNCOMMITTED};
use super::params::Query;
use super::payload::PayloadView;
use super::record_match::{OutputFormat, SearchCriteria, json_line};
use super::search::{Direction, SORTED_MAX_BYTES, Search};
use crate::response::HttpResponse;

const PARAMETERS: &[&str] = &[
    "from",
    "since_ms",
    "partition",
    "offset",
    "contains",
    "filter",
    "isolation",
    "limit",
    "max_bytes",
    "as",
    "format",
];
const NDJSON: &str = "application/x-ndjson";
const CSV: &str = "text/csv; charset=utf-8";
/// The number of lines buffered for a slow client.
const MAX_BUFFERED_LINES: usize = 16;
const DEFAULT_LIMIT: usize = 50;
/// The maximum number of records that are sorted or shown on a page.
const MAX_LIMIT: usize = 10_000;
/// The default number of bytes shown of a key or value.
const DEFAULT_SHOWN_BYTES: usize = 4096;
const SHOWN_MAX_BYTES: usize = 1 << 20;

/// The start position of a search.
#[derive(Clone, Copy)]
enum StartPosition {
    Newest,
    Oldest,
    Offset(i64),
    /// Exactly the record at this offset, if it still exists.
    Record(i64),
    /// The first record at or after this timestamp, in milliseconds.
    Time(i64),
    /// Only records written from now on.
    Now,
}

impl StartPosition {
    fn from_query(query: &Query) -> Result<StartPosition, ApiError> {
        if let Some(offset) = query.number("offset")? {
            if query.text("partition").is_none() || query.text("from").or(query.text("since_ms")).is_some() {
                return Err(ApiError::invalid(
                    "offset requires partition, and cannot be combined with from or since_ms",
                ));
            }
            return Ok(StartPosition::Record(offset));
        }
        let from = match query.text("from") {
            None | Some("newest") => StartPosition::Newest,
            Some("oldest") => StartPosition::Oldest,
            Some("now") => StartPosition::Now,
            Some(offset) => StartPosition::Offset(
                offset.parse().map_err(|_| ApiError::invalid("from must be newest, oldest, now or an offset"))?,
            ),
        };
        Ok(query.number("since_ms")?.map_or(from, StartPosition::Time))
    }

    fn direction(self) -> Direction {
        match self {
            StartPosition::Newest => Direction::Backward,
            StartPosition::Now => Direction::Follow,
            _ => Direction::Forward,
        }
    }
}

pub(super) async fn read(session: ConsoleSession, name: &str, query: &Query) -> Result<HttpResponse, ApiError> {
    query.allow_only(PARAMETERS)?;
    let topic = session.topic(name)?;
    session.require(Operation::Read, Resource::topic(name))?;
    let isolation_level = match query.text("isolation") {
        None | Some("read_committed") => READ_COMMITTED,
        Some("read_uncommitted") => READ_UNCOMMITTED,
        Some(_) => return Err(ApiError::invalid("isolation must be read_committed or read_uncommitted")),
    };
    let (from, output_format) = (StartPosition::from_query(query)?, output_format(query)?);
    if output_format == OutputFormat::Csv && isolation_level == READ_UNCOMMITTED {
        return Err(ApiError::invalid(
            "format=csv cannot mark uncommitted records; use format=jsonl with isolation=read_uncommitted",
        ));
    }
    let (spans, skipped) = spans(&session, &topic, from, query.number("partition")?, isolation_level).await?;
    let is_page = output_format == OutputFormat::Page;
    // Only a newest-first search has to be sorted. `MAX_LIMIT` applies to sorted results and to pages; any other export
    // is streamed and needs no record limit.
    let is_sorted = from.direction() == Direction::Backward;
    let limit_max = if is_sorted || is_page { MAX_LIMIT } else { usize::MAX };
    let limit = query.number("limit")?.unwrap_or(if is_page { DEFAULT_LIMIT } else { limit_max }).clamp(1, limit_max);
    let shown_bytes = query.number("max_bytes")?.unwrap_or(if is_page { DEFAULT_SHOWN_BYTES } else { usize::MAX });
    let shown_max = if is_page { SHOWN_MAX_BYTES } else { usize::MAX };
    let criteria = SearchCriteria {
        contains: query.text("contains").map(str::to_owned),
        filter: query
            .text("filter")
            .map(Filter::parse)
            .transpose()
            .map_err(|error| ApiError::invalid(error.to_string()))?,
        format: output_format,
        view: view(query)?,
        shown_bytes: shown_bytes.min(shown_max).min(if is_sorted && is_page {
            SORTED_MAX_BYTES / limit
        } else {
            usize::MAX
        }),
    };
    let search = Search { session, topic, direction: from.direction(), limit, criteria, isolation_level, skipped };
    search.check_export(&search.skipped)?;
    Ok(start_search(search, spans))
}

/// Returns the offset range to search in each partition, and the requested partitions that are unavailable.
async fn spans(
    session: &ConsoleSession,
    topic: &Topic,
    from: StartPosition,
    partition: Option<i32>,
    isolation_level: i8,
) -> Result<(BTreeMap<i32, Range<i64>>, Vec<i32>), ApiError> {
    if let Some(index) = partition.filter(|index| topic.partition(*index).is_none()) {
        let message = format!("topic {} has no partition {index}", topic.name);
        return Err(ApiError::from_code(protocol::ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(message)));
    }
    let first = session.offsets_with_isolation(topic, EARLIEST, isolation_level).await?;
    let next = session.offsets_with_isolation(topic, LATEST, isolation_level).await?;
    let at_time = match from {
        StartPosition::Time(ms) => session.offsets_with_isolation(topic, ms.max(0), isolation_level).await?,
        _ => BTreeMap::new(),
    };
    let span = |index: i32| {
        let (first, next) = (*first.get(&index)?, *next.get(&index)?);
        let (start, end) = match from {
            StartPosition::Newest | StartPosition::Oldest => (first, next),
            StartPosition::Offset(offset) => (offset.max(first), next),
            StartPosition::Record(offset) => (offset.max(first), next.min(offset.saturating_add(1))),
            StartPosition::Now => (next, next),
            StartPosition::Time(_) => (next.min(*at_time.get(&index)?), next),
        };
        Some(start..end.max(start))
    };
    let (mut spans, mut unavailable) = (BTreeMap::new(), Vec::new());
    for index in (0..topic.partition_count()).filter(|index| partition.is_none_or(|requested| requested == *index)) {
        match span(index) {
            Some(span) => drop(spans.insert(index, span)),
            None => unavailable.push(index),
        }
    }
    Ok((spans, unavailable))
}

fn output_format(query: &Query) -> Result<OutputFormat, ApiError> {
    match query.text("format") {
        None => Ok(OutputFormat::Page),
        Some("jsonl") => Ok(OutputFormat::JsonLines),
        Some("csv") => Ok(OutputFormat::Csv),
        Some(_) => Err(ApiError::invalid("format must be jsonl or csv")),
    }
}

fn view(query: &Query) -> Result<PayloadView, ApiError> {
    match query.text("as") {
        None => Ok(PayloadView::Readable),
        Some("text") => Ok(PayloadView::Text),
        Some("hex") => Ok(PayloadView::Hex),
        Some(_) => Err(ApiError::invalid("the parameter 'as' must be text or hex")),
    }
}

/// Starts the search and returns a response that streams its results.
fn start_search(search: Search, spans: BTreeMap<i32, Range<i64>>) -> HttpResponse {
    let (lines, receiver) = mpsc::channel(MAX_BUFFERED_LINES);
    let (done, completed) = oneshot::channel();
    let (output_format, name) = (search.criteria.format, search.topic.name.to_string());
    // Topic names contain no characters that need escaping in this header.
    let file = |extension: &str| format!("attachment; filename=\"{name}.{extension}\"");
    let response = match output_format {
        OutputFormat::Page => HttpResponse::stream(NDJSON, receiver),
        OutputFormat::JsonLines => {
            HttpResponse::stream(NDJSON, receiver).with_header("Content-Disposition", file("jsonl"))
        }
        OutputFormat::Csv => HttpResponse::stream(CSV, receiver).with_header("Content-Disposition", file("csv")),
    };
    foundation::panics::spawn(async move {
        if output_format == OutputFormat::Csv && lines.send(csv::HEADER_ROW.into()).await.is_err() {
            return;
        }
        let searched = tokio::select! {
            searched = search.run(spans, &lines) => searched,
            // The client has disconnected.
            () = lines.closed() => return,
        };
        let last = match searched {
            Ok(summary) => json!({ "end": summary }),
            Err(api_error) if output_format != OutputFormat::Page => {
                // A download has no way to carry an error. Abort it, so that the client does not mistake it for
                // complete.
                warn!(topic = name, reason = api_error.message, "record export aborted");
                return;
            }
            Err(api_error) => json!({ "problem": { "error": api_error.error, "message": api_error.message } }),
        };
        if output_format == OutputFormat::Page {
            let _ = lines.send(json_line(&last)).await;
        }
        let _ = done.send(());
    });
    response.require_completion(completed)
}
