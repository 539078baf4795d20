//! Starting and ending: addresses, exit codes, and what is left behind.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use test_support::binary_under_test::{ottla, ottla_path, run_to_completion};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::http_client;
use test_support::ports::free_port;
use test_support::skips::{Missing, skip};

use super::Dev;

fn dev_in(dir: &Path, args: &[&str]) -> Command {
    let mut command = ottla();
    command.arg("dev").args(args).env("TMPDIR", dir);
    command
}

/// The processes whose temporary directory is `dir`.
fn processes_in(dir: &Path) -> Vec<Pid> {
    let variable = format!("TMPDIR={}\0", dir.display());
    let uses_dir = |entry: &fs::DirEntry| {
        fs::read(entry.path().join("environ")).is_ok_and(|all| String::from_utf8_lossy(&all).contains(&variable))
    };
    let found = fs::read_dir("/proc").unwrap().flatten().filter(uses_dir);
    found.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)).collect()
}

fn names_in(dir: &Path) -> Vec<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn await_true(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !condition() {
        assert!(Instant::now() < deadline, "[timeout] {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn command_gets_the_addresses_and_decides_the_exit_code() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"echo hello | "$0" produce orders -b "$KAFKA_BOOTSTRAP_SERVERS" && "$0" consume orders --exit-at-end &&
        "$0" schema list > /dev/null && "$0" fault list > /dev/null && exit 7"#;
    let output =
        run_to_completion(dev_in(dir.path(), &["--topic", "orders:3", "--", "sh", "-c", script, ottla_path()]), "");
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(7), &b"hello\n"[..]), "{}", stderr(&output));
    assert!(stderr(&output).contains("not durable"));
    assert_eq!((names_in(dir.path()), processes_in(dir.path())), (vec![], vec![]));
    let killed = run_to_completion(dev_in(dir.path(), &["--", "sh", "-c", "kill -9 $$"]), "");
    assert_eq!(killed.status.code(), Some(137));
}

#[test]
fn mistakes_get_a_message_and_leave_nothing() {
    let (dir, busy) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let port = busy.local_addr().unwrap().port().to_string();
    for (args, code, message) in [
        (&["--", "no-such-program"][..], 127, "cannot run \"no-such-program\""),
        (&["--"], 2, "a command must follow"),
        (&["--port", &port], 1, "choose another --port"),
        (&["--port", "65535", "--nodes", "2"], 1, "--port"),
        (&["--set", "log.dirs=/var/lib/kafka"], 1, "log.dirs cannot be set"),
        (&["--nodes", "3", "--set", "num.partitions=many"], 1, "num.partitions"),
        (&["--set", "ottla.bucket=file:///backup"], 1, "ottla.bucket cannot be set"),
        (&["--set", "num.partition=3"], 1, "num.partitions"),
        (&["--topic", "a/b"], 1, "cannot create topic a/b"),
        (&["--topic", "a:1:retention.mss=1"], 1, "retention.mss"),
        (&["--nodes", "0"], 2, "--nodes"),
    ] {
        let output = run_to_completion(dev_in(dir.path(), args), "");
        assert!(output.status.code() == Some(code) && stderr(&output).contains(message), "{args:?}: {output:?}");
        assert_eq!((names_in(dir.path()), processes_in(dir.path())), (vec![], vec![]), "{args:?}");
    }
}

#[test]
fn settings_of_a_real_broker_are_not_read() {
    let (dir, real) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut command = dev_in(dir.path(), &["--topic", "orders", "--", "true"]);
    command.env("KAFKA_METADATA_LOG_DIR", real.path()).env("OTTLA_BUCKET", format!("file://{}", real.path().display()));
    assert!(run_to_completion(command, "").status.success());
    assert_eq!(names_in(real.path()), [""; 0]);
}

#[test]
fn killed_test_leaves_no_process_or_file() {
    let dir = tempfile::tempdir().unwrap();
    let kills: [fn(&Dev); 3] = [
        |test| kill_process(Pid::from_child(&test.process), Signal::KILL).unwrap(),
        |test| kill_process_group(Pid::from_child(&test.process), Signal::KILL).unwrap(),
        |test| kill_process_group(Pid::from_child(&test.process), Signal::TERM).unwrap(),
    ];
    for kill in kills {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#""$0" dev --nodes 3 --topic orders; exit"#, ottla_path()]).env("TMPDIR", dir.path());
        shell.process_group(0);
        let test = Dev::start_with(shell);
        test.try_run("produce orders", "a\n").unwrap();
        assert!(processes_in(dir.path()).len() > 4 && names_in(dir.path()).len() == 1);
        kill(&test);
        await_true("all is gone", || processes_in(dir.path()).is_empty() && names_in(dir.path()).is_empty());
    }
}

#[test]
fn next_run_removes_only_abandoned_directories() {
    let dir = tempfile::tempdir().unwrap();
    let abandoned = Dev::start_with(dev_in(dir.path(), &[]));
    for signal in [Signal::STOP, Signal::KILL] {
        processes_in(dir.path()).into_iter().for_each(|process| kill_process(process, signal).unwrap());
    }
    await_true("the processes are gone", || processes_in(dir.path()).is_empty());
    let (copy, notes) = (dir.path().join("ottla-dev-copy"), dir.path().join("ottla-dev-notes"));
    assert!(Command::new("cp").arg("-r").arg(abandoned.field("directory")).arg(&copy).status().unwrap().success());
    fs::create_dir(&notes).unwrap();
    let running = Dev::start_with(dev_in(dir.path(), &[]));
    assert!(run_to_completion(dev_in(dir.path(), &["--", "true"]), "").status.success());
    await_true("the directory is removed", || !Path::new(abandoned.field("directory")).exists());
    assert!(copy.exists() && notes.exists() && Path::new(running.field("directory")).join("node-1").exists());
}

#[test]
fn signal_reaches_the_command_while_the_cluster_still_runs() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"trap '"$0" topic list && exit 9' TERM; echo '{}'; for _ in $(seq 3000); do sleep 0.01; done"#;
    let mut dev = Dev::start_with(dev_in(dir.path(), &["--", "sh", "-c", script, ottla_path()]));
    kill_process(Pid::from_child(&dev.process), Signal::TERM).unwrap();
    assert_eq!(dev.process.wait().unwrap().code(), Some(9));
}

#[test]
fn command_ends_with_the_supervisor() {
    let dir = tempfile::tempdir().unwrap();
    for (signal, script) in
        [(Signal::KILL, "echo '{}'; exec sleep 100"), (Signal::TERM, "trap '' TERM; echo '{}'; exec sleep 100")]
    {
        // The call returns only after the supervisor has noted the command.
        let script = format!(r#""$0" fault list > /dev/null; {script}"#);
        let dev = Dev::start_with(dev_in(dir.path(), &["--", "sh", "-c", &script, ottla_path()]));
        kill_process(Pid::from_child(&dev.process), signal).unwrap();
        await_true("all is gone", || processes_in(dir.path()).is_empty() && names_in(dir.path()).is_empty());
    }
}

#[test]
fn node_does_not_start_without_its_data() {
    let dev = Dev::start("");
    dev.fault("stop 1");
    fs::remove_dir_all(dev.field("directory")).unwrap();
    assert!(dev.try_run("fault start 1", "").unwrap_err().contains("was removed"));
}

#[test]
fn twenty_clusters_run_at_once() {
    let starting: Vec<_> = (0..20).map(|_| std::thread::spawn(|| Dev::start("--topic orders"))).collect();
    let clusters: Vec<Dev> = starting.into_iter().map(|thread| thread.join().unwrap()).collect();
    for (number, dev) in clusters.iter().enumerate() {
        dev.try_run("produce orders", &format!("{number}\n")).unwrap();
        assert_eq!(dev.values("orders"), [number.to_string()]);
    }
    let fields = ["bootstrap_servers", "console_url", "schema_registry_url", "dev_url"];
    let ports = clusters.iter().flat_map(|dev| fields.map(|name| dev.field(name).rsplit(':').next()));
    assert_eq!(ports.collect::<BTreeSet<_>>().len(), 80);
}

#[test]
fn fixed_port_can_be_used_again_at_once() {
    let port = free_port();
    for _ in 0..2 {
        let dev = Dev::start(&format!("--port {port}"));
        assert_eq!(dev.field("bootstrap_servers"), format!("127.0.0.1:{port}"));
        let _open_connection = std::net::TcpStream::connect(dev.field("bootstrap_servers")).unwrap();
        dev.run("topic list");
        drop(dev);
    }
}

#[test]
fn nothing_is_flushed() {
    let dir = tempfile::tempdir().unwrap();
    let (trace, script) = (dir.path().join("trace"), r#"echo a | "$0" produce orders && "$0" fault stop 1"#);
    let mut strace = Command::new("strace");
    strace.args(["-f", "-qq", "-e", "trace=fsync,fdatasync,syncfs,sync_file_range,pwrite64", "-o"]).arg(&trace);
    let Ok(output) = strace.args([ottla_path(), "dev", "--", "sh", "-c", script, ottla_path()]).output() else {
        return skip(Missing::Program, "strace is not installed");
    };
    let trace = fs::read_to_string(trace).unwrap();
    assert!(output.status.success() && trace.contains("pwrite64("), "{output:?}");
    assert!(!["sync(", "syncfs(", "sync_file_range("].iter().any(|call| trace.contains(call)), "{trace}");
}

#[test]
fn only_local_programs_of_a_dev_cluster_can_inject_faults() {
    let rule = r#"{"action":"disconnect"}"#;
    let broker = BrokerProcess::start(&[]);
    let status = |path| http_client::send(&broker.http_address(), "POST", path, rule).status;
    assert!(status("/faults") >= 400 && status("/faults") == status("/no-such-route"));
    let dev = Dev::start("");
    let address = dev.field("dev_url").trim_start_matches("http://");
    for headers in ["Host: attacker.example", "Host: 127.0.0.1\r\nOrigin: http://attacker.example"] {
        let request = format!("POST /nodes/1/kill HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n");
        assert_eq!(http_client::send_raw(address, &request).status, 403);
    }
    assert_eq!(http_client::send(address, "POST", "/faults", "{").status, 400);
    dev.run("topic list");
}
