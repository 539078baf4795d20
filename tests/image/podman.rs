//! Runs containers of the image under test.

use std::cell::RefCell;
use std::io::Read;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use test_support::skips::{Missing, skip};

/// Timeout for any wait, on a machine that is busy with other tests.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
/// Polling interval for container state.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The line that the image prints when it is ready.
pub(crate) const READY: &str = "Transitioning from RECOVERY to RUNNING";

/// Every test shares this lock until its thread ends, except those that measure time.
static MACHINE: RwLock<()> = RwLock::new(());

thread_local! {
    static SHARED_MACHINE: RefCell<Option<RwLockReadGuard<'static, ()>>> = const { RefCell::new(None) };
}

/// The name of the loaded image, or `None`, with the reason printed, when these tests cannot run.
pub(crate) fn image() -> Option<&'static str> {
    let share = || MACHINE.read().unwrap_or_else(PoisonError::into_inner);
    SHARED_MACHINE.with_borrow_mut(|guard| _ = guard.get_or_insert_with(share));
    loaded_image()
}

/// Like [`image`], for a test that measures time. No other test runs until the guard is dropped.
pub(crate) fn image_alone() -> Option<(&'static str, RwLockWriteGuard<'static, ()>)> {
    // With one test thread, an earlier test's share is still there.
    SHARED_MACHINE.take();
    Some((loaded_image()?, MACHINE.write().unwrap_or_else(PoisonError::into_inner)))
}

fn loaded_image() -> Option<&'static str> {
    static LOADED: OnceLock<Result<String, String>> = OnceLock::new();
    let Ok(path) = std::env::var("OTTLA_IMAGE") else {
        skip(Missing::Image, "OTTLA_IMAGE is not set; run `cargo xtask image test`");
        return None;
    };
    if rustix::process::geteuid().as_raw() != 0 {
        skip(Missing::Root, "only root may start containers here");
        return None;
    }
    match LOADED.get_or_init(|| load(&path)) {
        Ok(name) => Some(name),
        Err(reason) => {
            skip(Missing::Program, reason);
            None
        }
    }
}

fn load(path: &str) -> Result<String, String> {
    let name = std::env::var("OTTLA_IMAGE_NAME").map_err(|_| "OTTLA_IMAGE_NAME is not set")?;
    for program in ["podman", "runc"] {
        if Command::new(program).arg("--version").stdout(Stdio::null()).status().is_err() {
            return Err(format!("{program} is not installed"));
        }
    }
    let loaded = podman(&["load", "--input", path]);
    assert!(loaded.status.success(), "podman loads the image: {}", text(&loaded.stderr));
    Ok(name)
}

/// Runs podman to completion.
pub(crate) fn podman(args: &[&str]) -> Output {
    podman_command().args(args).stdin(Stdio::null()).output().expect("podman is installed")
}

/// A podman command with private storage that needs no daemon, systemd or special file system.
fn podman_command() -> Command {
    let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("podman");
    let mut command = Command::new("podman");
    command.args(["--storage-driver", "vfs", "--cgroup-manager", "cgroupfs", "--runtime", "runc"]);
    command.args(["--events-backend", "file", "--root"]).arg(directory.join("root"));
    command.arg("--runroot").arg(directory.join("run"));
    command
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Arguments for `podman run`, other than the image.
#[derive(Clone, Default)]
pub(crate) struct ContainerSpec<'a> {
    pub(crate) options: &'a [&'a str],
    pub(crate) environment: &'a [(&'a str, &'a str)],
    /// Overrides the image's default command.
    pub(crate) command: &'a [&'a str],
}

/// Starts a container and waits until the broker is ready. Returns `None` if the image tests are skipped.
pub(crate) fn start_ready(options: &[&str], environment: &[(&str, &str)], command: &[&str]) -> Option<Container> {
    let container = Container::run(image()?, &ContainerSpec { options, environment, command });
    container.wait_for(READY);
    Some(container)
}

/// A container, removed when the test ends.
pub(crate) struct Container {
    name: String,
    pub(crate) started: Instant,
}

impl Container {
    /// Starts a container, with only loopback networking unless `--network` is given.
    pub(crate) fn run(image: &str, spec: &ContainerSpec<'_>) -> Container {
        static NUMBER: AtomicUsize = AtomicUsize::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("ottla-test-{}-{number}", std::process::id());
        let mut command = podman_command();
        // The `--ulimit` options lower podman's default limits, which are too high to be granted when the tests
        // themselves run in a container.
        command.args(["run", "--detach", "--log-driver", "k8s-file", "--name", &name]);
        if !spec.options.contains(&"--network") {
            command.args(["--network", "none"]);
        }
        command.args(["--hostname", "box", "--ulimit", "nofile=4096:4096", "--ulimit", "nproc=4096:4096"]);
        command.args(spec.options);
        for (variable, value) in spec.environment {
            command.arg("--env").arg(format!("{variable}={value}"));
        }
        command.arg(image).args(spec.command).stdin(Stdio::null());
        let started = Instant::now();
        let output = command.output().expect("podman is installed");
        assert!(output.status.success(), "{command:?}: {}", text(&output.stderr));
        Container { name, started }
    }

    /// Standard output and standard error so far.
    pub(crate) fn logs(&self) -> (String, String) {
        let output = podman(&["logs", &self.name]);
        (text(&output.stdout), text(&output.stderr))
    }

    /// Waits until stdout contains `expected` and returns all of stdout.
    pub(crate) fn wait_for(&self, expected: &str) -> String {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let (out, err) = self.logs();
            if out.contains(expected) {
                return out;
            }
            assert!(Instant::now() < deadline, "[timeout] no {expected:?} within {DEADLINE:?}:\n{out}\n{err}");
            assert!(self.is_running() || self.logs().0.contains(expected), "the container exited:\n{out}\n{err}");
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits for the container to exit and returns its exit code.
    pub(crate) fn wait_for_exit(&self) -> i32 {
        let deadline = Instant::now() + DEADLINE;
        while self.is_running() {
            assert!(Instant::now() < deadline, "[timeout] still running after {DEADLINE:?}: {:?}", self.logs());
            std::thread::sleep(POLL_INTERVAL);
        }
        self.inspect("{{.State.ExitCode}}").parse().expect("the exit code is a number")
    }

    pub(crate) fn is_running(&self) -> bool {
        self.inspect("{{.State.Running}}") == "true"
    }

    /// The PID of the container's main process.
    pub(crate) fn pid(&self) -> u32 {
        self.inspect("{{.State.Pid}}").parse().expect("the PID is a number")
    }

    pub(crate) fn inspect(&self, format: &str) -> String {
        let output = podman(&["inspect", "--format", format, &self.name]);
        assert!(output.status.success(), "{}", text(&output.stderr));
        text(&output.stdout).trim().to_owned()
    }

    /// Runs a command in the container. Returns the exit code, stdout and stderr.
    pub(crate) fn exec(&self, command: &[&str]) -> (Option<i32>, String, String) {
        let mut args = vec!["exec", &*self.name];
        args.extend(command);
        let output = podman(&args);
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    }

    /// Runs a script in the container, asserts success and returns its stdout.
    pub(crate) fn sh(&self, script: &str) -> String {
        let (code, out, err) = self.exec(&["sh", "-c", script]);
        assert_eq!(code, Some(0), "{script}\n{out}\n{err}\n{:?}", self.logs());
        out
    }

    /// Copies a file into the container like `docker cp`, regardless of the container's user.
    pub(crate) fn copy_in(&self, path: &str, content: &str) {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        std::io::Write::write_all(&mut file, content.as_bytes()).unwrap();
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(file.path(), mode).unwrap();
        // Copy to a temporary name and then rename. `podman cp` creates the file before it sets the content and mode,
        // and the container may be polling for the file.
        let partial = format!("{path}.partial");
        let copy = ["cp", file.path().to_str().unwrap(), &format!("{}:{partial}", self.name)];
        for arguments in [&copy[..], &["exec", "--user", "0", &self.name, "mv", &partial, path]] {
            let output = podman(arguments);
            assert!(output.status.success(), "{}", text(&output.stderr));
        }
    }

    /// Starts another container of `image` that shares this one's network but not its resource limits.
    pub(crate) fn run_sidecar(&self, image: &str, options: &[&str], command: &[&str]) -> Sidecar<'_> {
        let mut podman = podman_command();
        podman.args([
            "run",
            "--rm",
            "--log-driver",
            "none",
            "--ulimit",
            "nofile=4096:4096",
            "--ulimit",
            "nproc=4096:4096",
        ]);
        podman.arg("--network").arg(format!("container:{}", self.name)).args(options).arg(image).args(command);
        podman.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Sidecar { process: Some(podman.spawn().expect("podman is installed")), broker: self }
    }

    /// Produces and consumes a record inside the container, through the broker at `address`.
    pub(crate) fn round_trip(&self, address: &str) {
        let script = format!(
            "export OTTLA_BOOTSTRAP_SERVER={address}; ottla topic create there-and-back --if-not-exists >&2 && \
             echo a:b | ottla produce there-and-back -k : >&2 && \
             ottla consume there-and-back --from-beginning -n 1 --print-key"
        );
        assert_eq!(self.sh(&script), "a\tb\n");
    }

    /// Sends SIGTERM. Returns the exit code and the shutdown time.
    pub(crate) fn stop(&self) -> (i32, Duration) {
        let pid = rustix::process::Pid::from_raw(self.pid() as i32).expect("a running container has a process");
        let signalled_at = Instant::now();
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        // Poll the process directly, because podman is slow to notice the exit.
        while rustix::process::test_kill_process(pid).is_ok() && signalled_at.elapsed() < DEADLINE {
            std::thread::sleep(Duration::from_millis(2));
        }
        let elapsed = signalled_at.elapsed();
        (self.wait_for_exit(), elapsed)
    }
}

/// An isolated container network, removed when the test ends.
pub(crate) struct Network {
    pub(crate) name: String,
    /// The first three octets of the network's addresses.
    subnet: String,
}

impl Network {
    /// Creates a network, or skips the test if podman cannot.
    pub(crate) fn create() -> Option<Network> {
        static NUMBER: AtomicUsize = AtomicUsize::new(0);
        let name = format!("ottla-test-{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed));
        let created = podman(&["network", "create", "--internal", "--disable-dns", &name]);
        if !created.status.success() {
            skip(Missing::Permission, format!("podman makes no network: {}", text(&created.stderr)));
            return None;
        }
        let mut network = Network { name, subnet: String::new() };
        let subnet = podman(&["network", "inspect", "--format", "{{(index .Subnets 0).Subnet}}", &network.name]);
        let subnet = text(&subnet.stdout);
        network.subnet = subnet.rsplit_once('.').unwrap_or_else(|| panic!("no subnet: {subnet:?}")).0.to_owned();
        Some(network)
    }

    /// The address of container `number`, counted from 1.
    pub(crate) fn address(&self, number: u8) -> String {
        format!("{}.{}", self.subnet, 10 + number)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        podman(&["network", "rm", "--force", &self.name]);
    }
}

/// A program that runs next to a broker and is stopped when the test ends.
pub(crate) struct Sidecar<'c> {
    process: Option<Child>,
    broker: &'c Container,
}

impl Sidecar<'_> {
    /// Waits for a successful exit and returns stdout.
    pub(crate) fn wait(mut self, timeout: Duration) -> String {
        let mut process = self.process.take().expect("wait is called only once");
        let id = process.id();
        let (out, err) =
            (process.stdout.take().expect("the output is piped"), process.stderr.take().expect("the output is piped"));
        let [out, err] = [Box::new(out) as Box<dyn Read + Send>, Box::new(err)].map(|mut pipe| {
            std::thread::spawn(move || {
                let mut text = String::new();
                let _ = pipe.read_to_string(&mut text);
                text
            })
        });
        let deadline = Instant::now() + timeout;
        let status = loop {
            if let Some(status) = process.try_wait().expect("try_wait succeeds") {
                break status;
            }
            if Instant::now() >= deadline {
                let _ = process.kill();
                panic!("sidecar process {id} did not exit within {timeout:?}: {:?}", self.broker.logs());
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        let (out, err) =
            (out.join().expect("the reader does not panic"), err.join().expect("the reader does not panic"));
        assert!(status.success(), "{status}\n{out}\n{err}\n{:?}", self.broker.logs());
        out
    }
}

impl Drop for Sidecar<'_> {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let (_, log) = self.logs();
        // `--depend` also removes the sidecar containers that share this container's network.
        podman(&["rm", "--force", "--volumes", "--depend", "--time", "0", &self.name]);
        if log.contains("panicked at") {
            eprintln!("the broker panicked:\n{log}");
            assert!(std::thread::panicking(), "the broker in {} panicked", self.name);
        }
    }
}
