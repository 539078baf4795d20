//! Key store errors, as fragments of user-facing messages.

/// A key store error. It completes a message that starts with the setting and the file:
/// `ssl.keystore.location=/etc/kafka.p12 {problem}: {remedy}`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum KeystoreError {
    /// None of the given passwords works.
    WrongPassword { format: &'static str, part: ProtectedPart },
    /// Any other problem. `FILE` in `remedy` is a placeholder for the file's path.
    Other { problem: String, remedy: String },
}

/// The part of a store that a password protects.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ProtectedPart {
    Store,
    Key,
}

/// The remedy for an unsupported store that `keytool` can read.
const CONVERT_REMEDY: &str =
    "convert it with `keytool -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype PKCS12`";

/// The remedy for Bouncy Castle stores, which `keytool` can read only with Bouncy Castle's security provider.
const CONVERT_BOUNCY_CASTLE_REMEDY: &str = "convert it with `keytool -importkeystore -srckeystore FILE -srcstoretype KIND \
                                      -providerclass org.bouncycastle.jce.provider.BouncyCastleProvider -providerpath \
                                      bcprov.jar -destkeystore NEW.p12 -deststoretype PKCS12`, where KIND is BKS, UBER or \
                                      BCFKS";

impl KeystoreError {
    pub(crate) fn other(problem: impl Into<String>, remedy: impl Into<String>) -> KeystoreError {
        KeystoreError::Other { problem: problem.into(), remedy: remedy.into() }
    }

    /// An error for an unsupported store that `keytool` can convert.
    pub(crate) fn unsupported(problem: impl Into<String>) -> KeystoreError {
        KeystoreError::other(problem, CONVERT_REMEDY)
    }

    pub(crate) fn bouncy_castle() -> KeystoreError {
        KeystoreError::other(
            "appears to be in a Bouncy Castle format, which is not supported",
            CONVERT_BOUNCY_CASTLE_REMEDY,
        )
    }

    pub(crate) fn corrupt(format: &str) -> KeystoreError {
        KeystoreError::other(
            format!("is a truncated or corrupt {format}"),
            "copy it again in binary mode, and check it with `keytool -list -keystore FILE`",
        )
    }

    /// Formats the error for a store that does not come from a setting. `subject` describes the store and starts the
    /// message.
    pub(crate) fn message_for(&self, subject: &str) -> String {
        match self {
            KeystoreError::Other { problem, remedy } => format!("{subject} {problem}: {remedy}"),
            KeystoreError::WrongPassword { format, .. } => {
                format!("{subject} is a {format} that cannot be opened with this password")
            }
        }
    }
}
