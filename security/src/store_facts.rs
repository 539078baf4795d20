//! Summarizes a key or certificate file for display.

use crate::certificate::{Certificate, CertificateFacts};
use crate::stores::{self, Budget};
use crate::tls::PrivateKey;

/// The contents of a key store, a trust store or a PEM file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreFacts {
    /// `PKCS12 store`, `JKS store`, `JCEKS store`, `PEM file` or `DER file`.
    pub format: &'static str,
    /// The number of private keys that can be read with the password.
    pub keys: usize,
    /// All certificates, in file order.
    pub certificates: Vec<CertificateFacts>,
}

impl StoreFacts {
    /// Parses a file's bytes. The error describes the problem and the remedy.
    pub fn read(bytes: &[u8], password: Option<&crate::Secret>) -> Result<StoreFacts, String> {
        let passwords: Vec<&str> = password.iter().map(|password| password.reveal()).collect();
        let store = stores::read(bytes, &passwords).map_err(|fault| fault.about("the file"))?;
        let mut budget = Budget::default();
        let opened = store.keys.into_iter().filter_map(|key| {
            let der = stores::open_key(&key.der.ok()?, &passwords, &mut budget).ok()?;
            PrivateKey::read(&der).ok()
        });
        Ok(StoreFacts {
            format: store.format,
            keys: opened.count(),
            certificates: store.certificates.iter().filter_map(|der| Some(Certificate::read(der)?.facts())).collect(),
        })
    }
}
