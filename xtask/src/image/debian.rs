//! Third-party content of the image: Debian's static binaries and CA certificates. The packages are downloaded and
//! cached in the target directory.

use super::layout::applets;
use super::{Target, elf};
use crate::paths;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A package with one statically linked program.
struct Package {
    name: &'static str,
    /// The program's path in the package.
    path: &'static str,
    /// The program's name in the image.
    program: &'static str,
}

/// The Debian packages in the image. busybox provides the utilities that Kafka scripts call. The shell is bash, because
/// scripts rely on bash features such as `/dev/tcp`. busybox's shell also drops variables with a hyphen in the name
/// (`KAFKA_LISTENER_NAME_X_SCRAM-SHA-256_...`) and ignores `PATH` in favor of its own `nc`, which lacks `-z`.
const PACKAGES: [Package; 2] = [
    Package { name: "bash-static", path: "bin/bash-static", program: "bash" },
    Package { name: BUSYBOX, path: "bin/busybox", program: "busybox" },
];
const BUSYBOX: &str = "busybox-static";

/// Public CAs, needed to fetch keys from an OAuth provider over HTTPS.
const CA_PACKAGE: &str = "ca-certificates";

/// A file extracted from a package.
pub(crate) struct PackagedFile {
    pub(crate) package: &'static str,
    pub(crate) version: String,
    /// The name under which the image's metadata lists this file's version.
    pub(crate) name: &'static str,
    /// The path in the image.
    pub(crate) path: String,
    pub(crate) bytes: Vec<u8>,
    /// The license text, which is shipped with the file.
    pub(crate) copyright: Vec<u8>,
}

/// Returns the packaged files, downloading packages that are not cached.
///
/// # Errors
/// A download failed. The message explains where to put the package manually.
pub(super) fn packaged_files(target: Target) -> Result<Vec<PackagedFile>, String> {
    PACKAGES.iter().map(|package| extract_program(package, target)).chain([ca_bundle(target)]).collect()
}

/// Concatenates the CA certificates into the standard bundle, which Debian normally generates at install time.
fn ca_bundle(target: Target) -> Result<PackagedFile, String> {
    let (tree, version) = unpack_package(CA_PACKAGE, CA_PACKAGE, target)?;
    let directory = tree.join("usr/share/ca-certificates/mozilla");
    let files = fs::read_dir(&directory).map_err(|e| format!("{}: {e}", directory.display()))?;
    let mut paths: Vec<PathBuf> = files.flatten().map(|file| file.path()).collect();
    paths.sort();
    let mut bytes = Vec::new();
    for path in paths {
        bytes.extend(read(&path)?);
        bytes.push(b'\n');
    }
    let copyright = read(&tree.join("usr/share/doc").join(CA_PACKAGE).join("copyright"))?;
    let path = "etc/ssl/certs/ca-certificates.crt".into();
    Ok(PackagedFile { package: CA_PACKAGE, version, name: CA_PACKAGE, path, bytes, copyright })
}

fn extract_program(package: &Package, target: Target) -> Result<PackagedFile, String> {
    let (tree, version) = unpack_package(package.name, &format!("{}:{}", package.name, target.debian_arch()), target)?;
    let path = tree.join(package.path);
    let bytes = read(&path)?;
    elf::check(&bytes, target).map_err(|problem| format!("{} {problem}", path.display()))?;
    if package.name == BUSYBOX {
        check_applets(target, &path)?;
    }
    let copyright = read(&tree.join("usr/share/doc").join(package.name).join("copyright"))?;
    let path = format!("usr/bin/{}", package.program);
    Ok(PackagedFile { package: package.name, version, name: package.program, path, bytes, copyright })
}

/// Returns the unpacked package's directory and version. `apt_name` is the name passed to apt-get.
fn unpack_package(package: &str, apt_name: &str, target: Target) -> Result<(PathBuf, String), String> {
    let cache = paths::target().join("image").join(target.debian_arch()).join(package);
    let (tree, version_file) = (cache.join("tree"), cache.join("version"));
    if let Ok(version) = fs::read_to_string(&version_file) {
        return Ok((tree, version.trim().to_owned()));
    }
    fs::create_dir_all(&tree).map_err(|e| format!("{}: {e}", tree.display()))?;
    let archive = match archive(&cache) {
        Some(cached) => cached,
        None => {
            download(apt_name, target, &cache)?;
            archive(&cache).ok_or("apt-get downloaded nothing")?
        }
    };
    run(Command::new("dpkg-deb").arg("--extract").arg(&archive).arg(&tree))?;
    let version = output(Command::new("dpkg-deb").arg("--field").arg(&archive).arg("Version"))?;
    fs::write(&version_file, &version).map_err(|e| format!("{}: {e}", version_file.display()))?;
    Ok((tree, version.trim().to_owned()))
}

fn archive(cache: &Path) -> Option<PathBuf> {
    let files = fs::read_dir(cache).ok()?.flatten().map(|file| file.path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "deb")).max()
}

/// Downloads a package into `cache`. If the system's package lists lack it (on a fresh machine, or for a foreign
/// architecture), fetches private lists and leaves the system's unchanged.
fn download(package: &str, target: Target, cache: &Path) -> Result<(), String> {
    let apt = |options: &[String], args: &[&str]| {
        // apt-get rejects architectures that are not configured, so add this one for this invocation.
        let foreign = format!("APT::Architectures::={}", target.debian_arch());
        let mut apt = Command::new("apt-get");
        apt.args(["--quiet", "-o", &foreign, "-o", "APT::Sandbox::User=root"]).args(options).args(args);
        output(apt.current_dir(cache)).map(|_| ())
    };
    if apt(&[], &["download", package]).is_ok() {
        return Ok(());
    }
    let lists = paths::target().join("image").join(target.debian_arch()).join("lists");
    fs::create_dir_all(lists.join("partial")).map_err(|e| format!("{}: {e}", lists.display()))?;
    let private_lists = [
        format!("Dir::State::Lists={}", lists.display()),
        "Dir::Cache::pkgcache=".into(),
        "Dir::Cache::srcpkgcache=".into(),
    ];
    let private_lists: Vec<String> = private_lists.into_iter().flat_map(|option| ["-o".to_owned(), option]).collect();
    apt(&private_lists, &["update"]).and_then(|()| apt(&private_lists, &["download", package])).map_err(|e| {
        format!(
            "{e}\nDebian's {package} is needed: put its .deb into {}, or build where apt-get works",
            cache.display()
        )
    })
}

/// Checks that busybox has every applet that the image links to. If the binary cannot run here, even under emulation,
/// the check is skipped. That is safe because busybox has the same source and configuration on all architectures.
fn check_applets(target: Target, busybox: &Path) -> Result<(), String> {
    let mut list = match target.emulator() {
        None => Command::new(busybox),
        Some(emulator) if output(Command::new(emulator).arg("--version")).is_err() => return Ok(()),
        Some(emulator) => {
            let mut list = Command::new(emulator);
            list.arg(busybox);
            list
        }
    };
    let listed = output(list.arg("--list"))?;
    let listed: Vec<&str> = listed.lines().collect();
    let missing: Vec<&str> = applets().filter(|applet| !listed.contains(applet)).collect();
    if missing.is_empty() { Ok(()) } else { Err(format!("busybox has no applets {}", missing.join(", "))) }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|e| format!("{}: {e}", path.display()))
}

fn run(command: &mut Command) -> Result<(), String> {
    let status = command.stdout(Stdio::null()).status().map_err(|e| format!("{command:?}: {e}"))?;
    if status.success() { Ok(()) } else { Err(format!("{command:?}: {status}")) }
}

pub(super) fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|e| format!("{command:?}: {e}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }
}
