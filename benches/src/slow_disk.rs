//! Workloads on a disk whose flushes take 2 ms longer, like a cloud or WSL2 volume. strace adds the delay.

use std::path::Path;
use std::process::Command;

use loadgen::Workload;

use crate::contender::{BrokerCluster, Contender, start_ottla_with, start_sink};
use crate::metrics::Measurements;
use crate::{BenchResult, streaming_benchmark};

const DELAY_US: u32 = 2_000;

/// Returns the reason if strace cannot delay a program's calls here.
pub(crate) fn check_support() -> Result<(), String> {
    let is_supported = delayed(Path::new("true"), "fsync").output().is_ok_and(|output| output.status.success());
    is_supported.then_some(()).ok_or_else(|| "this needs strace 5.3 or later, and permission to trace".to_owned())
}

/// Runs `workload` on new processes. Ottla has a broker for each replica, and the sink is always alone.
pub(crate) async fn measure(
    contender: Contender,
    workload: &Workload,
    scratch: &Path,
    ottla: &Path,
) -> BenchResult<Measurements> {
    let (directory, ottla) = (tempfile::tempdir_in(scratch)?, ottla.to_owned());
    let broker = move || delayed(&ottla, "fsync,fdatasync");
    let is_replicated = workload.topics.create.as_ref().is_some_and(|create| create.replication_factor > 1);
    let server = match contender {
        Contender::Sink => start_sink(directory.path(), |program| delayed(program, "pwrite64"))?,
        _ if is_replicated => {
            let brokers = BrokerCluster::start_ottla(directory.path(), broker, "fsync")?;
            return streaming_benchmark::measure(workload, &brokers.bootstrap, &brokers.pids()).await;
        }
        _ => start_ottla_with(directory.path(), broker())?,
    };
    streaming_benchmark::measure(workload, &server.bootstrap, &[server.pid]).await
}

/// Returns a command that runs `program` and delays the return of its `calls`. The tracer detaches, so that the program is the
/// child, and a seccomp filter keeps all other calls at full speed.
fn delayed(program: &Path, calls: &str) -> Command {
    let mut strace = Command::new("strace");
    strace.args(["-D", "-f", "--seccomp-bpf", "-qq", "-o", "/dev/null"]);
    strace.args([format!("-etrace={calls}"), format!("-einject={calls}:delay_exit={DELAY_US}")]).arg(program);
    strace
}
