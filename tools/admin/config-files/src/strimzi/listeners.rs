//! Converts listeners, authentication and authorization. The most secure listener inside Kubernetes also carries the
//! traffic between brokers. The chart has only one listener outside.

use ordered::OrderBy;
use std::cmp::Reverse;

use super::field::Field;
use super::pools::NodeCounts;
use super::resources::Cluster;
use super::values::{Values, list, literal, map, string};
use super::{SettingCheck, external_access, unused_fields};
use crate::yaml::{self, Node};

const LISTENER_TYPES: [&str; 7] =
    ["internal", "cluster-ip", "nodeport", "loadbalancer", "route", "tlsroute", "ingress"];
const SCRAM: &str = "SCRAM-SHA-512";
/// The user that the chart creates. It does the work of Strimzi's operators.
const ADMIN_USER: &str = "ottla-admin";
/// The chart's default for `sasl.interbroker.user`.
const INTER_BROKER_USER: &str = "inter_broker_user";
const DEFAULT_CLIENT_PORT: u16 = 9092;
/// The chart's default ports for controllers and for port forwarding.
const CONTROLLER_PORT: u16 = 9093;
const LOCAL_PORT: u16 = 19092;
/// Strimzi's port for controllers, which none of its listeners may use.
const STRIMZI_CONTROLLER_PORT: u16 = 9090;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Authentication {
    None,
    Certificate,
    Sasl,
}

#[derive(Clone)]
pub(super) struct Listener<'a> {
    pub(super) field: Field<'a>,
    pub(super) kind: &'a str,
    pub(super) port: u16,
    pub(super) has_tls: bool,
    authentication: Authentication,
}

/// The security features that the values enable.
#[derive(Clone, Copy)]
pub(super) struct Security {
    pub(super) has_tls: bool,
    pub(super) has_authorizer: bool,
}

pub(super) fn convert<'a>(
    cluster: &Cluster<'a>,
    kafka: &Field<'a>,
    counts: NodeCounts,
    check_setting: SettingCheck,
    values: &mut Values,
) -> Result<Security, String> {
    let list_field = kafka.required("listeners")?;
    let Listeners { internal, extra, external } = choose(&list_field)?;
    unused_fields::reject_empty(kafka, "authorization")?;
    let authorization = kafka.get("authorization")?;
    let mut client = convert_client(&list_field, internal.as_ref(), external.as_ref(), values)?;
    if authorization.is_some() && client.authentication == Authentication::None {
        let reason = "brokers replicate through this listener, and ACLs could not tell them from anonymous clients, so it \
                      now requires SCRAM-SHA-512";
        client.field.note(true, reason);
        client.authentication = Authentication::Sasl;
    }
    set_protocol("client", &client, values);
    for (name, listener) in [("client", &internal), ("external", &external)] {
        let Some(listener) = listener else { continue };
        convert_authentication(name, listener, check_setting, values)?;
    }
    convert_extra(&extra, check_setting, values)?;
    convert_peers(internal.iter().chain(&extra), values)?;
    let all = || [&client].into_iter().chain(&extra).chain(&external);
    let mut has_tls = client.has_tls || extra.iter().any(|listener| listener.has_tls);
    if let Some(external) = &external {
        set_protocol("external", external, values);
    }
    let has_own_certificate = convert_certificate(all(), values)?;
    if let Some(external) = &external {
        has_tls |= external_access::convert(external, kafka, counts, has_own_certificate, values)? && external.has_tls;
    }
    let ports: Vec<u16> = all().map(|listener| listener.port).collect();
    if let Some((_, port)) = ports.iter().enumerate().find(|(index, port)| ports[..*index].contains(port)) {
        return Err(list_field.error(&format!("two listeners have port {port}; change one")));
    }
    if ports.contains(&CONTROLLER_PORT) {
        values.set("listeners.controller.containerPort", literal(&STRIMZI_CONTROLLER_PORT));
    }
    if ports.contains(&LOCAL_PORT) {
        values.set("listeners.local.enabled", literal(&false));
    }
    let is_multi_node = counts.controllers + counts.brokers > 1;
    if is_multi_node && client.has_tls {
        values.set("listeners.controller.protocol", string("SASL_SSL"));
    } else if is_multi_node {
        let reason = "Strimzi encrypts the traffic between nodes, but here it uses this listener, which has no TLS; set \
                      listeners.client.protocol and listeners.controller.protocol to SASL_SSL";
        client.field.note(true, reason);
    }
    if all().any(|listener| listener.authentication == Authentication::Sasl) {
        for key in ["enabledMechanisms", "interBrokerMechanism", "controllerMechanism"] {
            values.set_entry("sasl", key, string(SCRAM));
        }
        values.set("sasl.client.users", list(vec![string(ADMIN_USER)]));
    }
    if let Some(authorization) = &authorization {
        convert_authorization(cluster.name, authorization, &client, has_own_certificate, values)?;
    }
    Ok(Security { has_tls, has_authorizer: authorization.is_some() })
}

struct Listeners<'a> {
    /// The most secure listener inside Kubernetes.
    internal: Option<Listener<'a>>,
    /// The other listeners inside.
    extra: Vec<Listener<'a>>,
    /// The most secure listener outside.
    external: Option<Listener<'a>>,
}

/// Sorts the listeners into those of the chart, and reports the others.
fn choose<'a>(listeners: &Field<'a>) -> Result<Listeners<'a>, String> {
    let mut all = listeners.items()?.into_iter().map(read).collect::<Result<Vec<_>, _>>()?;
    all.order_by_key(|listener| {
        let is_supported = matches!(listener.kind, "internal" | "nodeport" | "loadbalancer");
        Reverse((listener.authentication != Authentication::None, listener.has_tls, is_supported))
    });
    let (mut extra, outside): (Vec<_>, Vec<_>) = all.into_iter().partition(Listener::is_internal);
    for dropped in outside.iter().skip(1) {
        let reason = format!(
            "the chart has one listener outside Kubernetes, and the most secure one is kept; move the clients of port {} \
             to it",
            dropped.port
        );
        dropped.field.omit(dropped.has_tls || dropped.authentication != Authentication::None, &reason);
    }
    let internal = (!extra.is_empty()).then(|| extra.remove(0));
    Ok(Listeners { internal, extra, external: outside.into_iter().next() })
}

fn read(field: Field<'_>) -> Result<Listener<'_>, String> {
    unused_fields::reject_misplaced_in_listener(&field)?;
    field.text_at("name")?;
    let (kind, has_tls) = (field.required("type")?.one_of(&LISTENER_TYPES)?, field.required("tls")?.flag()?);
    let authentication = match field.get("authentication")? {
        None => Authentication::None,
        Some(settings) => match settings.required("type")?.one_of(&["tls", "scram-sha-512", "oauth", "custom"])? {
            "tls" if !has_tls => return Err(settings.error("type tls requires tls: true on the listener")),
            "tls" => Authentication::Certificate,
            _ => Authentication::Sasl,
        },
    };
    Ok(Listener { kind, has_tls, authentication, port: field.required("port")?.number()?, field })
}

impl Listener<'_> {
    fn is_internal(&self) -> bool {
        matches!(self.kind, "internal" | "cluster-ip")
    }
}

/// Converts the port of the chart's client listener, and returns that listener. Without an
/// internal listener, it is as secure as the external one, and closed to other pods.
fn convert_client<'a>(
    listeners: &Field<'a>,
    internal: Option<&Listener<'a>>,
    external: Option<&Listener<'a>>,
    values: &mut Values,
) -> Result<Listener<'a>, String> {
    let client = match (internal, external) {
        (Some(internal), _) => internal.clone(),
        (None, Some(external)) => {
            values.set("networkPolicy.allowExternal", literal(&false));
            let port = if external.port == DEFAULT_CLIENT_PORT { CONTROLLER_PORT } else { DEFAULT_CLIENT_PORT };
            Listener { port, ..external.clone() }
        }
        (None, None) => return Err(listeners.error("the list is empty; add a listener")),
    };
    values.set("listeners.client.containerPort", literal(&client.port));
    values.set("service.ports.client", literal(&client.port));
    Ok(client)
}

fn convert_extra(listeners: &[Listener<'_>], check_setting: SettingCheck, values: &mut Values) -> Result<(), String> {
    let mut entries = Vec::new();
    for listener in listeners {
        // Clients never see the name, and Strimzi's could be one of the chart's.
        let name = format!("port{}", listener.port);
        let (protocol, client_auth) = protocol_of(listener);
        let mut entry =
            vec![("name", string(&name)), ("containerPort", literal(&listener.port)), ("protocol", string(protocol))];
        entry.extend(client_auth.map(|client_auth| ("sslClientAuth", string(client_auth))));
        entries.push(map(entry));
        convert_authentication(&name, listener, check_setting, values)?;
    }
    if !entries.is_empty() {
        values.set("listeners.extraListeners", list(entries));
    }
    Ok(())
}

/// Converts the network policies of the listeners inside Kubernetes. If one has peers, each needs its own rule.
fn convert_peers<'a>(listeners: impl Iterator<Item = &'a Listener<'a>>, values: &mut Values) -> Result<(), String> {
    let (mut rules, mut is_restricted) = (Vec::new(), false);
    for listener in listeners {
        if listener.kind == "cluster-ip" {
            listener
                .field
                .required("type")?
                .note(false, "brokers advertise their pods' names, and have no Service each");
        }
        let peers: Vec<Node> =
            listener.field.items_at("networkPolicyPeers")?.iter().map(|peer| peer.take().clone()).collect();
        is_restricted |= !peers.is_empty();
        let mut rule = vec![("ports", list(vec![map(vec![("port", literal(&listener.port))])]))];
        rule.extend((!peers.is_empty()).then(|| ("from", list(peers))));
        rules.push(map(rule));
    }
    if is_restricted {
        values.set("networkPolicy.allowExternal", literal(&false));
        values.set("networkPolicy.extraIngress", list(rules));
    }
    Ok(())
}

/// Returns the security protocol, and the setting for client certificates.
fn protocol_of(listener: &Listener<'_>) -> (&'static str, Option<&'static str>) {
    match (listener.authentication, listener.has_tls) {
        (Authentication::None, false) => ("PLAINTEXT", None),
        (Authentication::None, true) => ("SSL", Some("none")),
        (Authentication::Certificate, _) => ("SSL", Some("required")),
        (Authentication::Sasl, false) => ("SASL_PLAINTEXT", None),
        (Authentication::Sasl, true) => ("SASL_SSL", None),
    }
}

fn set_protocol(name: &str, listener: &Listener<'_>, values: &mut Values) {
    let (protocol, client_auth) = protocol_of(listener);
    values.set(&format!("listeners.{name}.protocol"), string(protocol));
    if let Some(client_auth) = client_auth {
        values.set(&format!("listeners.{name}.sslClientAuth"), string(client_auth));
    }
}

/// Converts the details of a listener's authentication. `name` is the listener's name in the chart.
fn convert_authentication(
    name: &str,
    listener: &Listener<'_>,
    check_setting: SettingCheck,
    values: &mut Values,
) -> Result<(), String> {
    let Some(settings) = listener.field.get("authentication")? else { return Ok(()) };
    let reason = match settings.required("type")?.text()? {
        "tls" => {
            "existing client certificates are rejected unless the new cluster has Strimzi's clients CA; copy its two \
             Secrets for the reconciler, or add it to ca.crt in the Secret of tls.existingSecret"
        }
        "scram-sha-512" => {
            "users are not part of the values; give the KafkaUser resources and their Secrets to the reconciler, or \
             to `ottla user apply -f` as ottla-admin"
        }
        "oauth" => match oauth_settings(&settings, check_setting)? {
            Some(oauth) => {
                // The chart's own clients, and the brokers, use SCRAM on the client listener.
                let mechanisms =
                    if name == "client" { format!("OAUTHBEARER,{SCRAM}") } else { "OAUTHBEARER".to_owned() };
                for (key, value) in [("sasl.enabled.mechanisms", mechanisms.as_str())].into_iter().chain(oauth) {
                    values.set_entry("config", &format!("listener.name.{name}.{key}"), string(value));
                }
                "tokens are verified by signature, issuer, audience and lifetime, but not by their type; the listener \
                 inside Kubernetes also accepts SCRAM-SHA-512, which the brokers use"
            }
            None => {
                let reason = "only tokens that are verified with jwksEndpointUri and validIssuerUri, and without custom \
                              checks or user names, are converted, so the listener requires SCRAM-SHA-512 instead";
                settings.omit(true, reason);
                return Ok(());
            }
        },
        _ => {
            let reason = "custom authentication is not converted, so the listener requires SCRAM-SHA-512 instead; for \
                          OAuth, set the sasl.oauthbearer.* settings under config";
            settings.omit(true, reason);
            return Ok(());
        }
    };
    settings.note(true, reason);
    Ok(())
}

/// Returns the broker settings for an OAuth listener, or `None` if they would admit tokens that Strimzi rejects, or give
/// them other user names.
fn oauth_settings<'a>(
    oauth: &Field<'a>,
    check_setting: SettingCheck,
) -> Result<Option<Vec<(&'static str, &'a str)>>, String> {
    let (Some(jwks), Some(issuer)) = (oauth.text_at("jwksEndpointUri")?, oauth.text_at("validIssuerUri")?) else {
        return Ok(None);
    };
    if ["customClaimCheck", "userNamePrefix", "validTokenType"].iter().any(|key| yaml::get(oauth.node, key).is_some())
        || oauth.flag_at("enableOauthBearer")? == Some(false)
    {
        return Ok(None);
    }
    let audience = match oauth.flag_at("checkAudience")? {
        Some(true) => ("sasl.oauthbearer.expected.audience", oauth.required("clientId")?.text()?),
        _ => ("sasl.oauthbearer.allow.unverified.audience", "true"),
    };
    let mut settings =
        vec![("sasl.oauthbearer.jwks.endpoint.url", jwks), ("sasl.oauthbearer.expected.issuer", issuer), audience];
    settings.extend(oauth.text_at("userNameClaim")?.map(|claim| ("sasl.oauthbearer.sub.claim.name", claim)));
    // A claim name in brackets is a path into the token.
    let is_valid = |(key, value): &(&str, &str)| {
        !value.starts_with('[') && !value.contains('\n') && check_setting(key, value).is_ok()
    };
    Ok(settings.iter().all(is_valid).then_some(settings))
}

/// Uses the listeners' own certificate if they all have the same one, in the chart's format. Returns whether they do.
fn convert_certificate<'a>(
    listeners: impl Iterator<Item = &'a Listener<'a>>,
    values: &mut Values,
) -> Result<bool, String> {
    let mut secrets = Vec::new();
    for listener in listeners.filter(|listener| listener.has_tls) {
        let source = listener.field.get("configuration.brokerCertChainAndKey")?;
        let name = match &source {
            Some(source)
                if (source.text_at("certificate")?, source.text_at("key")?) == (Some("tls.crt"), Some("tls.key")) =>
            {
                source.text_at("secretName")?
            }
            _ => None,
        };
        secrets.push((name, source.map_or_else(|| listener.field.required("tls"), Ok)?));
    }
    let common = secrets
        .first()
        .and_then(|(name, _)| *name)
        .filter(|first| secrets.iter().all(|(name, _)| *name == Some(first)));
    for (_, field) in &secrets {
        field.omit(true, match common {
            Some(_) => "brokers use this certificate with each other too, so it must name their pods, and the Secret needs ca.crt",
            None => "the chart generates a new CA, which clients must trust; or set tls.existingSecret to one Secret with \
                     tls.crt, tls.key and ca.crt for all listeners",
        });
    }
    Ok(common.inspect(|name| values.set("tls.existingSecret", string(name))).is_some())
}

fn convert_authorization(
    cluster_name: &str,
    authorization: &Field<'_>,
    client: &Listener<'_>,
    has_own_certificate: bool,
    values: &mut Values,
) -> Result<(), String> {
    const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let kind = authorization.required("type")?;
    let is_standard = kind.one_of(&["simple", "custom", "keycloak", "opa"])? == "simple"
        || authorization.text_at("authorizerClass")? == Some(STANDARD_AUTHORIZER);
    kind.note(
        true,
        match is_standard {
            true => {
                "ACLs are not part of the values, so only super users have access until the KafkaUser resources \
                 are applied"
            }
            false => {
                "only Kafka's ACLs are supported, so they are enabled instead; only super users have access until you \
                  add ACLs"
            }
        },
    );
    let mut users = Vec::new();
    for user in authorization.items_at("superUsers")? {
        match user.text()? {
            name if name.is_empty() || name.contains([';', '\n']) => {
                user.note(true, "super.users cannot hold an empty name, a semicolon or a line break");
            }
            name => users.push(format!("User:{name}")),
        }
    }
    match client.authentication {
        Authentication::Certificate if has_own_certificate => {
            let reason = "brokers replicate with the certificate in tls.existingSecret; add its subject to superUsers";
            authorization.note(true, reason);
        }
        Authentication::Certificate => {
            // The subject of the generated certificate is the chart's full name, which must therefore be known.
            values.set("fullnameOverride", string(&format!("{cluster_name}-ottla")));
            users.push(format!("User:CN={cluster_name}-ottla"));
        }
        _ => users.push(format!("User:{INTER_BROKER_USER}")),
    }
    if values.get("sasl").is_some() {
        users.push(format!("User:{ADMIN_USER}"));
    }
    values.set("authorizerClassName", string(STANDARD_AUTHORIZER));
    values.set("superUsers", string(&users.join(";")));
    Ok(())
}
