//! Generates a text listing of the command-line interface from its declarations, with one line per subcommand, option,
//! tool and flag.
//!
//! Each line has the form `NAME: WORD WORD`. `tests/released/programs.rs` compares these lines between releases.

use clap::builder::ValueRange;
use clap::{Arg, ArgAction, Command};

use crate::arguments;
use crate::faces::{FACES, Face, Flag, Takes, Work};

/// Returns the listing for the native subcommands and the Kafka-compatible tools.
pub fn command_lines() -> Vec<String> {
    let mut declaration = arguments::declaration();
    declaration.build();
    let mut lines = Vec::new();
    describe_verb("ottla", &declaration, &mut lines);
    FACES.iter().for_each(|face| describe_face(face, &mut lines));
    lines
}

fn describe_verb(path: &str, command: &Command, lines: &mut Vec<String>) {
    let is_top = !path.contains(' ');
    // Global options are listed only once, at the top level.
    let own = |argument: &&Arg| argument.get_id() != "help" && (is_top || !argument.is_global_set());
    let arguments: Vec<&Arg> = command.get_arguments().filter(own).collect();
    let needs: Vec<String> =
        arguments.iter().filter(|argument| argument.is_required_set()).map(|a| format!("needs={}", name(a))).collect();
    lines.push(line(&format!("verb {path}"), needs));
    for argument in arguments {
        lines.push(line(&format!("verb {path} {}", name(argument)), of_argument(argument)));
    }
    for verb in command.get_subcommands().filter(|verb| verb.get_name() != "help") {
        describe_verb(&format!("{path} {}", verb.get_name()), verb, lines);
    }
}

/// Returns an option's name as typed, or a positional argument's index.
fn name(argument: &Arg) -> String {
    match (argument.get_long(), argument.get_index()) {
        (Some(long), _) => format!("--{long}"),
        (None, Some(place)) => format!("<{place}>"),
        (None, None) => argument.get_short().map_or_else(|| argument.get_id().to_string(), |short| format!("-{short}")),
    }
}

fn of_argument(argument: &Arg) -> Vec<String> {
    let mut words = Vec::new();
    words.extend(argument.get_short().map(|short| format!("-{short}")));
    let is_repeatable = matches!(argument.get_action(), ArgAction::Append | ArgAction::Count);
    let takes_several = argument.get_num_args().is_some_and(|count: ValueRange| count.max_values() > 1);
    words.extend((is_repeatable || takes_several).then(|| "repeatable".to_owned()));
    words.extend(argument.is_global_set().then(|| "everywhere".to_owned()));
    if !argument.get_action().takes_values() {
        words.push("switch".to_owned());
        return words;
    }
    words.push("value".to_owned());
    let defaults: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    words.push(format!("default={}", defaults.join(",")));
    let values: Vec<_> = argument.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
    words.extend((!values.is_empty()).then(|| format!("one-of={}", values.join(","))));
    words
}

fn describe_face(face: &Face, lines: &mut Vec<String>) {
    let works = !matches!(face.work, Work::Absent(_));
    lines.push(line(&format!("tool {}", face.name), works.then(|| "works".to_owned())));
    for flag in face.flags {
        lines.push(line(&format!("tool {} --{}", face.name, flag.name), of_flag(flag)));
    }
}

fn of_flag(flag: &Flag) -> Vec<String> {
    let takes = match flag.takes {
        Takes::Nothing => "switch",
        Takes::Value(_) | Takes::Number(_) => "value",
        Takes::Optional(_) => "optional-value",
        Takes::Several(_) => "values",
    };
    let hyphens = |name: &str| if name.len() == 1 { "-" } else { "--" };
    let also = flag.also.iter().map(|also| format!("{}{also}", hyphens(also)));
    std::iter::once(takes.to_owned()).chain(also).collect()
}

fn line(name: &str, words: impl IntoIterator<Item = String>) -> String {
    let words: String = words.into_iter().map(|word| format!(" {}", word.replace(char::is_whitespace, "_"))).collect();
    format!("{name}:{words}")
}
