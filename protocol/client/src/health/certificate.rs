//! Health check of TLS certificate expiry.

use security::CertificateInfo;

use super::Finding;

pub(super) const CHECK: &str = "tls";
/// A certificate that expires within this many seconds produces a warning.
const EXPIRY_WARNING_SECONDS: i64 = 14 * DAY_SECONDS;
const DAY_SECONDS: i64 = 86_400;

/// Checks whether a certificate has expired or expires soon. `location` describes where the certificate was seen;
/// `now_seconds` is Unix time.
#[must_use]
pub fn certificate(location: &str, info: &CertificateInfo, now_seconds: i64) -> Finding {
    let description = format!("{location}; {}", describe_certificate(info, now_seconds));
    match info.not_after - now_seconds {
        ..0 => Finding::fail(CHECK, description, "renew the broker's certificate; clients cannot connect until you do"),
        0..EXPIRY_WARNING_SECONDS => Finding::warn(
            CHECK,
            description,
            "renew the broker's certificate before it expires, or clients will fail to connect",
        ),
        _ => Finding::ok(CHECK, description),
    }
}

/// Describes a certificate's host names, issuer and expiry.
#[must_use]
pub fn describe_certificate(info: &CertificateInfo, now_seconds: i64) -> String {
    let names = if info.names.is_empty() { "no host names".into() } else { info.names.join(", ") };
    let time = match info.not_after - now_seconds {
        remaining_seconds @ ..0 => format!("expired {} days ago", -remaining_seconds / DAY_SECONDS),
        remaining_seconds => format!("expires in {} days", remaining_seconds / DAY_SECONDS),
    };
    format!("its certificate is for {names}, was issued by {} and {time}", info.issuer)
}
