//! Creates, describes, renews and expires delegation tokens (KIP-48).

use std::fmt;

use bytes::Bytes;
use client::{ClientError, Connection};
use protocol::messages::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use protocol::messages::describe_delegation_token::{DescribeDelegationTokenOwner, DescribeDelegationTokenRequest};
use protocol::messages::{ExpireDelegationTokenRequest, RenewDelegationTokenRequest};

/// A principal, displayed as `User:alice`.
#[derive(Clone, Copy)]
pub struct Principal<'a> {
    pub kind: &'a str,
    pub name: &'a str,
}

impl fmt::Display for Principal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

/// A delegation token. Principals have the form `User:alice`, and times are in epoch milliseconds.
pub struct Token {
    pub id: String,
    pub hmac: Bytes,
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    pub issued_ms: i64,
    pub expires_ms: i64,
    pub max_timestamp_ms: i64,
}

/// How error messages refer to the token.
const ERROR_SUBJECT: &str = "the delegation token";

/// Creates a token for `owner`, or for the caller if `None`. A lifetime of -1 selects the broker's maximum.
pub async fn create(
    connection: &Connection,
    owner: Option<Principal<'_>>,
    renewers: &[Principal<'_>],
    max_lifetime_ms: i64,
) -> Result<Token, ClientError> {
    let renewer = |principal: &Principal<'_>| CreatableRenewers {
        principal_type: principal.kind.into(),
        principal_name: principal.name.into(),
    };
    let request = CreateDelegationTokenRequest {
        owner_principal_type: owner.map(|owner| owner.kind.into()),
        owner_principal_name: owner.map(|owner| owner.name.into()),
        renewers: renewers.iter().map(renewer).collect(),
        max_lifetime_ms,
    };
    let response = connection.send(&request).await?;
    ClientError::check(ERROR_SUBJECT, response.error_code, None)?;
    Ok(Token {
        id: response.token_id,
        hmac: response.hmac,
        owner: format_principal(&response.principal_type, &response.principal_name),
        requester: format_principal(&response.token_requester_principal_type, &response.token_requester_principal_name),
        renewers: renewers.iter().map(ToString::to_string).collect(),
        issued_ms: response.issue_timestamp_ms,
        expires_ms: response.expiry_timestamp_ms,
        max_timestamp_ms: response.max_timestamp_ms,
    })
}

/// Renews a token and returns its expiry time in epoch milliseconds. A period of -1 selects the broker's default.
pub async fn renew(connection: &Connection, hmac: Vec<u8>, period_ms: i64) -> Result<i64, ClientError> {
    let request = RenewDelegationTokenRequest { hmac: hmac.into(), renew_period_ms: period_ms };
    let response = connection.send(&request).await?;
    ClientError::check(ERROR_SUBJECT, response.error_code, None)?;
    Ok(response.expiry_timestamp_ms)
}

/// Changes a token's expiry time and returns it in epoch milliseconds. A period of -1 expires the token immediately.
pub async fn expire(connection: &Connection, hmac: Vec<u8>, period_ms: i64) -> Result<i64, ClientError> {
    let request = ExpireDelegationTokenRequest { hmac: hmac.into(), expiry_time_period_ms: period_ms };
    let response = connection.send(&request).await?;
    ClientError::check(ERROR_SUBJECT, response.error_code, None)?;
    Ok(response.expiry_timestamp_ms)
}

/// Describes the tokens of the given owners, or all tokens visible to the caller if `None`.
pub async fn describe(connection: &Connection, owners: Option<&[Principal<'_>]>) -> Result<Vec<Token>, ClientError> {
    let owner = |principal: &Principal<'_>| DescribeDelegationTokenOwner {
        principal_type: principal.kind.into(),
        principal_name: principal.name.into(),
    };
    let request = DescribeDelegationTokenRequest { owners: owners.map(|owners| owners.iter().map(owner).collect()) };
    let response = connection.send(&request).await?;
    ClientError::check("the delegation tokens", response.error_code, None)?;
    let token = |token: protocol::messages::describe_delegation_token::DescribedDelegationToken| Token {
        id: token.token_id,
        hmac: token.hmac,
        owner: format_principal(&token.principal_type, &token.principal_name),
        requester: format_principal(&token.token_requester_principal_type, &token.token_requester_principal_name),
        renewers: token
            .renewers
            .iter()
            .map(|renewer| format_principal(&renewer.principal_type, &renewer.principal_name))
            .collect(),
        issued_ms: token.issue_timestamp,
        expires_ms: token.expiry_timestamp,
        max_timestamp_ms: token.max_timestamp,
    };
    Ok(response.tokens.into_iter().map(token).collect())
}

fn format_principal(kind: &str, name: &str) -> String {
    Principal { kind, name }.to_string()
}
