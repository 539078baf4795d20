//! Compares all error codes, names and messages with a list generated from Kafka's own class
//! (`golden/ErrorCodes.java`).

use protocol::ErrorCode;

const GOLDEN: &str = include_str!("golden/error-codes-4.4.0.txt");

#[test]
fn error_codes_and_names_match_kafka() {
    let mut expected: Vec<&str> = GOLDEN.lines().collect();
    expected.sort_unstable();
    let line = |code: &ErrorCode| {
        let retriable = if code.is_retriable() { "retriable" } else { "fatal" };
        let prefix = format!("{} {} {retriable}", code.0, code.name().unwrap_or("?"));
        if code.is_none() { prefix } else { format!("{prefix} {} {}", code.exception(), code.default_message()) }
    };
    let mut actual: Vec<String> = ErrorCode::ALL.iter().map(line).collect();
    actual.sort_unstable();
    assert_eq!(actual, expected);
}

#[test]
fn unknown_code_maps_to_unknown_server_error() {
    let (unknown, server) = (ErrorCode(9999), ErrorCode::UNKNOWN_SERVER_ERROR);
    assert_eq!((unknown.default_message(), unknown.exception()), (server.default_message(), server.exception()));
    assert_eq!((unknown.to_string(), ErrorCode::NONE.default_message()), ("ERROR_9999".to_string(), ""));
}
