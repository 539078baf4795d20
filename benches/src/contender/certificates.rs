//! Certificates generated with `ottla cert`, and the matching client TLS settings.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use security::ClientSecurity;

use crate::cargo_build;

/// The directory that holds the certificates.
pub(crate) struct Certificates(pub(crate) PathBuf);

impl Certificates {
    /// Generates a CA and a server certificate for this machine.
    pub(crate) fn generate(directory: &Path, ottla: &Path) -> Result<Certificates, String> {
        let mut command = Command::new(ottla);
        command.args(["cert", "server", "--dir"]).arg(directory);
        cargo_build::output(command)?;
        Ok(Certificates(directory.to_owned()))
    }

    /// Path of the PEM keystore with the listener's key and certificate chain.
    pub(crate) fn key_store(&self) -> PathBuf {
        self.0.join("server.pem")
    }

    /// Client TLS settings, pinned to the cipher suite that all systems under test prefer, so that results are
    /// comparable.
    pub(crate) fn client_security(&self) -> Result<Arc<ClientSecurity>, String> {
        let ca_path = self.0.join("ca.crt").display().to_string();
        ClientSecurity::read(&|key| match key {
            "security.protocol" => Some("SSL".to_owned()),
            "ssl.truststore.location" => Some(ca_path.clone()),
            "ssl.enabled.protocols" => Some("TLSv1.3".to_owned()),
            "ssl.cipher.suites" => Some("TLS_AES_256_GCM_SHA384".to_owned()),
            _ => None,
        })
    }
}
