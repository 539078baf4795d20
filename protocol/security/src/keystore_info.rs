//! Summarizes a key or certificate file for display.

use crate::certificate::{Certificate, CertificateInfo};
use crate::keystore::{self, IterationBudget};
use crate::tls::PrivateKey;

/// The contents of a key store, a trust store or a PEM file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeystoreInfo {
    /// `PKCS12 store`, `JKS store`, `JCEKS store`, `PEM file` or `DER file`.
    pub format: &'static str,
    /// The number of private keys that can be read with the password.
    pub keys: usize,
    /// All certificates, in file order.
    pub certificates: Vec<CertificateInfo>,
}

impl KeystoreInfo {
    /// Parses a file's bytes. The error describes the problem and the remedy.
    pub fn read(bytes: &[u8], password: Option<&crate::Secret>) -> Result<KeystoreInfo, String> {
        let passwords: Vec<&str> = password.iter().map(|password| password.reveal()).collect();
        let store = keystore::read(bytes, &passwords).map_err(|error| error.message_for("the file"))?;
        let mut budget = IterationBudget::default();
        let opened = store.keys.into_iter().filter_map(|key| {
            let der = keystore::decrypt_key(&key.der.ok()?, &passwords, &mut budget).ok()?;
            PrivateKey::read(&der).ok()
        });
        Ok(KeystoreInfo {
            format: store.format,
            keys: opened.count(),
            certificates: store.certificates.iter().filter_map(|der| Some(Certificate::read(der)?.info())).collect(),
        })
    }
}
