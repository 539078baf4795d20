//! Key store errors, as fragments of user-facing messages.

/// A key store error. It completes a message that starts with the setting and the file:
/// `ssl.keystore.location=/etc/kafka.p12 {found}: {cure}`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fault {
    /// None of the given passwords works.
    Locked { format: &'static str, what: Lock },
    /// Any other problem. `FILE` in `cure` is a placeholder for the file's path.
    Other { found: String, cure: String },
}

/// The part of a store that a password protects.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Lock {
    Store,
    Key,
}

/// The remedy for an unsupported store that `keytool` can read.
const CONVERT: &str =
    "convert it with `keytool -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype PKCS12`";

/// The remedy for Bouncy Castle stores, for which `keytool` needs the provider.
const CONVERT_BOUNCY_CASTLES: &str = "convert it with `keytool -importkeystore -srckeystore FILE -srcstoretype KIND \
                                      -providerclass org.bouncycastle.jce.provider.BouncyCastleProvider -providerpath \
                                      bcprov.jar -destkeystore NEW.p12 -deststoretype PKCS12`, where KIND is BKS, UBER or \
                                      BCFKS";

impl Fault {
    pub(crate) fn other(found: impl Into<String>, cure: impl Into<String>) -> Fault {
        Fault::Other { found: found.into(), cure: cure.into() }
    }

    /// An error for an unsupported store that `keytool` can convert.
    pub(crate) fn foreign(found: impl Into<String>) -> Fault {
        Fault::other(found, CONVERT)
    }

    pub(crate) fn bouncy_castles() -> Fault {
        Fault::other("appears to be in a Bouncy Castle format, which is not supported", CONVERT_BOUNCY_CASTLES)
    }

    pub(crate) fn damaged(format: &str) -> Fault {
        Fault::other(
            format!("is a truncated or corrupt {format}"),
            "copy it again in binary mode, and check it with `keytool -list -keystore FILE`",
        )
    }

    /// Formats the error for a subject that is not a setting.
    pub(crate) fn about(&self, what: &str) -> String {
        match self {
            Fault::Other { found, cure } => format!("{what} {found}: {cure}"),
            Fault::Locked { format, .. } => format!("{what} is a {format} that cannot be opened with this password"),
        }
    }
}
