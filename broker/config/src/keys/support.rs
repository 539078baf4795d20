//! Tells tools whether the broker would apply a setting.

use super::key_table;
use super::unknown;
use super::unsupported::{self, Handling};

/// Whether the broker has a setting of this name, which may have a listener's prefix.
pub fn is_broker_key(name: &str) -> bool {
    key_table::broker_key(super::per_listener::listener_key(name).unwrap_or(name)).is_some()
}

/// Checks one broker setting on its own, without its conflicts with other settings.
///
/// # Errors
/// The reason why the broker would reject or ignore the setting.
pub fn check_setting(name: &str, value: &str) -> Result<(), String> {
    let Some(key) = key_table::broker_key(name) else {
        return match unsupported::handling(name, value) {
            Some(Handling::RejectedUnless(accepted, _)) if unsupported::is_accepted(accepted, value) => Ok(()),
            Some(Handling::Rejected(remedy) | Handling::RejectedUnless(_, remedy)) => {
                Err(format!("it is not supported: {remedy}"))
            }
            Some(Handling::NoEffect(reason)) => Err(format!("it has no effect: {reason}")),
            None => Err(unknown::reason(name)),
        };
    };
    match key.no_effect {
        Some(reason) => Err(format!("it has no effect: {reason}")),
        None => key.parse(value).map(drop),
    }
}
