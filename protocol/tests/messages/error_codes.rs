//! Compares all error codes, names and messages with a list generated from Kafka's own class
//! (`golden/ErrorCodes.java`).

use protocol::ErrorCode;

const GOLDEN: &str = include_str!("golden/error-codes-4.3.1.txt");

#[test]
fn numbers_and_names_are_those_of_kafka() {
    let mut theirs: Vec<&str> = GOLDEN.lines().collect();
    theirs.sort_unstable();
    let line = |code: &ErrorCode| {
        let retriable = if code.is_retriable() { "retriable" } else { "fatal" };
        let what = format!("{} {} {retriable}", code.0, code.name().unwrap_or("?"));
        if code.is_none() { what } else { format!("{what} {} {}", code.exception(), code.sentence()) }
    };
    let mut ours: Vec<String> = ErrorCode::ALL.iter().map(line).collect();
    ours.sort_unstable();
    assert_eq!(ours, theirs);
}

#[test]
fn a_number_that_no_release_knows_is_an_error_of_the_server() {
    let (unknown, server) = (ErrorCode(9999), ErrorCode::UNKNOWN_SERVER_ERROR);
    assert_eq!((unknown.sentence(), unknown.exception()), (server.sentence(), server.exception()));
    assert_eq!((unknown.to_string(), ErrorCode::NONE.sentence()), ("ERROR_9999".to_string(), ""));
}
