//! `ottla connector`: shows and controls Kafka Connect connectors. Uses only the Connect REST API and contacts no
//! broker.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use security::escape::ShellOperand;
use security::{
    ClientTls, HttpLimits, HttpRequest, HttpUrl, Secret, TlsSettings, basic_authorization, http_request,
    percent_encoded,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::arguments::OutputArgs;
use crate::faces::Properties;
use crate::failure::{Failure, Outcome};
use crate::output::{print_as, say};
use crate::table::Table;

const URL_VARIABLE: &str = "OTTLA_CONNECT_URL";
const DEFAULT_URL: &str = "http://localhost:8083";
const LOGIN: &str = "connect.basic.auth.user.info";
/// The timeout is long because Connect responds slowly during a rebalance.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(60), response_max_bytes: 64 << 20 };

#[derive(Debug, Args)]
pub(crate) struct ConnectorArgs {
    /// URL of the Kafka Connect REST API [default: $OTTLA_CONNECT_URL, or http://localhost:8083]
    #[arg(long, value_name = "URL", global = true)]
    connect: Option<String>,
    #[command(subcommand)]
    verb: ConnectorVerb,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectorVerb {
    /// List connectors and their state
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Show the state of a connector and its tasks, with the stack traces of failures
    #[command(visible_alias = "status")]
    Describe {
        /// Connector name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Restart a connector and its tasks, or a single task
    Restart {
        /// Connector name
        name: String,
        /// Restart only this task
        #[arg(long, value_name = "N")]
        task: Option<u32>,
    },
    /// Pause a connector and its tasks
    Pause {
        /// Connector name
        name: String,
    },
    /// Resume a paused connector
    Resume {
        /// Connector name
        name: String,
    },
}

/// A connector's status, as returned by Connect.
#[derive(Deserialize, Serialize)]
struct Status {
    name: String,
    #[serde(rename = "type", default)]
    kind: String,
    connector: Running,
    tasks: Vec<Task>,
}

#[derive(Deserialize, Serialize)]
struct Running {
    state: String,
    worker_id: String,
    /// The stack trace of a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct Task {
    id: u32,
    #[serde(flatten)]
    running: Running,
}

#[derive(Deserialize)]
struct Listed {
    status: Status,
}

/// The URL, TLS settings and credentials of the Connect REST API.
struct Connect {
    place: HttpUrl,
    tls: Option<ClientTls>,
    authorization: Option<Secret>,
}

pub(crate) fn run(args: &ConnectorArgs, properties: &Properties) -> Outcome {
    let connect = Connect::find(args.connect.as_deref(), properties).map_err(Failure::Input)?;
    let path = |name: &str, end: &str| format!("/connectors/{}/{end}", percent_encoded(name));
    match &args.verb {
        ConnectorVerb::List(output) => list(&connect, *output),
        ConnectorVerb::Describe { name, output } => {
            let status: Status = connect.read(&path(name, "status"))?;
            print_as(*output, &status, described)
        }
        ConnectorVerb::Restart { name, task: None } => {
            connect.send("POST", &path(name, "restart?includeTasks=true"))?;
            say(&format!("restarting connector {name}\n"))
        }
        ConnectorVerb::Restart { name, task: Some(task) } => {
            connect.send("POST", &path(name, &format!("tasks/{task}/restart")))?;
            say(&format!("restarting task {task} of connector {name}\n"))
        }
        ConnectorVerb::Pause { name } => {
            connect.send("PUT", &path(name, "pause"))?;
            say(&format!(
                "pausing connector {name}; to resume it, run `ottla connector resume {}`\n",
                ShellOperand(name)
            ))
        }
        ConnectorVerb::Resume { name } => {
            connect.send("PUT", &path(name, "resume"))?;
            say(&format!("resuming connector {name}\n"))
        }
    }
}

fn list(connect: &Connect, output: OutputArgs) -> Outcome {
    let found: BTreeMap<String, Listed> = connect.read("/connectors?expand=status")?;
    let all: Vec<Status> = found.into_values().map(|listed| listed.status).collect();
    print_as(output, &all, |all| {
        let mut table = Table::new(&["CONNECTOR", "TYPE", "STATE", "TASKS", "FAILED"]);
        for Status { name, kind, connector, tasks } in all {
            let failed = tasks.iter().filter(|task| task.running.state == "FAILED").count();
            let (count, state) = (tasks.len().to_string(), connector.state.to_lowercase());
            table.row([name.clone(), kind.clone(), state, count, failed.to_string()]);
        }
        table.to_string()
    })
}

fn described(status: &Status) -> String {
    let mut table = Table::new(&["TASK", "STATE", "WORKER"]);
    let Running { state, worker_id, trace } = &status.connector;
    table.row([String::new(), state.to_lowercase(), worker_id.clone()]);
    for Task { id, running } in &status.tasks {
        table.row([id.to_string(), running.state.to_lowercase(), running.worker_id.clone()]);
    }
    let of_tasks =
        status.tasks.iter().filter_map(|task| Some((format!("task {}", task.id), task.running.trace.as_ref()?)));
    let traces = trace.iter().map(|trace| ("the connector".to_owned(), trace)).chain(of_tasks);
    let traces: String = traces.map(|(what, trace)| format!("\n{what} failed:\n{}\n", trace.trim_end())).collect();
    format!("{table}{traces}")
}

impl Connect {
    fn find(option: Option<&str>, properties: &Properties) -> Result<Connect, String> {
        let variable = std::env::var(URL_VARIABLE).ok().filter(|url| !url.trim().is_empty());
        let place = match (option, &variable) {
            (Some(url), _) => HttpUrl::parse("--connect", url)?,
            (None, Some(url)) => HttpUrl::parse(URL_VARIABLE, url)?,
            (None, None) => HttpUrl::parse("--connect", DEFAULT_URL)?,
        };
        let get = |key: &str| properties.get(key).map(str::to_owned);
        let tls = if place.is_tls { Some(ClientTls::load(&TlsSettings::for_client(&get)?)?) } else { None };
        let login = get(LOGIN).map(|login| basic_authorization(login.trim()));
        Ok(Connect { place, tls, authorization: login })
    }

    /// Sends a request and returns the response body.
    fn send(&self, method: &str, target: &str) -> Result<Vec<u8>, Failure> {
        let (place, url) = (&self.place, &self.place.text);
        let target = place.join_path(target);
        // Some servers require `Content-Length: 0` on a request without a body.
        let body = (method != "GET").then_some(("application/json", ""));
        let request = HttpRequest { method, target: &target, authorization: self.authorization.as_ref(), body };
        let answer = http_request(place, self.tls.as_ref().map(ClientTls::config), request, LIMITS);
        let answer = answer.map_err(|why| {
            Failure::Input(format!("cannot reach Kafka Connect: {why}; set its URL with --connect or ${URL_VARIABLE}"))
        })?;
        match answer.status {
            200..=299 => Ok(answer.body),
            401 => Err(Failure::Input(format!(
                "{url} requires authentication; set {LOGIN}=NAME:PASSWORD in the --command-config file"
            ))),
            status => {
                let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
                let why = said["message"].as_str().map_or_else(|| format!("status {status}"), str::to_owned);
                Err(Failure::Input(format!("{why} [connect {url}]")))
            }
        }
    }

    fn read<T: DeserializeOwned>(&self, target: &str) -> Result<T, Failure> {
        let not_connects = |error| format!("{} did not return a Kafka Connect response: {error}", self.place.text);
        serde_json::from_slice(&self.send("GET", target)?).map_err(|error| Failure::Input(not_connects(error)))
    }
}
