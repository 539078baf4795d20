//! Health check of TLS certificate expiry.

use security::CertificateInfo;

use super::Finding;

const CHECK: &str = "tls";
/// A certificate that expires within this many seconds produces a warning.
const SOON: i64 = 14 * DAY;
const DAY: i64 = 86_400;

/// Checks whether a certificate has expired or expires soon. `whose` describes where it was seen; `now_seconds` is
/// Unix time.
#[must_use]
pub fn certificate(whose: &str, facts: &CertificateInfo, now_seconds: i64) -> Finding {
    let what = format!("{whose}; {}", describe_certificate(facts, now_seconds));
    match facts.not_after - now_seconds {
        ..0 => Finding::fail(CHECK, what, "renew the broker's certificate; clients cannot connect until you do"),
        0..SOON => Finding::warn(
            CHECK,
            what,
            "renew the broker's certificate before it expires, or clients will fail to connect",
        ),
        _ => Finding::ok(CHECK, what),
    }
}

/// Describes a certificate's host names, issuer and expiry.
#[must_use]
pub fn describe_certificate(facts: &CertificateInfo, now_seconds: i64) -> String {
    let names = if facts.names.is_empty() { "no host names".into() } else { facts.names.join(", ") };
    let time = match facts.not_after - now_seconds {
        left @ ..0 => format!("expired {} days ago", -left / DAY),
        left => format!("expires in {} days", left / DAY),
    };
    format!("its certificate is for {names}, was issued by {} and {time}", facts.issuer)
}
