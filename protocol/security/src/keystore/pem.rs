//! Reads and writes PEM. The parser is lenient and ignores text around the blocks.

use super::legacy_pbe::encrypted_pem_to_der;
use super::{DerKind, Keystore, KeystoreError, StoredKey, detect_der_kind, read as read_any};
use crate::base64;

const FORMAT: &str = "PEM file";
const UNKNOWN_FORMAT: &str = "is not in PKCS12, JKS or PEM format";
const UNKNOWN_FORMAT_REMEDY: &str =
    "use a file that `keytool -list -keystore FILE` or `openssl x509 -in FILE` can read";

struct PemBlock<'a> {
    label: &'a str,
    /// The text between the BEGIN and END lines.
    body: &'a str,
    /// The block's byte offset in the text.
    offset: usize,
}

pub(super) fn read(bytes: &[u8], passwords: &[&str]) -> Result<Keystore, KeystoreError> {
    // Any file in an unknown format arrives here, so it may not be meant as text.
    let text = config_files::decode(bytes).map_err(|reason| {
        KeystoreError::other(UNKNOWN_FORMAT, format!("{UNKNOWN_FORMAT_REMEDY}. If it is PEM, {reason}"))
    })?;
    // Restore the hyphens of the BEGIN and END lines, which word processors replace with dashes.
    let text = text.replace('–', "-").replace('—', "--");
    let mut store = Keystore { format: FORMAT, ..Keystore::default() };
    let mut other_labels: Vec<String> = Vec::new();
    let mut rest = &text[..];
    while let Some(block) = next_block(&text, &mut rest)? {
        if let Some(key) = tool_specific_key(&block) {
            store.keys.push(StoredKey { der: key, certificate: None });
            continue;
        }
        // Skip EC and DH parameter blocks by their label, because `detect_der_kind` below would mistake their content
        // for a key.
        if block.label.ends_with("PARAMETERS") {
            other_labels.push(sanitize_label(block.label));
            other_labels.truncate(3);
            continue;
        }
        let is_wanted = block.label.ends_with("PRIVATE KEY")
            || block.label.contains("CERTIFICATE")
            || block.label.contains("PKCS7");
        let der = base64::decode_lenient(block.body);
        match der.as_deref().and_then(detect_der_kind) {
            Some(DerKind::SigningRequest) => other_labels.insert(0, "CERTIFICATE REQUEST".to_owned()),
            Some(kind) if der.is_some_and(|der| store.add(kind, &der)) => {}
            _ if is_wanted => {
                return Err(KeystoreError::other(
                    format!(
                        "has a corrupt {:?} block at line {}",
                        sanitize_label(block.label),
                        line_number(&text, block.offset)
                    ),
                    "copy the whole block again, from -----BEGIN to END-----",
                ));
            }
            _ => other_labels.push(sanitize_label(block.label)),
        }
        other_labels.truncate(3);
    }
    if !store.keys.is_empty() || !store.certificates.is_empty() {
        return Ok(store);
    }
    if other_labels.iter().any(|label| label.contains("REQUEST")) {
        return Err(KeystoreError::other(
            "contains a certificate signing request instead of a certificate",
            "have it signed, for example with `openssl x509 -req -in FILE -CA ca.crt -CAkey ca.key -days 365`, and \
             use the resulting file",
        ));
    }
    if !other_labels.is_empty() {
        return Err(KeystoreError::other(
            format!("contains only {}", other_labels.join(", ")),
            "use a file with a -----BEGIN CERTIFICATE----- or -----BEGIN PRIVATE KEY----- block",
        ));
    }
    read_base64_store(&text, passwords)
}

/// Encodes DER as a PEM block.
pub(crate) fn write(label: &str, der: &[u8]) -> String {
    let text = base64::encode(der);
    let mut pem = format!("-----BEGIN {label}-----\n");
    for line in text.as_bytes().chunks(64) {
        pem.extend(line.iter().map(|byte| char::from(*byte)));
        pem.push('\n');
    }
    pem + &format!("-----END {label}-----\n")
}

/// Tries to read text without PEM blocks as a base64-encoded key store, as found in Kubernetes secrets.
fn read_base64_store(text: &str, passwords: &[&str]) -> Result<Keystore, KeystoreError> {
    if text.trim().is_empty() {
        return Err(KeystoreError::other("is empty", "write a key store or PEM text to it, or remove the setting"));
    }
    match base64::decode_lenient(text) {
        Some(store) if matches!(store.first(), Some(0x30 | 0xfe)) => read_any(&store, passwords),
        _ => Err(KeystoreError::other(UNKNOWN_FORMAT, UNKNOWN_FORMAT_REMEDY)),
    }
}

/// Converts a key in OpenSSL's legacy encryption to DER, and returns an error for an OpenSSH key. Returns `None` for
/// any other block.
fn tool_specific_key(block: &PemBlock<'_>) -> Option<Result<Vec<u8>, KeystoreError>> {
    if block.body.contains("Proc-Type") && block.body.contains("ENCRYPTED") {
        let key = encrypted_pem_to_der(block.body).ok_or_else(|| {
            KeystoreError::other(
                "has a key in OpenSSL's legacy encryption format with an unsupported cipher",
                "convert it with `openssl pkcs8 -topk8 -in FILE -out NEW.key`",
            )
        });
        return Some(key);
    }
    let openssh_error =
        || KeystoreError::other("has a key in OpenSSH format", "convert it with `ssh-keygen -p -m PKCS8 -f FILE`");
    (block.label == "OPENSSH PRIVATE KEY").then(|| Err(openssh_error()))
}

/// Returns the next block and advances `rest` past it.
fn next_block<'a>(text: &'a str, rest: &mut &'a str) -> Result<Option<PemBlock<'a>>, KeystoreError> {
    let Some(begin) = rest.find("-BEGIN") else { return Ok(None) };
    let offset = text.len() - rest.len() + begin;
    let unterminated = || {
        KeystoreError::other(
            format!("has an unterminated block at line {}", line_number(text, offset)),
            "copy the whole block again, from -----BEGIN to END-----",
        )
    };
    let tail = &rest[begin + "-BEGIN".len()..];
    let (label, body) = tail.split_once('-').ok_or_else(unterminated)?;
    let body = body.trim_start_matches('-');
    let (body, end) = body.split_once("-END").ok_or_else(unterminated)?;
    if body.contains("-BEGIN") {
        return Err(unterminated());
    }
    // Skip the label of the END line.
    *rest = end.split_once('-').map_or("", |(_, rest)| rest);
    Ok(Some(PemBlock { label: label.trim(), body: body.trim_end_matches('-'), offset }))
}

fn line_number(text: &str, offset: usize) -> usize {
    1 + text[..offset].matches('\n').count()
}

/// Sanitizes and truncates an untrusted label for logging.
fn sanitize_label(label: &str) -> String {
    label.chars().filter(|character| !character.is_control()).take(40).collect()
}
