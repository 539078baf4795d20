//! Generates a text listing of the command-line interface from its declarations, with one line per subcommand, option,
//! tool and flag.
//!
//! Each line has the form `NAME: WORD WORD`. `tests/released/programs.rs` compares these lines between releases.

use clap::builder::ValueRange;
use clap::{Arg, ArgAction, Command};
use kafka_tools::{Arity, Flag, KAFKA_TOOLS, KafkaTool, Runner};

use crate::arguments;

/// Returns the listing for the native subcommands and the Kafka-compatible tools.
pub fn interface_lines() -> Vec<String> {
    let mut declaration = arguments::command_definition();
    declaration.build();
    let mut lines = Vec::new();
    describe_command("ottla", &declaration, &mut lines);
    KAFKA_TOOLS.iter().for_each(|tool| describe_kafka_tool(tool, &mut lines));
    lines
}

fn describe_command(path: &str, command: &Command, lines: &mut Vec<String>) {
    let is_top = !path.contains(' ');
    // Global options are listed only once, at the top level.
    let is_listed = |argument: &&Arg| argument.get_id() != "help" && (is_top || !argument.is_global_set());
    let arguments: Vec<&Arg> = command.get_arguments().filter(is_listed).collect();
    let required: Vec<String> =
        arguments.iter().filter(|argument| argument.is_required_set()).map(|a| format!("needs={}", name(a))).collect();
    lines.push(line(&format!("verb {path}"), required));
    for argument in arguments {
        lines.push(line(&format!("verb {path} {}", name(argument)), argument_attributes(argument)));
    }
    for subcommand in command.get_subcommands().filter(|subcommand| subcommand.get_name() != "help") {
        describe_command(&format!("{path} {}", subcommand.get_name()), subcommand, lines);
    }
}

/// Returns an option's name as typed, or a positional argument's index.
fn name(argument: &Arg) -> String {
    match (argument.get_long(), argument.get_index()) {
        (Some(long), _) => format!("--{long}"),
        (None, Some(index)) => format!("<{index}>"),
        (None, None) => argument.get_short().map_or_else(|| argument.get_id().to_string(), |short| format!("-{short}")),
    }
}

fn argument_attributes(argument: &Arg) -> Vec<String> {
    let mut attributes = Vec::new();
    attributes.extend(argument.get_short().map(|short| format!("-{short}")));
    let is_repeatable = matches!(argument.get_action(), ArgAction::Append | ArgAction::Count);
    let takes_several = argument.get_num_args().is_some_and(|count: ValueRange| count.max_values() > 1);
    attributes.extend((is_repeatable || takes_several).then(|| "repeatable".to_owned()));
    attributes.extend(argument.is_global_set().then(|| "everywhere".to_owned()));
    if !argument.get_action().takes_values() {
        attributes.push("switch".to_owned());
        return attributes;
    }
    attributes.push("value".to_owned());
    let defaults: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    attributes.push(format!("default={}", defaults.join(",")));
    let values: Vec<_> = argument.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
    attributes.extend((!values.is_empty()).then(|| format!("one-of={}", values.join(","))));
    attributes
}

fn describe_kafka_tool(tool: &KafkaTool, lines: &mut Vec<String>) {
    let is_implemented = !matches!(tool.runner, Runner::Unimplemented(_));
    lines.push(line(&format!("tool {}", tool.name), is_implemented.then(|| "works".to_owned())));
    for flag in tool.flags {
        lines.push(line(&format!("tool {} --{}", tool.name, flag.name), flag_attributes(flag)));
    }
}

fn flag_attributes(flag: &Flag) -> Vec<String> {
    let arity = match flag.arity {
        Arity::NoValue => "switch",
        Arity::Value(_) | Arity::Number(_) => "value",
        Arity::Optional(_) => "optional-value",
        Arity::Several(_) => "values",
    };
    let hyphens = |name: &str| if name.len() == 1 { "-" } else { "--" };
    let aliases = flag.aliases.iter().map(|alias| format!("{}{alias}", hyphens(alias)));
    std::iter::once(arity.to_owned()).chain(aliases).collect()
}

fn line(name: &str, attributes: impl IntoIterator<Item = String>) -> String {
    let attributes: String =
        attributes.into_iter().map(|attribute| format!(" {}", attribute.replace(char::is_whitespace, "_"))).collect();
    format!("{name}:{attributes}")
}
