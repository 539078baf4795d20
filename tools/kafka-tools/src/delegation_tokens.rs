//! `kafka-delegation-tokens`: creates, renews, expires and describes delegation tokens.

use client::Connection;
use security::base64;
use toolkit::admin::tokens::{self, Principal, Token};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::date_format::DateFormat;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::{BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, joined, parse_principal, require_one_action};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    switch("create", "Create a token for the authenticated user"),
    switch("renew", "Renew a token, extending its expiry time"),
    switch("expire", "Expire a token, immediately or after a period"),
    switch("describe", "Describe tokens"),
    value("owner-principal", "User:name", "Token owner; can be repeated with --describe").optional(),
    value(
        "renewer-principal",
        "User:name",
        "With --create, another principal that can renew the token; can be repeated",
    )
    .optional(),
    value("max-life-time-period", "ms", "With --create, the maximum lifetime; -1 for the broker's maximum").optional(),
    value("renew-time-period", "ms", "With --renew, the renewal period; -1 for the broker's default").optional(),
    value("expiry-time-period", "ms", "With --expire, the time until expiry; -1 to expire immediately").optional(),
    value("hmac", "text", "HMAC of the token").optional(),
];

/// The date format of Kafka's tool.
const DATE_PATTERN: &str = "yyyy-MM-dd'T'HH:mm";

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let actions = ["create", "renew", "expire", "describe"];
    let action = require_one_action(parsed, &actions, "--create, --renew, --expire or --describe")?;
    validate_options(parsed, action)?;
    execute(parsed, action).await.map_err(|failure| match failure {
        // Kafka's tool prints the exception with its class name.
        Failure::Client(error) if error.code().is_some() => Failure::Exception(error),
        other => other,
    })
}

/// Validates the combination of options.
fn validate_options(parsed: &ParsedArgs, action: &str) -> Outcome {
    let (needed, excluded): (&[&str], &[&str]) = match action {
        "create" => (&["max-life-time-period"], &["hmac", "renew-time-period", "expiry-time-period"]),
        "renew" => (
            &["hmac", "renew-time-period"],
            &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"],
        ),
        "expire" => {
            (&["hmac", "expiry-time-period"], &["max-life-time-period", "renew-time-period", "owner-principal"])
        }
        _ => (&[], &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"]),
    };
    for flag in ["bootstrap-server", "command-config"].iter().chain(needed) {
        parsed.required(flag)?;
    }
    parsed.excludes(action, excluded)
}

async fn execute(parsed: &ParsedArgs, action: &str) -> Outcome {
    let date_format = DateFormat::new(DATE_PATTERN)?;
    let owners = principals(parsed, "owner-principal")?;
    let hmac = || {
        let text = parsed.required("hmac")?;
        let invalid = || {
            Failure::Input(format!(
                "{text} is not a valid base64 HMAC; use the value that --create or --describe prints"
            ))
        };
        Ok::<_, Failure>((text, base64::decode(text).ok_or_else(invalid)?))
    };
    let period = |flag: &str| Ok::<i64, Failure>(parsed.number(flag)?.unwrap_or(-1));
    let connect = async || Ok::<_, Failure>(connect(parsed).await?.any().await?);
    match action {
        "create" => {
            let (renewers, lifetime_ms) = (principals(parsed, "renewer-principal")?, period("max-life-time-period")?);
            let renewer_list = format_java_list(renewers.iter().map(ToString::to_string));
            print_text(&format!(
                "Calling create token operation with renewers :{renewer_list} , max-life-time-period :{lifetime_ms}\n"
            ))?;
            let token = tokens::create(&*connect().await?, owners.first().copied(), &renewers, lifetime_ms).await?;
            let id = token.id.clone();
            print_text(&format!("Created delegation token with tokenId : {id}\n{}", table(&[token], &date_format)))
        }
        "renew" => {
            let ((text, hmac), period) = (hmac()?, period("renew-time-period")?);
            print_text(&format!("Calling renew token operation with hmac :{text} , renew-time-period :{period}\n"))?;
            let expiry_ms = tokens::renew(&*connect().await?, hmac, period).await?;
            print_text(&format!("Completed renew operation. New expiry date : {}", date_format.format(expiry_ms)))
        }
        "expire" => {
            let ((text, hmac), period) = (hmac()?, period("expiry-time-period")?);
            print_text(&format!("Calling expire token operation with hmac :{text} , expire-time-period :{period}\n"))?;
            let expiry_ms = tokens::expire(&*connect().await?, hmac, period).await?;
            print_text(&format!("Completed expire operation. New expiry date : {}", date_format.format(expiry_ms)))
        }
        _ => describe(&*connect().await?, &owners, &date_format).await,
    }
}

async fn describe(connection: &Connection, owners: &[Principal<'_>], date_format: &DateFormat) -> Outcome {
    match owners {
        [] => print_text("Calling describe token operation for current user.\n")?,
        _ => print_text(&format!(
            "Calling describe token operation for owners: {}\n",
            format_java_list(owners.iter().map(ToString::to_string))
        ))?,
    }
    // Without an owner, Kafka's tool sends an empty owner list and finds nothing, contrary to its own help. This tool
    // lists all visible tokens instead.
    let found = tokens::describe(connection, (!owners.is_empty()).then_some(owners)).await?;
    print_text(&format!("Total number of tokens : {}{}", found.len(), table(&found, date_format)))
}

fn principals<'a>(parsed: &'a ParsedArgs, flag: &'a str) -> Result<Vec<Principal<'a>>, Failure> {
    parsed.values(flag).map(parse_principal).collect()
}

/// Formats a list like Java's `List.toString`.
fn format_java_list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", joined(items, ", "))
}

fn table(tokens: &[Token], date_format: &DateFormat) -> String {
    let row = |cells: [&str; 8]| {
        let [id, hmac, owner, requester, renewers, issued, expires, max] = cells.map(security::escape::line);
        format!(
            "\n{id:<15} {hmac:<30} {owner:<15} {requester:<15} {renewers:<25} {issued:<15} {expires:<15} {max:<15}\n"
        )
    };
    let header = row(["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"]);
    let rows = tokens.iter().map(|token| {
        row([
            &token.id,
            &base64::encode(&token.hmac),
            &token.owner,
            &token.requester,
            &format_java_list(token.renewers.iter().cloned()),
            &date_format.format(token.issued_ms),
            &date_format.format(token.expires_ms),
            &date_format.format(token.max_timestamp_ms),
        ])
    });
    std::iter::once(header).chain(rows).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_table_matches_kafka_columns() {
        let token = Token {
            id: "id".into(),
            hmac: vec![1, 2, 3].into(),
            owner: "User:a".into(),
            requester: "User:b".into(),
            renewers: vec!["User:c".into(), "User:d".into()],
            issued_ms: 0,
            expires_ms: 60_000,
            max_timestamp_ms: 86_400_000,
        };
        let text = table(&[token], &DateFormat::new(DATE_PATTERN).unwrap());
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!((lines.len(), lines[0], lines[2]), (4, "", ""));
        assert_eq!(
            lines[3].trim_end(),
            "id              AQID                           User:a          User:b          [User:c, User:d]          \
             1970-01-01T00:00 1970-01-01T00:01 1970-01-02T00:00"
        );
    }
}
