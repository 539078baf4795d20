//! Validates the values of the `ottla.connect.*` keys.

use http_client::HttpUrl;

use super::list::split_list;

/// Validates `ottla.connect.urls`.
pub(in crate::config) fn check_urls(text: &str) -> Result<(), String> {
    split_list(text).iter().try_for_each(|url| HttpUrl::parse(url, url).map(drop))
}

/// Validates `ottla.connect.login`.
pub(in crate::config) fn check_credentials(text: &str) -> Result<(), String> {
    let has_name = text.split_once(':').is_some_and(|(name, _)| !name.is_empty());
    if has_name { Ok(()) } else { Err("use the form name:password".to_owned()) }
}
