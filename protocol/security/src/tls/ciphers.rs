//! Cipher suite and protocol selection, by Java, OpenSSL and standard names.

use std::sync::Arc;

use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{CryptoProvider, SupportedKxGroup, ring};
use rustls::{CipherSuite, ConfigBuilder, ConfigSide, SupportedProtocolVersion, WantsVerifier, WantsVersions};

/// All supported key exchange groups, cheapest first.
pub(super) const GROUPS: [&dyn SupportedKxGroup; 3] = [X25519, SECP256R1, SECP384R1];

/// The key exchange groups that the server uses unless a client supports neither. P-384 is left out because it costs
/// the server several times as much CPU. If it were enabled, rustls would choose it whenever a client supports it, as
/// most do. That would also force a HelloRetryRequest, because few clients send a key share for P-384.
pub(super) const CHEAP_GROUPS: [&dyn SupportedKxGroup; 2] = [X25519, SECP256R1];

/// Each supported suite with its Java name and its OpenSSL name.
const SUITES: [(CipherSuite, &str, &str); 9] = [
    (CipherSuite::TLS13_AES_256_GCM_SHA384, "TLS_AES_256_GCM_SHA384", ""),
    (CipherSuite::TLS13_AES_128_GCM_SHA256, "TLS_AES_128_GCM_SHA256", ""),
    (CipherSuite::TLS13_CHACHA20_POLY1305_SHA256, "TLS_CHACHA20_POLY1305_SHA256", ""),
    (
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
        "ECDHE-ECDSA-AES256-GCM-SHA384",
    ),
    (
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        "ECDHE-ECDSA-AES128-GCM-SHA256",
    ),
    (
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
        "ECDHE-ECDSA-CHACHA20-POLY1305",
    ),
    (
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
        "ECDHE-RSA-AES256-GCM-SHA384",
    ),
    (
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        "ECDHE-RSA-AES128-GCM-SHA256",
    ),
    (
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
        "ECDHE-RSA-CHACHA20-POLY1305",
    ),
];
/// The number of TLS 1.3 suites at the start of `SUITES`. OpenSSL cipher lists do not cover these suites.
const TLS13_SUITE_COUNT: usize = 3;

/// The enabled protocol versions and cipher suites. An empty `suites` enables all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ciphers {
    has_tls12: bool,
    has_tls13: bool,
    suites: Vec<CipherSuite>,
}

impl Ciphers {
    /// Reads `ssl.enabled.protocols` and `ssl.cipher.suites`, adding warnings for unsupported entries.
    pub(super) fn read(
        protocols: Option<&str>,
        suites: Option<&str>,
        warnings: &mut Vec<String>,
    ) -> Result<Ciphers, String> {
        let (mut has_tls12, mut has_tls13, mut unsupported) = (protocols.is_none(), protocols.is_none(), Vec::new());
        for protocol in split_list(protocols.unwrap_or_default()) {
            match protocol {
                "TLSv1.2" => has_tls12 = true,
                "TLSv1.3" => has_tls13 = true,
                other => unsupported.push(other),
            }
        }
        // Unsupported versions are an error only if no supported version remains, and otherwise a warning: Kafka's
        // default once included older versions, and config files still do.
        if !unsupported.is_empty() {
            let message = format!(
                "ssl.enabled.protocols includes {}, but only TLSv1.2 and TLSv1.3 are supported, because older \
                 versions are insecure: set ssl.enabled.protocols=TLSv1.2,TLSv1.3",
                unsupported.join(", ")
            );
            if !has_tls12 && !has_tls13 {
                return Err(message);
            }
            warnings.push(message);
        }
        let ciphers = Ciphers { has_tls12, has_tls13, suites: read_suites(suites.unwrap_or_default(), warnings)? };
        if ciphers.provider(&GROUPS).cipher_suites.iter().all(|suite| !ciphers.versions().contains(&suite.version())) {
            return Err(format!(
                "ssl.cipher.suites has no suite for ssl.enabled.protocols={}: remove one of the two settings, or set \
                 ssl.enabled.protocols=TLSv1.2,TLSv1.3",
                protocols.unwrap_or_default()
            ));
        }
        Ok(ciphers)
    }

    /// Starts a client or server configuration with the selected suites and protocol versions.
    pub(super) fn config_builder<Side: ConfigSide>(
        &self,
        new_builder: fn(Arc<CryptoProvider>) -> ConfigBuilder<Side, WantsVersions>,
        groups: &[&'static dyn SupportedKxGroup],
    ) -> Result<ConfigBuilder<Side, WantsVerifier>, String> {
        new_builder(Arc::new(self.provider(groups)))
            .with_protocol_versions(&self.versions())
            .map_err(|error| format!("ssl.enabled.protocols and ssl.cipher.suites are incompatible: {error}"))
    }

    /// Returns a crypto provider with these key exchange groups. A client sends its initial key share for the first
    /// group.
    fn provider(&self, groups: &[&'static dyn SupportedKxGroup]) -> CryptoProvider {
        let mut provider = CryptoProvider { kx_groups: groups.to_vec(), ..ring_provider() };
        if !self.suites.is_empty() {
            provider.cipher_suites.retain(|suite| self.suites.contains(&suite.suite()));
        }
        provider
    }

    fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let tls13 = self.has_tls13.then_some(&rustls::version::TLS13);
        tls13.into_iter().chain(self.has_tls12.then_some(&rustls::version::TLS12)).collect()
    }
}

/// The crypto provider used throughout this crate.
#[allow(deprecated, reason = "ring lacks post-quantum key exchange, so peers negotiate a classical group instead")]
pub(super) fn ring_provider() -> CryptoProvider {
    ring::default_provider()
}

fn split_list(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ':', ';', ' ']).map(str::trim).filter(|word| !word.is_empty())
}

fn read_suites(list: &str, warnings: &mut Vec<String>) -> Result<Vec<CipherSuite>, String> {
    let (mut suites, mut unknown, mut has_openssl_name) = (Vec::new(), Vec::new(), false);
    for name in split_list(list) {
        match SUITES.iter().find(|(_, java_name, openssl_name)| name == *java_name || name == *openssl_name) {
            Some((suite, _, openssl_name)) => {
                has_openssl_name |= name == *openssl_name;
                suites.push(*suite);
            }
            None if ["ALL", "DEFAULT", "HIGH"].contains(&name) => return Ok(Vec::new()),
            None => unknown.push(name),
        }
    }
    if has_openssl_name {
        suites.extend(SUITES[..TLS13_SUITE_COUNT].iter().map(|(suite, ..)| *suite));
    }
    if !unknown.is_empty() {
        let message = format!("ssl.cipher.suites includes {}, which is not supported", unknown.join(", "));
        if suites.is_empty() {
            let known = SUITES.map(|(_, java_name, _)| java_name).join(",");
            return Err(format!("{message}: remove the setting, or choose from {known}"));
        }
        warnings.push(format!("{message}; clients that support no other suite cannot connect"));
    }
    Ok(suites)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suites(list: &str) -> Result<(usize, usize), String> {
        let mut warnings = Vec::new();
        let ciphers = Ciphers::read(None, Some(list), &mut warnings)?;
        Ok((ciphers.provider(&GROUPS).cipher_suites.len(), warnings.len()))
    }

    #[test]
    fn suites_accept_java_and_openssl_names() {
        assert_eq!(suites(""), Ok((9, 0)));
        assert_eq!(suites("TLS_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"), Ok((2, 0)));
        assert_eq!(suites("ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-AES256-GCM-SHA384"), Ok((5, 0)));
        assert_eq!(suites("TLS_RSA_WITH_AES_128_CBC_SHA,TLS_AES_128_GCM_SHA256"), Ok((1, 1)));
        assert_eq!(suites("HIGH:!aNULL"), Ok((9, 0)));
        assert!(suites("TLS_RSA_WITH_AES_128_CBC_SHA").unwrap_err().contains("TLS_AES_256_GCM_SHA384"));
        // Every suite of the provider must be listed in `SUITES`.
        let all = ring_provider().cipher_suites;
        assert!(all.iter().all(|suite| SUITES.iter().any(|(known, ..)| *known == suite.suite())));
    }

    #[test]
    fn unsupported_protocols_are_reported_by_name() {
        let mut warnings = Vec::new();
        let older = Ciphers::read(Some("TLSv1.2,TLSv1.1,TLSv1"), None, &mut warnings).unwrap();
        assert_eq!(older.versions(), [&rustls::version::TLS12]);
        assert!(warnings.len() == 1 && warnings[0].contains("includes TLSv1.1, TLSv1, but"), "{warnings:?}");
        let read = |protocols, suites| Ciphers::read(Some(protocols), suites, &mut Vec::new());
        assert_eq!(read("TLSv1.2", None).unwrap().versions(), [&rustls::version::TLS12]);
        assert_eq!(read("TLSv1.2,TLSv1.3", None).unwrap().versions().len(), 2);
        assert!(read("TLSv1.1", None).unwrap_err().contains("TLSv1.1,"));
        assert!(read("TLSv1.2", Some("TLS_AES_128_GCM_SHA256")).unwrap_err().contains("no suite"));
    }
}
