//! The supported SASL mechanisms.

use std::fmt;
use std::str::FromStr;

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// A user name and a cleartext password.
    Plain,
    /// SCRAM with SHA-256 (RFC 5802, RFC 7677).
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// A signed token (RFC 7628).
    OAuthBearer,
}

impl Mechanism {
    /// All mechanisms, with the safest password mechanism first.
    pub const ALL: [Mechanism; 4] =
        [Mechanism::ScramSha512, Mechanism::ScramSha256, Mechanism::Plain, Mechanism::OAuthBearer];

    /// The name used in the protocol and in settings.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
            Mechanism::OAuthBearer => "OAUTHBEARER",
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Mechanism {
    type Err = String;

    /// Parses a mechanism name. The error lists the supported mechanisms.
    fn from_str(text: &str) -> Result<Mechanism, String> {
        let text = text.trim();
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == text).ok_or_else(|| match text {
            "GSSAPI" => {
                "GSSAPI (Kerberos) is not supported; use SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER".into()
            }
            _ => {
                format!(
                    "{text} is not a supported SASL mechanism; use SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or \
                     OAUTHBEARER"
                )
            }
        })
    }
}
