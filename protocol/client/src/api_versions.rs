//! The API versions that a broker advertises.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use protocol::api::Request;
use protocol::messages::ApiVersionsResponse;

/// The minimum and maximum version by API key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Versions(BTreeMap<i16, (i16, i16)>);

impl Versions {
    pub(crate) fn from_response(response: &ApiVersionsResponse) -> Versions {
        Versions(response.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect_map())
    }

    /// Returns the highest version of an API, up to `max_version`, that both sides support.
    pub(crate) fn up_to<R: Request>(&self, max_version: i16) -> Option<i16> {
        let (min, max) = *self.0.get(&R::KEY)?;
        let version = max.min(*R::VERSIONS.end()).min(max_version);
        (version >= min && version >= *R::VERSIONS.start()).then_some(version)
    }
}
