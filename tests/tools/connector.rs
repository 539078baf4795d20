//! `ottla connector` against a mock Kafka Connect. `tests/clients/connect` uses the real one.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc;
use std::thread;

use test_support::binary_under_test::ottla;
use test_support::tool_broker::DEADLINE;

const STATUS: &str = r#"{"name":"a/b","connector":{"state":"RUNNING","worker_id":"w:8083"},"type":"sink",
    "tasks":[{"id":0,"state":"FAILED","worker_id":"w:8083","trace":"ConnectException: no such bucket"}]}"#;

/// Runs a tool against a mock with a fixed response. Returns the request and the tool's exit code and output.
fn run_against_mock(args: &[&str], status: u16, response: &str) -> (String, Option<i32>, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/connect/", listener.local_addr().unwrap());
    let response = format!("HTTP/1.1 {status} Some\r\nContent-Length: {}\r\n\r\n{response}", response.len());
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut socket = listener.accept().unwrap().0;
        let lines = BufReader::new(socket.try_clone().unwrap()).lines().map(Result::unwrap);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        socket.write_all(response.as_bytes()).unwrap();
        sender.send(head[0].clone()).unwrap();
    });
    let output = ottla().arg("connector").args(args).args(["--connect", &url]).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let request = receiver.recv_timeout(DEADLINE).unwrap_or_else(|_| panic!("{args:?} sent no request: {printed}"));
    (request, output.status.code(), printed)
}

#[test]
fn connectors_are_listed_described_restarted_and_paused() {
    let (request, code, listed) = run_against_mock(&["list"], 200, &format!(r#"{{"a/b":{{"status":{STATUS}}}}}"#));
    assert_eq!((request.as_str(), code), ("GET /connect/connectors?expand=status HTTP/1.1", Some(0)), "{listed}");
    assert_eq!(
        listed.lines().last().unwrap().split_whitespace().collect::<Vec<_>>(),
        ["a/b", "sink", "running", "1", "1"]
    );
    let (_, _, described) = run_against_mock(&["describe", "a/b"], 200, STATUS);
    assert!(described.ends_with("task 0 failed:\nConnectException: no such bucket\n"), "{described}");
    let (request, code, _) = run_against_mock(&["restart", "a/b", "--task", "0"], 204, "");
    assert_eq!((request.as_str(), code), ("POST /connect/connectors/a%2Fb/tasks/0/restart HTTP/1.1", Some(0)));
    let (request, code, _) = run_against_mock(&["pause", "a/b"], 202, "");
    assert_eq!((request.as_str(), code), ("PUT /connect/connectors/a%2Fb/pause HTTP/1.1", Some(0)));
    let (_, code, error) =
        run_against_mock(&["restart", "x"], 404, r#"{"error_code":404,"message":"Unknown connector: x"}"#);
    assert!(code == Some(1) && error.contains("Unknown connector: x"), "{error}");
}
