//! Parses options: `name = value`, with dotted sub-fields and message literals.

use super::model::{Members, ProtoOption, Value};
use super::tokenizer::{ParseResult, Tokenizer};

/// The maximum nesting depth of braces and brackets.
const DEPTH_MAX: usize = 64;
/// The bytes charged to the parser's memory budget for each option, each part of an option's name and each member of a
/// message literal. Includes an entry in the index that looks up members by name.
const OPTION_BYTES: usize = size_of::<ProtoOption>() + 80;
/// The bytes charged to the parser's memory budget for each item of a list value.
const ITEM_BYTES: usize = size_of::<Value>() + 32;

/// Parses a bracketed option list, if present.
pub(super) fn list(tokenizer: &mut Tokenizer<'_>) -> ParseResult<Vec<ProtoOption>> {
    let mut options = Vec::new();
    if !tokenizer.take_if(b'[')? {
        return Ok(options);
    }
    loop {
        options.push(option(tokenizer, b'=')?);
        if tokenizer.take_if(b']')? {
            options.shrink_to_fit();
            return Ok(options);
        }
        tokenizer.expect_byte(b',')?;
    }
}

/// Parses an option whose name and value are separated by `separator`.
pub(super) fn option(tokenizer: &mut Tokenizer<'_>, separator: u8) -> ParseResult<ProtoOption> {
    nested_option(tokenizer, separator, 0)
}

/// Parses a dotted option name into its parts, each with a flag that says whether it was in parentheses. As in Java's
/// library, the first part is kept whole even if it contains dots.
fn name(tokenizer: &mut Tokenizer<'_>) -> ParseResult<Vec<(String, bool)>> {
    let mut parts: Vec<(String, bool)> = Vec::new();
    loop {
        let first = tokenizer.peek()?;
        let word = tokenizer.name()?;
        // The tokenizer includes dots in a word, so remove the trailing dot that precedes a parenthesized part.
        let (word, has_dot) = word.strip_suffix('.').map_or((word.as_str(), false), |word| (word, true));
        let word = if first == b'[' { format!("[{word}]") } else { word.to_owned() };
        if matches!(first, b'(' | b'[') {
            // A name in parentheses or brackets is an extension, which normalization expands to its full name. Charge
            // the parser's memory budget now for the package or message name that it may gain as a prefix.
            tokenizer.spend(tokenizer.scope_bytes)?;
        }
        if first == b'(' || parts.is_empty() {
            parts.push((word, first == b'('));
        } else {
            parts.extend(word.split('.').take(DEPTH_MAX + 1).map(|part| (part.to_owned(), false)));
        }
        if parts.len() > DEPTH_MAX + 1 || !has_dot && !tokenizer.take_if(b'.')? {
            return Ok(parts);
        }
    }
}

fn nested_option(tokenizer: &mut Tokenizer<'_>, separator: u8, depth: usize) -> ParseResult<ProtoOption> {
    let mut parts = name(tokenizer)?;
    tokenizer.spend(parts.len() * OPTION_BYTES)?;
    let (name, is_custom) = parts.remove(0);
    let depth = depth + parts.len();
    if depth > DEPTH_MAX {
        return tokenizer.error("the name has too many parts");
    }
    // In a message literal, the colon is optional before a message or a list of messages.
    if separator == b'=' || !matches!(tokenizer.peek()?, b'{' | b'<' | b'[') {
        tokenizer.expect_byte(separator)?;
    }
    let mut value = value(tokenizer, depth)?;
    for (name, is_custom) in parts.into_iter().rev() {
        value = Value::SubField(Box::new(ProtoOption { name, is_custom, value }));
    }
    Ok(ProtoOption { name, is_custom, value })
}

fn value(tokenizer: &mut Tokenizer<'_>, depth: usize) -> ParseResult<Value> {
    if depth >= DEPTH_MAX {
        return tokenizer.error(&format!("the value is nested more than {DEPTH_MAX} levels deep"));
    }
    match tokenizer.peek()? {
        b'{' => members(tokenizer, b'}', depth + 1),
        b'<' => members(tokenizer, b'>', depth + 1),
        b'[' => {
            tokenizer.expect_byte(b'[')?;
            let mut items = Vec::new();
            while !tokenizer.take_if(b']')? {
                tokenizer.spend(ITEM_BYTES)?;
                items.push(value(tokenizer, depth + 1)?);
                if !tokenizer.take_if(b',')? && tokenizer.peek()? != b']' {
                    return tokenizer.error("expected a comma or ]");
                }
            }
            items.shrink_to_fit();
            Ok(Value::List(items))
        }
        b'"' | b'\'' => Ok(Value::from_literal(tokenizer.quoted_bytes()?)),
        b'-' | b'0'..=b'9' => Ok(Value::Number(tokenizer.literal()?)),
        _ => Ok(Value::Identifier(tokenizer.literal()?)),
    }
}

fn members(tokenizer: &mut Tokenizer<'_>, close: u8, depth: usize) -> ParseResult<Value> {
    tokenizer.take()?;
    let mut members = Members::default();
    while !tokenizer.take_if(close)? {
        let ProtoOption { name, value, .. } = nested_option(tokenizer, b':', depth)?;
        match (members.get_mut(&name), value) {
            (Some(Value::Map(earlier)), Value::SubField(part)) => earlier.set(part.name, as_quoted(part.value)),
            (_, Value::SubField(part)) => {
                let inner = [(part.name, as_quoted(part.value))].into_iter().collect();
                members.set(name, Value::Map(inner));
            }
            (None, value) => members.set(name, value),
            // A repeated member becomes a list.
            (Some(earlier), value) => {
                if !matches!(earlier, Value::List(_)) {
                    *earlier = Value::List(vec![std::mem::replace(earlier, Value::List(Vec::new()))]);
                }
                if let Value::List(items) = earlier {
                    match value {
                        Value::List(more) => items.extend(more),
                        item => items.push(item),
                    }
                }
            }
        }
        if !tokenizer.take_if(b',')? {
            tokenizer.take_if(b';')?;
        }
    }
    Ok(Value::Map(members))
}

/// Turns a number or identifier into a string value, so that it is printed in quotes. Java's library does the same
/// inside a message literal, for the value of any member with a dot in its name.
fn as_quoted(value: Value) -> Value {
    match value {
        Value::Number(text) | Value::Identifier(text) => Value::Text(text),
        other => other,
    }
}
