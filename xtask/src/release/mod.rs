//! `cargo xtask release`: builds everything that a version ships in `target/release-files`, and pushes its image and chart.
//!
//! `.github/workflows/release.yml` runs it for a tag, and `tests/clients/release/run` against a registry on loopback.

mod oci_layout;
mod sbom;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::dist::{self, Binary, VERSION, read};
use crate::image::{self, TESTCONTAINERS_TAG, Target, sha256};
use crate::paths;
use crate::process::output;

const TARGETS: [Target; 2] = [Target::X86_64, Target::Aarch64];
const CHART_DIR: &str = "k8s/chart/ottla";

struct ReleaseOptions {
    /// Where the image goes, such as `registry.example/team/ottla`. The chart goes below it.
    repository: String,
    pushes: bool,
    is_plain_http: bool,
}

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let [tag, repository, flags @ ..] = args else {
        return Err("release: name the tag and the image's repository, as in v1.2.3 registry.example/team/ottla".into());
    };
    let has = |flag: &str| flags.iter().any(|given| given == flag);
    if let Some(unknown) = flags.iter().find(|flag| !["--push", "--plain-http"].contains(&flag.as_str())) {
        return Err(format!("release: unknown argument {unknown}"));
    }
    // Registries refuse capitals, which GitHub allows in a repository's name.
    let options = ReleaseOptions {
        repository: repository.to_lowercase(),
        pushes: has("--push"),
        is_plain_http: has("--plain-http"),
    };
    let notes = release_notes(tag)?;
    let (out, work) = (paths::target().join("release-files"), paths::target().join("release-work"));
    for dir in [&out, &work] {
        let removed = if dir.exists() { fs::remove_dir_all(dir) } else { Ok(()) };
        removed.and_then(|()| fs::create_dir_all(dir)).map_err(|error| format!("{}: {error}", dir.display()))?;
    }
    write(&work.join("notes.md"), notes)?;
    let chart = package_chart(&options.repository, &work, &out)?;
    build_files(&work, &out)?;
    if options.pushes { push(&options, &work.join("image"), &chart) } else { Ok(()) }
}

/// Returns the changelog's section for `tag`, after checking that every file has that version.
fn release_notes(tag: &str) -> Result<String, String> {
    if tag != format!("v{VERSION}") {
        return Err(format!("release: the tag is {tag}, but Cargo.toml has version {VERSION}"));
    }
    let text = |file: &str| Ok::<_, String>(String::from_utf8_lossy(&read(&paths::root().join(file))?).into_owned());
    let chart = format!("{CHART_DIR}/Chart.yaml");
    for (file, line) in [
        (chart.as_str(), format!("\nversion: {VERSION}\nappVersion: \"{VERSION}\"\n")),
        ("packages/npm/package.json", format!("\"version\": \"{VERSION}\"")),
    ] {
        if !text(file)?.contains(&line) {
            return Err(format!("release: {file} does not have version {VERSION}"));
        }
    }
    let changelog = text("CHANGELOG.md")?;
    let section = changelog.split("\n## ").find_map(|section| section.strip_prefix(&format!("{VERSION}\n")));
    Ok(section.ok_or(format!("release: CHANGELOG.md has no section \"## {VERSION}\""))?.trim().to_owned())
}

/// Builds the packages, the images, the SBOM, and the checksums of all files in `out`.
fn build_files(work: &Path, out: &Path) -> Result<(), String> {
    let (mut binaries, mut archives, mut programs) = (Vec::new(), Vec::new(), Vec::new());
    for target in TARGETS {
        let (built, metadata) = image::build_shipped(target)?;
        let archive = out.join(format!("ottla-{VERSION}-image-{}.tar", target.debian_arch()));
        write(&archive, read(&built)?)?;
        archives.push(archive);
        programs.extend(metadata.packaged.into_iter().map(|(name, version)| (name.to_owned(), version)));
        binaries.push(Binary { path: image::build_program(target)?, target });
    }
    dist::package(&binaries, out)?;
    let archives: Vec<&Path> = archives.iter().map(PathBuf::as_path).collect();
    oci_layout::combine(&archives, &work.join("image"))
        .map_err(|error| format!("cannot combine the images: {error}"))?;
    programs.sort();
    programs.dedup();
    write(&out.join(format!("ottla-{VERSION}.cdx.json")), format!("{:#}\n", sbom::build(&TARGETS, &programs)?))?;
    let entries = fs::read_dir(out).map_err(|error| format!("{}: {error}", out.display()))?.flatten();
    let mut names: Vec<String> = entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    let line = |name: &String| Ok(format!("{}  {name}\n", sha256::hex(&read(&out.join(name))?)));
    write(&out.join("SHA256SUMS"), names.iter().map(line).collect::<Result<String, String>>()?)
}

/// Packages the chart with `repository` as its default image, so that it installs without any value.
fn package_chart(repository: &str, work: &Path, out: &Path) -> Result<PathBuf, String> {
    let (registry, name) =
        repository.split_once('/').ok_or("release: the repository must start with a registry's host")?;
    output(Command::new("cp").arg("-RL").arg(paths::root().join(CHART_DIR)).arg(work))?;
    let (values_path, local) = (work.join("ottla/values.yaml"), "\nimage:\n  registry: \"\"\n  repository: ottla\n");
    let values = String::from_utf8_lossy(&read(&values_path)?).into_owned();
    if !values.contains(local) {
        return Err(format!("release: {CHART_DIR}/values.yaml no longer has the lines {local:?}"));
    }
    // The registry is part of the repository, so that a user's own `image.repository` is not prefixed with it.
    write(&values_path, values.replace(local, &local.replace("ottla", &format!("{registry}/{name}"))))?;
    output(Command::new("helm").arg("package").arg(work.join("ottla")).arg("--destination").arg(work))?;
    let chart = out.join(format!("ottla-chart-{VERSION}.tgz"));
    write(&chart, read(&work.join(format!("ottla-{VERSION}.tgz")))?)?;
    Ok(chart)
}

/// The chart goes last, because it refers to the image.
fn push(options: &ReleaseOptions, layout: &Path, chart: &Path) -> Result<(), String> {
    let repository = &options.repository;
    // A version such as 1.2.3-rc.1 moves no other tag.
    let moving_tags = ["latest", TESTCONTAINERS_TAG].into_iter().filter(|_| !VERSION.contains('-'));
    for tag in std::iter::once(VERSION).chain(moving_tags) {
        let mut skopeo = Command::new("skopeo");
        skopeo.args(["copy", "--all", "--preserve-digests", "--retry-times=3"]);
        skopeo.args(options.is_plain_http.then_some("--dest-tls-verify=false"));
        output(skopeo.arg(format!("oci:{}", layout.display())).arg(format!("docker://{repository}:{tag}")))?;
        println!("pushed {repository}:{tag}");
    }
    let mut helm = Command::new("helm");
    helm.arg("push").arg(chart).arg(format!("oci://{repository}/charts"));
    output(helm.args(options.is_plain_http.then_some("--plain-http")))?;
    println!("pushed oci://{repository}/charts/ottla:{VERSION}");
    Ok(())
}

fn write(path: &Path, content: impl AsRef<[u8]>) -> Result<(), String> {
    fs::write(path, content).map_err(|error| format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_current_version_can_be_released() {
        assert!(release_notes(&format!("v{VERSION}")).is_ok_and(|notes| !notes.is_empty() && !notes.contains("\n## ")));
        assert!(release_notes("v999.0.0").is_err());
    }
}
