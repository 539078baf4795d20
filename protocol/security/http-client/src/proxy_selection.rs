//! Chooses the forward proxy for a URL: the configured one, or one from `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`.

use std::net::IpAddr;

use crate::{HttpProxy, HttpUrl, basic_authorization, percent_decoded};

/// Returns the proxy for `target`, if any. The proxy variables in `environment` never apply to a loopback target.
pub(crate) fn proxy_for(
    target: &HttpUrl,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<HttpProxy>, String> {
    if let Some(proxy) = &target.proxy {
        return Ok(Some(HttpProxy::clone(proxy)));
    }
    // The lowercase variable takes precedence over the uppercase one, as in curl.
    let variable = |name: &str| {
        [name.to_ascii_lowercase(), name.to_owned()].into_iter().find_map(|name| {
            let value = environment(&name).filter(|value| !value.trim().is_empty())?;
            Some((name, value))
        })
    };
    let host = target.host.trim_end_matches('.').to_ascii_lowercase();
    let exemptions = variable("NO_PROXY").map(|(_, list)| list.to_ascii_lowercase()).unwrap_or_default();
    if is_loopback(&host) || exemptions.split([',', ' ']).any(|entry| exempts(entry, &host, target.port)) {
        return Ok(None);
    }
    let found = variable(if target.is_tls { "HTTPS_PROXY" } else { "HTTP_PROXY" });
    found.map(|(name, url)| parse_proxy(name, url.trim())).transpose()
}

/// Parses `[http://][user:password@]host[:port]`. The error omits the URL, which may contain a password.
fn parse_proxy(source: String, url: &str) -> Result<HttpProxy, String> {
    let invalid = || format!("{source} is not a supported proxy URL; use http://[USER:PASSWORD@]HOST:PORT");
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    if !scheme.eq_ignore_ascii_case("http") {
        return Err(invalid());
    }
    let (user_info, address) = rest.rsplit_once('@').map_or((None, rest), |(user, address)| (Some(user), address));
    let HttpUrl { host, port, .. } = HttpUrl::parse("", &format!("http://{address}")).map_err(|_| invalid())?;
    let authorization = user_info.map(|user_info| basic_authorization(&percent_decoded(user_info)));
    Ok(HttpProxy { host, port, authorization, source })
}

fn is_loopback(host: &str) -> bool {
    let is_local = |address: IpAddr| address.to_canonical().is_loopback() || address.is_unspecified();
    host == "localhost" || host.ends_with(".localhost") || host.parse().is_ok_and(is_local)
}

/// Whether an entry of `NO_PROXY` matches: `*`, a network in CIDR notation, or an address or a domain with its subdomains,
/// optionally with a port.
fn exempts(entry: &str, host: &str, port: u16) -> bool {
    if let Some((network, bits)) = entry.split_once('/') {
        return is_in_network(host, network, bits).unwrap_or(false);
    }
    let name = match entry.rsplit_once(':') {
        Some((name, only_port)) if name.ends_with(']') || !name.contains(':') => {
            if only_port.parse() != Ok(port) {
                return false;
            }
            name
        }
        _ => entry,
    };
    let domain = name.trim_start_matches('*').trim_matches(['.', '[', ']']);
    let is_within = |rest: &str| rest.is_empty() || rest.ends_with('.');
    match host.parse::<IpAddr>() {
        _ if name == "*" => true,
        Ok(address) => domain.parse() == Ok(address),
        Err(_) => !domain.is_empty() && host.strip_suffix(domain).is_some_and(is_within),
    }
}

fn is_in_network(host: &str, network: &str, bits: &str) -> Option<bool> {
    let common_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(host), IpAddr::V4(network)) => (host.to_bits() ^ network.to_bits()).leading_zeros(),
        (IpAddr::V6(host), IpAddr::V6(network)) => (host.to_bits() ^ network.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(common_bits >= bits.parse::<u32>().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(url: &str, variables: &[(&str, &str)]) -> Result<Option<HttpProxy>, String> {
        let get = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        proxy_for(&HttpUrl::parse("k", url).unwrap(), &get)
    }

    #[test]
    fn each_scheme_uses_its_own_proxy_variable() {
        let variables =
            [("HTTP_PROXY", "upper:1"), ("http_proxy", "lower:2"), ("HTTPS_PROXY", "http://a:b%40c@tls:3/")];
        assert_eq!(proxy("http://x", &variables).unwrap().unwrap().to_string(), "lower:2, set by http_proxy");
        let for_tls = proxy("https://x", &variables).unwrap().unwrap();
        assert_eq!((for_tls.port, for_tls.authorization), (3, Some(basic_authorization("a:b@c"))));
        assert_eq!(proxy("https://x", &variables[..2]), Ok(None));
        let error = proxy("http://x", &[("HTTP_PROXY", "socks5://a:secret@p:1")]).unwrap_err();
        assert!(error.starts_with("HTTP_PROXY ") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn loopback_and_no_proxy_entries_are_reached_directly() {
        let is_direct = |host: &str, list: &str| {
            proxy(&format!("http://{host}"), &[("HTTP_PROXY", "p:1"), ("NO_PROXY", list)]).unwrap().is_none()
        };
        for host in ["localhost:1", "127.0.0.2", "[::1]:1", "a.localhost"] {
            assert!(is_direct(host, ""), "{host}");
        }
        let list = "Example.org, .svc,*.corp,kafka:8081,10.0.0.0/8,192.0.2.1,fd00::/8,[2001:db8::1]:1,2001:db8::2";
        for host in ["example.org", "a.example.org.", "a.svc", "a.corp", "kafka:8081", "10.1.2.3", "192.0.2.1"] {
            assert!(is_direct(host, list), "{host}");
        }
        for host in ["[fd12::1]", "[2001:db8::1]:1", "[2001:db8::2]"] {
            assert!(is_direct(host, list), "{host}");
        }
        for host in ["badexample.org", "kafka:8083", "11.0.0.1", "192.0.2.11", "[2001:db8::1]:2"] {
            assert!(!is_direct(host, list) && is_direct(host, "*"), "{host}");
        }
    }
}
