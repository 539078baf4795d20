//! Generates `docs/commands.md` from the help texts, and checks that the page is current.

use clap::{Arg, Command};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/commands.md");
const BEGIN: &str = "<!-- generated: begin -->\n";
const END: &str = "<!-- generated: end -->\n";

fn describe_command(path: &str, command: &Command) -> String {
    let depth = path.split(' ').count();
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    let mut text = format!("{} {path}\n\n{}\n\n", if depth < 3 { "##" } else { "###" }, escape(&about));
    let is_listed = |argument: &&Arg| {
        !argument.is_hide_set() && argument.get_id() != "help" && (depth == 1 || !argument.is_global_set())
    };
    let rows: String = command.get_arguments().filter(is_listed).map(describe_argument).collect();
    if !rows.is_empty() {
        text += &format!("| Argument | Meaning |\n|---|---|\n{rows}\n");
    }
    for child in command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help") {
        text += &describe_command(&format!("{path} {}", child.get_name()), child);
    }
    text
}

fn describe_argument(argument: &Arg) -> String {
    let short = argument.get_short().filter(|_| argument.get_long().is_some());
    let usage = short.map_or_else(|| argument.to_string(), |short| format!("-{short}, {argument}"));
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut help = help.replace("\n\n", ". ").replace('\n', " ");
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values: Vec<_> = values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name()).collect();
        if !values.is_empty() && !argument.is_hide_possible_values_set() {
            help += &format!(" [values: {}]", values.join(", "));
        }
        if let Some(default) = argument.get_default_values().first().filter(|_| !argument.is_hide_default_value_set()) {
            help += &format!(" [default: {}]", default.display());
        }
    }
    format!("| `{}` | {} |\n", usage.replace('|', "\\|"), escape(&help).replace('|', "\\|"))
}

/// Escapes what Markdown would take for HTML, emphasis or mathematics, except in code.
fn escape(text: &str) -> String {
    let escape_prose = |(index, part): (usize, &str)| match index % 2 {
        0 => ["<", "*", "$"].iter().fold(part.to_owned(), |part, sign| part.replace(sign, &format!("\\{sign}"))),
        _ => part.to_owned(),
    };
    text.split('`').enumerate().map(escape_prose).collect::<Vec<_>>().join("`")
}

#[test]
fn command_reference_is_current() {
    let mut command = crate::arguments::command_definition();
    command.build();
    let expected = describe_command("ottla", &command);
    let page = std::fs::read_to_string(PAGE).unwrap();
    let section = page.find(BEGIN).unwrap() + BEGIN.len()..page.find(END).unwrap();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(PAGE, [&page[..section.start], &expected, &page[section.end..]].concat()).unwrap();
    } else {
        assert!(page[section] == expected, "docs/commands.md is out of date: UPDATE=1 cargo test -p cli reference");
    }
}
