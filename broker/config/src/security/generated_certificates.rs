//! Generates certificates for a broker that has configured users but no key store.
//!
//! A CA is created once in the data directory. At every startup it issues a server certificate for the machine's
//! current names and addresses.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use security::{CertificateAuthority, Secret};

use crate::values::listeners::Listener;

/// The directory of the generated files, relative to the data directory.
const DIRECTORY: &str = "certificates";
const CA_CERT_FILE: &str = "ca.pem";
const CA_KEY_FILE: &str = "ca.key";
const KEYSTORE_FILE: &str = "broker.pem";
/// The validity of generated certificates. It is long, so that clients rarely have to install a new CA certificate.
const VALIDITY_DAYS: u32 = 3650;
/// The maximum size of a key or certificate file.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// The maximum number of names in the certificate. Load balancer hosts can have thousands of addresses, which would
/// make the certificate unusable.
const MAX_NAMES: usize = 100;

/// The location and host names of the generated certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GeneratedCertificates {
    directory: PathBuf,
    /// The configured host names by which clients reach this broker.
    hosts: Vec<String>,
}

impl GeneratedCertificates {
    /// Prepares certificates for the advertised and bound host names of these listeners.
    pub(crate) fn for_listeners<'a>(
        data_dir: &Path,
        listeners: impl Iterator<Item = &'a Listener>,
    ) -> GeneratedCertificates {
        let hosts =
            listeners.flat_map(|listener| listener.advertised.iter().map(|(host, _)| host).chain([&listener.host]));
        GeneratedCertificates::new(data_dir, hosts.filter(|host| is_certificate_name(host)).cloned().collect())
    }

    fn new(data_dir: &Path, hosts: Vec<String>) -> GeneratedCertificates {
        GeneratedCertificates { directory: data_dir.join(DIRECTORY), hosts }
    }

    /// Returns the path of the CA certificate that clients must trust.
    pub(crate) fn ca_path(&self) -> PathBuf {
        self.directory.join(CA_CERT_FILE)
    }

    /// Returns the value that the `ssl.*` setting `key` needs in order to use the generated files, or `None` for an
    /// unrelated key.
    pub(crate) fn setting(&self, key: &str) -> Option<String> {
        let path = |name: &str| Some(self.directory.join(name).to_string_lossy().into_owned());
        match key {
            "ssl.keystore.location" => path(KEYSTORE_FILE),
            "ssl.truststore.location" => path(CA_CERT_FILE),
            "ssl.keystore.type" | "ssl.truststore.type" => Some("PEM".to_owned()),
            _ => None,
        }
    }

    /// Creates the CA if it is missing, and issues the server certificate. Blocks on disk I/O.
    ///
    /// # Errors
    /// An I/O error or an invalid existing CA, with the file's path.
    pub fn generate(&self) -> Result<(), String> {
        fs::create_dir_all(&self.directory).map_err(|error| format!("{}: {error}", self.directory.display()))?;
        let ca = match self.read(CA_CERT_FILE)?.zip(self.read(CA_KEY_FILE)?) {
            Some((certificate, key)) => CertificateAuthority::load(&certificate, &Secret::new(key))
                .map_err(|problem| format!("{}: {problem}", self.ca_path().display()))?,
            None => {
                let ca = CertificateAuthority::create("Ottla", VALIDITY_DAYS)?;
                self.write(CA_KEY_FILE, ca.key_pem().reveal(), 0o600)?;
                self.write(CA_CERT_FILE, ca.certificate_pem(), 0o644)?;
                ca
            }
        };
        let hostname = platform::hostname();
        let mut names: Vec<String> = Vec::new();
        // Containers on this machine reach the host as host.docker.internal.
        let standard_names =
            ["localhost", "127.0.0.1", "::1", hostname.as_str(), "host.docker.internal"].map(str::to_owned);
        for name in
            self.hosts.iter().cloned().chain(standard_names).chain(local_addresses().map(|address| address.to_string()))
        {
            if !name.is_empty() && !names.contains(&name) && names.len() < MAX_NAMES {
                names.push(name);
            }
        }
        let issued = ca.issue(&names[0], &names, VALIDITY_DAYS)?;
        self.write(KEYSTORE_FILE, &format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem), 0o600)
    }

    /// Reads a file. Returns `None` if it is missing or empty, as it can be after a power failure.
    fn read(&self, name: &str) -> Result<Option<String>, String> {
        let path = self.directory.join(name);
        let with_path = |problem: String| format!("{}: {problem}", path.display());
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file.map_err(|error| with_path(error.to_string()))?,
        };
        let bytes = config_files::read_limited(file, MAX_FILE_BYTES).map_err(|error| with_path(error.to_string()))?;
        let text = config_files::decode(&bytes.unwrap_or_default()).map_err(with_path)?;
        Ok(Some(text).filter(|text| !text.is_empty()))
    }

    /// Replaces a file atomically.
    fn write(&self, name: &str, text: &str, mode: u32) -> Result<(), String> {
        let (path, temp_path) = (self.directory.join(name), self.directory.join(format!("{name}.new")));
        let write = || {
            let _ = fs::remove_file(&temp_path);
            let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temp_path)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temp_path, &path)
        };
        write().map_err(|error: io::Error| format!("{}: {error}", path.display()))
    }
}

/// Whether the host can be a name in a certificate. An empty host or a wildcard address such as `0.0.0.0` cannot.
fn is_certificate_name(host: &str) -> bool {
    !host.is_empty() && host.parse().map_or(true, |address: IpAddr| !address.is_unspecified())
}

/// Returns this machine's addresses. The certificate needs them because the broker advertises the address that a
/// client connected to.
fn local_addresses() -> impl Iterator<Item = IpAddr> {
    let read = |name| platform::read_proc(name).unwrap_or_default();
    let (routes, interfaces) = (read("net/fib_trie"), read("net/if_inet6"));
    let ipv4: Vec<IpAddr> = ipv4(&routes).map(IpAddr::V4).collect();
    let ipv6: Vec<IpAddr> = ipv6(&interfaces).map(IpAddr::V6).collect();
    ipv4.into_iter().chain(ipv6)
}

/// Parses `/proc/net/fib_trie`, where a local address is followed by a `/32 host LOCAL` line.
fn ipv4(routes: &str) -> impl Iterator<Item = Ipv4Addr> {
    let lines = routes.lines().zip(routes.lines().skip(1));
    let local_entries = lines.filter(|(_, kind)| kind.trim() == "/32 host LOCAL");
    local_entries.filter_map(|(line, _)| line.trim().strip_prefix("|-- ")?.parse().ok())
}

fn ipv6(interfaces: &str) -> impl Iterator<Item = Ipv6Addr> {
    let address = |line: &str| u128::from_str_radix(line.split(' ').next()?, 16).ok().map(Ipv6Addr::from);
    interfaces.lines().filter_map(address).filter(|address| !address.is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn ca_is_kept_and_certificate_is_reissued_for_new_names() {
        let directory = tempfile::tempdir().unwrap();
        let generated = |host: &str| {
            let generated = GeneratedCertificates::new(directory.path(), vec![host.to_owned()]);
            generated.generate().unwrap();
            let read = |key| fs::read_to_string(generated.setting(key).unwrap()).unwrap();
            (read("ssl.truststore.location"), read("ssl.keystore.location"))
        };
        let (ca, first) = generated("one.example");
        let (second_ca, second) = generated("two.example");
        assert!(ca == second_ca && first != second);
        for name in [CA_KEY_FILE, KEYSTORE_FILE] {
            let mode = fs::metadata(directory.path().join(DIRECTORY).join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
    }

    #[test]
    fn local_addresses_are_parsed_from_proc() {
        let routes = "Main:\n  +-- 0.0.0.0/0 3 0 5\n     |-- 0.0.0.0\n        /0 universe UNICAST\n     |-- 10.0.0.7\n        \
                      /32 host LOCAL\n     |-- 10.0.0.255\n        /32 link BROADCAST\n";
        assert_eq!(ipv4(routes).collect::<Vec<_>>(), ["10.0.0.7".parse::<Ipv4Addr>().unwrap()]);
        let interfaces = "fe80000000000000021122fffe334455 02 40 20 80     eth0\n\
                          20010db8000000000000000000000007 02 40 00 80     eth0\n";
        assert_eq!(ipv6(interfaces).collect::<Vec<_>>(), ["2001:db8::7".parse::<Ipv6Addr>().unwrap()]);
    }
}
