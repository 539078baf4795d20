//! Runs the broker as a process: the async runtime, signals and exit code.

use std::os::unix::process::CommandExt;
use std::pin::pin;
use std::process::{Command, ExitCode};
use std::thread::available_parallelism;
use std::time::Duration;

use config::{ConfigInput, ConfigSource};
use foundation::disk_pool::BLOCKING_THREADS;
use foundation::logging;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;
use tracing::{error, info, warn};

use crate::start::{BrokerError, start_cancellable};
use crate::startup_log_lines;

/// The stack size of the runtime's threads. It is sized for schema processing, which needs the deepest stack.
const THREAD_STACK_BYTES: usize = schemas::STACK_BYTES;
/// Tokio worker threads beyond the processor count, because one worker may always be blocked on the disk (see
/// `disk_pool`).
const EXTRA_WORKERS: usize = 1;
/// How long a shutdown may wait for a stuck disk before the process ends anyway.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a broker until SIGTERM or SIGINT and logs any failure. Returns exit code 0 after a clean shutdown.
pub fn run(input: ConfigInput) -> ExitCode {
    let (source, warnings) = match ConfigSource::load(&input) {
        Ok(loaded) => loaded,
        Err(error) => {
            logging::init("info", "text");
            error.problems.iter().for_each(|problem| error!("{problem}"));
            return ExitCode::FAILURE;
        }
    };
    logging::init(&source.startup_value("ottla.log.level"), &source.startup_value("ottla.log.format"));
    warnings.iter().for_each(|warning| warn!("{warning}"));
    platform::raise_open_file_limit();
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            error!(%error, "failed to start the runtime threads");
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(serve(source));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    match result {
        Ok(ExitReason::Stopped) => ExitCode::SUCCESS,
        Ok(ExitReason::JoinRequested) => {
            let error = restart();
            error!(%error, "cannot restart as a member of the cluster; start this node again");
            ExitCode::FAILURE
        }
        Err(error) => {
            error!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Why a node stopped cleanly.
enum ExitReason {
    Stopped,
    /// The node was standalone, and another node requested to join it in a cluster.
    JoinRequested,
}

/// Re-executes the same command under the same process id. Unlike a restart within the process,
/// this leaves no task, lock or mapping of the standalone broker behind. Returns only on failure.
fn restart() -> std::io::Error {
    // Prefer the binary's real path, because executing `/proc/self/exe` changes the process name. Fall back to
    // `/proc/self/exe` if that path is gone, as it is after an upgrade has replaced the binary.
    let program = std::env::current_exe().ok().filter(|path| path.exists()).or_else(|| platform::proc_path("self/exe"));
    let Some(program) = program else { return std::io::ErrorKind::NotFound.into() };
    let mut arguments = std::env::args_os();
    Command::new(program).arg0(arguments.next().unwrap_or_default()).args(arguments).exec()
}

pub(crate) fn runtime() -> std::io::Result<Runtime> {
    // Counts the processors that the cgroup's quota allows.
    let processors = available_parallelism().map_or(1, |count| count.get());
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(processors + EXTRA_WORKERS)
        .max_blocking_threads(BLOCKING_THREADS)
        .thread_stack_size(THREAD_STACK_BYTES)
        .thread_name("ottla")
        .enable_all()
        .build()
}

async fn serve(source: ConfigSource) -> Result<ExitReason, BrokerError> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let ready_lines = source.startup_value("ottla.ready.lines") == "true";
    let stays_after_removal = source.startup_value("ottla.rejoin.after.removal").eq_ignore_ascii_case("true");
    let cancelled = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let running = match start_cancellable(source, cancelled).await {
        Err(error @ BrokerError::StartupCancelled) => {
            info!("{error}");
            return Ok(ExitReason::Stopped);
        }
        started => started?,
    };
    if ready_lines {
        startup_log_lines::print(running.node_id());
    }
    let mut signalled = pin!(async {
        tokio::select! {
            _ = terminate.recv() => info!("received SIGTERM; shutting down"),
            _ = interrupt.recv() => info!("received SIGINT; shutting down"),
        }
    });
    tokio::select! {
        () = &mut signalled => return running.stop().await.map(|()| ExitReason::Stopped),
        () = running.join_requested() => {}
        () = running.removed() => {
            info!("this node was removed from the cluster; shutting down");
            let _health_checks = running.stop_after_removal().await?;
            if stays_after_removal {
                signalled.await;
            }
            return Ok(ExitReason::Stopped);
        }
        error = running.failed() => return Err(error),
    }
    running.stop().await?;
    // A signal that arrived during the shutdown cancels the restart.
    Ok(if timeout(Duration::ZERO, signalled).await.is_ok() { ExitReason::Stopped } else { ExitReason::JoinRequested })
}
