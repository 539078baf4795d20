//! Shell completion. The scripts are generated from the command line's declaration, and ask `ottla` for the names of topics and
//! groups.

use std::path::PathBuf;
use std::time::Duration;

use clap::ArgMatches;
use clap_complete::Shell;
use client::{ClientError, Target};
use ordered::OrderBy;
use toolkit::admin::partial_queries;
use toolkit::connection_settings::{self, CONFIG_VARIABLE};

use crate::arguments::{BOOTSTRAP_VARIABLE, command_definition};

/// The first argument with which the scripts call `ottla`. The command line so far follows it.
pub(crate) const NAMES_COMMAND: &str = "__complete-names";
/// Takes the place of the word that is being completed, to find out which argument that is.
const MARKER: &str = "ottla-completion-marker";
/// The shell does not respond while it waits.
const TIMEOUT: Duration = Duration::from_secs(2);

/// `COMP_WORDS` is not used, because it splits `host:port`.
const BASH_HOOK: &str = r#"    local line=${COMP_LINE:0:COMP_POINT} typed
    read -ra typed <<<"$line"
    [[ $line == *' ' ]] && typed+=('')
    COMPREPLY=($("${typed[0]}" __complete-names "${typed[@]:1}" 2>/dev/null))
    [[ ${#COMPREPLY[@]} -gt 0 ]] && return 0
"#;
const ZSH_HOOK: &str = r#"    local -a names=(${(f)"$($words[1] __complete-names "${(@)words[2,CURRENT]}" 2>/dev/null)"})
    (( $#names )) && compadd -a names && return 0
"#;
const FISH_HOOK: &str =
    "complete -c ottla -a '(ottla __complete-names (commandline -opc)[2..] (commandline -ct) 2>/dev/null)'\n";

pub(crate) fn script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command_definition(), "ottla", &mut script);
    let (script, start) = (String::from_utf8_lossy(&script), "_ottla() {\n");
    match shell {
        Shell::Bash => script.replacen(start, &[start, BASH_HOOK].concat(), 1),
        Shell::Zsh => script.replacen(start, &[start, ZSH_HOOK].concat(), 1),
        Shell::Fish => script.into_owned() + FISH_HOOK,
        _ => script.into_owned(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Topic,
    Group,
}

/// Returns the names that complete the last of `words`. A failure gives none, because there is nowhere to report it.
pub(crate) fn names(words: &[String]) -> Vec<String> {
    let find = || {
        let (prefix, before) = words.split_last().filter(|(prefix, _)| !prefix.starts_with('-'))?;
        let (kind, matches) = parse(before)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let target = target(&matches)?;
        let found = runtime.block_on(async { tokio::time::timeout(TIMEOUT, list(&target, kind)).await });
        // Do not wait for DNS lookups that may still be blocked in the operating system.
        runtime.shutdown_background();
        let mut names = found.ok()?.ok()?;
        // Internal topics would crowd out the user's.
        names.retain(|name| {
            name.starts_with(prefix) && is_plain(name) && !(prefix.is_empty() && name.starts_with("__"))
        });
        names.order();
        Some(names)
    };
    find().unwrap_or_default()
}

/// Bash inserts a name without quoting it, and any client can choose a group's.
fn is_plain(name: &str) -> bool {
    !name.starts_with('-') && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-/+".contains(c))
}

/// Returns what kind of name follows `words`, if any, and the innermost subcommand's arguments.
fn parse(words: &[String]) -> Option<(Kind, ArgMatches)> {
    let line = ["ottla"].into_iter().chain(words.iter().map(String::as_str)).chain([MARKER]);
    let mut matches = command_definition().ignore_errors(true).try_get_matches_from(line).ok()?;
    let mut path = Vec::new();
    while let Some((name, inner)) = matches.remove_subcommand() {
        path.push(name);
        matches = inner;
    }
    let has_marker = |id: &&str| matches.get_raw(id).is_some_and(|mut values| values.any(|value| value == MARKER));
    let kind = match matches.ids().map(clap::Id::as_str).find(has_marker)? {
        "topic" | "topics" => Kind::Topic,
        "name" | "names" if path.first()? == "topic" && !["create", "apply"].contains(&path.last()?.as_str()) => {
            Kind::Topic
        }
        "group" | "groups" => Kind::Group,
        _ => return None,
    };
    Some((kind, matches))
}

/// The cluster that the command would use.
fn target(matches: &ArgMatches) -> Option<Target> {
    let profile = matches.get_one::<String>("profile");
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty() && profile.is_none());
    let bootstrap = matches.get_one::<String>("bootstrap").cloned().or_else(|| variable(BOOTSTRAP_VARIABLE));
    let config =
        matches.get_one::<PathBuf>("command_config").cloned().or_else(|| variable(CONFIG_VARIABLE).map(PathBuf::from));
    Some(connection_settings::resolve(bootstrap.as_deref(), config.as_deref(), profile.map(String::as_str)).ok()?.0)
}

async fn list(target: &Target, kind: Kind) -> Result<Vec<String>, ClientError> {
    let cluster = target.connect(toolkit::CLIENT_ID).await?;
    Ok(match kind {
        Kind::Topic => cluster.topics(None).await?.into_iter().flatten().map(|topic| topic.name.to_string()).collect(),
        Kind::Group => partial_queries::groups(&cluster).await?.found.into_iter().map(|group| group.group_id).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_offered_only_where_an_existing_topic_or_group_belongs() {
        for (line, expected) in [
            ("produce", Some(Kind::Topic)),
            ("-b k:1 consume a", Some(Kind::Topic)),
            ("consume a --group", Some(Kind::Group)),
            ("topic rm a", Some(Kind::Topic)),
            ("topic alter", Some(Kind::Topic)),
            ("group reset", Some(Kind::Group)),
            ("group reset g --topic", Some(Kind::Topic)),
            ("config set --group", Some(Kind::Group)),
            ("topic create", None),
            ("topic", None),
            ("user delete", None),
            ("produce t --acks", None),
            ("produce t", None),
            ("", None),
        ] {
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            assert_eq!(parse(&words).map(|(kind, _)| kind), expected, "{line}");
        }
    }

    #[test]
    fn each_supported_script_asks_for_names() {
        assert!([Shell::Bash, Shell::Zsh, Shell::Fish].into_iter().all(|shell| script(shell).contains(NAMES_COMMAND)));
    }
}
