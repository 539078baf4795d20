//! Detects clients that speak the wrong protocol to a Kafka port.
//!
//! Read as a frame length, a TLS ClientHello is 369 MB and `GET ` is 1.2 GB. Without detection, the most common setup
//! mistakes would show only as "frame too large" in the log and an unexplained EOF in the client.

use config::{BrokerConfig, Listener};

/// The unexpected protocol with which a connection started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProtocolMismatch {
    /// TLS on a listener without TLS.
    Tls,
    Http,
    /// Unencrypted Kafka protocol on a TLS listener.
    Plaintext,
}

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// Detects a TLS record header or an HTTP request line where a Kafka frame is expected.
pub(crate) fn sniff(first: [u8; 4]) -> Option<ProtocolMismatch> {
    match &first {
        // All of TLS 1.0 to 1.3 write major version 3 here.
        [TLS_HANDSHAKE, 0x03, ..] => Some(ProtocolMismatch::Tls),
        b"GET " | b"POST" | b"PUT " | b"HEAD" | b"DELE" | b"OPTI" | b"PATC" | b"PRI " => Some(ProtocolMismatch::Http),
        _ => None,
    }
}

/// Detects a mismatch on a TLS listener from the connection's first byte. An ASCII capital letter means HTTP, because
/// no initial Kafka frame is large enough for its length prefix to start with such a byte.
pub(crate) fn sniff_tls(first: u8) -> Option<ProtocolMismatch> {
    match first {
        TLS_HANDSHAKE => None,
        b'A'..=b'Z' => Some(ProtocolMismatch::Http),
        _ => Some(ProtocolMismatch::Plaintext),
    }
}

impl ProtocolMismatch {
    /// Returns the advice to log on how to fix this mismatch.
    pub(crate) fn remedy(self, listener: &Listener, config: &BrokerConfig) -> String {
        let protocol = listener.security.protocol.name();
        let other_listener_hint = |has_tls: bool| {
            let other = config.listeners.iter().find(|other| other.security.tls.is_some() == has_tls);
            other
                .map(|other| format!("; listener {} uses {}", other.name, other.security.protocol.name()))
                .unwrap_or_default()
        };
        match self {
            ProtocolMismatch::Tls if listener.security.sasl.is_some() => format!(
                "the client speaks TLS to a listener without TLS: set security.protocol={protocol} (Dapr: \
                 disableTls: true) on the client side{}",
                other_listener_hint(true)
            ),
            ProtocolMismatch::Tls => format!(
                "the client speaks TLS to a plaintext listener: set security.protocol={protocol} (Dapr: authType: none, \
                 or disableTls: true) on the client side{}",
                other_listener_hint(true)
            ),
            ProtocolMismatch::Plaintext => format!(
                "the client speaks plaintext to a listener with TLS: set security.protocol={protocol} (Dapr: disableTls: \
                 false, and caCert) on the client side{}",
                other_listener_hint(false)
            ),
            ProtocolMismatch::Http => {
                "the client speaks HTTP to the Kafka port: use the HTTP port of the console or the Schema Registry"
                    .to_owned()
            }
        }
    }

    /// The bytes to send before closing, for a user who probes the port with curl.
    pub(crate) fn reply(self) -> &'static [u8] {
        match self {
            ProtocolMismatch::Tls | ProtocolMismatch::Plaintext => b"",
            ProtocolMismatch::Http => {
                b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: 61\r\n\r\n\
                  This port speaks the Kafka protocol, not HTTP. Use a client.\n"
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_and_http_are_detected_on_a_plaintext_listener() {
        assert_eq!(sniff([0x16, 0x03, 0x01, 0x02]), Some(ProtocolMismatch::Tls));
        assert_eq!(sniff(*b"GET "), Some(ProtocolMismatch::Http));
        assert_eq!(sniff(32_u32.to_be_bytes()), None);
        assert_eq!(sniff(104_857_600_u32.to_be_bytes()), None);
    }

    #[test]
    fn plaintext_and_http_are_detected_on_a_tls_listener() {
        assert_eq!(sniff_tls(0x16), None);
        assert_eq!(sniff_tls(b'G'), Some(ProtocolMismatch::Http));
        assert_eq!(sniff_tls(0), Some(ProtocolMismatch::Plaintext));
    }

    #[test]
    fn http_reply_has_the_correct_content_length() {
        let text = std::str::from_utf8(ProtocolMismatch::Http.reply()).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.contains(&format!("Content-Length: {}", body.len())), "body is {} bytes", body.len());
    }
}
