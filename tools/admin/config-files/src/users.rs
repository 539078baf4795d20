//! Parses user declarations: Strimzi's KafkaUser resources and the Secrets that hold their passwords.
//!
//! Unknown keys are errors, because a misspelt key would otherwise drop an ACL silently.

use std::collections::BTreeMap;
use std::fmt;

use crate::kubernetes::{Resource, object_name};
use crate::numbers::{parse_integer, ratio};
use crate::sources::Source;
use crate::topics::SourceLocation;
use crate::unknown_keys;
use crate::yaml::{self, LineError, Node, Value, get, scalar, text_of};

const KAFKA_USER: Resource = Resource {
    kind: "KafkaUser",
    versions: &["v1", "v1beta2", "v1beta1"],
    sections: &[
        ("at the top level of the object", &["spec"]),
        ("under spec", &SPEC_KEYS),
        ("under authentication", &["password"]),
        ("under authorization", &["acls"]),
        ("in an entry of acls", &["resource", "operation", "operations", "host"]),
        ("under resource", &["patternType"]),
        ("under quotas", &QUOTA_KEYS),
    ],
};
const SPEC_KEYS: [&str; 4] = ["authentication", "authorization", "quotas", "template"];
const QUOTA_KEYS: [&str; 4] = ["producerByteRate", "consumerByteRate", "requestPercentage", "controllerMutationRate"];
/// Kafka's names for [`QUOTA_KEYS`], in the same order.
const KAFKA_QUOTA_NAMES: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];
const SECRET_KEYS: [&str; 7] = ["apiVersion", "kind", "metadata", "type", "immutable", "data", "stringData"];
const LIST_DEPTH_MAX: usize = 4;

/// The desired state of a user.
#[derive(Clone, Debug, PartialEq)]
pub struct DeclaredUser {
    /// The name of the KafkaUser resource. The principal name is derived from this name and `authentication`.
    pub name: String,
    /// Where the KafkaUser resource is in the input files.
    pub location: SourceLocation,
    /// The authentication method.
    pub authentication: DeclaredAuthentication,
    /// The user's ACLs. `None` if the file has no `authorization` section.
    pub acls: Option<Vec<DeclaredAcl>>,
    /// Quotas by their Kafka names. `None` if the file has no `quotas` section.
    pub quotas: Option<BTreeMap<&'static str, f64>>,
}

impl DeclaredUser {
    /// The name in the user's principal. That of a client with a certificate is the certificate's whole subject.
    pub fn user_name(&self) -> String {
        match self.authentication {
            DeclaredAuthentication::Certificate => format!("CN={}", self.name),
            _ => self.name.clone(),
        }
    }
}

/// How a user authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclaredAuthentication {
    /// SCRAM-SHA-512 with a generated password.
    GeneratedPassword,
    /// SCRAM-SHA-512 with a password from a Kubernetes Secret.
    PasswordFromSecret {
        /// The Secret's name.
        secret: String,
        /// The password, or `None` if the input files do not contain the Secret.
        password: Option<SecretText>,
    },
    /// A client certificate with the subject `CN=<name>`.
    Certificate,
    /// The file specifies no authentication.
    Unspecified,
}

/// A value stored in a Kubernetes Secret.
#[derive(Clone, PartialEq, Eq)]
pub enum SecretText {
    /// A plain-text value from the Secret's `stringData`.
    Plain(String),
    /// A base64-encoded value from the Secret's `data`.
    Base64(String),
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText")
    }
}

/// An ACL rule, in Strimzi's vocabulary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredAcl {
    /// Where the rule is in the input files.
    pub location: SourceLocation,
    /// The resource type: topic, group, cluster or transactionalId.
    pub resource_type: String,
    /// The resource name. Empty for the cluster.
    pub name: String,
    /// Whether `name` is a prefix pattern.
    pub is_prefix: bool,
    /// The operation names, such as `Read` and `Write`.
    pub operations: Vec<String>,
    /// The client host, or `*` for any.
    pub host: String,
    /// Whether this is a deny rule.
    pub denies: bool,
}

/// A parsed user, or the location and message of an error.
pub type ParsedUser = Result<DeclaredUser, (SourceLocation, String)>;

/// Returns the users of all sources in order. Other Kubernetes objects are skipped.
pub fn read_users(sources: &[Source]) -> Vec<ParsedUser> {
    let parsed_sources: Vec<_> = sources.iter().map(|source| (&source.name, yaml::documents(&source.text))).collect();
    let documents = parsed_sources.iter().filter_map(|(_, documents)| documents.as_ref().ok()).flatten();
    let mut secrets = Vec::new();
    documents.for_each(|document| collect_secrets(document, 0, &mut secrets));
    let mut found = Vec::new();
    for (name, documents) in &parsed_sources {
        let reader = Reader { file: name, secrets: &secrets };
        match documents {
            Ok(documents) => documents.iter().for_each(|document| reader.document(document, 0, &mut found)),
            Err(error) => {
                found.push(Err((SourceLocation { file: name.to_string(), line: error.line }, error.reason.clone())));
            }
        }
    }
    // Reject a user that is declared twice, because the second declaration would silently remove the ACLs of the first.
    let mut first_locations = BTreeMap::new();
    for found in &mut found {
        let Ok(user) = found else { continue };
        let (principal, DeclaredUser { name, location, .. }) = (user.user_name(), user);
        match first_locations.get(&principal) {
            Some(first_locations) => {
                *found = Err((location.clone(), format!("{name} is already declared at {first_locations}")))
            }
            None => drop(first_locations.insert(principal, location.clone())),
        }
    }
    found
}

/// Collects the Secrets in a document, including those in lists.
fn collect_secrets<'n>(node: &'n Node, depth: usize, secrets: &mut Vec<&'n Node>) {
    match (scalar(node, "kind"), get(node, "items").map(|items| &items.value)) {
        (Some("Secret"), _) => secrets.push(node),
        (Some(kind), Some(Value::List(items))) if kind.ends_with("List") && depth < LIST_DEPTH_MAX => {
            items.iter().for_each(|item| collect_secrets(item, depth + 1, secrets));
        }
        _ => {}
    }
}

struct Reader<'f> {
    file: &'f str,
    /// The Secrets of all files.
    secrets: &'f [&'f Node],
}

impl Reader<'_> {
    fn document(&self, node: &Node, depth: usize, found: &mut Vec<ParsedUser>) {
        let user = match KAFKA_USER.items(node, depth) {
            Ok(Some(items)) => return items.iter().for_each(|item| self.document(item, depth + 1, found)),
            Ok(None) => KAFKA_USER.matches(node).and_then(|is_user| is_user.then(|| self.user(node)).transpose()),
            Err(error) => Err(error),
        };
        found.extend(user.map_err(|LineError { line, reason }| (self.location_of(line), reason)).transpose());
    }

    fn user(&self, node: &Node) -> Result<DeclaredUser, LineError> {
        let name = object_name(node).trim();
        if name.is_empty() {
            return Err(error_at(node, "the name is missing"));
        }
        let mut user = DeclaredUser {
            name: name.into(),
            location: self.location_of(node.line),
            authentication: DeclaredAuthentication::Unspecified,
            acls: None,
            quotas: None,
        };
        let Some(spec) = get(node, "spec") else { return Ok(user) };
        check(spec, &SPEC_KEYS)?;
        if let Some(node) = get(spec, "authentication") {
            user.authentication = self.authentication(node)?;
        }
        user.acls = get(spec, "authorization").map(|node| self.acls(node)).transpose()?;
        user.quotas = get(spec, "quotas").map(quotas).transpose()?;
        // `template` describes the Secret that Strimzi would create. It is checked only to catch keys that were
        // indented into it by mistake.
        if let Some(secret) = sole_value(get(spec, "template"), "secret")? {
            sole_value(Some(secret), "metadata")?.map_or(Ok(()), |metadata| KAFKA_USER.check_metadata(metadata))?;
        }
        Ok(user)
    }

    fn authentication(&self, node: &Node) -> Result<DeclaredAuthentication, LineError> {
        check(node, &["type", "password", "validityDays", "renewalDays"])?;
        let password = get(node, "password").filter(|password| password.value != Value::Null);
        match (scalar(node, "type"), password) {
            (Some("scram-sha-512"), None) => Ok(DeclaredAuthentication::GeneratedPassword),
            (Some("scram-sha-512"), Some(password)) => self.password(password),
            (Some("tls" | "tls-external"), None) => Ok(DeclaredAuthentication::Certificate),
            (Some("tls" | "tls-external"), Some(password)) => {
                Err(error_at(password, "password: allowed only with type scram-sha-512"))
            }
            _ => Err(error_at(node, "authentication: type must be scram-sha-512, tls or tls-external")),
        }
    }

    fn password(&self, node: &Node) -> Result<DeclaredAuthentication, LineError> {
        let incomplete =
            || error_at(node, "password: expected valueFrom.secretKeyRef with the name and key of a Secret");
        if text_of(node).is_some() {
            return Err(incomplete());
        }
        let reference = sole_value(sole_value(Some(node), "valueFrom")?, "secretKeyRef")?.ok_or_else(incomplete)?;
        check(reference, &["name", "key", "optional"])?;
        let (name, key) =
            optional_scalar(reference, "name")?.zip(optional_scalar(reference, "key")?).ok_or_else(incomplete)?;
        // Follow Kubernetes: if several Secrets have the same name, the last one wins, and `stringData` overrides
        // `data`.
        let Some(secret) = self.secrets.iter().rev().find(|secret| object_name(secret) == name) else {
            return Ok(DeclaredAuthentication::PasswordFromSecret { secret: name.into(), password: None });
        };
        // The error does not name the unknown key, because a line that lost its indentation may hold a password.
        unknown_keys::check(secret, &SECRET_KEYS, &[]).map_err(|LineError { line, .. }| {
            error_at(
                node,
                &format!("the Secret {name} has an unknown key on line {line} (expected {})", SECRET_KEYS.join(", ")),
            )
        })?;
        let secret_value = |part| get(secret, part).and_then(|values| scalar(values, key)).map(str::to_owned);
        let password =
            secret_value("stringData").map(SecretText::Plain).or_else(|| secret_value("data").map(SecretText::Base64));
        Ok(DeclaredAuthentication::PasswordFromSecret { secret: name.into(), password })
    }

    fn acls(&self, node: &Node) -> Result<Vec<DeclaredAcl>, LineError> {
        check(node, &["type", "acls"])?;
        if scalar(node, "type") != Some("simple") {
            return Err(error_at(node, "authorization: type must be simple"));
        }
        match get(node, "acls").map(|acls| &acls.value) {
            None | Some(Value::Null) => Ok(Vec::new()),
            Some(Value::List(items)) => items.iter().map(|item| self.acl(item)).collect(),
            Some(_) => Err(error_at(node, "acls: expected a list of ACL rules")),
        }
    }

    fn acl(&self, node: &Node) -> Result<DeclaredAcl, LineError> {
        check(node, &["resource", "operation", "operations", "host", "type"])?;
        let resource = get(node, "resource").ok_or_else(|| error_at(node, "an ACL rule requires a resource"))?;
        check(resource, &["type", "name", "patternType"])?;
        let kind = optional_scalar(resource, "type")?.unwrap_or_default();
        let name = optional_scalar(resource, "name")?.unwrap_or_default();
        if !["topic", "group", "cluster", "transactionalId"].contains(&kind) {
            return Err(error_at(resource, "resource: type must be topic, group, cluster or transactionalId"));
        }
        if name.is_empty() && kind != "cluster" {
            return Err(error_at(resource, "resource: the name is missing"));
        }
        let is_prefix = match optional_scalar(resource, "patternType")? {
            None | Some("literal") => false,
            Some("prefix") => true,
            Some(other) => {
                return Err(error_at(resource, &format!("patternType: expected literal or prefix, not {other}")));
            }
        };
        let denies = match optional_scalar(node, "type")? {
            None | Some("allow") => false,
            Some("deny") => true,
            Some(other) => return Err(error_at(node, &format!("type: expected allow or deny, not {other}"))),
        };
        let listed = match get(node, "operations").map(|operations| &operations.value) {
            None | Some(Value::Null) => Some(Vec::new()),
            Some(Value::List(items)) => items.iter().map(text_of).collect(),
            Some(_) => None,
        };
        let listed = listed.ok_or_else(|| error_at(node, "operations: expected a list of operation names"))?;
        let operations: Vec<String> =
            optional_scalar(node, "operation")?.into_iter().chain(listed).map(str::to_owned).collect();
        if operations.is_empty() {
            return Err(error_at(node, "an ACL rule requires operations"));
        }
        let (location, host) = (self.location_of(node.line), optional_scalar(node, "host")?.unwrap_or("*").into());
        Ok(DeclaredAcl { location, resource_type: kind.into(), name: name.into(), is_prefix, operations, host, denies })
    }

    fn location_of(&self, line: usize) -> SourceLocation {
        SourceLocation { file: self.file.into(), line }
    }
}

fn quotas(node: &Node) -> Result<BTreeMap<&'static str, f64>, LineError> {
    check(node, &QUOTA_KEYS)?;
    let mut quotas = BTreeMap::new();
    for (key, name) in QUOTA_KEYS.into_iter().zip(KAFKA_QUOTA_NAMES) {
        let Some(node) = get(node, key) else { continue };
        let limit = text_of(node).and_then(|text| ratio(text).or_else(|| Some(parse_integer(text)? as f64)));
        let limit = limit.filter(|limit: &f64| limit.is_finite() && *limit > 0.0);
        quotas.insert(name, limit.ok_or_else(|| error_at(node, &format!("{key}: expected a number greater than 0")))?);
    }
    Ok(quotas)
}

fn check(node: &Node, known: &[&str]) -> Result<(), LineError> {
    unknown_keys::check(node, known, KAFKA_USER.sections)
}

/// Returns the value of `key` in the map `node`. Fails if the map has any other key.
fn sole_value<'n>(node: Option<&'n Node>, key: &str) -> Result<Option<&'n Node>, LineError> {
    node.map_or(Ok(None), |node| check(node, &[key]).map(|()| get(node, key)))
}

/// Returns the scalar at `key`, if present. A list, a map or a missing value is an error: treating it as absent would
/// apply a default, such as any host, that may grant more access than intended.
fn optional_scalar<'n>(node: &'n Node, key: &str) -> Result<Option<&'n str>, LineError> {
    match get(node, key) {
        Some(value) if !matches!(value.value, Value::Text(_)) => {
            Err(LineError::new(value.key_line, format!("{key}: expected a single value")))
        }
        value => Ok(value.and_then(text_of)),
    }
}

fn error_at(node: &Node, reason: &str) -> LineError {
    LineError::new(node.line, reason.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<ParsedUser> {
        read_users(&[Source { name: "f".into(), text: text.into() }])
    }

    const HEAD: &str = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaUser\nmetadata:\n  name: my-user\n";

    #[test]
    fn strimzi_user_is_parsed_with_acls_and_quotas() {
        let spec = "\
spec:
  authentication:
    type: tls
  authorization:
    type: simple
    acls:
      - resource: {type: topic, name: my-, patternType: prefix}
        operations: [Describe, Read]
        host: '*'
      - resource: {type: cluster}
        operation: Alter
        type: deny
  quotas:
    producerByteRate: 1048576
    requestPercentage: 55.5
";
        let found = read(&format!("{HEAD}{spec}---\nkind: Secret\napiVersion: v1\n"));
        let [Ok(user)] = &found[..] else { panic!("{found:?}") };
        assert_eq!((user.name.as_str(), &user.authentication), ("my-user", &DeclaredAuthentication::Certificate));
        let rules = user.acls.as_ref().unwrap();
        assert_eq!(
            (rules[0].is_prefix, rules[0].operations.join(","), rules[0].denies),
            (true, "Describe,Read".into(), false)
        );
        assert_eq!((rules[1].resource_type.as_str(), rules[1].denies, rules[1].host.as_str()), ("cluster", true, "*"));
        let quotas = user.quotas.as_ref().unwrap();
        assert_eq!((quotas["producer_byte_rate"], quotas["request_percentage"]), (1_048_576.0, 55.5));
    }

    #[test]
    fn password_is_generated_or_read_from_a_secret() {
        let authentication = |more: &str| {
            let found = read(&format!("{HEAD}spec:\n  authentication:\n    type: scram-sha-512\n{more}"));
            found[0].clone().unwrap().authentication
        };
        assert_eq!(authentication(""), DeclaredAuthentication::GeneratedPassword);
        let secret = "    password:\n      valueFrom:\n        secretKeyRef: {name: s, key: k}\n";
        let from_secret = |password| DeclaredAuthentication::PasswordFromSecret { secret: "s".into(), password };
        assert_eq!(authentication(secret), from_secret(None));
        assert_eq!(read(HEAD)[0].clone().unwrap().authentication, DeclaredAuthentication::Unspecified);
        let (plain, encoded) = (SecretText::Plain("one".into()), SecretText::Base64("b25l".into()));
        assert_eq!(format!("{plain:?} {encoded:?}"), "SecretText SecretText");
        for (values, password) in [
            ("data: {k: b25l}", Some(&encoded)),
            ("stringData: {k: one}\ndata: {k: dHdv}", Some(&plain)),
            ("data: {other: b25l}", None),
        ] {
            let with_secret = format!("{secret}---\napiVersion: v1\nkind: Secret\nmetadata: {{name: s}}\n{values}\n");
            assert_eq!(authentication(&with_secret), from_secret(password.cloned()), "{values}");
        }
        let (user, secret_list) = (
            format!("{HEAD}spec:\n  authentication:\n    type: scram-sha-512\n{secret}"),
            "\
kind: List
items:
  - {kind: Secret, metadata: {name: s}, stringData: {k: one}}
",
        );
        let sources = [("a", user.as_str()), ("b", secret_list)]
            .map(|(name, text)| Source { name: name.into(), text: text.into() });
        assert_eq!(
            read_users(&sources)[0].clone().unwrap().authentication,
            from_secret(Some(plain)),
            "the secret is in a list in another file"
        );
    }

    #[test]
    fn errors_name_their_line() {
        for (spec, line, reason) in [
            ("spec:\n  authentification: {type: tls}\n", 6, "unknown key"),
            ("spec:\n  authentication: {type: plain}\n", 6, "type must be"),
            ("spec:\n  quotas: {producerByteRate: fast}\n", 6, "a number greater than 0"),
            (
                "spec:\n  authorization: {type: simple, acls: [{resource: {type: topic}, operations: [Read]}]}\n",
                6,
                "the name is missing",
            ),
            (
                "spec:\n  authorization:\n    type: simple\n    acls:\n      - resource: {type: cluster}\n",
                9,
                "requires operations",
            ),
        ] {
            let found = read(&format!("{HEAD}{spec}"));
            let [Err((location, message))] = &found[..] else { panic!("{spec}: {found:?}") };
            assert!(location.line == line && message.contains(reason), "{spec}: {location} {message}");
        }
    }

    #[test]
    fn a_misspelt_or_misplaced_key_is_an_error_at_every_level() {
        let authentication = |rest: &str| format!("spec:\n  authentication:\n    type: scram-sha-512\n    {rest}\n");
        let rule = |rule: &str| format!("spec:\n  authorization:\n    type: simple\n    acls: [{{{rule}}}]\n");
        let reference = "password: {valueFrom: {secretKeyRef: {name: s, key: k}}}";
        for (rest, line, expected) in [
            ("spec: {}\nauthorization:\n  type: simple\n".into(), 6, "it belongs under spec"),
            ("  quotas: {}\n".into(), 5, "it belongs under spec"),
            ("spec:\n  acls: []\n".into(), 6, "it belongs under authorization"),
            ("spec:\n  authorization: {type: simple, acl: []}\n".into(), 6, "did you mean acls?"),
            ("spec:\n  quotas: {producerBytesRate: 1}\n".into(), 6, "did you mean producerByteRate?"),
            ("spec:\n  template:\n    quotas: {}\n".into(), 7, "it belongs under spec"),
            (authentication("pasword: {}"), 8, "did you mean password?"),
            (authentication("password: hunter2"), 8, "secretKeyRef"),
            (authentication(&reference.replace("valueFrom", "valuefrom")), 8, "did you mean valueFrom?"),
            (authentication(&reference.replace("key:", "kye:")), 8, "did you mean key?"),
            (
                authentication(&format!("{reference}\n---\nkind: Secret\nmetadata: {{name: s}}\nhunter2: k")),
                8,
                "line 12",
            ),
            (rule("resource: {type: topic, name: t, patterntype: prefix}, operation: Read"), 8, "mean patternType?"),
            (rule("resource: {type: cluster, host: a}, operation: Alter"), 8, "it belongs in an entry of acls"),
            (rule("resource: {type: cluster}, operation: Alter, host: [a]"), 8, "host: expected a single value"),
            (rule("resource: {type: cluster}, operation: Alter, type: [deny]"), 8, "type: expected a single value"),
            (rule("resource: {type: cluster}, operations: [Alter, {type: deny}]"), 8, "a list of operation names"),
            (format!("---\n{HEAD}"), 6, "already declared at f:1"),
            (format!("---\n{}", HEAD.replace("KafkaUser", "KafkaUsers")), 7, "did you mean KafkaUser?"),
            (format!("---\n{}", HEAD.replace("kind", "Kind")), 7, "did you mean kind?"),
        ] {
            let found = read(&format!("{HEAD}{rest}"));
            let Some(Err((location, reason))) = found.last() else { panic!("{rest}: {found:?}") };
            assert!(
                location.line == line && reason.contains(expected) && !reason.contains("hunter2"),
                "{rest}: {found:?}"
            );
        }
        let exported =
            "  uid: 0a\nspec:\n  template: {secret: {metadata: {labels: {a: b}}}}\nstatus: {username: u, secret: u}\n";
        assert!(matches!(read(&format!("{HEAD}{exported}"))[..], [Ok(_)]));
    }
}
