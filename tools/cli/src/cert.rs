//! `ottla cert`: creates a private CA and issues broker and client certificates.
//!
//! Each certificate is written in three forms: a `.pem` file with the key and chain, for Kafka's PEM keystores;
//! separate `.crt` and `.key` files, for librdkafka and most other clients; and a `.p12` file.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use security::{CertificateAuthority, Secret};
use toolkit::error::{Failure, Outcome};
use toolkit::local_broker_config::BrokerSettingsLoader;
use toolkit::small_file::read_text;
use toolkit::terminal_output::{Format, OutputArgs, print_result, print_text};

const CA_FILE_STEM: &str = "ca";
const CA_NAME: &str = "Ottla CA";
/// The CA certificate is valid for ten years, because replacing the CA means updating every truststore by hand.
const CA_DAYS: u32 = 3650;
/// The conventional keystore password. The file is protected by its permissions, not by the password.
const P12_PASSWORD: &str = "changeit";

#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Create a broker certificate for the host names that clients connect to
    #[command(after_help = "\
Examples:
  # Create a CA and a certificate for this machine in ./certs
  ottla cert server

  # Include another host name and an IP address
  ottla cert server kafka.example.com 192.0.2.10")]
    Server(CertServerArgs),
    /// Create a client certificate for mutual TLS authentication
    #[command(after_help = "\
Examples:
  # Create a certificate for the principal User:CN=alice
  ottla cert client alice

  # Replace it with one that is valid for 90 days
  ottla cert client alice --days 90 --force")]
    Client(CertClientArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CertServerArgs {
    /// Additional host names and IP addresses; the hosts in advertised.listeners, localhost and this machine's host
    /// name are always included
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Broker configuration file to read advertised.listeners from [default: environment variables only]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    common: CertArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CertClientArgs {
    /// User name; the client authenticates as the principal User:CN=NAME
    name: String,
    #[command(flatten)]
    common: CertArgs,
}

#[derive(Debug, Args)]
struct CertArgs {
    /// Directory for the certificate files and the CA; a CA is created if the directory has none
    #[arg(long, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    /// Number of days that the certificate is valid
    #[arg(long, value_name = "N", default_value_t = 825, value_parser = clap::value_parser!(u32).range(1..=CA_DAYS as i64))]
    days: u32,
    /// Password for the .p12 file
    #[arg(long, value_name = "TEXT", default_value = P12_PASSWORD)]
    password: String,
    /// Replace an existing certificate
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
}

impl CertArgs {
    /// Prints text for a person, unless the output is JSON.
    fn tell(&self, text: &str) -> Outcome {
        if self.output.output == Format::Table { print_text(text) } else { Ok(()) }
    }
}

pub(crate) fn run(subcommand: &CertCommand, settings: BrokerSettingsLoader) -> Outcome {
    match subcommand {
        CertCommand::Server(args) => {
            let settings = settings(args.config.clone()).map_err(Failure::Input)?;
            let text = |key: &str| settings.get(key).map(String::as_str).unwrap_or_default();
            let names = names(&args.names, text("advertised.listeners"), text("listeners"));
            let stem = "server";
            let common_name = names.first().cloned().unwrap_or_default();
            issue(&args.common, stem, &common_name, &names)?;
            let file = args.common.dir.join(stem).with_extension("pem");
            args.common.tell(&format!(
                "valid for {}\n\nadd to the broker configuration:\n  ssl.keystore.type=PEM\n  \
                 ssl.keystore.location={}\n\n{}",
                names.join(", "),
                file.display(),
                trust_instructions(&args.common.dir)
            ))
        }
        CertCommand::Client(args) => {
            if args.name.is_empty() || args.name.contains(['/', '\0']) || args.name.starts_with('.') {
                return Err(Failure::Input(format!(
                    "invalid user name {:?}: it is used as a file name, so it must not be empty, start with '.' \
                     or contain '/'",
                    args.name
                )));
            }
            if [CA_FILE_STEM, "server"].contains(&args.name.as_str()) {
                return Err(Failure::Input(format!(
                    "the name {} is reserved for the CA and server files; choose another name",
                    args.name
                )));
            }
            issue(&args.common, &args.name, &args.name, &[])?;
            let file = args.common.dir.join(&args.name);
            let password = Some(&*args.common.password).filter(|password| *password == P12_PASSWORD);
            // Recommend the `.p12` file for Java, because Java clients before 3.3 cannot load an unencrypted key from a
            // PEM file.
            args.common.tell(&format!(
                "valid for User:CN={0}\n\nadd to the client configuration:\n  Java        \
                 ssl.keystore.type=PKCS12, ssl.keystore.location={1}.p12, ssl.keystore.password={2}\n  \
                 librdkafka  ssl.certificate.location={1}.crt, ssl.key.location={1}.key\n\n{3}",
                args.name,
                file.display(),
                password.unwrap_or("PASSWORD"),
                trust_instructions(&args.common.dir)
            ))
        }
    }
}

/// Returns instructions for configuring clients to trust the CA.
fn trust_instructions(dir: &Path) -> String {
    let file = dir.join("ca.crt");
    format!(
        "configure clients to trust {0}:\n  Java        ssl.truststore.type=PEM, ssl.truststore.location={0}\n  \
         librdkafka  ssl.ca.location={0}\n",
        file.display()
    )
}

/// Returns the distinct host names and addresses for a broker certificate: `extra_names`, then the advertised hosts, the
/// listener hosts and the local names.
fn names(extra_names: &[String], advertised: &str, listeners: &str) -> Vec<String> {
    let listener_hosts = advertised.split(',').chain(listeners.split(',')).filter_map(host);
    let uname = rustix::system::uname();
    let hostname = &*uname.nodename().to_string_lossy();
    // Containers reach their host as `host.docker.internal`.
    let local_names = [hostname, "localhost", "127.0.0.1", "::1", "host.docker.internal"].map(str::to_owned);
    let mut seen = BTreeSet::new();
    let all = extra_names.iter().map(|name| name.trim().to_owned()).chain(listener_hosts).chain(local_names);
    all.filter(|name| !name.is_empty() && seen.insert(name.to_ascii_lowercase())).collect()
}

/// Extracts the host from `NAME://host:port`. Returns `None` for a wildcard address.
fn host(listener: &str) -> Option<String> {
    let (_, address) = listener.trim().split_once("://")?;
    let (host, _) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let is_wildcard = host.is_empty() || host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
    (!is_wildcard).then(|| host.to_owned())
}

fn issue(args: &CertArgs, stem: &str, common_name: &str, names: &[String]) -> Outcome {
    let CertArgs { dir, days, password, force, output } = args;
    let path = |extension: &str| dir.join(format!("{stem}.{extension}"));
    if !force && path("pem").exists() {
        let path = path("pem");
        return Err(Failure::Input(format!("{} already exists; use --force to replace it", path.display())));
    }
    fs::create_dir_all(dir).map_err(|error| Failure::Input(format!("{}: {error}", dir.display())))?;
    let ca = load_or_create_ca(args)?;
    let issued = ca.issue(common_name, names, *days).map_err(Failure::Input)?;
    let (chain, key) = (&issued.certificate_pem, issued.key_pem.reveal());
    let p12 = issued.pkcs12(&Secret::new(password)).map_err(Failure::Input)?;
    replace_file(&path("crt"), chain.as_bytes(), false)?;
    replace_file(&path("key"), key.as_bytes(), true)?;
    replace_file(&path("p12"), &p12, true)?;
    // The `.pem` file is written last, so its presence means that the set is complete.
    replace_file(&path("pem"), format!("{key}{chain}").as_bytes(), true)?;
    let files = ["pem", "crt", "key", "p12"].map(|extension| (extension, path(extension).display().to_string()));
    let ca_file = dir.join("ca.crt").display().to_string();
    let result =
        serde_json::json!({ "common_name": common_name, "names": names, "files": ordered::map(files), "ca": ca_file });
    print_result(
        *output,
        &result,
        &format!("created {0}.pem, {0}.crt, {0}.key and {0}.p12\n", dir.join(stem).display()),
    )
}

/// Loads the CA in `--dir`, or creates one if there is none.
fn load_or_create_ca(args: &CertArgs) -> Result<CertificateAuthority, Failure> {
    let (certificate, key) = (args.dir.join("ca.crt"), args.dir.join("ca.key"));
    match (certificate.exists(), key.exists()) {
        (true, true) => {
            let key = Secret::new(read_text(&key)?);
            let to_failure = |reason| Failure::Input(format!("{}: {reason}", certificate.display()));
            CertificateAuthority::load(&read_text(&certificate)?, &key).map_err(to_failure)
        }
        (false, false) => {
            let ca = CertificateAuthority::create(CA_NAME, CA_DAYS).map_err(Failure::Input)?;
            replace_file(&key, ca.key_pem().reveal().as_bytes(), true)?;
            replace_file(&certificate, ca.certificate_pem().as_bytes(), false)?;
            args.tell(&format!(
                "created a certificate authority (CA): {}; keep {} secret\n",
                certificate.display(),
                key.display()
            ))?;
            Ok(ca)
        }
        (has_certificate, _) => {
            let (existing, missing) = if has_certificate { (&certificate, &key) } else { (&key, &certificate) };
            Err(Failure::Input(format!(
                "{} exists but {} is missing, and the CA requires both; restore the missing file, or use a \
                 different --dir",
                existing.display(),
                missing.display()
            )))
        }
    }
}

/// Replaces a file. A secret file is created with mode 0600, so other users can never read it.
fn replace_file(path: &Path, content: &[u8], is_secret: bool) -> Outcome {
    let to_failure = |error: std::io::Error| Failure::Input(format!("{}: {error}", path.display()));
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(to_failure(error)),
        _ => {}
    }
    let mode = if is_secret { 0o600 } else { 0o644 };
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(content)).map_err(to_failure)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn broker_certificate_covers_advertised_listener_and_local_names() {
        let advertised = "SASL_SSL://kafka.example.com:9094,INNER://[fd00::1]:9092";
        let found = names(&["Extra".into()], advertised, "SASL_SSL://0.0.0.0:9094,INNER://:9092,X://localhost:1");
        assert_eq!(found[..4], ["Extra", "kafka.example.com", "fd00::1", "localhost"]);
        assert!(found.contains(&"127.0.0.1".into()) && !found.contains(&"0.0.0.0".into()), "{found:?}");
        assert_eq!(found.iter().filter(|name| *name == "localhost").count(), 1);
    }

    #[test]
    fn one_ca_signs_all_certificates_and_key_files_are_private() {
        let dir = tempfile::tempdir().unwrap();
        let args = |force| CertArgs {
            dir: dir.path().join("new"),
            days: 30,
            password: "p".into(),
            force,
            output: OutputArgs { output: Format::Table },
        };
        issue(&args(false), "alice", "alice", &[]).unwrap();
        let read = |name: &str| fs::read(dir.path().join("new").join(name)).unwrap();
        let ca_certificate = read("ca.crt");
        issue(&args(false), "bob", "bob", &[]).unwrap();
        assert_eq!(read("ca.crt"), ca_certificate);
        assert!(issue(&args(false), "bob", "bob", &[]).unwrap_err().to_string().contains("--force"));
        issue(&args(true), "bob", "bob", &[]).unwrap();
        for (name, mode) in
            [("ca.key", 0o600), ("bob.key", 0o600), ("bob.pem", 0o600), ("bob.p12", 0o600), ("bob.crt", 0o644)]
        {
            let found = fs::metadata(dir.path().join("new").join(name)).unwrap().permissions().mode();
            assert_eq!(found & 0o777, mode, "{name}");
        }
        fs::remove_file(dir.path().join("new/ca.key")).unwrap();
        assert!(issue(&args(true), "bob", "bob", &[]).unwrap_err().to_string().contains("requires both"));
    }
}
