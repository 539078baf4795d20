//! Resolves the quota that applies to a client.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use state::cluster::{CLIENT_ID, IP, Image, QuotaEntity, USER};

/// A quota identity: the authenticated user (or `ANONYMOUS`) and the client ID.
#[derive(Clone, Debug)]
pub struct QuotaClient {
    pub user: Arc<str>,
    pub client_id: Arc<str>,
}

/// A resource that is limited per user and client ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaType {
    /// Produced bytes per second.
    Produce,
    /// Fetched bytes per second.
    Fetch,
    /// Request handling time, as a percentage of one CPU.
    Request,
    /// Partitions created or deleted per second (KIP-599).
    ControllerMutation,
}

/// All quota types, in discriminant order.
pub const QUOTA_TYPES: [QuotaType; 4] =
    [QuotaType::Produce, QuotaType::Fetch, QuotaType::Request, QuotaType::ControllerMutation];

impl QuotaType {
    fn key(self) -> &'static str {
        match self {
            QuotaType::Produce => "producer_byte_rate",
            QuotaType::Fetch => "consumer_byte_rate",
            QuotaType::Request => "request_percentage",
            QuotaType::ControllerMutation => "controller_mutation_rate",
        }
    }
}

/// The quota key for IP entities.
const CONNECTION_RATE: &str = "connection_creation_rate";

/// User names and client IDs are truncated to this length when a default quota applies, so clients whose names have the
/// same prefix share that quota.
const NAME_MAX_BYTES: usize = 512;

/// One component of a quota entity: the user, client ID or IP address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum EntityPart {
    Absent,
    Default,
    Named(Arc<str>),
}

impl EntityPart {
    fn from_entity(entity: &QuotaEntity, kind: &str) -> EntityPart {
        match entity.0.get(kind) {
            None => EntityPart::Absent,
            Some(None) => EntityPart::Default,
            Some(Some(name)) => EntityPart::Named(name.as_str().into()),
        }
    }
}

/// The connections that share a quota: those of a client ID, of a user, or of a user and client ID pair.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct QuotaKey {
    pub user: Option<Arc<str>>,
    pub client_id: Option<Arc<str>>,
}

/// Lookup tables for all configured quotas.
#[derive(Default)]
pub(super) struct QuotaLimits {
    /// One table of limits per quota type, in the order of [`QUOTA_TYPES`], keyed by user and client ID.
    tables: [HashMap<(EntityPart, EntityPart), f64>; QUOTA_TYPES.len()],
    by_ip: HashMap<IpAddr, f64>,
    default_ip_rate: Option<f64>,
}

impl QuotaLimits {
    pub(super) fn from_image(image: &Image) -> QuotaLimits {
        let mut limits = QuotaLimits::default();
        for (entity, quotas) in image.all_quotas() {
            let parts = (EntityPart::from_entity(entity, USER), EntityPart::from_entity(entity, CLIENT_ID));
            for quota_type in QUOTA_TYPES {
                if let Some(limit) = quotas.get(quota_type.key()) {
                    limits.tables[quota_type as usize].insert(parts.clone(), limit.0);
                }
            }
            let rate = quotas.get(CONNECTION_RATE).map(|limit| limit.0);
            match (EntityPart::from_entity(entity, IP), rate) {
                (EntityPart::Named(name), Some(rate)) => {
                    limits.by_ip.extend(name.parse::<IpAddr>().ok().map(|ip| (ip.to_canonical(), rate)));
                }
                (EntityPart::Default, Some(rate)) => limits.default_ip_rate = Some(rate),
                _ => {}
            }
        }
        limits
    }

    pub(super) fn has(&self, quota_type: QuotaType) -> bool {
        !self.tables[quota_type as usize].is_empty()
    }

    pub(super) fn has_connection_rates(&self) -> bool {
        !self.by_ip.is_empty() || self.default_ip_rate.is_some()
    }

    /// The number of connections per second that an address may open.
    pub(super) fn connection_rate(&self, ip: IpAddr) -> Option<f64> {
        self.by_ip.get(&ip).copied().or(self.default_ip_rate)
    }

    /// Returns the most specific quota that applies to the client, and the group of connections that shares it.
    ///
    /// A client with an empty client ID matches no client ID quota, not even the default.
    pub(super) fn find(&self, quota_type: QuotaType, client: &QuotaClient) -> Option<(QuotaKey, f64)> {
        let QuotaClient { user, client_id } = client;
        let table = &self.tables[quota_type as usize];
        if table.is_empty() {
            return None;
        }
        let user_part = || EntityPart::Named(Arc::clone(user));
        let client_part = || EntityPart::Named(Arc::clone(client_id));
        let order = [
            (user_part(), client_part()),
            (user_part(), EntityPart::Default),
            (user_part(), EntityPart::Absent),
            (EntityPart::Default, client_part()),
            (EntityPart::Default, EntityPart::Default),
            (EntityPart::Default, EntityPart::Absent),
            (EntityPart::Absent, client_part()),
            (EntityPart::Absent, EntityPart::Default),
        ];
        let is_applicable = |parts: &&(EntityPart, EntityPart)| !client_id.is_empty() || parts.1 == EntityPart::Absent;
        order.iter().filter(is_applicable).find_map(|parts| {
            let limit = table.get(parts)?;
            let shared = |part: &EntityPart, name: &Arc<str>| match part {
                EntityPart::Absent => None,
                // Truncate the name, because the client chooses it and the broker stores it with the client's usage.
                EntityPart::Default if name.len() > NAME_MAX_BYTES => {
                    Some(name[..name.floor_char_boundary(NAME_MAX_BYTES)].into())
                }
                EntityPart::Default | EntityPart::Named(_) => Some(Arc::clone(name)),
            };
            Some((QuotaKey { user: shared(&parts.0, user), client_id: shared(&parts.1, client_id) }, *limit))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use state::cluster::{Command, QuotaAlteration, QuotaValue};

    use super::*;

    /// Builds an entity whose `user` and `client-id` are each absent (empty), the default (`*`) or a name.
    fn entity(user: &str, client_id: &str) -> QuotaEntity {
        let name = |name: &str| (name != "*").then(|| name.to_owned());
        let parts = [(USER, user), (CLIENT_ID, client_id)].into_iter().filter(|(_, text)| !text.is_empty());
        QuotaEntity(parts.map(|(kind, text)| (kind.to_owned(), name(text))).collect())
    }

    fn set(image: &mut Image, entity: QuotaEntity, key: &str, limit: f64) {
        let changes = BTreeMap::from([(key.to_owned(), Some(QuotaValue(limit)))]);
        let applied = image.apply(&Command::AlterClientQuotas(vec![QuotaAlteration { entity, changes }]));
        applied.into_items().remove(0).unwrap();
    }

    fn client(user: &str, client_id: &str) -> QuotaClient {
        QuotaClient { user: user.into(), client_id: client_id.into() }
    }

    fn found(image: &Image, user: &str, client_id: &str) -> Option<(QuotaKey, f64)> {
        QuotaLimits::from_image(image).find(QuotaType::Produce, &client(user, client_id))
    }

    #[test]
    fn most_specific_quota_applies() {
        // Ordered from least to most specific; each entry overrides the previous ones.
        let order = [
            ("", "*", None, Some("c")),
            ("", "c", None, Some("c")),
            ("*", "", Some("u"), None),
            ("*", "*", Some("u"), Some("c")),
            ("*", "c", Some("u"), Some("c")),
            ("u", "", Some("u"), None),
            ("u", "*", Some("u"), Some("c")),
            ("u", "c", Some("u"), Some("c")),
        ];
        let mut image = Image::default();
        assert_eq!(found(&image, "u", "c"), None);
        for (index, (user, client_id, shared_user, shared_client)) in order.into_iter().enumerate() {
            let limit = (index + 1) as f64;
            set(&mut image, entity(user, client_id), "producer_byte_rate", limit);
            let quota_key = QuotaKey { user: shared_user.map(Arc::from), client_id: shared_client.map(Arc::from) };
            assert_eq!(found(&image, "u", "c"), Some((quota_key, limit)), "{user}/{client_id}");
        }
        assert_eq!(found(&image, "u", "other").unwrap().1, 7.0);
        assert_eq!(found(&image, "other", "c").unwrap().1, 5.0);
        assert_eq!(found(&image, "other", "other").unwrap().1, 4.0);
        assert_eq!(QuotaLimits::from_image(&image).find(QuotaType::Fetch, &client("u", "c")), None);
    }

    #[test]
    fn empty_client_id_matches_no_client_id_quota() {
        let mut image = Image::default();
        for (user, client_id) in [("", "*"), ("*", "*"), ("u", "*")] {
            set(&mut image, entity(user, client_id), "producer_byte_rate", 1.0);
        }
        assert_eq!(found(&image, "u", ""), None);
        set(&mut image, entity("*", ""), "producer_byte_rate", 2.0);
        assert_eq!(found(&image, "u", "").unwrap().1, 2.0);
    }

    #[test]
    fn ip_rate_falls_back_to_the_default() {
        let mut image = Image::default();
        let ip_entity = |name: Option<&str>| QuotaEntity(BTreeMap::from([(IP.to_owned(), name.map(str::to_owned))]));
        let (one, other): (IpAddr, IpAddr) = ("127.0.0.1".parse().unwrap(), "::1".parse().unwrap());
        assert!(!QuotaLimits::from_image(&image).has_connection_rates());
        set(&mut image, ip_entity(Some("::ffff:127.0.0.1")), CONNECTION_RATE, 3.0);
        let rates = |image: &Image| {
            (QuotaLimits::from_image(image).connection_rate(one), QuotaLimits::from_image(image).connection_rate(other))
        };
        assert_eq!(rates(&image), (Some(3.0), None));
        set(&mut image, ip_entity(None), CONNECTION_RATE, 9.0);
        assert_eq!(rates(&image), (Some(3.0), Some(9.0)));
    }
}
