//! Named profiles: client properties files in the user's configuration directory.

use std::path::PathBuf;

use ordered::OrderBy;

use crate::error::Failure;
use crate::properties::Properties;

const EXTENSION: &str = "properties";

/// Loads a profile.
///
/// # Errors
/// Fails if it is invalid, or missing. The message then lists those that exist.
pub fn load(name: &str) -> Result<Properties, Failure> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    let directory =
        home.ok_or_else(|| Failure::Input("--profile needs $HOME or $XDG_CONFIG_HOME".into()))?.join("ottla");
    let path = directory.join(format!("{name}.{EXTENSION}"));
    if path.exists() {
        return Properties::load_profile(&path);
    }
    let files = std::fs::read_dir(&directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let profiles = files.filter(|file| file.extension().is_some_and(|extension| extension == EXTENSION));
    let mut names: Vec<String> = profiles.filter_map(|file| Some(file.file_stem()?.to_str()?.to_owned())).collect();
    names.order();
    let known = if names.is_empty() { String::new() } else { format!(", or use one of: {}", names.join(", ")) };
    Err(Failure::Input(format!(
        "there is no profile {name}\n  write bootstrap.servers and the client's other properties to {}{known}",
        path.display()
    )))
}
