//! `ottla connector`: shows and controls Kafka Connect connectors. Uses only the Connect REST API and contacts no
//! broker.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use http_client::{
    Authorization, HttpLimits, HttpRequest, HttpUrl, basic_authorization, http_request, percent_encoded,
};
use security::escape::ShellOperand;
use security::{ClientTls, TlsSettings};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, print_as, print_result};

const URL_VARIABLE: &str = "OTTLA_CONNECT_URL";
const URL_KEY: &str = "connect.url";
const DEFAULT_URL: &str = "http://localhost:8083";
const BASIC_AUTH_KEY: &str = "connect.basic.auth.user.info";
/// The limits on requests to Kafka Connect. The timeout is long because Connect responds slowly during a rebalance.
const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(60), response_max_bytes: 64 << 20 };

#[derive(Debug, Args)]
pub(crate) struct ConnectorArgs {
    /// URL of the Kafka Connect REST API [default: $OTTLA_CONNECT_URL, the client property connect.url, or http://localhost:8083]
    #[arg(long, value_name = "URL", global = true)]
    connect: Option<String>,
    #[command(subcommand)]
    command: ConnectorCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectorCommand {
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
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Pause a connector and its tasks
    Pause {
        /// Connector name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Resume a paused connector
    Resume {
        /// Connector name
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// A connector's status, as returned by Connect.
#[derive(Deserialize, Serialize)]
struct Status {
    name: String,
    #[serde(rename = "type", default)]
    kind: String,
    connector: RunState,
    tasks: Vec<Task>,
}

#[derive(Deserialize, Serialize)]
struct RunState {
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
    run_state: RunState,
}

#[derive(Deserialize)]
struct ListedConnector {
    status: Status,
}

/// The URL, TLS settings and credentials of the Connect REST API.
struct ConnectClient {
    base_url: HttpUrl,
    tls: Option<ClientTls>,
    authorization: Option<Authorization>,
}

pub(crate) fn run(args: &ConnectorArgs, properties: &Properties) -> Outcome {
    let connect = ConnectClient::from_settings(args.connect.as_deref(), properties).map_err(Failure::Input)?;
    let path = |name: &str, suffix: &str| format!("/connectors/{}/{suffix}", percent_encoded(name));
    match &args.command {
        ConnectorCommand::List(output) => list(&connect, *output),
        ConnectorCommand::Describe { name, output } => {
            let status: Status = connect.get_json(&path(name, "status"))?;
            print_as(*output, &status, format_status)
        }
        ConnectorCommand::Restart { name, task: None, output } => {
            connect.send("POST", &path(name, "restart?includeTasks=true"))?;
            print_result(*output, &json!({ "name": name }), &format!("restarting connector {name}\n"))
        }
        ConnectorCommand::Restart { name, task: Some(task), output } => {
            connect.send("POST", &path(name, &format!("tasks/{task}/restart")))?;
            let text = format!("restarting task {task} of connector {name}\n");
            print_result(*output, &json!({ "name": name, "task": task }), &text)
        }
        ConnectorCommand::Pause { name, output } => {
            connect.send("PUT", &path(name, "pause"))?;
            let text = format!(
                "pausing connector {name}; to resume it, run `ottla connector resume {}`\n",
                ShellOperand(name)
            );
            print_result(*output, &json!({ "name": name }), &text)
        }
        ConnectorCommand::Resume { name, output } => {
            connect.send("PUT", &path(name, "resume"))?;
            print_result(*output, &json!({ "name": name }), &format!("resuming connector {name}\n"))
        }
    }
}

fn list(connect: &ConnectClient, output: OutputArgs) -> Outcome {
    let found: BTreeMap<String, ListedConnector> = connect.get_json("/connectors?expand=status")?;
    let statuses: Vec<Status> = found.into_values().map(|listed| listed.status).collect();
    print_as(output, &statuses, |statuses| {
        let mut table = Table::new(&["CONNECTOR", "TYPE", "STATE", "TASKS", "FAILED"]);
        for Status { name, kind, connector, tasks } in statuses {
            let failed = tasks.iter().filter(|task| task.run_state.state == "FAILED").count();
            let (count, state) = (tasks.len().to_string(), connector.state.to_lowercase());
            table.row([name.clone(), kind.clone(), state, count, failed.to_string()]);
        }
        table.to_string()
    })
}

fn format_status(status: &Status) -> String {
    let mut table = Table::new(&["TASK", "STATE", "WORKER"]);
    let RunState { state, worker_id, trace } = &status.connector;
    table.row([String::new(), state.to_lowercase(), worker_id.clone()]);
    for Task { id, run_state } in &status.tasks {
        table.row([id.to_string(), run_state.state.to_lowercase(), run_state.worker_id.clone()]);
    }
    let task_traces =
        status.tasks.iter().filter_map(|task| Some((format!("task {}", task.id), task.run_state.trace.as_ref()?)));
    let traces = trace.iter().map(|trace| ("the connector".to_owned(), trace)).chain(task_traces);
    let traces: String =
        traces.map(|(component, trace)| format!("\n{component} failed:\n{}\n", trace.trim_end())).collect();
    format!("{table}{traces}")
}

impl ConnectClient {
    fn from_settings(option: Option<&str>, properties: &Properties) -> Result<ConnectClient, String> {
        let variable = properties.server_variable(URL_VARIABLE);
        let base_url = match (option, &variable) {
            (Some(url), _) => HttpUrl::parse("--connect", url)?,
            (None, Some(url)) => HttpUrl::parse(URL_VARIABLE, url)?,
            (None, None) => HttpUrl::parse(URL_KEY, properties.get(URL_KEY).unwrap_or(DEFAULT_URL))?,
        };
        let get = |key: &str| properties.get(key).map(str::to_owned);
        let tls = if base_url.is_tls { Some(ClientTls::load(&TlsSettings::for_client(&get)?)?) } else { None };
        let credentials = get(BASIC_AUTH_KEY).map(|credentials| basic_authorization(credentials.trim()));
        Ok(ConnectClient { base_url, tls, authorization: credentials })
    }

    /// Sends a request and returns the response body.
    fn send(&self, method: &str, target: &str) -> Result<Vec<u8>, Failure> {
        let (base_url, url) = (&self.base_url, &self.base_url.text);
        let target = base_url.join_path(target);
        // Some servers require `Content-Length: 0` on a request without a body.
        let body = (method != "GET").then_some(("application/json", ""));
        let request = HttpRequest { method, target: &target, authorization: self.authorization.as_ref(), body };
        let response = http_request(base_url, self.tls.as_ref().map(ClientTls::for_http), request, LIMITS);
        let response = response.map_err(|reason| {
            Failure::Input(format!(
                "cannot reach Kafka Connect: {reason}; set its URL with --connect or ${URL_VARIABLE}"
            ))
        })?;
        match response.status {
            200..=299 => Ok(response.body),
            401 => Err(Failure::Input(format!(
                "{url} requires authentication; set {BASIC_AUTH_KEY}=NAME:PASSWORD in the --command-config file"
            ))),
            status => {
                let error_body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
                let reason = error_body["message"].as_str().map_or_else(|| format!("status {status}"), str::to_owned);
                Err(Failure::Input(format!("{reason} [connect {url}]")))
            }
        }
    }

    fn get_json<T: DeserializeOwned>(&self, target: &str) -> Result<T, Failure> {
        let invalid_response =
            |error| format!("{} did not return a Kafka Connect response: {error}", self.base_url.text);
        serde_json::from_slice(&self.send("GET", target)?).map_err(|error| Failure::Input(invalid_response(error)))
    }
}
