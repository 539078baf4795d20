//! Lists configs, their environment variables and APIs, from the tables that generate the reference pages.

use broker::config::ConfigInput;
use broker::reference_docs;

/// A test value that is valid as both a port and a name.
const VALUE: &str = "9095";
const HOST_NAME: &str = "KAFKA_ADVERTISED_HOST_NAME";

pub(super) fn lines() -> Vec<String> {
    let mut lines: Vec<String> = rows(&reference_docs::apis()).map(|row| api(&row)).collect();
    let configuration = reference_docs::configuration();
    let (broker_section, topic_section) =
        configuration.split_once("## Topic settings").expect("the page has two parts");
    for row in rows(broker_section) {
        let variable = env_variable_for(&row[0]).map(|variable| format!(" variable={variable}"));
        lines.push(setting("broker", &row) + &variable.unwrap_or_default());
    }
    lines.extend(rows(topic_section).map(|row| setting("topic", &row)));
    for (name, values) in reference_docs::ignored_names() {
        let format_value = |value: &&str| if value.is_empty() { "''".to_owned() } else { value.replace(',', "+") };
        let values: Vec<String> = values.iter().map(format_value).collect();
        let one_of = if values.is_empty() { String::new() } else { format!(" one-of={}", values.join(",")) };
        lines.push(format!("setting broker {name}:{one_of}"));
    }
    for variable in reference_docs::special_variables() {
        // Some variables take effect only if the advertised host name is set too, so always set it, and list only the
        // keys that `variable` adds or changes.
        let others = [HOST_NAME].into_iter().filter(|other| *other != variable);
        let before = settings_from_variables(others.clone());
        let changed =
            settings_from_variables(others.chain([variable])).into_iter().filter(|setting| !before.contains(setting));
        let keys: String = changed.map(|(key, _)| format!(" sets={key}")).collect();
        lines.push(format!("variable {variable}:{keys}"));
    }
    lines
}

/// Returns the cells of each body row of the Markdown tables in `page`.
fn rows(page: &str) -> impl Iterator<Item = Vec<String>> {
    let rows = page.lines().filter(|line| line.starts_with("| ") && !line.ends_with("| Description |"));
    let cells = |row: &str| row.split('|').skip(1).map(|cell| cell.trim().replace('`', "")).collect();
    rows.filter(|line| !line.starts_with("| API ")).map(cells)
}

fn api(row: &[String]) -> String {
    let (from, to) = row[2].split_once(" to ").expect("the first and the last version");
    format!("api {}: key={} from={from} to={to}", row[0], row[1])
}

/// Formats a setting's table row as one line. The cells are name, type, default, valid values, update mode and
/// description.
fn setting(scope: &str, row: &[String]) -> String {
    let mut attributes = vec![
        row[1].clone(),
        format!("default={}", row[2].replace("depends on memory", "from memory").replace(' ', "-")),
    ];
    // Such a range stops no broker from starting, and has always applied to dynamic values.
    if !row[5].contains("An invalid static value is ignored") {
        attributes.extend(limits(&row[3]));
    }
    attributes.extend((row[4] == "dynamic").then(|| "dynamic".to_owned()));
    format!("setting {scope} {}: {}", row[0], attributes.join(" "))
}

/// Parses `[1,...,9] or -1` or `[lz4, zstd]`. Free text cannot be compared and is ignored.
fn limits(values: &str) -> Vec<String> {
    let Some((range, more)) = values.strip_prefix('[').and_then(|rest| rest.split_once(']')) else { return Vec::new() };
    let values: Vec<&str> = range.split(',').map(str::trim).collect();
    let mut attributes: Vec<String> =
        more.strip_prefix(" or ").map(|other| format!("or={other}")).into_iter().collect();
    match values[..] {
        [from, "..."] => attributes.push(format!("from={from}")),
        [from, "...", to] => attributes.extend([format!("from={from}"), format!("to={to}")]),
        _ => attributes.push(format!("one-of={}", values.join(","))),
    }
    attributes
}

/// Returns the environment variable that sets a config key, or `None` if there is none. A `KAFKA_` variable counts only
/// if Bitnami's spelling, `KAFKA_CFG_`, works too.
fn env_variable_for(key: &str) -> Option<String> {
    let escape_char = |c: char| match c {
        '.' => "_".to_owned(),
        '_' => "__".to_owned(),
        '-' => "___".to_owned(),
        c => c.to_ascii_uppercase().to_string(),
    };
    let name: String = key.chars().map(escape_char).collect();
    let sets_key =
        |variable: &String| settings_from_variables([variable.as_str()]) == [(key.to_owned(), VALUE.to_owned())];
    if name.starts_with("OTTLA_") {
        return Some(name).filter(sets_key);
    }
    let bitnami_name = format!("KAFKA_CFG_{name}");
    Some(format!("KAFKA_{name}")).filter(|name| sets_key(name) && sets_key(&bitnami_name))
}

/// The config keys and values that the variables set.
fn settings_from_variables<'a>(variables: impl IntoIterator<Item = &'a str>) -> Vec<(String, String)> {
    let environment = variables.into_iter().map(|variable| (variable.to_owned(), VALUE.to_owned())).collect();
    let settings = ConfigInput { environment, ..ConfigInput::default() }.settings().expect("no variable names a file");
    settings.into_iter().collect()
}
