//! Collects the startup warnings about settings that are valid but probably unintended.

use std::sync::Arc;

use client::health::{Finding, REGISTRY_CHECK};

use crate::resolved::broker_config::{BrokerConfig, RACK_AWARE_SELECTOR, REPLICA_SELECTOR_KEY};
use crate::values::listeners::Listener;

impl BrokerConfig {
    /// Returns all warnings to log at startup.
    pub fn warnings(&self) -> Vec<String> {
        let security_warnings = self.check_security().warnings;
        self.suspicious_settings()
            .into_iter()
            .chain(security_warnings)
            .chain(
                self.open_registry_warning().map(|found| format!("{}; {}", found.what, found.cure.unwrap_or_default())),
            )
            .collect()
    }

    /// Warns if other machines can change schemas without a login, unless the operator has evidently chosen an open broker.
    pub fn open_registry_warning(&self) -> Option<Finding> {
        let registry =
            self.registry.as_ref().filter(|http| !http.pages_require_authn() && !http.listener.is_loopback_only())?;
        let may_anyone_write = self.authorizer.as_ref().is_none_or(|authorizer| {
            authorizer.allow_everyone_if_no_acl_found || authorizer.super_users.contains("User:ANONYMOUS")
        });
        let source = self.layers.source();
        let is_implicit =
            !registry.is_explicit && source.get("listeners").is_none() && source.get("advertised.listeners").is_some();
        let (reason, protection) = match (registry.has_authenticated_kafka_clients, is_implicit) {
            (true, _) => ("although Kafka clients must authenticate", "set ottla.http.login=pages"),
            (false, true) => ("because advertised.listeners opens it on every interface", "add users with OTTLA_USERS"),
            (false, false) => return None,
        };
        let port = registry.listener.port;
        let message =
            format!("any host that reaches port {port} can change or delete schemas in the Schema Registry, {reason}");
        let remedy = format!("{protection}, or set ottla.registry.listener=localhost:{port} or none");
        may_anyone_write.then(|| Finding::warn(REGISTRY_CHECK, message, remedy))
    }

    /// Returns one warning for each setting that is valid but probably unintended.
    pub(crate) fn suspicious_settings(&self) -> Vec<String> {
        let mut suspicious_settings = Vec::new();
        let selector = self.layers.value(REPLICA_SELECTOR_KEY).map(|value| value.to_string()).unwrap_or_default();
        if !selector.is_empty() && !self.selects_by_rack {
            let origin = self.layers.source().name_with_origin(REPLICA_SELECTOR_KEY);
            suspicious_settings.push(format!(
                "{origin} has no effect: Java plug-ins cannot be loaded, so consumers fetch from the leader; to fetch \
                 from followers, use {RACK_AWARE_SELECTOR}"
            ));
        }
        let inter_broker = self.inter_broker_listener.as_deref();
        let inter_broker =
            self.listeners.iter().find(|listener| inter_broker.is_none_or(|name| *name == *listener.name));
        let loopback_warning = self
            .membership
            .as_deref()
            .zip(inter_broker)
            .and_then(|(membership, listener)| membership.loopback_warning(listener));
        let is_already_reported = |listener: &Arc<Listener>| {
            loopback_warning.is_some() && inter_broker.is_some_and(|reported| Arc::ptr_eq(reported, listener))
        };
        for listener in self.listeners.iter().filter(|listener| !is_already_reported(listener)) {
            let binds_wildcard =
                listener.addresses().is_ok_and(|all| all.iter().any(|address| address.ip().is_unspecified()));
            if let Some((host, port)) = &listener.advertised
                && binds_wildcard
                && (host == "localhost" || host.starts_with("127."))
            {
                suspicious_settings.push(format!(
                    "advertised.listeners advertises {host}:{port}, which clients on other machines cannot reach; \
                     remove it to advertise to each client the address that it connected to"
                ));
            }
        }
        suspicious_settings.extend(loopback_warning);
        if self.secret_setting("ottla.cluster.previous.secret").is_some() {
            suspicious_settings.push(String::from(match self.previous_secret() {
                Some(_) => "ottla.cluster.previous.secret still authenticates nodes; remove it once all nodes have the new secret",
                None => "ottla.cluster.previous.secret has no effect; set ottla.cluster.secret to the new secret, or remove it",
            }));
        }
        for (key, replicas) in [
            ("default.replication.factor", self.default_replication_factor),
            ("offsets.topic.replication.factor", self.offsets_topic_replication_factor),
            ("share.coordinator.state.topic.replication.factor", self.share.state_topic.replication_factor),
            ("transaction.state.log.replication.factor", self.transactions_topic.replication_factor),
        ] {
            let expected = self.layers.source().expected_brokers();
            if let Some(nodes) = expected.filter(|nodes| usize::try_from(replicas).unwrap_or(0) > *nodes) {
                suspicious_settings.push(format!(
                    "{key}={replicas} exceeds the number of brokers; until more brokers join, new topics get a \
                     replication factor of {nodes}"
                ));
            }
        }
        suspicious_settings
    }
}
