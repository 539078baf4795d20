//! The Secret of a KafkaUser, with Strimzi's keys and labels.

use config_files::{DeclaredAuthentication, DeclaredUser};
use http_client::percent_encoded;
use security::{CertificateAuthority, JaasModule, KeystoreInfo, Mechanism, Secret, base64};
use serde_json::{Map, Value, json};
use toolkit::clock::now_ms;

use super::api::{self, text_in};
use super::clients_ca;
use super::reconciler::Pass;
use super::resource::{CLUSTER_LABEL, Problem, Reason, Resource};
use crate::user::credentials::generate_password;

const KIND: &str = "KafkaUser";
const KIND_LABEL: &str = "strimzi.io/kind";
const PASSWORD_KEYS: [&str; 2] = ["password", "sasl.jaas.config"];
const CERTIFICATE_KEYS: [&str; 5] = ["ca.crt", "user.crt", "user.key", "user.p12", "user.password"];
/// Strimzi's defaults.
const VALIDITY_DAYS: u32 = 365;
const RENEWAL_DAYS: u32 = 30;
const VALIDITY_MAX_DAYS: u32 = 3650;
/// The limit of X.509 for a common name.
const COMMON_NAME_MAX_CHARS: usize = 64;
const DAY_SECONDS: i64 = 86_400;

pub(super) struct UserSecret<'a> {
    pass: &'a Pass<'a>,
    resource: &'a Resource,
    declared: &'a DeclaredUser,
    spec: Value,
    /// `None` unless the Secret exists and belongs to this resource.
    current: Option<Value>,
}

impl<'a> UserSecret<'a> {
    /// Fails if the user needs a Secret, and one of its name belongs to something else.
    pub(super) fn load(
        pass: &'a Pass<'a>,
        resource: &'a Resource,
        declared: &'a DeclaredUser,
    ) -> Result<UserSecret<'a>, Problem> {
        let mut secret = UserSecret { pass, resource, declared, spec: resource.spec(), current: None };
        let name = &declared.name;
        let source = match &declared.authentication {
            DeclaredAuthentication::PasswordFromSecret { secret, .. } => Some(secret),
            _ => None,
        };
        let ca_names = clients_ca::secret_names(pass.args);
        let mut reserved = pass.args.reserved_secrets.iter().chain(&ca_names);
        if let Some(reserved) = reserved.find(|reserved| *reserved == name || Some(*reserved) == source) {
            return Err(Reason::NotSupported
                .because(format!("the Secret {reserved} holds the cluster's own credentials; use another")));
        }
        match pass.api.find(&secret.path(name))? {
            Some(found) if secret.owns(&found["metadata"]) => secret.current = Some(found),
            Some(_) if secret.holds_password() || secret.holds_certificate() => {
                return Err(Reason::ResourceConflict.because(format!(
                    "the Secret {name} belongs to something else; rename the user, or hand the Secret over with the labels \
                     {KIND_LABEL}={KIND} and {CLUSTER_LABEL}={}",
                    pass.args.cluster_name
                )));
            }
            _ => {}
        }
        Ok(secret)
    }

    /// The labels count too, because a Secret that was restored or copied has lost its owner.
    fn owns(&self, metadata: &Value) -> bool {
        let mut owners = metadata["ownerReferences"].as_array().into_iter().flatten();
        let labels = &metadata["labels"];
        owners.any(|owner| owner["kind"] == KIND && owner["uid"] == self.resource.metadata.uid)
            || labels[KIND_LABEL] == KIND && labels[CLUSTER_LABEL] == self.pass.args.cluster_name
    }

    pub(super) fn holds_password(&self) -> bool {
        use DeclaredAuthentication::{GeneratedPassword, PasswordFromSecret};
        matches!(self.declared.authentication, GeneratedPassword | PasswordFromSecret { .. })
    }

    pub(super) fn holds_certificate(&self) -> bool {
        self.spec["authentication"]["type"] == "tls"
    }

    pub(super) fn password(&self) -> Option<Secret> {
        text_in(self.current.as_ref()?, "password")
    }

    /// Stores the declared password, or else keeps the existing one, or else generates one. Returns it.
    pub(super) fn write_password(&self) -> Result<Secret, Problem> {
        let reference = &self.spec["authentication"]["password"]["valueFrom"]["secretKeyRef"];
        let password = match &self.declared.authentication {
            DeclaredAuthentication::PasswordFromSecret { secret, .. } => {
                let key = reference["key"].as_str().unwrap_or_default();
                let found = self.pass.api.find(&self.path(secret))?.and_then(|found| text_in(&found, key));
                let missing = format!("the Secret {secret} does not exist, or has no password under the key {key}");
                found.ok_or_else(|| Reason::InternalError.because(missing))?
            }
            _ => self.password().map_or_else(generate_password, Ok)?,
        };
        let escaped =
            password.reveal().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n").replace('\r', r"\r");
        let (module, name) = (JaasModule::login_module_class(Mechanism::ScramSha512), &self.declared.name);
        let jaas = format!("{module} required username=\"{name}\" password=\"{escaped}\";");
        self.write(&PASSWORD_KEYS, &[password.reveal().as_bytes(), jaas.as_bytes()], &CERTIFICATE_KEYS)?;
        Ok(password)
    }

    /// Issues a certificate, unless the Secret has one from this CA that is not due for renewal.
    pub(super) fn write_certificate(&self, ca: &CertificateAuthority) -> Result<(), Problem> {
        let (validity_days, renewal_days) = self.lifetime_days()?;
        let name = &self.declared.name;
        if name.len() > COMMON_NAME_MAX_CHARS {
            let message =
                format!("a certificate's name has at most {COMMON_NAME_MAX_CHARS} characters; choose a shorter one");
            return Err(Reason::InvalidResource.because(message));
        } else if self.has_valid_certificate(ca, renewal_days) {
            return self.write(&[], &[], &PASSWORD_KEYS);
        }
        clients_ca::check_clock(self.pass.api, self.pass.namespace)?;
        let internal = |message| Reason::InternalError.because(message);
        let (issued, password) = (ca.issue_to_client(name, validity_days).map_err(internal)?, generate_password()?);
        let store = issued.pkcs12(&password).map_err(internal)?;
        let (chain, key) = (issued.certificate_pem.as_bytes(), issued.key_pem.reveal().as_bytes());
        let values = [ca.certificate_pem().as_bytes(), chain, key, &store, password.reveal().as_bytes()];
        self.write(&CERTIFICATE_KEYS, &values, &PASSWORD_KEYS)
    }

    fn lifetime_days(&self) -> Result<(u32, u32), Problem> {
        let days = |key: &str, default: u32| match &self.spec["authentication"][key] {
            Value::Null => Some(default),
            value => u32::try_from(value.as_u64()?).ok().filter(|days| (1..=VALIDITY_MAX_DAYS).contains(days)),
        };
        let lifetime = days("validityDays", VALIDITY_DAYS).zip(days("renewalDays", RENEWAL_DAYS));
        lifetime.filter(|(validity, renewal)| renewal < validity).ok_or_else(|| {
            Reason::InvalidResource.because(format!(
                "validityDays must be at most {VALIDITY_MAX_DAYS}, and more than renewalDays, which is at least 1 and \
                 defaults to {RENEWAL_DAYS}"
            ))
        })
    }

    fn has_valid_certificate(&self, ca: &CertificateAuthority, renewal_days: u32) -> bool {
        let Some(current) = &self.current else { return false };
        let store = text_in(current, "user.crt").and_then(|pem| KeystoreInfo::read(pem.reveal().as_bytes(), None).ok());
        let Some(certificate) = store.and_then(|store| store.certificates.into_iter().next()) else { return false };
        let renewal_time = certificate.not_after - i64::from(renewal_days) * DAY_SECONDS;
        CERTIFICATE_KEYS.iter().all(|key| current["data"][key].is_string())
            && text_in(current, "ca.crt").is_some_and(|pem| pem.reveal().trim() == ca.certificate_pem().trim())
            && certificate.subject == format!("CN={}", self.declared.name)
            && (certificate.not_before..renewal_time).contains(&(now_ms() / 1000))
    }

    /// Sets `keys` to `values` and removes `stale_keys`, in one request and only if that is a change.
    fn write(&self, keys: &[&str], values: &[&[u8]], stale_keys: &[&str]) -> Result<(), Problem> {
        let mut data: Map<String, Value> =
            keys.iter().zip(values).map(|(key, value)| ((*key).to_owned(), json!(base64::encode(value)))).collect();
        let (name, mut metadata) = (&self.declared.name, self.metadata());
        match &self.current {
            None => drop(self.pass.api.create(&self.collection(), &json!({ "metadata": metadata, "data": data }))?),
            Some(current) => {
                data.extend(stale_keys.iter().map(|key| ((*key).to_owned(), Value::Null)));
                metadata["resourceVersion"] = current["metadata"]["resourceVersion"].clone();
                let patch = json!({ "metadata": metadata, "data": data });
                if !api::would_change(&patch, current) {
                    return Ok(());
                }
                self.pass.api.patch(&self.path(name), &patch)?;
            }
        }
        self.pass.collection.log(name, &format!("wrote the Secret {name}"));
        Ok(())
    }

    fn metadata(&self) -> Value {
        let template = |part: &str| {
            Value::Object(self.spec["template"]["secret"]["metadata"][part].as_object().cloned().unwrap_or_default())
        };
        let mut labels = template("labels");
        labels[KIND_LABEL] = json!(KIND);
        labels[CLUSTER_LABEL] = json!(self.pass.args.cluster_name);
        let (name, uid) = (&self.declared.name, &self.resource.metadata.uid);
        let owner = json!({ "apiVersion": self.pass.collection.api_version, "kind": KIND, "name": name, "uid": uid });
        json!({ "name": name, "labels": labels, "annotations": template("annotations"), "ownerReferences": [owner] })
    }

    pub(super) fn delete(&self) -> Result<(), Problem> {
        if self.current.is_some() {
            self.pass.api.delete(&self.path(&self.declared.name))?;
        }
        Ok(())
    }

    fn collection(&self) -> String {
        format!("/api/v1/namespaces/{}/secrets", self.pass.namespace)
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{}", self.collection(), percent_encoded(name))
    }
}
