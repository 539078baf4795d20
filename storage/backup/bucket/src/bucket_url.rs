//! Parses bucket URLs. Errors never quote the URL, because a mistaken one may contain a secret.

use std::path::PathBuf;
use std::time::Duration;

use http_client::percent_decoded;

pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const UNSUPPORTED: &str = "the bucket URL has an unsupported form: use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, \
                           az://CONTAINER/PREFIX or file:///ABSOLUTE/PATH";

pub(crate) struct BucketUrl {
    pub(crate) without_query: String,
    pub(crate) location: Location,
    pub(crate) timeout: Duration,
}

pub(crate) enum Location {
    Directory(PathBuf),
    Cloud(CloudLocation),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Provider {
    S3,
    Google,
    Azure,
}

pub(crate) struct CloudLocation {
    pub(crate) provider: Provider,
    pub(crate) bucket: String,
    /// Empty, or ends with a slash.
    pub(crate) prefix: String,
    pub(crate) endpoint: Option<String>,
    pub(crate) region: Option<String>,
    pub(crate) allows_instance_credentials: bool,
}

/// Checks the syntax of a bucket URL, without I/O and without reading the environment.
pub fn check_url(url: &str) -> Result<(), String> {
    BucketUrl::parse(url).map(drop)
}

/// Returns the directory of a `file://` URL.
pub fn directory_of(url: &str) -> Option<PathBuf> {
    match BucketUrl::parse(url).ok()?.location {
        Location::Directory(path) => Some(path),
        Location::Cloud(_) => None,
    }
}

impl BucketUrl {
    pub(crate) fn parse(url: &str) -> Result<BucketUrl, String> {
        let (base, query) = url.split_once('?').unwrap_or((url, ""));
        let location = match base.split_once("://").filter(|_| !url.contains('#')).ok_or(UNSUPPORTED)? {
            ("s3", rest) => cloud_location(Provider::S3, rest)?,
            ("gs", rest) => cloud_location(Provider::Google, rest)?,
            ("az", rest) => cloud_location(Provider::Azure, rest)?,
            ("file", path) if path.starts_with('/') && !path.trim_matches('/').is_empty() => {
                Location::Directory(percent_decoded(path).into())
            }
            _ => return Err(UNSUPPORTED.into()),
        };
        let mut parsed = BucketUrl { without_query: base.to_owned(), location, timeout: DEFAULT_TIMEOUT };
        let mut seen = Vec::new();
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            parsed.set_option(name, percent_decoded(value))?;
            if seen.contains(&name) {
                return Err(format!("the bucket URL sets {name} twice: remove one"));
            }
            seen.push(name);
        }
        Ok(parsed)
    }

    fn set_option(&mut self, name: &str, value: String) -> Result<(), String> {
        match (name, &mut self.location) {
            ("timeout.ms", _) => {
                let ms = value.parse().ok().filter(|ms| (1..=3_600_000).contains(ms));
                let ms = ms.ok_or("timeout.ms in the bucket URL is invalid: use a number from 1 to 3600000")?;
                self.timeout = Duration::from_millis(ms);
            }
            (_, Location::Directory(_)) => {
                return Err("a file:// bucket URL has only the option timeout.ms: remove the others".into());
            }
            ("endpoint", Location::Cloud(cloud)) => {
                check_endpoint("endpoint in the bucket URL", &value)?;
                cloud.endpoint = Some(value.trim_end_matches('/').to_owned());
            }
            ("region", Location::Cloud(cloud)) if cloud.provider == Provider::S3 => {
                check_name("region in the bucket URL", &value)?;
                cloud.region = Some(value);
            }
            ("credentials", Location::Cloud(cloud)) if value == "instance" => cloud.allows_instance_credentials = true,
            _ => {
                return Err("the bucket URL has an unknown option: use only endpoint, region (S3), timeout.ms and \
                            credentials=instance, and put keys in environment variables"
                    .into());
            }
        }
        Ok(())
    }
}

fn cloud_location(provider: Provider, rest: &str) -> Result<Location, String> {
    // A secret key may contain a slash, so the `@` after it can appear to be in the path.
    if rest.contains('@') {
        return Err("the bucket URL contains user information: put credentials in environment variables".into());
    }
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    if bucket.contains(':') {
        return Err("the bucket URL names a server: name the bucket, and add ?endpoint=https://HOST:PORT".into());
    }
    check_name("the bucket name in the URL", bucket)?;
    let mut prefix = percent_decoded(prefix.trim_end_matches('/'));
    if !prefix.is_empty() {
        if !is_valid_key(&prefix) {
            return Err("the prefix in the bucket URL is invalid: remove empty, '.' and '..' segments".into());
        }
        prefix.push('/');
    }
    let bucket = bucket.to_owned();
    Ok(Location::Cloud(CloudLocation {
        provider,
        bucket,
        prefix,
        endpoint: None,
        region: None,
        allows_instance_credentials: false,
    }))
}

pub(crate) fn is_valid_key(key: &str) -> bool {
    !key.contains(char::is_control) && key.split('/').all(|segment| !matches!(segment, "" | "." | ".."))
}

/// Checks a value that becomes part of a host name or a path.
pub(crate) fn check_name(subject: &str, name: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!("{subject} is invalid: use letters, digits, '-', '_' and '.'"))
}

/// `object_store` parses request URLs with both `url` and `http`, and panics if either fails.
pub(crate) fn is_http_url(text: &str) -> bool {
    (text.starts_with("http://") || text.starts_with("https://"))
        && url::Url::parse(text).is_ok()
        && text.parse::<hyper::Uri>().is_ok()
}

pub(crate) fn check_endpoint(subject: &str, endpoint: &str) -> Result<(), String> {
    if is_http_url(endpoint) && !endpoint.contains(['@', '?', '#']) {
        return Ok(());
    }
    Err(format!("{subject} is invalid: use https://HOST[:PORT] or http://HOST[:PORT], without credentials"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn supported_forms_are_accepted() {
        for url in [
            "s3://name",
            "s3://name/a/b/?endpoint=http://[::1]:9000/&region=eu-west-1&timeout.ms=5",
            "gs://name/a?credentials=instance",
            "az://name/a?endpoint=https%3A%2F%2Fhost%2Faccount",
            "file:///var/my%20backup?timeout.ms=100",
        ] {
            assert_eq!(check_url(url), Ok(()), "{url}");
        }
    }

    #[test]
    fn errors_name_the_mistake_without_quoting_the_url() {
        for (url, expected) in [
            ("SECRET", "unsupported form"),
            ("https://name/SECRET", "unsupported form"),
            ("file://relative/SECRET", "unsupported form"),
            ("file:///", "unsupported form"),
            ("file:///a?region=SECRET", "only the option"),
            ("s3://key:SECRET/x@name/a", "user information"),
            ("s3://host:9000/name", "names a server"),
            ("s3:///a", "bucket name"),
            ("s3://name/a/%2E%2E/b", "prefix"),
            ("s3://name?SECRET", "unknown option"),
            ("s3://name?credentials=SECRET", "unknown option"),
            ("gs://name?region=a", "unknown option"),
            ("s3://name?endpoint=http://a:SECRET@host", "endpoint"),
            ("s3://name?endpoint=host:9000", "endpoint"),
            ("s3://name?endpoint=http://host:99999", "endpoint"),
            ("s3://name?region=a%20b", "region"),
            ("s3://name?region=a&region=b", "twice"),
            ("s3://name?timeout.ms=0", "timeout.ms"),
        ] {
            let message = check_url(url).unwrap_err();
            assert!(message.contains(expected) && !message.contains("SECRET"), "{url}: {message}");
        }
    }
}
