//! Validates the values of the `ottla.connect.*` keys.

use http_client::HttpUrl;

use super::list::split_list;

/// Validates `ottla.connect.urls`.
pub(crate) fn check_urls(text: &str) -> Result<(), String> {
    // The URL is not repeated, because it may contain a password.
    let check = |(number, url): (usize, &String)| {
        let hint = if url.contains('@') { ", and put the credentials in ottla.connect.login" } else { "" };
        HttpUrl::parse(&format!("URL {number}"), url).map(drop).map_err(|problem| problem + hint)
    };
    (1..).zip(&split_list(text)).try_for_each(check)
}

/// Validates `ottla.connect.login`.
pub(crate) fn check_credentials(text: &str) -> Result<(), String> {
    let has_name = text.split_once(':').is_some_and(|(name, _)| !name.is_empty());
    if has_name { Ok(()) } else { Err("use the form name:password".to_owned()) }
}
