//! The loop of `ottla kubernetes reconcile`: lists the resources when they change, and at intervals.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use client::{Cluster, Target};
use toolkit::error::{Failure, Outcome};
use toolkit::interrupts::Interrupts;

use super::api::Api;
use super::resource::{Collection, Kind, Problem, Resource, Verdict, log};
use super::users::StoredPasswords;
use super::{ReconcileArgs, topics, users};

const CLIENT_ID: &str = "ottla-reconciler";
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Keeps the loop from spinning while the API server answers at once, with errors or with a stream of changes.
const ROUND_MIN: Duration = Duration::from_secs(1);
/// A pass leaves the remaining resources to the next one after this time, so that a revocation never waits for a thousand topics.
const PASS_MAX: Duration = Duration::from_secs(10);

/// The resource versions that have had their turn, each with whether it needs a retry.
type Checked = HashMap<String, bool>;

/// One pass over the resources of one kind.
pub(super) struct Pass<'a> {
    pub(super) api: &'a Api,
    pub(super) args: &'a ReconcileArgs,
    pub(super) namespace: &'a str,
    pub(super) collection: &'a Collection,
    cluster: Result<Cluster, Problem>,
    checked: &'a mut Checked,
    /// Set when the first resource is due.
    deadline: Option<Instant>,
    is_cut_short: bool,
}

impl Pass<'_> {
    pub(super) fn cluster(&self) -> Result<&Cluster, Problem> {
        self.cluster.as_ref().map_err(Problem::clone)
    }

    /// Whether to work on the resource now.
    pub(super) fn is_due(&mut self, resource: &Resource) -> bool {
        if self.checked.contains_key(&version_of(resource)) {
            return false;
        }
        self.is_cut_short = Instant::now() > *self.deadline.get_or_insert_with(|| Instant::now() + PASS_MAX);
        !self.is_cut_short
    }

    /// Writes the status, and remembers whether the resource needs more work.
    pub(super) fn report(&mut self, resource: &mut Resource, verdict: &Verdict, fields: serde_json::Value) {
        let reported = self.collection.report(self.api, resource, verdict, fields);
        if let Err(failure) = &reported {
            self.collection.log(&resource.metadata.name, &failure.to_string());
        }
        self.checked.insert(version_of(resource), reported.is_err() || verdict.needs_retry());
    }
}

fn version_of(resource: &Resource) -> String {
    format!("{} {}", resource.metadata.name, resource.metadata.resource_version)
}

/// What the loop remembers about one kind.
struct Schedule {
    kind: Kind,
    listed: Option<Collection>,
    checked: Checked,
    is_cut_short: bool,
    full_pass_due: Instant,
    next_pass_due: Instant,
    last_error: String,
}

pub(super) fn run(api: &Api, args: &ReconcileArgs, target: &dyn Fn() -> Result<Target, Failure>) -> Outcome {
    let namespace = args.namespace.clone().map_or_else(|| api.own_namespace(), Ok)?;
    target()?;
    exit_on_signal()?;
    log(&format!("reconciling the resources of cluster {} in namespace {namespace}", args.cluster_name));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut reconciler = Reconciler { api, args, namespace, target, passwords: StoredPasswords::default() };
    let mut schedules = [Kind::KafkaTopic, Kind::KafkaUser].map(|kind| Schedule {
        kind,
        listed: None,
        checked: Checked::new(),
        is_cut_short: false,
        full_pass_due: Instant::now(),
        next_pass_due: Instant::now(),
        last_error: String::new(),
    });
    loop {
        let start = Instant::now();
        for schedule in &mut schedules {
            let has_changed = || schedule.listed.as_ref().is_some_and(|listed| listed.has_changed(api));
            if Instant::now() >= schedule.next_pass_due || has_changed() {
                // Requests to the API server block the runtime, which has nothing else to do meanwhile.
                runtime.block_on(reconciler.run_scheduled(schedule));
            }
        }
        std::thread::sleep(ROUND_MIN.saturating_sub(start.elapsed()));
    }
}

/// The first process of a container ignores SIGTERM unless it has a handler.
fn exit_on_signal() -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let mut interrupts = runtime.block_on(async { Interrupts::new() })?;
    std::thread::Builder::new().spawn(move || {
        runtime.block_on(interrupts.next());
        std::process::exit(0)
    })?;
    Ok(())
}

struct Reconciler<'a> {
    api: &'a Api,
    args: &'a ReconcileArgs,
    namespace: String,
    target: &'a dyn Fn() -> Result<Target, Failure>,
    passwords: StoredPasswords,
}

impl Reconciler<'_> {
    async fn run_scheduled(&mut self, schedule: &mut Schedule) {
        // No resource gets a second turn before all have had their first, so failing ones cannot starve the others.
        if !schedule.is_cut_short {
            schedule.checked.retain(|_, needs_retry| !*needs_retry);
            if Instant::now() >= schedule.full_pass_due {
                schedule.checked.clear();
                schedule.full_pass_due = Instant::now() + Duration::from_secs(self.args.interval_seconds.into());
            }
        }
        let error = self.run_pass(schedule).await.err().map(|problem| problem.message).unwrap_or_default();
        if !error.is_empty() && error != schedule.last_error {
            log(&format!("{:?}: {error}; retrying", schedule.kind));
        }
        schedule.next_pass_due = if !error.is_empty() {
            Instant::now() + RETRY_DELAY
        } else if schedule.is_cut_short {
            Instant::now()
        } else if schedule.checked.values().any(|needs_retry| *needs_retry) {
            schedule.full_pass_due.min(Instant::now() + RETRY_DELAY)
        } else {
            schedule.full_pass_due
        };
        schedule.last_error = error;
    }

    async fn run_pass(&mut self, schedule: &mut Schedule) -> Result<(), Problem> {
        let Reconciler { api, args, namespace, target, passwords } = self;
        schedule.listed = None;
        let deleted = Collection::deleted(schedule.kind);
        let (collection, resources) = match Collection::list(api, schedule.kind, namespace, &args.cluster_name) {
            Ok((collection, resources)) => (&*schedule.listed.insert(collection), resources),
            // The right to list the resources goes with their namespace. Its users must lose their access all the same.
            Err(_) if api.is_namespace_deleted(namespace) => (&deleted, Vec::new()),
            Err(failure) => return Err(failure.into()),
        };
        let cluster = async { Ok(target()?.connect(CLIENT_ID).await?) }.await;
        let checked = &mut schedule.checked;
        let mut pass = Pass { api, args, namespace, collection, cluster, checked, deadline: None, is_cut_short: false };
        let outcome = match schedule.kind {
            Kind::KafkaTopic => {
                topics::reconcile(&mut pass, resources).await;
                Ok(())
            }
            Kind::KafkaUser => users::reconcile(&mut pass, resources, passwords).await,
        };
        schedule.is_cut_short = pass.is_cut_short;
        outcome
    }
}
