//! Decides whether a controller listener may serve Kafka clients (KIP-919).
//!
//! Nodes authenticate each other on that listener by other means than Kafka clients can, so a listener that is safe for
//! nodes may be open to any client. Kafka requests must never bypass authentication, ACLs or the cluster secret there.

use state::cluster::Image;
use state::cluster::SecurityProtocol::Plaintext;

use crate::resolved::broker_config::BrokerConfig;
use crate::sources::roles::Roles;
use crate::values::listeners::Listener;

/// How a controller listener authenticates Kafka clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControllerAccess {
    Sasl,
    Certificate,
    /// Not at all, because the node restricts nothing.
    Open,
}

impl BrokerConfig {
    /// Returns how the controller listener `listener` authenticates Kafka clients. `image` shows what the brokers
    /// restrict, which the settings of a controller-only node may not.
    ///
    /// # Errors
    /// The reason why the listener must not serve them, and the remedy.
    pub fn controller_access(&self, listener: &Listener, image: &Image) -> Result<ControllerAccess, String> {
        let access = match self.controller_authn(listener) {
            Some(access) => access,
            None if self.restricts_nothing(image) => ControllerAccess::Open,
            None => {
                let (name, prefix) = (&listener.name, listener.name.to_lowercase());
                return Err(format!(
                    "the cluster is secured, but listener {name} does not authenticate Kafka clients: use \
                     --bootstrap-server with a client listener, or add {name} to listeners and either map it to \
                     SASL_SSL in listener.security.protocol.map, or map it to SSL and set \
                     listener.name.{prefix}.ssl.client.auth=required"
                ));
            }
        };
        // Brokers may enforce ACLs even if none is stored, because an authorizer then admits only super users.
        let may_bypass_acls = access != ControllerAccess::Open || image.acl_count() > 0;
        if self.roles() == Roles::Controller && self.authorizer.is_none() && may_bypass_acls {
            return Err(
                "this controller-only node has no authorizer, so Kafka clients could bypass the brokers' ACLs: \
                        use --bootstrap-server with a client listener, or set authorizer.class.name and super.users on \
                        this node"
                    .to_owned(),
            );
        }
        Ok(access)
    }

    fn controller_authn(&self, listener: &Listener) -> Option<ControllerAccess> {
        let (membership, security) = (self.membership.as_ref()?, &listener.security);
        if let Some(sasl) = &security.sasl {
            // A quorum listener that is not in `listeners` has no mechanisms.
            return (!sasl.mechanisms.is_empty()).then_some(ControllerAccess::Sasl);
        }
        let requires_node_certificate = membership.secret.is_none() && membership.requires_certificates;
        (security.tls.as_ref()?.requires_certificate() || requires_node_certificate)
            .then_some(ControllerAccess::Certificate)
    }

    fn restricts_nothing(&self, image: &Image) -> bool {
        let Some(membership) = &self.membership else { return false };
        let is_plaintext = |listener: &Listener| listener.security.protocol == Plaintext;
        let mut registered = image.brokers().flat_map(|broker| &broker.listeners);
        membership.secret.is_none()
            && !self.restricts_clients()
            && self.listeners.iter().all(|listener| is_plaintext(listener))
            && membership.listeners().iter().all(is_plaintext)
            && registered.all(|listener| listener.security_protocol == Plaintext)
    }
}

#[cfg(test)]
mod tests {
    use super::ControllerAccess::{Certificate, Open, Sasl};
    use super::*;
    use crate::{ConfigInput, ConfigSource};

    const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    const SECRET: &str = "ottla.cluster.secret=s";
    const STORES: &str = "ssl.keystore.location=/k ssl.truststore.location=/t";
    const SCRAM: &str = "sasl.enabled.mechanisms=SCRAM-SHA-512";
    const LISTED: &str = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093";
    const CONTROLLER_ONLY: &str = "process.roles=controller listeners=CONTROLLER://:9093";
    const MAP: &str = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER";

    #[test]
    fn kafka_clients_are_served_only_if_authenticated_or_nothing_is_restricted() {
        let (unauthenticated, no_authorizer) = (Err("does not authenticate"), Err("has no authorizer"));
        for (settings, expected) in [
            (String::new(), Ok(Open)),
            (CONTROLLER_ONLY.to_owned(), Ok(Open)),
            (SECRET.to_owned(), unauthenticated),
            (ACLS.to_owned(), unauthenticated),
            (format!("{CONTROLLER_ONLY} {ACLS}"), unauthenticated),
            (format!("{CONTROLLER_ONLY} {SCRAM}"), unauthenticated),
            (format!("listeners=PLAINTEXT://:9092,SASL_PLAINTEXT://:9094 {SCRAM}"), unauthenticated),
            (format!("listeners=PLAINTEXT://:9092,SSL://:9094 {STORES}"), unauthenticated),
            (format!("{LISTED} {MAP}:SSL {STORES}"), Ok(Certificate)),
            (format!("{LISTED} {MAP}:SSL {STORES} ssl.client.auth=none"), unauthenticated),
            (format!("{LISTED} {MAP}:SSL {STORES} {SECRET}"), unauthenticated),
            (format!("{LISTED} {MAP}:SSL {STORES} {SECRET} ssl.client.auth=requested"), unauthenticated),
            (format!("{LISTED} {MAP}:SSL {STORES} {SECRET} ssl.client.auth=required"), Ok(Certificate)),
            (format!("{LISTED} {MAP}:SASL_PLAINTEXT {SCRAM} {SECRET}"), Ok(Sasl)),
            (format!("{MAP}:SASL_PLAINTEXT {SECRET}"), unauthenticated),
            (format!("{CONTROLLER_ONLY} {MAP}:SASL_PLAINTEXT {SCRAM} {SECRET}"), no_authorizer),
            (format!("{CONTROLLER_ONLY} {MAP}:SASL_PLAINTEXT {SCRAM} {SECRET} {ACLS}"), Ok(Sasl)),
        ] {
            let all = format!("controller.quorum.bootstrap.servers=a,b,c {settings}");
            let set = all.split_whitespace().map(str::to_owned).collect();
            let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
            let config = source.resolve(&Image::default(), -1).unwrap();
            let listener = &config.membership.as_ref().unwrap().listeners()[0];
            match (config.controller_access(listener, &Image::default()), expected) {
                (Ok(access), Ok(expected)) => assert_eq!(access, expected, "{settings}"),
                (Err(reason), Err(expected)) => assert!(reason.contains(expected), "{settings}: {reason}"),
                (access, _) => panic!("{settings}: {access:?}"),
            }
        }
    }
}
