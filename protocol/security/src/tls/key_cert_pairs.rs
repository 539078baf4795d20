//! Matches the private keys of a store with their certificates, and orders the chains.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use super::key_source::KeystoreSource;
use super::private_key::PrivateKey;
use super::settings::TlsSettings;
use super::signatures::is_signed_with;
use crate::certificate::{Certificate, CertificateInfo};
use crate::escape::ShellWord;
use crate::keystore::{self, IterationBudget, Keystore, KeystoreError, ProtectedPart, is_encrypted};

/// The maximum number of private keys in a store. No listener needs that many, even with one key per host name.
const MAX_KEYS: usize = 100;
/// The maximum number of certificates in a chain. Peers reject longer chains anyway.
const MAX_CHAIN_LENGTH: usize = 8;

/// An endpoint's private keys, each with its certificate chain.
pub(super) struct TlsIdentity {
    pub(super) keys: Vec<Arc<CertifiedKey>>,
    /// The leaf certificate of each key.
    pub(super) leaves: Vec<CertificateInfo>,
    /// The root CA certificate of the first chain that has one. Peers need this certificate to trust this endpoint.
    pub(super) root: Option<Vec<u8>>,
}

/// Reads a store, converting any error to a user-facing message.
pub(super) fn read_store(
    source: &KeystoreSource,
    content: &[u8],
    key_password: Option<&str>,
) -> Result<Keystore, String> {
    let passwords = password_candidates([source.password.as_ref().map(|password| password.reveal()), key_password]);
    keystore::read(content, &passwords).map_err(|error| error_message(source, &error, !passwords.is_empty()))
}

/// Returns each password, and also its variant without the trailing newline that `echo` adds to files and secrets.
fn password_candidates<const N: usize>(passwords: [Option<&str>; N]) -> Vec<&str> {
    let mut candidates: Vec<&str> = Vec::new();
    for password in passwords.into_iter().flatten() {
        for password in [password, password.trim_end_matches(['\r', '\n'])] {
            if !candidates.contains(&password) {
                candidates.push(password);
            }
        }
    }
    candidates
}

/// Formats an error as a message with the setting, the file and the remedy.
pub(super) fn error_message(source: &KeystoreSource, error: &KeystoreError, has_password: bool) -> String {
    let (name, path) = (source.name(), ShellWord(source.path()));
    match error {
        KeystoreError::Other { problem, remedy } => {
            format!("{name} {problem}: {}", remedy.replace("FILE", &path.to_string()))
        }
        KeystoreError::WrongPassword { format, part: ProtectedPart::Store } => {
            let setting = source.password_setting;
            if has_password {
                format!(
                    "{name} is a {format} that cannot be opened with {setting}: check the password with `keytool \
                     -list -keystore {path}`"
                )
            } else {
                format!("{name} is a password-protected {format}: set {setting}")
            }
        }
        KeystoreError::WrongPassword { part: ProtectedPart::Key, .. } if has_password => format!(
            "{name} has a private key that cannot be decrypted with ssl.key.password or ssl.keystore.password: set \
             ssl.key.password to the key's password"
        ),
        KeystoreError::WrongPassword { part: ProtectedPart::Key, .. } => {
            format!("{name} has an encrypted private key: set ssl.key.password")
        }
    }
}

impl TlsIdentity {
    /// Parses the keys and certificates of `settings.key_sources`. `contents` holds their bytes, in the same
    /// order.
    pub(super) fn read(
        settings: &TlsSettings,
        contents: &[Vec<u8>],
        warnings: &mut Vec<String>,
    ) -> Result<TlsIdentity, String> {
        let key_password = settings.key_password.as_ref().map(|password| password.reveal());
        let (mut keys, mut certificates, mut is_pem) = (Vec::new(), Vec::new(), true);
        for (source, content) in settings.key_sources.iter().zip(contents) {
            let store = read_store(source, content, key_password)?;
            if source.password.is_some() && !store.has_password {
                warnings.push(format!(
                    "{} is a {} and needs no {}: remove the password",
                    source.name(),
                    store.format,
                    source.password_setting
                ));
            }
            is_pem &= !store.has_password;
            let before = certificates.len();
            keys.extend(
                store.keys.into_iter().map(|key| (source, key.der, key.certificate.map(|index| before + index))),
            );
            certificates.extend(store.certificates);
        }
        let sources = settings.key_sources.iter().map(KeystoreSource::name).collect::<Vec<_>>().join(" and ");
        let all_certificates: Vec<Certificate<'_>> =
            certificates.iter().filter_map(|der| Certificate::read(der)).collect();
        if all_certificates.is_empty() || keys.is_empty() || keys.len() > MAX_KEYS {
            return Err(explain_incomplete_store(
                &sources,
                settings.key_sources.first().filter(|_| is_pem),
                all_certificates.len(),
                keys.len(),
            ));
        }
        if is_pem
            && key_password.is_some()
            && keys.iter().all(|(_, der, _)| der.as_ref().is_ok_and(|der| !is_encrypted(der)))
        {
            warnings.push(format!("{sources} has an unencrypted private key: remove ssl.key.password"));
        }
        let (mut identity, mut errors) = (TlsIdentity { keys: Vec::new(), leaves: Vec::new(), root: None }, Vec::new());
        let mut budget = IterationBudget::default();
        for (source, der, certificate) in keys {
            let passwords =
                password_candidates([key_password, source.password.as_ref().map(|password| password.reveal())]);
            let key = der
                .and_then(|der| keystore::decrypt_key(&der, &passwords, &mut budget))
                .and_then(|der| PrivateKey::read(&der))
                .map_err(|error| error_message(source, &error, !passwords.is_empty()));
            let linked_certificate = certificate.and_then(|index| Certificate::read(&certificates[index]));
            match key.and_then(|key| certify(&sources, &key, linked_certificate, &all_certificates)) {
                Ok((key, leaf, root)) => identity.add(key, leaf, root),
                Err(error) => errors.push(error),
            }
        }
        if identity.keys.is_empty() {
            return Err(errors.swap_remove(0));
        }
        warnings.extend(errors);
        Ok(identity)
    }

    fn add(&mut self, key: CertifiedKey, leaf: CertificateInfo, root: Option<&[u8]>) {
        self.keys.push(Arc::new(key));
        self.leaves.push(leaf);
        self.root = self.root.take().or_else(|| root.map(<[u8]>::to_vec));
    }
}

/// Returns the error message for a store that lacks a certificate or a key, or has too many keys. `pem_source` is set
/// if the store is PEM, for which the message can suggest separate key and certificate files.
fn explain_incomplete_store(
    sources: &str,
    pem_source: Option<&KeystoreSource>,
    certificates: usize,
    keys: usize,
) -> String {
    let path = ShellWord(pem_source.map_or("", KeystoreSource::path));
    match (certificates, keys) {
        (_, MAX_KEYS..) if keys > MAX_KEYS => {
            format!(
                "{sources} has {keys} private keys, but at most {MAX_KEYS} are supported: create a key store with only \
                 the keys you need"
            )
        }
        (0, _) => format!(
            "{sources} has a private key but no certificate for it: add the certificate to the same file, for example \
             with `cat {path} CERTIFICATE.crt > both.pem`, or set ssl.certificate.location and ssl.key.location"
        ),
        _ if pem_source.is_none() => format!(
            "{sources} has certificates but no private key, so it may be a trust store: use the store in which `keytool \
             -list` shows a PrivateKeyEntry"
        ),
        _ => format!(
            "{sources} has certificates but no private key: if the key is in a separate file, set ssl.key.location and \
             ssl.certificate.location, or combine them with `openssl pkcs12 -export -in {path} -inkey KEY -out \
             both.p12`"
        ),
    }
}

/// Pairs a private key with its certificate and the issuer certificates that are available. Also returns the details of
/// the leaf certificate, and the root certificate if present.
fn certify<'a>(
    sources: &str,
    key: &PrivateKey,
    linked_certificate: Option<Certificate<'a>>,
    all_certificates: &[Certificate<'a>],
) -> Result<(CertifiedKey, CertificateInfo, Option<&'a [u8]>), String> {
    let matching = linked_certificate
        .iter()
        .chain(all_certificates)
        .find_map(|certificate| Some((certificate, key.signing_key_for(certificate)?)));
    let Some((leaf, key)) = matching else {
        let subjects: Vec<_> = all_certificates.iter().take(3).map(|certificate| certificate.info().subject).collect();
        return Err(format!(
            "{sources} has a private key that does not match its certificate ({}): use the key with which the \
             certificate was requested; `openssl x509 -noout -pubkey` and `openssl pkey -pubout` print the same \
             output for a matching pair",
            subjects.join("; ")
        ));
    };
    let (chain, root) = build_chain(leaf, all_certificates);
    let chain = chain.iter().map(|link| CertificateDer::from(link.der.to_vec())).collect();
    Ok((CertifiedKey::new(chain, key), leaf.info(), root.map(|root| root.der)))
}

/// Builds the chain from the leaf to the last intermediate, regardless of file order. Also returns the root, if
/// present.
fn build_chain<'a>(
    leaf: &Certificate<'a>,
    all_certificates: &[Certificate<'a>],
) -> (Vec<Certificate<'a>>, Option<Certificate<'a>>) {
    let mut chain = vec![*leaf];
    while let Some(last) = chain.last().filter(|last| !last.is_self_issued() && chain.len() < MAX_CHAIN_LENGTH) {
        let named = || all_certificates.iter().filter(|issuer| issuer.subject == last.issuer);
        // Among the certificates with the issuer's name, prefer the one whose key verifies the signature, because a CA
        // may have been recreated under the same name.
        let issuer = named().find(|issuer| is_signed_with(last, &issuer.key)).or_else(|| named().next());
        match issuer.filter(|issuer| chain.iter().all(|link| link.der != issuer.der)) {
            Some(issuer) => chain.push(*issuer),
            None => break,
        }
    }
    let root = chain.last().copied().filter(Certificate::is_self_issued);
    if chain.len() > 1 && root.is_some() {
        chain.pop();
    }
    (chain, root)
}
