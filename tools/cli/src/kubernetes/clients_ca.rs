//! The CA that signs the certificates of users. Its Secrets have Strimzi's names and keys, so that certificates from Strimzi
//! stay valid. The brokers mount only the one without the key.

use security::{CertificateAuthority, base64};
use serde_json::json;
use toolkit::clock::{now_ms, parse_timestamp_ms};

use super::ReconcileArgs;
use super::api::{Api, text_in};
use super::resource::{Problem, Reason, log};

const VALIDITY_DAYS: u32 = 3650;
/// Half of the time by which certificates are backdated.
const CLOCK_ERROR_MAX_MS: u64 = 30 * 60_000;

/// The names of the Secret with the key, and of that with the certificate.
pub(super) fn secret_names(args: &ReconcileArgs) -> [String; 2] {
    ["clients-ca", "clients-ca-cert"].map(|suffix| format!("{}-{suffix}", args.cluster_name))
}

/// Fails unless this machine's clock agrees with the API server's. A wrong one would replace valid certificates with some that
/// are not valid yet. A dry run tells the server's time.
pub(super) fn check_clock(api: &Api, namespace: &str) -> Result<(), Problem> {
    let path = format!("/api/v1/namespaces/{namespace}/secrets?dryRun=All");
    let created = api.create(&path, &json!({ "metadata": { "generateName": "clock-" } }))?;
    let server_time = created["metadata"]["creationTimestamp"].as_str().unwrap_or_default();
    match parse_timestamp_ms(server_time) {
        Some(server_ms) if server_ms.abs_diff(now_ms()) <= CLOCK_ERROR_MAX_MS => Ok(()),
        _ => Err(Reason::InternalError.because(
            "no certificate is issued while the reconciler's clock differs from the API server's; correct its node's time",
        )),
    }
}

/// Never replaces a CA, which would lock out every client that has a certificate from it.
pub(super) fn load_or_create(api: &Api, args: &ReconcileArgs) -> Result<CertificateAuthority, Problem> {
    if !args.issue_certificates {
        return Err(Reason::NotSupported.because(
            "certificates are not issued, because the brokers have a truststore that is not in PEM format; use the type \
             tls-external, or a Secret with tls.crt, tls.key and ca.crt in tls.existingSecret",
        ));
    }
    let secrets = format!("/api/v1/namespaces/{}/secrets", api.own_namespace()?);
    let [key_name, certificate_name] = secret_names(args);
    let key_secret = api.find(&format!("{secrets}/{key_name}"))?;
    let certificate_secret = api.find(&format!("{secrets}/{certificate_name}"))?;
    let ca = if key_secret.is_none() && certificate_secret.is_none() {
        check_clock(api, &api.own_namespace()?)?;
        let ca = CertificateAuthority::create(&key_name, VALIDITY_DAYS)
            .map_err(|reason| Reason::InternalError.because(reason))?;
        // The certificate is stored beside the key too, in case the process is killed before the second write.
        let [key, certificate] =
            [ca.key_pem().reveal(), ca.certificate_pem()].map(|pem| base64::encode(pem.as_bytes()));
        api.create(
            &secrets,
            &json!({ "metadata": { "name": key_name }, "data": { "ca.key": key, "ca.crt": certificate } }),
        )?;
        log(&format!("created the clients CA in the Secret {key_name}"));
        ca
    } else {
        let key = key_secret.as_ref().and_then(|secret| text_in(secret, "ca.key"));
        let certificate =
            certificate_secret.as_ref().or(key_secret.as_ref()).and_then(|secret| text_in(secret, "ca.crt"));
        let parts = certificate.zip(key).ok_or_else(|| "ca.crt or ca.key is missing".to_owned());
        parts.and_then(|(certificate, key)| CertificateAuthority::load(certificate.reveal(), &key)).map_err(|reason| {
            Reason::InternalError.because(format!(
                "the Secrets {key_name} and {certificate_name} hold no usable CA ({reason}); restore them, or delete both to \
                 replace every user's certificate"
            ))
        })?
    };
    if certificate_secret.is_none() {
        let data = json!({ "ca.crt": base64::encode(ca.certificate_pem().as_bytes()) });
        api.create(&secrets, &json!({ "metadata": { "name": certificate_name }, "data": data }))?;
    }
    Ok(ca)
}
