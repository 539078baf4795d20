//! `cargo xtask test --changed`: selects the checks that a change is likely to break. CI runs all of them.
//!
//! The tests of a crate run if it or a crate that it depends on has changed. The tests of the binary depend on every
//! crate, so `coverage.txt` says which paths they and the other checks cover.

use std::collections::BTreeSet;
use std::process::Command;

use super::checks::{self, Check, Tier};
use crate::{paths, process};

const COVERAGE: &str = include_str!("coverage.txt");
/// The prefix of a row of `coverage.txt` that names a test target of the binary instead of a check.
const BINARY_TEST: &str = "test ";
/// These depend on every crate, so only `coverage.txt` selects their tests.
const TOP_PACKAGES: [&str; 2] = ["ottla", "simulation"];
/// A change to one of these can affect every crate.
const WORKSPACE_FILES: [&str; 4] = ["Cargo.toml", "Cargo.lock", "rust-toolchain.toml", ".cargo/config.toml"];

/// The checks for everything that differs from the commit `base`, including untracked files.
pub(super) fn checks(base: &str) -> Result<Vec<Check>, String> {
    let mut files = git(&["diff", "--name-only", "--no-renames", base, "--"])?;
    files.extend(git(&["ls-files", "--others", "--exclude-standard"])?);
    let (binary_tests, mut names): (Vec<&str>, Vec<&str>) =
        covering(&files).partition(|name| name.starts_with(BINARY_TEST));
    let packages = affected_packages(&files)?;
    names.extend(["fmt", "tidy", "clippy"]);
    let mut selected = checks::checks(Tier::Standard, &names.iter().map(|&name| name.to_owned()).collect::<Vec<_>>())?;
    selected.retain(|check| check.name == checks::BUILD || names.contains(&check.name.as_str()));
    if !packages.is_empty() {
        let selection = packages.iter().flat_map(|package| ["--package", package]);
        selected.push(checks::rust_tests("crates", &selection.chain(["--tests"]).collect::<Vec<_>>()));
    }
    if !binary_tests.is_empty() {
        let selection = binary_tests.iter().flat_map(|name| ["--test", name.trim_start_matches(BINARY_TEST)]);
        selected.push(checks::rust_tests("binary", &selection.collect::<Vec<_>>()));
    }
    Ok(selected)
}

/// Each row of `coverage.txt`: a name, and the path prefixes that it covers.
fn coverage() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    let rows = COVERAGE.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(": "));
    rows.map(|(name, prefixes)| (name, prefixes.split(' ').collect()))
}

fn covering(files: &[String]) -> impl Iterator<Item = &'static str> {
    let is_changed = |prefix: &&str| files.iter().any(|file| file.starts_with(prefix));
    coverage().filter(move |(_, prefixes)| prefixes.iter().any(is_changed)).map(|(name, _)| name)
}

/// The crates that contain one of `files` or depend on such a crate, without `TOP_PACKAGES`.
fn affected_packages(files: &[String]) -> Result<BTreeSet<String>, String> {
    let members = members(&["--depth", "0"])?;
    let is_global = files.iter().any(|file| WORKSPACE_FILES.contains(&file.as_str()));
    let owner = |file: &String| {
        let owners = members.iter().filter(|(_, directory)| file.starts_with(directory));
        owners.max_by_key(|(_, directory)| directory.len())
    };
    let changed: BTreeSet<_> =
        if is_global { members.iter().collect() } else { files.iter().filter_map(owner).collect() };
    let changed = changed.into_iter().map(|(name, _)| name.clone()).collect();
    // A dev-dependency affects only the tests of the crate that declares it, and not that crate's dependents.
    let mut affected = dependents(&dependents(&changed, &["--edges", "normal"])?, &["--edges", "dev", "--depth", "1"])?;
    affected.retain(|name| !TOP_PACKAGES.contains(&name.as_str()));
    Ok(affected)
}

/// `packages`, and the crates that depend on them within the limits that `args` give to `cargo tree`.
fn dependents(packages: &BTreeSet<String>, args: &[&str]) -> Result<BTreeSet<String>, String> {
    let mut all = packages.clone();
    if !packages.is_empty() {
        let roots = packages.iter().flat_map(|name| ["--invert", name]);
        all.extend(members(&roots.chain(args.iter().copied()).collect::<Vec<_>>())?.into_iter().map(|(name, _)| name));
    }
    Ok(all)
}

/// The name and the directory of each workspace member that `cargo tree` prints. The binary's directory is empty.
fn members(args: &[&str]) -> Result<Vec<(String, String)>, String> {
    let root = format!("({}", paths::root().display());
    let parse = |line: &String| {
        let directory = line.split_once(&root)?.1.replace(')', "/");
        Some((line.split(' ').next()?.to_owned(), directory.trim_start_matches('/').to_owned()))
    };
    Ok(process::cargo_tree(&[&["--workspace"], args].concat())?.iter().filter_map(parse).collect())
}

fn git(args: &[&str]) -> Result<Vec<String>, String> {
    let output = Command::new("git").args(args).current_dir(paths::root()).output().map_err(|e| format!("git: {e}"))?;
    if !output.status.success() {
        return Err(format!("git {}: {}", args.join(" "), String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn affected(file: &str) -> Vec<String> {
        affected_packages(&[file.to_owned()]).unwrap().into_iter().collect()
    }

    #[test]
    fn crates_are_selected_through_the_dependency_graph() {
        // These start a broker in their tests.
        assert_eq!(
            affected("broker/src/run.rs"),
            ["broker", "handlers", "http-api", "mirror", "registry-service", "server"]
        );
        let of_fetch = affected("broker/record-handlers/src/fetch.rs");
        let has = |name: &str| of_fetch.iter().any(|package| package == name);
        assert!(has("record-handlers") && has("metrics") && !has("context") && !has("partition"), "{of_fetch:?}");
        assert!(affected("broker/console/src/lib.rs").contains(&"console".to_owned()));
        assert_eq!(affected("docs/limits.md"), [""; 0]);
        assert!(affected("Cargo.lock").contains(&"xtask".to_owned()));
    }

    #[test]
    fn a_handler_selects_the_tests_of_the_protocol_but_not_of_clusters() {
        let files = ["broker/record-handlers/src/fetch.rs".to_owned()];
        let names: Vec<_> = covering(&files).collect();
        assert!(names.contains(&"test system") && names.contains(&"clients/kcat") && !names.contains(&"test cluster"));
    }

    #[test]
    fn every_suite_has_a_row_and_every_row_names_what_exists() {
        let files = paths::source_files(&paths::root()).unwrap();
        let checks = checks::checks(Tier::Full, &[]).unwrap();
        let targets = files.iter().filter_map(|file| {
            let name = file.strip_prefix("tests/")?;
            name.strip_suffix("/main.rs").or(name.strip_suffix(".rs")).filter(|name| !name.contains('/'))
        });
        // The check `image` runs that target with an image.
        let targets: Vec<_> = targets.filter(|name| *name != "image").map(|name| format!("test {name}")).collect();
        for name in checks.iter().filter(|check| check.is_script).map(|check| &check.name).chain(&targets) {
            assert!(coverage().any(|(row, _)| row == name), "coverage.txt has no row for {name}");
        }
        let all_checks = checks::checks(Tier::Long, &[]).unwrap();
        for (name, prefixes) in coverage() {
            assert!(
                targets.iter().chain(all_checks.iter().map(|check| &check.name)).any(|known| known == name),
                "{name}"
            );
            for prefix in prefixes {
                assert!(files.iter().any(|file| file.starts_with(prefix)), "{name}: there is no {prefix}");
            }
        }
    }
}
