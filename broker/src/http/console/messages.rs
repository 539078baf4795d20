//! `GET /api/topics/NAME/messages`: searches a topic's records, newest first or forward from a position, and streams
//! the matches as lines.

use std::collections::BTreeMap;
use std::ops::Range;

use readable::{Filter, csv};
use serde_json::json;
use state::acl::{Operation, Resource};
use state::cluster::Topic;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::Problem;
use super::asker::{Asker, EARLIEST, LATEST, READ_COMMITTED, READ_UNCOMMITTED};
use super::payload::View;
use super::record::{Form, Wanted, line};
use super::search::{Direction, Search};
use super::values::Query;
use crate::http::response::Response;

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
const LINES: &str = "application/x-ndjson";
const CSV: &str = "text/csv; charset=utf-8";
/// The number of lines buffered for a slow client.
const LINES_MAX: usize = 16;
const LIMIT: usize = 50;
/// The maximum number of records that are sorted or shown on a page.
const LIMIT_MAX: usize = 10_000;
/// The default number of bytes shown of a key or value.
const SHOWN_BYTES: usize = 4096;
const SHOWN_MAX_BYTES: usize = 1 << 20;
/// The maximum total size of the records held for sorting.
pub(super) const SORTED_MAX_BYTES: usize = 64 << 20;

/// The start position of a search.
#[derive(Clone, Copy)]
enum From {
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

impl From {
    fn read(query: &Query) -> Result<From, Problem> {
        if let Some(offset) = query.number("offset")? {
            if query.text("partition").is_none() || query.text("from").or(query.text("since_ms")).is_some() {
                return Err(Problem::invalid(
                    "offset requires partition, and cannot be combined with from or since_ms",
                ));
            }
            return Ok(From::Record(offset));
        }
        let from = match query.text("from") {
            None | Some("newest") => From::Newest,
            Some("oldest") => From::Oldest,
            Some("now") => From::Now,
            Some(offset) => From::Offset(
                offset.parse().map_err(|_| Problem::invalid("from must be newest, oldest, now or an offset"))?,
            ),
        };
        Ok(query.number("since_ms")?.map_or(from, From::Time))
    }

    fn direction(self) -> Direction {
        match self {
            From::Newest => Direction::Back,
            From::Now => Direction::Follow,
            _ => Direction::Forward,
        }
    }
}

pub(super) async fn read(asker: Asker, name: &str, query: &Query) -> Result<Response, Problem> {
    query.only(PARAMETERS)?;
    let topic = asker.topic(name)?;
    asker.demand(Operation::Read, Resource::topic(name))?;
    let isolation_level = match query.text("isolation") {
        None | Some("read_committed") => READ_COMMITTED,
        Some("read_uncommitted") => READ_UNCOMMITTED,
        Some(_) => return Err(Problem::invalid("isolation must be read_committed or read_uncommitted")),
    };
    let (from, form) = (From::read(query)?, form(query)?);
    if form == Form::Csv && isolation_level == READ_UNCOMMITTED {
        return Err(Problem::invalid(
            "format=csv cannot mark uncommitted records; use format=jsonl with isolation=read_uncommitted",
        ));
    }
    let (spans, skipped) = spans(&asker, &topic, from, query.number("partition")?, isolation_level).await?;
    let is_page = form == Form::Page;
    // Results that are streamed without sorting need no limit.
    let is_sorted = from.direction() == Direction::Back;
    let limit_max = if is_sorted || is_page { LIMIT_MAX } else { usize::MAX };
    let limit = query.number("limit")?.unwrap_or(if is_page { LIMIT } else { limit_max }).clamp(1, limit_max);
    let shown_bytes = query.number("max_bytes")?.unwrap_or(if is_page { SHOWN_BYTES } else { usize::MAX });
    let shown_max = if is_page { SHOWN_MAX_BYTES } else { usize::MAX };
    let wanted = Wanted {
        contains: query.text("contains").map(str::to_owned),
        filter: query.text("filter").map(Filter::parse).transpose().map_err(|why| Problem::invalid(why.to_string()))?,
        form,
        view: view(query)?,
        shown_bytes: shown_bytes.min(shown_max).min(if is_sorted && is_page {
            SORTED_MAX_BYTES / limit
        } else {
            usize::MAX
        }),
    };
    let search = Search { asker, topic, direction: from.direction(), limit, wanted, isolation_level, skipped };
    search.check_export(&search.skipped)?;
    Ok(begin(search, spans))
}

/// Returns the offset range to search in each partition, and the requested partitions that are unavailable.
async fn spans(
    asker: &Asker,
    topic: &Topic,
    from: From,
    partition: Option<i32>,
    isolation_level: i8,
) -> Result<(BTreeMap<i32, Range<i64>>, Vec<i32>), Problem> {
    if let Some(index) = partition.filter(|index| topic.partition(*index).is_none()) {
        let message = format!("topic {} has no partition {index}", topic.name);
        return Err(Problem::of(protocol::ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(message)));
    }
    let first = asker.offsets_as(topic, EARLIEST, isolation_level).await?;
    let next = asker.offsets_as(topic, LATEST, isolation_level).await?;
    let at_time = match from {
        From::Time(ms) => asker.offsets_as(topic, ms.max(0), isolation_level).await?,
        _ => BTreeMap::new(),
    };
    let span = |index: i32| {
        let (first, next) = (*first.get(&index)?, *next.get(&index)?);
        let (begin, end) = match from {
            From::Newest | From::Oldest => (first, next),
            From::Offset(offset) => (offset.max(first), next),
            From::Record(offset) => (offset.max(first), next.min(offset.saturating_add(1))),
            From::Now => (next, next),
            From::Time(_) => (next.min(*at_time.get(&index)?), next),
        };
        Some(begin..end.max(begin))
    };
    let (mut spans, mut unavailable) = (BTreeMap::new(), Vec::new());
    for index in (0..topic.partition_count()).filter(|index| partition.is_none_or(|wanted| wanted == *index)) {
        match span(index) {
            Some(span) => drop(spans.insert(index, span)),
            None => unavailable.push(index),
        }
    }
    Ok((spans, unavailable))
}

fn form(query: &Query) -> Result<Form, Problem> {
    match query.text("format") {
        None => Ok(Form::Page),
        Some("jsonl") => Ok(Form::JsonLines),
        Some("csv") => Ok(Form::Csv),
        Some(_) => Err(Problem::invalid("format must be jsonl or csv")),
    }
}

fn view(query: &Query) -> Result<View, Problem> {
    match query.text("as") {
        None => Ok(View::Readable),
        Some("text") => Ok(View::Text),
        Some("hex") => Ok(View::Hex),
        Some(_) => Err(Problem::invalid("the parameter 'as' must be text or hex")),
    }
}

/// Starts the search and returns a response that streams its results.
fn begin(search: Search, spans: BTreeMap<i32, Range<i64>>) -> Response {
    let (lines, receiver) = mpsc::channel(LINES_MAX);
    let (done, is_whole) = oneshot::channel();
    let (form, name) = (search.wanted.form, search.topic.name.to_string());
    // Topic names need no escaping.
    let file = |ending: &str| format!("attachment; filename=\"{name}.{ending}\"");
    let response = match form {
        Form::Page => Response::stream(LINES, receiver),
        Form::JsonLines => Response::stream(LINES, receiver).with("Content-Disposition", file("jsonl")),
        Form::Csv => Response::stream(CSV, receiver).with("Content-Disposition", file("csv")),
    };
    crate::panics::spawn(async move {
        if form == Form::Csv && lines.send(csv::HEADER_ROW.into()).await.is_err() {
            return;
        }
        let searched = tokio::select! {
            searched = search.run(spans, &lines) => searched,
            // The client has disconnected.
            () = lines.closed() => return,
        };
        let last = match searched {
            Ok(seen) => json!({ "end": seen }),
            Err(problem) if form != Form::Page => {
                // A download has no way to carry an error. Abort it, so that the client does not mistake it for
                // complete.
                warn!(topic = name, reason = problem.message, "record export aborted");
                return;
            }
            Err(problem) => json!({ "problem": { "error": problem.error, "message": problem.message } }),
        };
        if form == Form::Page {
            let _ = lines.send(line(&last)).await;
        }
        let _ = done.send(());
    });
    response.whole_if(is_whole)
}
