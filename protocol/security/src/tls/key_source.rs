//! The source of a key or certificates: a file, or PEM text in a setting.

use ordered::OrderBy;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::Secret;

/// The maximum size of a key or certificate file. It is large enough for a bundle of all public CAs.
const MAX_BYTES: u64 = 16 << 20;
/// The settings that may name a directory of PEM files.
const DIRECTORY_SETTINGS: [&str; 2] = ["ssl.truststore.location", "ssl.ca.location"];

/// A setting that provides keys or certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeystoreSource {
    pub(crate) setting: &'static str,
    pub(crate) location: SourceLocation,
    pub(crate) password: Option<Secret>,
    /// The name of the password setting, for messages.
    pub(crate) password_setting: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SourceLocation {
    File(String),
    /// Inline PEM, which may contain a private key.
    Text(Secret),
}

impl KeystoreSource {
    /// Creates a source from a setting that holds a file path.
    pub(super) fn file(setting: &'static str, value: String) -> Result<KeystoreSource, String> {
        if value.contains("-----BEGIN") {
            return Err(format!(
                "{setting} contains PEM text instead of a file path: put the text in ssl.keystore.key, \
                 ssl.keystore.certificate.chain or ssl.truststore.certificates"
            ));
        }
        Ok(KeystoreSource {
            setting,
            location: SourceLocation::File(value.trim().into()),
            password: None,
            password_setting: "",
        })
    }

    /// Creates a source from a setting that holds PEM text. The value never appears in messages, even if it is
    /// invalid.
    pub(super) fn text(setting: &'static str, value: String) -> Result<KeystoreSource, String> {
        if !value.contains("BEGIN") {
            return Err(format!(
                "{setting} does not contain PEM text, which starts with -----BEGIN: for a file path, use \
                 ssl.keystore.location, ssl.truststore.location, ssl.certificate.location or ssl.key.location"
            ));
        }
        Ok(KeystoreSource {
            setting,
            location: SourceLocation::Text(Secret::new(value)),
            password: None,
            password_setting: "",
        })
    }

    pub(super) fn with_password(self, setting: &'static str, password: Option<Secret>) -> KeystoreSource {
        KeystoreSource { password, password_setting: setting, ..self }
    }

    /// The name for messages: `ssl.keystore.location=/etc/kafka.p12`, or only the setting for inline PEM.
    pub(crate) fn name(&self) -> String {
        match &self.location {
            SourceLocation::File(path) => format!("{}={path}", self.setting),
            SourceLocation::Text(_) => self.setting.into(),
        }
    }

    /// The path to use in suggested commands.
    pub(crate) fn path(&self) -> &str {
        match &self.location {
            SourceLocation::File(path) => path,
            SourceLocation::Text(_) => "FILE",
        }
    }

    pub(super) fn read(&self) -> Result<Vec<u8>, String> {
        let path = match &self.location {
            SourceLocation::File(path) => path,
            SourceLocation::Text(text) => return Ok(text.reveal().into()),
        };
        let mut bytes = Vec::new();
        let read_error = |error: std::io::Error| {
            let remedy = match error.kind() {
                std::io::ErrorKind::NotFound => "create the file, mount it into the container, or correct the path",
                std::io::ErrorKind::PermissionDenied => {
                    "give this process's user read access, for example with chmod or chown"
                }
                std::io::ErrorKind::IsADirectory => "specify a file instead of a directory",
                _ => "check that it is a readable file",
            };
            format!("{} cannot be read ({error}): {remedy}", self.name())
        };
        let is_directory = DIRECTORY_SETTINGS.contains(&self.setting) && Path::new(path).is_dir();
        for file in if is_directory { pem_files(path).map_err(read_error)? } else { vec![path.into()] } {
            let room = (MAX_BYTES + 1).saturating_sub(bytes.len() as u64);
            let start = bytes.len();
            File::open(&file).map_err(read_error)?.take(room).read_to_end(&mut bytes).map_err(read_error)?;
            if is_directory {
                // Decode the files one by one, because each may have its own byte order mark.
                let text = config_files::decode(&bytes.split_off(start));
                bytes.extend(text.map_err(|reason| format!("{}: {}: {reason}", self.setting, file.display()))?.bytes());
                bytes.push(b'\n');
            }
        }
        if bytes.len() as u64 > MAX_BYTES {
            return Err(format!(
                "{} is larger than 16 MiB, which is too large for a key store: correct the path",
                self.name()
            ));
        }
        Ok(bytes)
    }
}

/// The `*.crt` and `*.pem` files of a directory, sorted so that their digest changes only with their contents.
fn pem_files(directory: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut files =
        std::fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "crt" || extension == "pem"));
    files.order();
    Ok(files)
}
