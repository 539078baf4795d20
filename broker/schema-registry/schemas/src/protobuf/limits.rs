//! Limits that no real schema reaches, to stop a small input from causing a lot of work.

use super::model::{File, Message, Type};
use crate::SchemaError;

/// The maximum length of a full name, including the package and the enclosing messages.
const FULL_NAME_MAX_BYTES: usize = 500;
/// The maximum nesting depth of message declarations. Compilers for other languages stop here too.
pub(super) const DEPTH_MAX: usize = 32;
/// Limits the number of ranges multiplied by the number of options in an `extensions` declaration, because each range
/// repeats all options.
pub(super) const EXTENSION_OPTIONS_MAX: usize = 10_000;

/// Rejects a file that exceeds a limit.
pub(super) fn check(file: &File) -> Result<(), SchemaError> {
    let package = file.package.as_deref().unwrap_or_default();
    let length = check_name(package, 0)?;
    for group in file.extends.iter().flat_map(|extend| &extend.groups) {
        check_types(std::slice::from_ref(&group.body), length, 0)?;
    }
    check_types(&file.types, length, 0)
}

fn check_name(name: &str, outer_length: usize) -> Result<usize, SchemaError> {
    let length = outer_length + 1 + name.len();
    if length <= FULL_NAME_MAX_BYTES + 1 {
        return Ok(length);
    }
    let start: String = name.chars().take(40).collect();
    Err(SchemaError(format!("the full name of {start} has more than {FULL_NAME_MAX_BYTES} bytes")))
}

fn check_types(types: &[Type], outer_length: usize, depth: usize) -> Result<(), SchemaError> {
    for declared in types {
        let length = check_name(declared.name(), outer_length)?;
        if let Type::Message(message) = declared {
            self::check_message(message, length, depth)?;
        }
    }
    Ok(())
}

fn check_message(message: &Message, length: usize, depth: usize) -> Result<(), SchemaError> {
    if depth == DEPTH_MAX {
        return Err(SchemaError(format!("messages are nested more than {DEPTH_MAX} levels deep")));
    }
    for group in message.all_groups() {
        check_types(std::slice::from_ref(&group.body), length, depth + 1)?;
    }
    check_types(&message.types, length, depth + 1)
}
