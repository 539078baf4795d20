//! Opens TCP and TLS connections, directly or through the proxy in `HTTPS_PROXY`.
//!
//! Plain HTTP never uses a proxy, which keeps the responses of link-local credential services away from it.

use std::error::Error;
use std::io;
use std::net::IpAddr;

use http_client::HttpTls;
use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use rustls::pki_types::ServerName;
use security::{ClientTls, TlsSettings};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tower_service::Service;

use super::Environment;
use super::failures::root_cause;
use crate::BucketError;
use crate::progress::MeteredSocket;

pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

pub(super) struct Dialer {
    proxies: Matcher,
    /// The variable that names the CA bundle, or that the user should set.
    ca_variable: &'static str,
    ca_path: Option<String>,
    /// Loaded on first use, because a plain HTTP endpoint needs no CA bundle.
    tls: OnceCell<HttpTls>,
}

impl Dialer {
    pub(super) fn new(environment: &Environment<'_>, ca_variables: &[&'static str]) -> Dialer {
        let exemptions = environment.first(&["no_proxy", "NO_PROXY"]).unwrap_or_default();
        let through = |proxy: &str| Matcher::builder().https(proxy).no(exemptions);
        // A malformed proxy counts as an unsupported one, so the requests that need it fail instead of bypassing it.
        let proxies = through(environment.first(&["https_proxy", "HTTPS_PROXY"]).unwrap_or_default())
            .build_strict()
            .unwrap_or_else(|_| through("socks5://malformed.invalid").build_lossy());
        let ca_variable = ca_variables.iter().copied().find(|name| environment.first(&[name]).is_some());
        let ca_path = environment.first(ca_variables).map(str::to_owned);
        Dialer { proxies, ca_variable: ca_variable.unwrap_or("SSL_CERT_FILE"), ca_path, tls: OnceCell::new() }
    }

    /// Connects to the origin of `uri`. Messages call it `server`.
    pub(super) async fn connect(&self, uri: &Uri, server: &str) -> Result<Box<dyn Socket>, BucketError> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let stream = MeteredSocket::new(self.connect_tcp(uri, host, server).await?);
        if uri.scheme_str() != Some("https") {
            return Ok(Box::new(stream));
        }
        let tls = self.tls.get_or_try_init(|| async { self.load_tls() }).await?;
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| BucketError::config(format!("{host} is not a valid host name: correct the endpoint")))?;
        match TlsConnector::from(tls.config.clone()).connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(self.explain_handshake(tls, server, &error)),
        }
    }

    async fn connect_tcp(&self, uri: &Uri, host: &str, server: &str) -> Result<TcpStream, BucketError> {
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let Some(proxy) = self.proxies.intercept(uri).filter(|_| !is_loopback) else {
            let stream = connector.call(uri.clone()).await;
            return Ok(stream.map_err(|error| cannot_connect(server, &error, "the endpoint"))?.into_inner());
        };
        if proxy.uri().scheme_str() != Some("http") {
            return Err(BucketError::config("HTTPS_PROXY is not supported: use http://[USER:PASSWORD@]HOST:PORT"));
        }
        let mut tunnel = Tunnel::new(proxy.uri().clone(), connector);
        if let Some(authorization) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(authorization.clone());
        }
        Ok(tunnel.call(uri.clone()).await.map_err(|error| cannot_connect(server, &error, "HTTPS_PROXY"))?.into_inner())
    }

    fn load_tls(&self) -> Result<HttpTls, BucketError> {
        let settings = TlsSettings::for_client(&|key| match key {
            "ssl.truststore.location" => self.ca_path.clone(),
            "ssl.truststore.type" => self.ca_path.as_ref().map(|_| "PEM".to_owned()),
            _ => None,
        });
        settings.and_then(|settings| ClientTls::load(&settings)).map(|tls| tls.for_http()).map_err(|_| {
            BucketError::config(format!("cannot load CA certificates: set {} to a readable PEM file", self.ca_variable))
        })
    }

    fn explain_handshake(&self, tls: &HttpTls, server: &str, error: &io::Error) -> BucketError {
        let problem = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(cause @ rustls::Error::InvalidCertificate(_)) => {
                // The explanation ends with a remedy in terms of Kafka's `ssl.*` settings, which do not apply here.
                let text = (tls.explain)(cause).replace("ssl.truststore.location", self.ca_variable);
                let problem = text.rsplit_once(": ").map_or(text.as_str(), |(problem, _)| problem);
                format!("{problem}: correct the certificate, or set {} to a file with its CA", self.ca_variable)
            }
            Some(cause) => format!("{cause}: check that the endpoint serves HTTPS"),
            None => return cannot_connect(server, error, "the endpoint"),
        };
        BucketError::config(format!("the TLS handshake with {server} failed: {problem}"))
    }
}

fn cannot_connect(server: &str, error: &(dyn Error + 'static), setting: &str) -> BucketError {
    let cause = root_cause(error);
    BucketError::unavailable(format!("cannot connect to {server}: {cause}: check {setting} and the network"))
}
