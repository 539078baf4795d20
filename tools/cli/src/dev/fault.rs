//! `ottla fault`: a client of the HTTP API of `ottla dev`, which checks the rules.

use std::time::Duration;

use clap::{Args, Subcommand};
use dev_cluster::URL_VARIABLE;
use http_client::{HttpLimits, HttpRequest, HttpUrl, http_request, percent_encoded};
use serde::Serialize;
use serde_json::{Value, json};
use toolkit::error::{Failure, Outcome};
use toolkit::table::Table;
use toolkit::terminal_output::{Format, OutputArgs, print_as};
use toolkit::value_parsers::duration_ms;

const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(60), response_max_bytes: 64 << 20 };
const FILTER_FIELDS: [&str; 5] = ["api", "topic", "group", "client_id", "node"];

#[derive(Debug, Args)]
pub(crate) struct FaultArgs {
    /// The dev_url that `ottla dev` printed [default: $OTTLA_DEV_URL]
    #[arg(long, value_name = "URL", global = true)]
    dev_url: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table, global = true)]
    output: Format,
    #[command(subcommand)]
    command: FaultCommand,
}

#[derive(Debug, Subcommand)]
enum FaultCommand {
    /// Respond to requests with an error code; needs --api
    Error {
        /// Kafka's name or number, such as NOT_ENOUGH_REPLICAS
        #[arg(allow_negative_numbers = true)]
        code: String,
        /// Apply the request first
        #[arg(long)]
        after: bool,
        #[command(flatten)]
        rule: RuleArgs,
    },
    /// Delay requests, and those behind them on the connection
    Delay {
        /// Milliseconds, or a duration such as 2s
        #[arg(value_parser = duration_ms)]
        duration: u64,
        /// Apply the request at once, and delay its response
        #[arg(long)]
        after: bool,
        #[command(flatten)]
        rule: RuleArgs,
    },
    /// Close the connection instead of applying a request
    Disconnect(RuleArgs),
    /// Apply a request, and close the connection instead of responding
    DropResponse(RuleArgs),
    /// List the rules, and how many requests each has affected
    #[command(visible_alias = "ls")]
    List,
    /// Remove all rules, or one
    Clear {
        /// The rule's ID
        id: Option<u64>,
    },
    /// Stop a node, after it has handed over its partitions
    Stop {
        /// The node's ID, from 1
        node: i32,
        /// Kill it instead, as in a crash
        #[arg(long)]
        kill: bool,
    },
    /// Start a stopped node, with its data and its ports
    Start {
        /// The node's ID, from 1
        node: i32,
    },
    /// Move a partition's leader to another node
    MoveLeader {
        /// Topic name
        topic: String,
        /// Partition number
        #[arg(short, long, default_value_t = 0)]
        partition: i32,
        /// The new leader [default: the next running node]
        #[arg(long, value_name = "NODE")]
        to: Option<i32>,
    },
    /// Move the coordinator of a group or a transactional ID to another node
    MoveCoordinator {
        /// Group ID
        #[arg(long, required_unless_present = "transactional_id", conflicts_with = "transactional_id")]
        group: Option<String>,
        /// Transactional ID
        #[arg(long, value_name = "ID")]
        transactional_id: Option<String>,
        /// The new coordinator [default: the next running node]
        #[arg(long, value_name = "NODE")]
        to: Option<i32>,
    },
    /// Compact a topic now, including its active segments
    Compact {
        /// Topic name
        topic: String,
    },
    /// Delete a topic's expired segments now
    Retention {
        /// Topic name
        topic: String,
    },
    /// List the requests that clients have sent
    Requests {
        #[command(flatten)]
        filter: FilterArgs,
        /// Empty the list instead
        #[arg(long, conflicts_with_all = FILTER_FIELDS)]
        clear: bool,
    },
}

#[derive(Debug, Args, Serialize)]
struct FilterArgs {
    /// Only requests of this API, such as Produce
    #[arg(long)]
    api: Option<String>,
    /// Only requests that name this topic
    #[arg(long)]
    topic: Option<String>,
    /// Only requests that name this group
    #[arg(long)]
    group: Option<String>,
    /// Only requests with this client.id
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Only requests to this node
    #[arg(long, value_name = "ID")]
    node: Option<i32>,
}

#[derive(Debug, Args)]
struct RuleArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Affect only this many requests [default: all, until the rule is removed]
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
}

/// A request to the API, and how its response is printed as text.
struct Call {
    method: &'static str,
    target: String,
    body: Option<Value>,
    format: fn(&Value) -> String,
}

pub(crate) fn run(args: &FaultArgs) -> Outcome {
    let url = args.dev_url.clone().or_else(|| std::env::var(URL_VARIABLE).ok()).filter(|url| !url.is_empty());
    let url = url.ok_or_else(|| {
        Failure::Input(format!(
            "faults work only with `ottla dev`; pass the dev_url that it printed as --dev-url, or set {URL_VARIABLE}"
        ))
    })?;
    let call = args.command.call();
    let response = send(&url, &call).map_err(Failure::Input)?;
    if let Some(dropped @ 1..) = response["dropped"].as_u64() {
        eprintln!("ottla: warning: the list is partial; {dropped} older requests were dropped");
    }
    print_as(OutputArgs { output: args.output }, &response, call.format)
}

fn send(url: &str, call: &Call) -> Result<Value, String> {
    let base = HttpUrl::parse("--dev-url", url)?;
    let body = call.body.as_ref().map(Value::to_string);
    let body = body.as_deref().map(|body| ("application/json", body));
    let request = HttpRequest { method: call.method, target: &call.target, authorization: None, body };
    let response = http_request(&base, None, request, LIMITS)
        .map_err(|error| format!("{url}: {error}; is `ottla dev` running?"))?;
    let json: Option<Value> = serde_json::from_slice(&response.body).ok();
    match (response.status, json) {
        (200, Some(json)) => Ok(json),
        (_, Some(json)) if json["error"].is_string() => Err(text(&json["error"])),
        (status, _) => Err(format!("{url} is not the dev_url of `ottla dev`: it responded with status {status}")),
    }
}

impl FaultCommand {
    fn call(&self) -> Call {
        let call = |method, target: &str, body, format| Call { method, target: target.to_owned(), body, format };
        let add = |rule: &RuleArgs, action: Value| {
            let mut body = json!(rule.filter);
            body["count"] = json!(rule.count);
            action.as_object().into_iter().flatten().for_each(|(name, value)| body[name] = value.clone());
            call("POST", "/faults", Some(body), |rule| format!("added rule {}\n", rule["id"]))
        };
        let on_node = |node: &i32, action: &str| {
            let format = |node: &Value| format!("node {} is {}\n", node["id"], text(&node["state"]));
            call("POST", &format!("/nodes/{node}/{action}"), None, format)
        };
        let on_topic = |topic: &str, task: &str| {
            let format =
                |done: &Value| format!("removed {} bytes from {}\n", done["removed_bytes"], text(&done["topic"]));
            call("POST", &format!("/topics/{}/{task}", percent_encoded(topic)), None, format)
        };
        let moved = |moved: &Value| format!("moved from node {} to node {}\n", moved["from"], moved["node"]);
        match self {
            Self::Error { code, after, rule } => add(rule, json!({ "action": "error", "error": code, "after": after })),
            Self::Delay { duration, after, rule } => {
                add(rule, json!({ "action": "delay", "delay_ms": duration, "after": after }))
            }
            Self::Disconnect(rule) => add(rule, json!({ "action": "disconnect" })),
            Self::DropResponse(rule) => add(rule, json!({ "action": "drop-response" })),
            Self::List => call("GET", "/faults", None, format_rules),
            Self::Clear { id } => {
                let target = id.map_or("/faults".to_owned(), |id| format!("/faults/{id}"));
                call("DELETE", &target, None, |done| format!("rules removed: {}\n", done["removed"]))
            }
            Self::Stop { node, kill } => on_node(node, if *kill { "kill" } else { "stop" }),
            Self::Start { node } => on_node(node, "start"),
            Self::MoveLeader { topic, partition, to } => {
                call("POST", "/leader", Some(json!({ "topic": topic, "partition": partition, "node": to })), moved)
            }
            Self::MoveCoordinator { group, transactional_id, to } => {
                let body = json!({ "group": group, "transactional_id": transactional_id, "node": to });
                call("POST", "/coordinator", Some(body), moved)
            }
            Self::Compact { topic } => on_topic(topic, "compact"),
            Self::Retention { topic } => on_topic(topic, "retention"),
            Self::Requests { clear: true, .. } => call("DELETE", "/requests", None, |_| "cleared\n".to_owned()),
            Self::Requests { filter, .. } => {
                let query: Vec<_> = filters(&json!(filter))
                    .map(|(name, value)| format!("{name}={}", percent_encoded(&value)))
                    .collect();
                call("GET", &format!("/requests?{}", query.join("&")), None, format_requests)
            }
        }
    }
}

/// The filter fields that are set.
fn filters(rule: &Value) -> impl Iterator<Item = (&str, String)> {
    FILTER_FIELDS.into_iter().filter(|name| !rule[name].is_null()).map(|name| (name, text(&rule[name])))
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

fn format_rules(rules: &Value) -> String {
    let mut table = Table::new(&["ID", "ACTION", "ERROR", "DELAY-MS", "AFTER", "HITS", "COUNT", "MATCHES"]);
    for rule in rules.as_array().into_iter().flatten() {
        let [id, action, error, delay, after, hits, count] =
            ["id", "action", "error", "delay_ms", "after", "hits", "count"].map(|name| text(&rule[name]));
        let matches = filters(rule).map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ");
        table.row([id, action, error, delay, after, hits, count, matches]);
    }
    table.to_string()
}

fn format_requests(listing: &Value) -> String {
    let mut table = Table::new(&["TIME-MS", "NODE", "API", "VERSION", "CLIENT-ID", "TOPICS", "GROUPS", "RULE"]);
    for request in listing["requests"].as_array().into_iter().flatten() {
        table.row(
            ["time_ms", "node", "api", "version", "client_id", "topics", "groups", "fault"]
                .map(|name| text(&request[name])),
        );
    }
    table.to_string()
}
