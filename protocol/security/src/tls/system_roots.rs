//! Locates the system's CA bundle.

use std::path::Path;

use super::key_source::KeystoreSource;

/// The bundle paths on Debian and Alpine, Red Hat, SUSE, BSD and macOS.
const BUNDLE_PATHS: [&str; 6] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
    "/usr/local/etc/ssl/cert.pem",
];
/// The environment variable that overrides the path, as in OpenSSL and Go.
const ENV_VARIABLE: &str = "SSL_CERT_FILE";

/// Returns the system's CA bundle.
pub(super) fn find() -> Result<KeystoreSource, String> {
    if let Some(path) = std::env::var(ENV_VARIABLE).ok().filter(|path| !path.is_empty()) {
        return KeystoreSource::file(ENV_VARIABLE, path);
    }
    let found = BUNDLE_PATHS.iter().find(|path| Path::new(path).is_file()).ok_or(
        "ssl.truststore.location is not set, and this system has no CA certificates: set it to a file with the CA \
         that signed the peer's certificate, or set SSL_CERT_FILE to a CA bundle such as Debian's ca-certificates.crt",
    )?;
    KeystoreSource::file("the system trust store", (*found).into())
}
