//! What all command-line tools share: settings, output, errors and admin requests.

/// Like `std::eprintln`, but escapes control characters and does not panic if standard error is closed.
#[macro_export]
macro_rules! eprintln {
    ($($text:tt)*) => {
        $crate::terminal_output::print_stderr(&(format!($($text)*) + "\n"))
    };
}

/// Like `eprintln` above, without the newline.
#[macro_export]
macro_rules! eprint {
    ($($text:tt)*) => {
        $crate::terminal_output::print_stderr(&format!($($text)*))
    };
}

pub mod admin;
pub mod clock;
pub mod connection_settings;
pub mod error;
pub mod interrupts;
pub mod local_broker_config;
pub mod profile;
pub mod properties;
pub mod registry_error;
pub mod segment_reader;
pub mod small_file;
pub mod table;
pub mod terminal_output;
pub mod topic_pattern;
pub mod value_parsers;

/// The client ID that the tools send to brokers.
pub const CLIENT_ID: &str = "ottla-cli";
