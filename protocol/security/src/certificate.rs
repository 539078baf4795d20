//! X.509 certificate parsing: subject, host names, validity and extensions.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ring::digest::{SHA256, digest};

use crate::der::{BIT_STRING, Element, INTEGER, OCTET_STRING, OID, Reader, SEQUENCE};
use crate::der_time::read_time;
use crate::distinguished_name;

const SUBJECT_ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 17];
const KEY_IDENTIFIER: &[u8] = &[0x55, 0x1d, 14];
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
/// The keyCertSign bit in the first byte of the key usage extension.
const KEY_CERT_SIGN: u8 = 0b0000_0100;
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 30];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 37];
/// The anyExtendedKeyUsage purpose.
const ANY_PURPOSE: &[u8] = &[0x55, 0x1d, 37, 0];
pub(crate) const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
pub(crate) const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
const AUTHORITY_INFO_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];
/// The caIssuers access method, which gives the URL of the issuer's certificate.
const CA_ISSUERS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 0x30, 2];

/// The human-readable fields of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The subject in Java's format, such as `CN=alice,O=acme`. A client's principal is derived from it.
    pub subject: String,
    /// The issuer, in the same format.
    pub issuer: String,
    /// The subject alternative names: host names and IP addresses.
    pub names: Vec<String>,
    /// The start of validity, in seconds since 1970.
    pub not_before: i64,
    /// The end of validity, in seconds since 1970.
    pub not_after: i64,
    /// The X.509 version: 3, or 1 for certificates that `openssl x509 -req` creates without extensions.
    pub version: u8,
    /// The SHA-256 fingerprint, as `openssl x509 -fingerprint -sha256` prints it.
    pub fingerprint: String,
    common_name: Option<String>,
}

impl CertificateInfo {
    /// Parses a DER certificate.
    pub fn read(der: &[u8]) -> Result<CertificateInfo, String> {
        let certificate = Certificate::read(der).ok_or("the data is not a valid X.509 certificate")?;
        Ok(certificate.info())
    }

    /// Whether the certificate passes host name verification for `host`. This check falls back to the common name if
    /// there are no DNS names. Go clients have no such fallback.
    pub fn matches_host(&self, host: &str) -> bool {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if let Ok(address) = host.parse::<IpAddr>() {
            return self.names.iter().any(|name| name.parse() == Ok(address));
        }
        if self.has_host_names() {
            return self.names.iter().any(|name| matches_pattern(name, host));
        }
        self.common_name.as_deref().is_some_and(|name| matches_pattern(name, host))
    }

    pub(crate) fn has_host_names(&self) -> bool {
        self.names.iter().any(|name| name.parse::<IpAddr>().is_err())
    }
}

/// Whether `host` matches `pattern`, in which a leading `*` matches exactly one label.
fn matches_pattern(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match pattern.strip_prefix("*.") {
        Some(parent) => host.split_once('.').is_some_and(|(label, rest)| {
            !label.is_empty() && parent.contains('.') && rest.eq_ignore_ascii_case(parent)
        }),
        None => !host.is_empty() && pattern.eq_ignore_ascii_case(host),
    }
}

/// A parsed certificate that borrows from its DER encoding.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Certificate<'a> {
    pub(crate) der: &'a [u8],
    /// The signed part (`tbsCertificate`).
    pub(crate) tbs: &'a [u8],
    pub(crate) version: u8,
    /// The contents of the issuer's `Name` sequence.
    pub(crate) issuer: &'a [u8],
    pub(crate) not_before: i64,
    pub(crate) not_after: i64,
    pub(crate) subject: &'a [u8],
    pub(crate) key: PublicKey<'a>,
    extensions: Reader<'a>,
    /// The object identifier and parameters of the algorithm that signed the certificate.
    pub(crate) signature_algorithm: &'a [u8],
    pub(crate) signature: &'a [u8],
}

/// A `SubjectPublicKeyInfo`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PublicKey<'a> {
    /// The DER encoding of the whole `SubjectPublicKeyInfo`, including tag and length.
    pub(crate) der: &'a [u8],
    /// The algorithm's object identifier and parameters.
    pub(crate) algorithm: &'a [u8],
    pub(crate) bits: &'a [u8],
}

impl<'a> Certificate<'a> {
    /// Parses the certificate at the start of `der`. Trailing data is ignored, because OpenSSL's "trusted
    /// certificates" have some.
    pub(crate) fn read(der: &'a [u8]) -> Option<Certificate<'a>> {
        let Element { tag: SEQUENCE, content, der } = Reader::new(der).next_element()? else { return None };
        let mut outer = Reader::new(content);
        let tbs = outer.next_element()?;
        let signature_algorithm = outer.take(SEQUENCE)?;
        let signature = bit_string_bytes(outer.take(BIT_STRING)?)?;
        if tbs.tag != SEQUENCE {
            return None;
        }
        let mut reader = Reader::new(tbs.content);
        let version = match reader.enter(0xa0) {
            Some(mut version) => u8::try_from(version.small_integer()?).ok()?.checked_add(1)?,
            None => 1,
        };
        reader.take(INTEGER)?;
        reader.take(SEQUENCE)?;
        let issuer = reader.take(SEQUENCE)?;
        let mut validity = reader.enter(SEQUENCE)?;
        let (not_before, not_after) = (read_time(validity.next_element()?)?, read_time(validity.next_element()?)?);
        let subject = reader.take(SEQUENCE)?;
        let key = PublicKey::read(reader.next_element()?)?;
        let mut extensions = Reader::new(&[]);
        while let Some(other) = reader.next_element() {
            if other.tag == 0xa3 {
                extensions = Reader::new(other.content).enter(SEQUENCE)?;
            }
        }
        Some(Certificate {
            der,
            tbs: tbs.der,
            version,
            issuer,
            not_before,
            not_after,
            subject,
            key,
            extensions,
            signature_algorithm,
            signature,
        })
    }

    pub(crate) fn info(&self) -> CertificateInfo {
        let name = |name| distinguished_name::format_name(name).unwrap_or_else(|| "(unreadable)".into());
        let fingerprint: Vec<String> =
            digest(&SHA256, self.der).as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
        CertificateInfo {
            subject: name(self.subject),
            issuer: name(self.issuer),
            names: self.alternative_names(),
            not_before: self.not_before,
            not_after: self.not_after,
            version: self.version,
            fingerprint: fingerprint.join(":"),
            common_name: distinguished_name::common_name(self.subject),
        }
    }

    pub(crate) fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Whether the certificate may sign other certificates, by Java's rules. Version 1 certificates have no extensions
    /// and are allowed to.
    pub(crate) fn can_sign_certificates(&self) -> bool {
        let usage = self.extension(KEY_USAGE).map(|value| Reader::new(value).take(BIT_STRING).unwrap_or_default());
        let signs = |usage: &[u8]| usage.get(1).is_some_and(|byte| byte & KEY_CERT_SIGN != 0);
        self.version < 3 || self.has_ca_flag() && usage.is_none_or(signs)
    }

    /// Whether the basic constraints extension has CA:TRUE. End-entity certificates can have it too:
    /// `openssl req -x509` sets the flag on every certificate, even one that a CA signs.
    pub(crate) fn has_ca_flag(&self) -> bool {
        let constraints = self.extension(BASIC_CONSTRAINTS).and_then(|value| Reader::new(value).enter(SEQUENCE));
        constraints.and_then(|mut inside| inside.take(0x01)).is_some_and(|is_ca| is_ca != [0])
    }

    /// Whether the extended key usage permits `purpose`. Without the extension, every purpose is permitted.
    pub(crate) fn permits_purpose(&self, purpose: &[u8]) -> bool {
        self.extension(EXTENDED_KEY_USAGE).is_none() || self.lists_purpose(purpose) || self.lists_purpose(ANY_PURPOSE)
    }

    /// Whether `purpose` is permitted only through anyExtendedKeyUsage.
    pub(crate) fn permits_only_via_any_purpose(&self, purpose: &[u8]) -> bool {
        self.lists_purpose(ANY_PURPOSE) && !self.lists_purpose(purpose)
    }

    fn lists_purpose(&self, purpose: &[u8]) -> bool {
        let value = self.extension(EXTENDED_KEY_USAGE).unwrap_or_default();
        let mut purposes = Reader::new(value).enter(SEQUENCE).unwrap_or(Reader::new(&[]));
        std::iter::from_fn(|| purposes.take(OID)).any(|listed| listed == purpose)
    }

    /// Whether all critical extensions are recognized.
    pub(crate) fn knows_critical_extensions(&self) -> bool {
        const KNOWN: [&[u8]; 4] = [SUBJECT_ALTERNATIVE_NAMES, KEY_USAGE, BASIC_CONSTRAINTS, EXTENDED_KEY_USAGE];
        let mut extensions = self.extensions;
        while let Some(mut extension) = extensions.enter(SEQUENCE) {
            let Some(oid) = extension.take(OID) else { return false };
            let is_critical = extension.take(0x01).is_some_and(|is_critical| is_critical != [0]);
            if is_critical && !KNOWN.contains(&oid) {
                return false;
            }
        }
        extensions.is_empty()
    }

    pub(crate) fn has_name_constraints(&self) -> bool {
        self.extension(NAME_CONSTRAINTS).is_some()
    }

    /// The subject key identifier, by which issued certificates refer to this key.
    pub(crate) fn key_identifier(&self) -> Option<&'a [u8]> {
        Reader::new(self.extension(KEY_IDENTIFIER)?).take(OCTET_STRING)
    }

    /// Whether the certificate has a caIssuers URL, from which its issuer's certificate can be downloaded. That
    /// suggests a public CA, which almost always signs with an intermediate certificate.
    pub(crate) fn has_ca_issuers_url(&self) -> bool {
        let value = self.extension(AUTHORITY_INFO_ACCESS);
        value.is_some_and(|value| value.windows(CA_ISSUERS.len()).any(|part| part == CA_ISSUERS))
    }

    fn extension(&self, oid: &[u8]) -> Option<&'a [u8]> {
        let mut extensions = self.extensions;
        while let Some(mut extension) = extensions.enter(SEQUENCE) {
            if extension.take(OID)? == oid {
                extension.take(0x01); // Skip the critical flag.
                return extension.take(OCTET_STRING);
            }
        }
        None
    }

    fn alternative_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        let value = self.extension(SUBJECT_ALTERNATIVE_NAMES).unwrap_or_default();
        let mut all = Reader::new(value).enter(SEQUENCE).unwrap_or(Reader::new(&[]));
        while let Some(name) = all.next_element() {
            match (name.tag, name.content.len()) {
                (0x82, _) => names.push(String::from_utf8_lossy(name.content).into_owned()),
                (0x87, 4) => names.extend(<[u8; 4]>::try_from(name.content).map(|ip| Ipv4Addr::from(ip).to_string())),
                (0x87, 16) => names.extend(<[u8; 16]>::try_from(name.content).map(|ip| Ipv6Addr::from(ip).to_string())),
                _ => {}
            }
        }
        names
    }
}

impl<'a> PublicKey<'a> {
    fn read(element: Element<'a>) -> Option<PublicKey<'a>> {
        let mut reader = Reader::new((element.tag == SEQUENCE).then_some(element.content)?);
        Some(PublicKey {
            der: element.der,
            algorithm: reader.take(SEQUENCE)?,
            bits: bit_string_bytes(reader.take(BIT_STRING)?)?,
        })
    }
}

/// Returns the bytes of a BIT STRING, or `None` if it has unused bits.
pub(crate) fn bit_string_bytes(content: &[u8]) -> Option<&[u8]> {
    content.split_first().and_then(|(unused, bytes)| (*unused == 0).then_some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_name_verification_uses_sans_then_common_name() {
        let mut info = CertificateInfo {
            subject: "CN=kafka".into(),
            issuer: "CN=ca".into(),
            names: Vec::new(),
            not_before: 0,
            not_after: 0,
            version: 3,
            fingerprint: String::new(),
            common_name: Some("kafka".into()),
        };
        assert!(info.matches_host("KAFKA") && !info.matches_host("") && !info.matches_host("127.0.0.1"));
        info.names = ["10.0.0.1", "::1"].map(String::from).into();
        assert!(
            info.matches_host("kafka")
                && info.matches_host("10.0.0.1")
                && info.matches_host("[::1]")
                && info.matches_host("0:0:0:0:0:0:0:1")
        );
        info.names.extend(["*.kafka.svc", "*.top", "b-1"].map(String::from));
        assert!(info.matches_host("b-0.kafka.svc") && info.matches_host("b-1") && info.matches_host("b-1."));
        for other in ["kafka", "kafka.svc", ".kafka.svc", "a.b.kafka.svc", "any.top", "10.0.0.2", "*.top"] {
            assert!(!info.matches_host(other), "{other}");
        }
    }
}
