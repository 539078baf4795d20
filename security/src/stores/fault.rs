//! What can be wrong with a key store, in words that a sentence is made of.

/// Continues a sentence that begins with the setting and the file: `ssl.keystore.location=/etc/kafka.p12 {found}: {cure}`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fault {
    /// No password that was given opens it.
    Locked { format: &'static str, what: Lock },
    /// FILE in the cure stands for the file's name.
    Other { found: String, cure: String },
}

/// What a password is for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Lock {
    Store,
    Key,
}

/// How to write any store that `keytool` reads as one that is read here.
const CONVERT: &str =
    "convert it with `keytool -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype PKCS12`";

/// The same where keytool has to be told who wrote the store.
const CONVERT_BOUNCY_CASTLES: &str = "convert it with `keytool -importkeystore -srckeystore FILE -srcstoretype KIND \
                                      -providerclass org.bouncycastle.jce.provider.BouncyCastleProvider -providerpath \
                                      bcprov.jar -destkeystore NEW.p12 -deststoretype PKCS12`, where KIND is BKS, UBER or \
                                      BCFKS";

impl Fault {
    pub(crate) fn other(found: impl Into<String>, cure: impl Into<String>) -> Fault {
        Fault::Other { found: found.into(), cure: cure.into() }
    }

    /// Of a kind that is not read, though keytool reads it.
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

    /// Where there are no settings to name.
    pub(crate) fn about(&self, what: &str) -> String {
        match self {
            Fault::Other { found, cure } => format!("{what} {found}: {cure}"),
            Fault::Locked { format, .. } => format!("{what} is a {format} that cannot be opened with this password"),
        }
    }
}
