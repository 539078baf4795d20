//! Matches the private keys of a store with their certificates, and orders the chains.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use super::private_key::PrivateKey;
use super::settings::TlsSettings;
use super::signatures::is_signed_with;
use super::source::Source;
use crate::certificate::{Certificate, CertificateFacts};
use crate::escape::ShellWord;
use crate::stores::{self, Budget, Fault, Lock, Store, is_locked};

/// More keys than a listener needs for all its host names.
const MAX_KEYS: usize = 100;
/// Peers reject longer chains anyway.
const MAX_CHAIN: usize = 8;

/// An endpoint's private keys, each with its certificate chain.
pub(super) struct Identity {
    pub(super) keys: Vec<Arc<CertifiedKey>>,
    /// The leaf certificate of each key.
    pub(super) facts: Vec<CertificateFacts>,
    /// The root of the first chain that has one. Peers need it to trust this endpoint.
    pub(super) root: Option<Vec<u8>>,
}

/// Reads a store, converting any fault to a user-facing message.
pub(super) fn read_store(source: &Source, content: &[u8], key_password: Option<&str>) -> Result<Store, String> {
    let passwords = candidates([source.password.as_ref().map(|password| password.reveal()), key_password]);
    stores::read(content, &passwords).map_err(|fault| sentence(source, &fault, !passwords.is_empty()))
}

/// Returns each password, and also its variant without the trailing newline that `echo` adds to files and secrets.
fn candidates<const N: usize>(passwords: [Option<&str>; N]) -> Vec<&str> {
    let mut all: Vec<&str> = Vec::new();
    for password in passwords.into_iter().flatten() {
        for password in [password, password.trim_end_matches(['\r', '\n'])] {
            if !all.contains(&password) {
                all.push(password);
            }
        }
    }
    all
}

/// Formats a fault as a message with the setting, the file and the remedy.
pub(super) fn sentence(source: &Source, fault: &Fault, has_password: bool) -> String {
    let (name, path) = (source.name(), ShellWord(source.path()));
    match fault {
        Fault::Other { found, cure } => format!("{name} {found}: {}", cure.replace("FILE", &path.to_string())),
        Fault::Locked { format, what: Lock::Store } => {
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
        Fault::Locked { what: Lock::Key, .. } if has_password => format!(
            "{name} has a private key that cannot be decrypted with ssl.key.password or ssl.keystore.password: set \
             ssl.key.password to the key's password"
        ),
        Fault::Locked { what: Lock::Key, .. } => {
            format!("{name} has an encrypted private key: set ssl.key.password")
        }
    }
}

impl Identity {
    /// Parses the keys and certificates of `settings.own`. `contents` holds the bytes of those sources, in the same
    /// order.
    pub(super) fn read(
        settings: &TlsSettings,
        contents: &[Vec<u8>],
        warnings: &mut Vec<String>,
    ) -> Result<Identity, String> {
        let key_password = settings.key_password.as_ref().map(|password| password.reveal());
        let (mut keys, mut certificates, mut is_text) = (Vec::new(), Vec::new(), true);
        for (source, content) in settings.own.iter().zip(contents) {
            let store = read_store(source, content, key_password)?;
            if source.password.is_some() && !store.has_password {
                warnings.push(format!(
                    "{} is a {} and needs no {}: remove the password",
                    source.name(),
                    store.format,
                    source.password_setting
                ));
            }
            is_text &= !store.has_password;
            let before = certificates.len();
            keys.extend(
                store.keys.into_iter().map(|key| (source, key.der, key.certificate.map(|index| before + index))),
            );
            certificates.extend(store.certificates);
        }
        let place = settings.own.iter().map(Source::name).collect::<Vec<_>>().join(" and ");
        let all: Vec<Certificate<'_>> = certificates.iter().filter_map(|der| Certificate::read(der)).collect();
        if all.is_empty() || keys.is_empty() || keys.len() > MAX_KEYS {
            return Err(what_lacks(&place, settings.own.first().filter(|_| is_text), all.len(), keys.len()));
        }
        if is_text
            && key_password.is_some()
            && keys.iter().all(|(_, der, _)| der.as_ref().is_ok_and(|der| !is_locked(der)))
        {
            warnings.push(format!("{place} has an unencrypted private key: remove ssl.key.password"));
        }
        let (mut identity, mut faults) = (Identity { keys: Vec::new(), facts: Vec::new(), root: None }, Vec::new());
        let mut budget = Budget::default();
        for (source, der, certificate) in keys {
            let passwords = candidates([key_password, source.password.as_ref().map(|password| password.reveal())]);
            let key = der
                .and_then(|der| stores::open_key(&der, &passwords, &mut budget))
                .and_then(|der| PrivateKey::read(&der))
                .map_err(|fault| sentence(source, &fault, !passwords.is_empty()));
            let own = certificate.and_then(|index| Certificate::read(&certificates[index]));
            match key.and_then(|key| certify(&place, &key, own, &all)) {
                Ok((key, leaf, root)) => identity.add(key, leaf, root),
                Err(fault) => faults.push(fault),
            }
        }
        if identity.keys.is_empty() {
            return Err(faults.swap_remove(0));
        }
        warnings.extend(faults);
        Ok(identity)
    }

    fn add(&mut self, key: CertifiedKey, leaf: CertificateFacts, root: Option<&[u8]>) {
        self.keys.push(Arc::new(key));
        self.facts.push(leaf);
        self.root = self.root.take().or_else(|| root.map(<[u8]>::to_vec));
    }
}

/// Explains a missing certificate or key, or too many keys. `text` is set for PEM sources, where the key and the
/// certificates may be separate.
fn what_lacks(place: &str, text: Option<&Source>, certificates: usize, keys: usize) -> String {
    let path = ShellWord(text.map_or("", Source::path));
    match (certificates, keys) {
        (_, MAX_KEYS..) if keys > MAX_KEYS => {
            format!(
                "{place} has {keys} private keys, but at most {MAX_KEYS} are supported: create a key store with only \
                 the keys you need"
            )
        }
        (0, _) => format!(
            "{place} has a private key but no certificate for it: add the certificate to the same file, for example \
             with `cat {path} CERTIFICATE.crt > both.pem`, or set ssl.certificate.location and ssl.key.location"
        ),
        _ if text.is_none() => format!(
            "{place} has certificates but no private key, so it may be a trust store: use the store in which `keytool \
             -list` shows a PrivateKeyEntry"
        ),
        _ => format!(
            "{place} has certificates but no private key: if the key is in a separate file, set ssl.key.location and \
             ssl.certificate.location, or combine them with `openssl pkcs12 -export -in {path} -inkey KEY -out \
             both.p12`"
        ),
    }
}

/// Pairs a key with its certificate and the available issuers. Also returns the leaf's details and the root.
fn certify<'a>(
    place: &str,
    key: &PrivateKey,
    own: Option<Certificate<'a>>,
    all: &[Certificate<'a>],
) -> Result<(CertifiedKey, CertificateFacts, Option<&'a [u8]>), String> {
    let fitting = own.iter().chain(all).find_map(|certificate| Some((certificate, key.fitting(certificate)?)));
    let Some((leaf, key)) = fitting else {
        let subjects: Vec<_> = all.iter().take(3).map(|certificate| certificate.facts().subject).collect();
        return Err(format!(
            "{place} has a private key that does not match its certificate ({}): use the key with which the \
             certificate was requested; `openssl x509 -noout -pubkey` and `openssl pkey -pubout` print the same \
             output for a matching pair",
            subjects.join("; ")
        ));
    };
    let (chain, root) = chain_of(leaf, all);
    let chain = chain.iter().map(|link| CertificateDer::from(link.whole.to_vec())).collect();
    Ok((CertifiedKey::new(chain, key), leaf.facts(), root.map(|root| root.whole)))
}

/// Builds the chain from the leaf to the last intermediate, regardless of file order. Also returns the root, if
/// present.
fn chain_of<'a>(leaf: &Certificate<'a>, all: &[Certificate<'a>]) -> (Vec<Certificate<'a>>, Option<Certificate<'a>>) {
    let mut chain = vec![*leaf];
    while let Some(last) = chain.last().filter(|last| !last.is_self_issued() && chain.len() < MAX_CHAIN) {
        let named = || all.iter().filter(|issuer| issuer.subject == last.issuer);
        // Prefer a matching signature, because a CA may have been recreated under the same name.
        let issuer = named().find(|issuer| is_signed_with(last, &issuer.key)).or_else(|| named().next());
        match issuer.filter(|issuer| chain.iter().all(|link| link.whole != issuer.whole)) {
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
