//! Logging to standard error, one line per event, as text or JSON.
//!
//! Levels belong to named loggers and can be changed at runtime (KIP-412). Changes are not persisted.

mod format;
mod output;
mod rate_limit;

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::{Arc, Mutex, OnceLock};

use format::LineFormatter;
pub use format::MULTILINE;
use output::Output;
pub use rate_limit::SUPPRESSED_LINES;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::Registry;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload;
use tracing_subscriber::util::SubscriberInitExt;

use crate::mutex::lock;

/// The logger from which all others inherit their level.
pub const ROOT: &str = "root";
const OPENRAFT: &str = "openraft";

/// The loggers other than the root, each with its `tracing` targets. The most specific target wins.
const LOGGERS: &[(&str, &[&str])] = &[
    (
        "broker",
        &[
            "access",
            "backup",
            "broker",
            "cluster",
            "context",
            "foundation",
            "metrics",
            "mirror",
            "registry_service",
            "replication",
            "share",
            "telemetry",
        ],
    ),
    ("broker.config", &["config"]),
    ("broker.coordinator", &["coordinator_runtime"]),
    ("broker.dispatch", &["context::api", "server::dispatch"]),
    ("broker.handlers", &["handlers", "record_handlers"]),
    ("broker.http", &["http_api"]),
    ("broker.partition", &["partition"]),
    ("broker.server", &["server"]),
    // This logger keeps its Kafka name, because operators use that name to find authorization denials.
    ("kafka.authorizer.logger", &["kafka::authorizer"]),
    (OPENRAFT, &["openraft"]),
    ("raft", &["raft"]),
    ("storage", &["storage"]),
];

/// Kafka's level names, least verbose first. Nothing is logged at FATAL, so that level turns logging off.
const LEVELS: &[(&str, LevelFilter)] = &[
    ("FATAL", LevelFilter::OFF),
    ("ERROR", LevelFilter::ERROR),
    ("WARN", LevelFilter::WARN),
    ("INFO", LevelFilter::INFO),
    ("DEBUG", LevelFilter::DEBUG),
    ("TRACE", LevelFilter::TRACE),
];

static ACTIVE_LOGGERS: OnceLock<Loggers> = OnceLock::new();

struct Loggers {
    handle: reload::Handle<Targets, Registry>,
    levels: Mutex<Levels>,
}

/// The explicitly set levels. All other loggers inherit theirs.
#[derive(Clone, Debug)]
struct Levels {
    root: LevelFilter,
    explicit: BTreeMap<&'static str, LevelFilter>,
}

/// Initializes logging. `level` is error, warn, info, debug or trace, and `format` is text or json. Later calls have
/// no effect.
pub fn init(level: &str, format: &str) {
    // Config validation has already rejected any other value.
    let levels = Levels::new(LevelFilter::from_str(level).unwrap_or(LevelFilter::INFO));
    let (filter, handle) = reload::Layer::new(levels.targets());
    let output = match Output::start(std::io::stderr()) {
        Ok(output) => BoxMakeWriter::new(Arc::new(output)),
        // The broker cannot start without threads either, and must say so.
        Err(_) => BoxMakeWriter::new(std::io::stderr),
    };
    let lines = tracing_subscriber::fmt::layer()
        .event_format(LineFormatter::new(format == "json"))
        .with_writer(output)
        .with_ansi(false);
    // Fails only if a test has already installed a subscriber.
    if tracing_subscriber::registry().with(filter).with(lines).try_init().is_ok() {
        let _ = ACTIVE_LOGGERS.set(Loggers { handle, levels: Mutex::new(levels) });
    }
}

/// Returns every logger with its effective level.
pub fn loggers() -> Vec<(&'static str, &'static str)> {
    let Some(loggers) = ACTIVE_LOGGERS.get() else { return Vec::new() };
    let levels = lock(&loggers.levels);
    let names = std::iter::once(ROOT).chain(LOGGERS.iter().map(|(name, _)| *name));
    names.map(|name| (name, level_name(levels.effective(name)))).collect()
}

/// Returns the static name of the logger called `name`, if it exists.
pub fn find(name: &str) -> Option<&'static str> {
    std::iter::once(ROOT).chain(LOGGERS.iter().map(|(name, _)| *name)).find(|known| *known == name)
}

/// Whether `text` is one of Kafka's level names.
pub fn is_level(text: &str) -> bool {
    LEVELS.iter().any(|(name, _)| *name == text)
}

/// Returns all level names, separated by commas.
pub fn level_names() -> String {
    LEVELS.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

/// Sets logger levels; `None` makes a logger inherit again. All changes take effect immediately and together.
pub fn set_levels(changes: &[(&'static str, Option<String>)]) {
    let Some(loggers) = ACTIVE_LOGGERS.get() else { return };
    let mut levels = lock(&loggers.levels);
    for (name, level) in changes {
        let level =
            level.as_ref().and_then(|text| LEVELS.iter().find(|(name, _)| name == text)).map(|(_, level)| *level);
        levels.set(name, level);
    }
    // Fails only if the subscriber is gone, in which case nothing is logged anyway.
    let _ = loggers.handle.reload(levels.targets());
}

impl Levels {
    fn new(root: LevelFilter) -> Levels {
        // Turn openraft's logging off: it logs every failed message to a quorum member, ten times a second for as long
        // as the member is down. Ottla's own quorum code logs the important events.
        Levels { root, explicit: ordered::map([(OPENRAFT, LevelFilter::OFF)]) }
    }

    fn set(&mut self, name: &'static str, level: Option<LevelFilter>) {
        match (name, level) {
            (ROOT, Some(level)) => self.root = level,
            (ROOT, None) => {}
            (_, Some(level)) => drop(self.explicit.insert(name, level)),
            (_, None) => drop(self.explicit.remove(name)),
        }
    }

    /// Returns the logger's own level, or else that of its nearest ancestor.
    fn effective(&self, name: &str) -> LevelFilter {
        let mut name = name;
        loop {
            if let Some(level) = self.explicit.get(name) {
                return *level;
            }
            match name.rsplit_once('.') {
                Some((parent, _)) => name = parent,
                None => return self.root,
            }
        }
    }

    fn targets(&self) -> Targets {
        let levels =
            LOGGERS.iter().flat_map(|(name, targets)| targets.iter().map(|target| (*target, self.effective(name))));
        // object_store logs each refresh of a credential at INFO.
        Targets::new()
            .with_default(self.root)
            .with_target("object_store", self.root.min(LevelFilter::WARN))
            .with_targets(levels)
    }
}

fn level_name(level: LevelFilter) -> &'static str {
    LEVELS.iter().find(|(_, known)| *known == level).map_or("INFO", |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    #[test]
    fn broker_logger_covers_every_crate_of_the_broker_that_logs() {
        let mut levels = Levels::new(LevelFilter::INFO);
        levels.set("broker", Some(LevelFilter::DEBUG));
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let manifest = |dir: &str| std::fs::read_to_string(root.join(dir).join("Cargo.toml")).unwrap();
        let workspace = manifest("");
        let members = workspace.lines().filter_map(|line| line.strip_prefix("    \"")?.strip_suffix("\","));
        let logging = members.filter(|dir| dir.starts_with("broker") && manifest(dir).contains("\ntracing."));
        let crates: Vec<_> = logging.map(|dir| dir.rsplit('/').next().unwrap().replace('-', "_")).collect();
        assert!(crates.contains(&"partition".to_owned()), "{crates:?}");
        for name in crates {
            assert!(levels.targets().would_enable(&name, &Level::DEBUG), "add {name} to LOGGERS");
        }
    }

    #[test]
    fn loggers_inherit_until_they_have_a_level_of_their_own() {
        let mut levels = Levels::new(LevelFilter::INFO);
        assert_eq!(levels.effective("broker.server"), LevelFilter::INFO);
        assert_eq!(levels.effective(OPENRAFT), LevelFilter::OFF);
        levels.set("broker", Some(LevelFilter::ERROR));
        levels.set("broker.server", Some(LevelFilter::DEBUG));
        let targets = levels.targets();
        assert!(targets.would_enable("server::connection", &Level::DEBUG));
        assert!(!targets.would_enable("server::dispatch", &Level::WARN));
        assert!(!targets.would_enable("record_handlers::fetch", &Level::WARN));
        assert!(targets.would_enable("storage::log", &Level::INFO));
        assert_eq!(levels.effective("broker.handlers"), LevelFilter::ERROR);
        levels.set("broker.server", None);
        assert_eq!(levels.effective("broker.server"), LevelFilter::ERROR);
        levels.set(ROOT, Some(LevelFilter::OFF));
        assert!(!levels.targets().would_enable("storage::log", &Level::ERROR));
        assert_eq!(level_name(levels.effective("storage")), "FATAL");
    }
}
