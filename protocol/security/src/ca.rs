//! Certificate generation: a CA, and the broker and client certificates that it signs.

use std::net::IpAddr;
use std::sync::Arc;

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use ring::rand::{SecureRandom, SystemRandom};
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use rustls::SignatureScheme;
use rustls::pki_types::UnixTime;
use rustls::sign::SigningKey;

use crate::Secret;
use crate::certificate::{CLIENT_AUTH, Certificate, SERVER_AUTH, bit_string_bytes};
use crate::der::{BIT_STRING, EXPLICIT_0, OCTET_STRING, OID, Reader, SEQUENCE, element, integer, sequence};
use crate::der_time::write_time;
use crate::distinguished_name::encode_common_name;
use crate::keystore::{self, IterationBudget, write_pem, write_pkcs12};
use crate::tls::PrivateKey;

const SECONDS_PER_DAY: i64 = 86_400;
/// Certificates are backdated by this much to tolerate clock skew.
const BACKDATE_SECONDS: i64 = 3600;

/// The supported CA signature schemes and their DER algorithm identifiers.
const SCHEMES: [(SignatureScheme, &[u8]); 4] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, &[0x06, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2]),
    (SignatureScheme::ECDSA_NISTP384_SHA384, &[0x06, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3]),
    (SignatureScheme::ED25519, &[0x06, 3, 0x2b, 0x65, 112]),
    (SignatureScheme::RSA_PKCS1_SHA256, &[0x06, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 11, 5, 0]),
];

/// A certificate authority, either generated or loaded.
pub struct CertificateAuthority {
    certificate_pem: String,
    key_pem: Secret,
    certificate: Vec<u8>,
    key: Arc<dyn SigningKey>,
}

/// An issued certificate and its private key.
pub struct IssuedCertificate {
    /// The leaf certificate followed by the CA certificate.
    pub certificate_pem: String,
    /// The private key as unencrypted PKCS#8.
    pub key_pem: Secret,
}

impl CertificateAuthority {
    /// Creates a self-signed CA that is valid for `days`. Fails if the system's random number generator fails.
    pub fn create(name: &str, days: u32) -> Result<CertificateAuthority, String> {
        let key = generate_key()?;
        let name = encode_common_name(name);
        // The first two extensions are basic constraints (CA:TRUE) and key usage (keyCertSign and cRLSign).
        let extensions = [
            critical_extension(&[0x55, 0x1d, 19], &sequence(&[&[0x01, 1, 0xff]])),
            critical_extension(&[0x55, 0x1d, 15], &[BIT_STRING, 2, 1, 0b0000_0110]),
            key_identifier(&key.public)?,
        ]
        .concat();
        let fields = CertificateFields { subject: &name, key: &key.public, extensions: &extensions, days };
        let certificate = sign(&*key.signer, &name, &fields)?;
        let certificate_pem = write_pem("CERTIFICATE", &certificate);
        Ok(CertificateAuthority { certificate_pem, key_pem: key.pem, certificate, key: key.signer })
    }

    /// Loads an existing CA. The key may be of any type that TLS can sign with.
    ///
    /// # Errors
    /// If the certificate or the key is invalid, or they do not match.
    pub fn load(certificate_pem: &str, key_pem: &Secret) -> Result<CertificateAuthority, String> {
        let certificates = read_pem(certificate_pem, "certificate")?.certificates;
        let certificate = certificates.into_iter().next().ok_or("the CA certificate is missing")?;
        let key = read_pem(key_pem.reveal(), "key")?.keys.into_iter().next().ok_or("the CA key is missing")?;
        let key = key.der.and_then(|der| keystore::decrypt_key(&der, &[], &mut IterationBudget::default()));
        let key = key.and_then(|der| PrivateKey::read(&der)).map_err(|error| error.message_for("the CA key"))?;
        let key = Certificate::read(&certificate).and_then(|certificate| key.signing_key_for(&certificate));
        let key = key.ok_or(
            "the CA key does not match the CA certificate: use a key and certificate that were created together",
        )?;
        Ok(CertificateAuthority { certificate_pem: certificate_pem.into(), key_pem: key_pem.clone(), certificate, key })
    }

    /// The CA certificate, for the trust stores of peers.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The CA's private key. Anyone who has it can issue certificates.
    pub fn key_pem(&self) -> &Secret {
        &self.key_pem
    }

    /// Issues a broker or client certificate with a new key. `names` are its subject alternative names: host names or
    /// IP addresses.
    ///
    /// # Errors
    /// If a name is not valid in a certificate.
    pub fn issue(&self, common_name: &str, names: &[String], days: u32) -> Result<IssuedCertificate, String> {
        // Brokers are also clients of each other.
        self.issue_for(&[SERVER_AUTH, CLIENT_AUTH], common_name, names, days)
    }

    /// Issues a certificate that no server can use, whatever its name is.
    ///
    /// # Errors
    /// If the system's random number generator fails.
    pub fn issue_to_client(&self, common_name: &str, days: u32) -> Result<IssuedCertificate, String> {
        self.issue_for(&[CLIENT_AUTH], common_name, &[], days)
    }

    fn issue_for(
        &self,
        purposes: &[&[u8]],
        common_name: &str,
        names: &[String],
        days: u32,
    ) -> Result<IssuedCertificate, String> {
        let purposes: Vec<u8> = purposes.iter().flat_map(|purpose| element(OID, &[purpose])).collect();
        let ca_certificate = Certificate::read(&self.certificate).ok_or("the CA certificate is corrupt")?;
        let key = generate_key()?;
        let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, ca_certificate.key.bits);
        let authority_key_id = element(0x80, &[ca_certificate.key_identifier().unwrap_or(hash.as_ref())]);
        let mut extensions = [
            critical_extension(&[0x55, 0x1d, 19], &sequence(&[])),
            critical_extension(&[0x55, 0x1d, 15], &[BIT_STRING, 2, 7, 0b1000_0000]),
            extension(&[0x55, 0x1d, 37], &sequence(&[&purposes])),
            key_identifier(&key.public)?,
            extension(&[0x55, 0x1d, 35], &sequence(&[&authority_key_id])),
        ]
        .concat();
        if !names.is_empty() {
            let names = names.iter().map(|name| alternative_name(name)).collect::<Result<Vec<_>, _>>()?;
            extensions.extend(extension(&[0x55, 0x1d, 17], &sequence(&[&names.concat()])));
        }
        let issuer = sequence(&[ca_certificate.subject]);
        let subject = encode_common_name(common_name);
        let fields = CertificateFields { subject: &subject, key: &key.public, extensions: &extensions, days };
        let leaf = sign(&*self.key, &issuer, &fields)?;
        let certificate_pem = write_pem("CERTIFICATE", &leaf) + &write_pem("CERTIFICATE", &self.certificate);
        Ok(IssuedCertificate { certificate_pem, key_pem: key.pem })
    }
}

impl IssuedCertificate {
    /// Exports the key and chain as a password-protected PKCS12 store, for example for Java clients. Fails if the
    /// system's random number generator fails.
    pub fn pkcs12(&self, password: &Secret) -> Result<Vec<u8>, String> {
        let chain = read_pem(&self.certificate_pem, "certificate")?.certificates;
        let key = read_pem(self.key_pem.reveal(), "key")?.keys.into_iter().next().and_then(|key| key.der.ok());
        write_pkcs12(&key.ok_or("the private key is missing")?, &chain, "kafka", password.reveal())
    }
}

/// A newly generated key pair.
struct GeneratedKey {
    pem: Secret,
    signer: Arc<dyn SigningKey>,
    /// The public key as a DER `SubjectPublicKeyInfo`.
    public: Vec<u8>,
}

/// The fields of a certificate, apart from its issuer.
struct CertificateFields<'a> {
    subject: &'a [u8],
    key: &'a [u8],
    extensions: &'a [u8],
    days: u32,
}

fn read_pem(pem: &str, label: &str) -> Result<keystore::Keystore, String> {
    keystore::read(pem.as_bytes(), &[]).map_err(|error| error.message_for(&format!("the {label}")))
}

fn generate_key() -> Result<GeneratedKey, String> {
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &SystemRandom::new());
    let pkcs8 = pkcs8.map_err(|_| "the system's random number generator failed")?;
    match PrivateKey::read(pkcs8.as_ref()) {
        Ok(PrivateKey::Complete(signer)) => {
            let public =
                signer.public_key().map(|public| public.to_vec()).ok_or("the generated key has no public key")?;
            Ok(GeneratedKey { pem: Secret::new(write_pem("PRIVATE KEY", pkcs8.as_ref())), signer, public })
        }
        _ => Err("the generated key cannot be read".into()),
    }
}

fn sign(key: &dyn SigningKey, issuer: &[u8], fields: &CertificateFields<'_>) -> Result<Vec<u8>, String> {
    let signer =
        key.choose_scheme(&SCHEMES.map(|(scheme, _)| scheme)).ok_or("the CA key cannot be used for signing")?;
    let algorithm = SCHEMES.iter().find(|(scheme, _)| *scheme == signer.scheme()).map(|(_, name)| sequence(&[name]));
    let algorithm = algorithm.ok_or("the CA key cannot be used for signing")?;
    let mut serial = [0; 16];
    SystemRandom::new().fill(&mut serial).map_err(|_| "the system's random number generator failed")?;
    serial[0] = serial[0] & 0x7f | 0x40; // Keep the serial number positive and 16 bytes long.
    // Use the same clock that rustls validates certificates with.
    let now = i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX);
    let not_after = now.saturating_add(i64::from(fields.days) * SECONDS_PER_DAY);
    let tbs = sequence(&[
        &element(EXPLICIT_0, &[&integer(&[2])]),
        &integer(&serial),
        &algorithm,
        issuer,
        &sequence(&[&write_time(now - BACKDATE_SECONDS), &write_time(not_after)]),
        fields.subject,
        fields.key,
        &element(0xa3, &[&sequence(&[fields.extensions])]),
    ]);
    let signature = signer.sign(&tbs).map_err(|error| format!("signing with the CA key failed: {error}"))?;
    Ok(sequence(&[&tbs, &algorithm, &element(BIT_STRING, &[&[0], &signature])]))
}

fn extension(oid: &[u8], value: &[u8]) -> Vec<u8> {
    sequence(&[&element(OID, &[oid]), &element(OCTET_STRING, &[value])])
}

/// An extension that a peer must understand to accept the certificate.
fn critical_extension(oid: &[u8], value: &[u8]) -> Vec<u8> {
    sequence(&[&element(OID, &[oid]), &[0x01, 1, 0xff], &element(OCTET_STRING, &[value])])
}

fn key_identifier(public: &[u8]) -> Result<Vec<u8>, String> {
    let mut key = Reader::new(public).enter(SEQUENCE).ok_or("the generated key has no public key")?;
    key.take(SEQUENCE);
    let key = key.take(BIT_STRING).and_then(bit_string_bytes).ok_or("the generated key has no public key")?;
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, key);
    Ok(extension(&[0x55, 0x1d, 14], &element(OCTET_STRING, &[hash.as_ref()])))
}

fn alternative_name(name: &str) -> Result<Vec<u8>, String> {
    let host = name.trim_start_matches('[').trim_end_matches(']');
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) => return Ok(element(0x87, &[&address.octets()])),
        Ok(IpAddr::V6(address)) => return Ok(element(0x87, &[&address.octets()])),
        Err(_) => {}
    }
    let is_valid_char = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_' | b'*');
    if name.is_empty() || name.len() > 253 || !name.bytes().all(is_valid_char) {
        return Err(format!(
            "{name:?} is not a valid host name for a certificate: use letters, digits, dots and hyphens"
        ));
    }
    Ok(element(0x82, &[name.as_bytes()]))
}
