//! The delegation token APIs (KIP-48). A token authenticates as its owner, so distributed jobs do not need the owner's
//! password.

use std::sync::Arc;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::create_delegation_token::*;
use protocol::messages::describe_delegation_token::*;
use protocol::messages::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse, RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
};
use security::{HmacAlgorithm, Secret};
use state::acl::{Operation, Resource};
use state::cluster::{Command, DelegationToken, SecurityProtocol};
use tracing::{info, warn};

use crate::cluster::new_id;
use crate::config::TokenConfig;
use crate::context::Context;

/// The only supported principal type.
const USER: &str = "User";
/// The timestamp in an error response.
const NO_TIME: i64 = -1;

/// Creates a token for the requester, or for another owner if authorized.
pub(crate) async fn create(context: Context, request: CreateDelegationTokenRequest) -> CreateDelegationTokenResponse {
    let requester = context.connection.principal().name().to_owned();
    let owner = match request.owner_principal_name.as_deref() {
        None | Some("") => (USER.to_owned(), requester.clone()),
        Some(name) => (request.owner_principal_type.clone().unwrap_or_default(), name.to_owned()),
    };
    let made = make(&context, &owner, request).await;
    let token = made.as_ref().ok();
    let time = |of: fn(&DelegationToken) -> i64| token.map_or(NO_TIME, |(token, _)| of(token));
    CreateDelegationTokenResponse {
        error_code: made.as_ref().err().copied().unwrap_or_default(),
        principal_type: owner.0,
        principal_name: owner.1,
        token_requester_principal_type: USER.to_owned(),
        token_requester_principal_name: requester,
        issue_timestamp_ms: time(|token| token.issue_timestamp_ms),
        expiry_timestamp_ms: time(|token| token.expiry_timestamp_ms),
        max_timestamp_ms: time(|token| token.max_timestamp_ms),
        token_id: token.map_or_else(String::new, |(token, _)| token.id.clone()),
        hmac: token.map_or_else(Bytes::new, |(_, hmac)| hmac.clone()),
        throttle_time_ms: 0,
    }
}

async fn make(
    context: &Context,
    (owner_type, owner): &(String, String),
    request: CreateDelegationTokenRequest,
) -> Result<(DelegationToken, Bytes), ErrorCode> {
    may_ask(context)?;
    let (requester, owner) = (context.connection.principal().as_str(), format!("{owner_type}:{owner}"));
    if owner != requester && !context.may(Operation::CreateTokens, Resource::user(&owner)) {
        return Err(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED);
    }
    // Every authenticated principal is a user, so an owner of another type would authenticate as the user of that
    // name.
    let others = request.renewers.iter().map(|renewer| &renewer.principal_type);
    if [owner_type].into_iter().chain(others).any(|kind| kind != USER) {
        return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
    }
    let config = tokens(context)?;
    let now = context.broker.clock().now().wall_ms;
    let lifetime_ms = shorter(request.max_lifetime_ms, config.max_lifetime_ms);
    let max_timestamp_ms = now.saturating_add(lifetime_ms);
    let token = DelegationToken {
        id: new_id()?.to_string(),
        owner,
        requester: requester.to_owned(),
        renewers: request.renewers.iter().map(|renewer| format!("{USER}:{}", renewer.principal_name)).collect(),
        issue_timestamp_ms: now,
        expiry_timestamp_ms: now.saturating_add(config.expiry_ms).min(max_timestamp_ms),
        max_timestamp_ms,
    };
    propose(context, Command::CreateDelegationToken(token.clone())).await?;
    let DelegationToken { id, owner, requester, .. } = &token;
    info!(id, owner, requester, "delegation token created");
    let hmac = HmacAlgorithm::Sha512.sign(&config.secret, id.as_bytes());
    Ok((token, hmac.into()))
}

/// Extends a token's expiry time.
pub(crate) async fn renew(context: Context, request: RenewDelegationTokenRequest) -> RenewDelegationTokenResponse {
    let renewed = async {
        may_ask(&context)?;
        let (config, now) = (tokens(&context)?, context.broker.clock().now().wall_ms);
        let token = find(&context, &config, request.hmac).await?;
        if token.is_expired(now) {
            return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
        }
        ends_at(&context, &token, now.saturating_add(shorter(request.renew_period_ms, config.expiry_ms))).await
    };
    let (error_code, expiry_timestamp_ms) = outcome(renewed.await);
    RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
}

/// Changes a token's expiry time, or removes it immediately. Removal also works on an expired token.
pub(crate) async fn expire(context: Context, request: ExpireDelegationTokenRequest) -> ExpireDelegationTokenResponse {
    let expired = async {
        may_ask(&context)?;
        let (config, now) = (tokens(&context)?, context.broker.clock().now().wall_ms);
        let token = find(&context, &config, request.hmac).await?;
        if request.expiry_time_period_ms >= 0 {
            if token.is_expired(now) {
                return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
            }
            return ends_at(&context, &token, now.saturating_add(request.expiry_time_period_ms)).await;
        }
        may_end(&context, &token)?;
        propose(&context, Command::RemoveDelegationTokens(vec![token.id.clone()])).await?;
        info!(id = token.id, owner = token.owner, by = %context.connection.principal(), "delegation token expired");
        Ok(now)
    };
    let (error_code, expiry_timestamp_ms) = outcome(expired.await);
    ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
}

/// Lists the tokens of the given owners, or all tokens, limited to those the client may see.
pub(crate) async fn describe(
    context: Context,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let config = match may_ask(&context).and_then(|()| tokens(&context)) {
        Ok(config) => config,
        Err(error_code) => return DescribeDelegationTokenResponse { error_code, ..Default::default() },
    };
    let name = |owner: DescribeDelegationTokenOwner| format!("{}:{}", owner.principal_type, owner.principal_name);
    let owners: Option<Vec<String>> = request.owners.map(|owners| owners.into_iter().map(name).collect());
    let is_wanted =
        |token: &DelegationToken| owners.as_ref().is_none_or(|all| all.iter().any(|one| token.is_visible_to(one)));
    let may_see = |token: &DelegationToken| {
        token.is_visible_to(context.connection.principal().as_str())
            || context.may_see(Operation::Describe, Resource::token(&token.id))
            || context.may_see(Operation::DescribeTokens, Resource::user(&token.owner))
    };
    let image = context.broker.image();
    let tokens = image.tokens().filter(|token| is_wanted(token) && may_see(token));
    let tokens = tokens.map(|token| described(token, &config.secret)).collect();
    DescribeDelegationTokenResponse { tokens, ..Default::default() }
}

fn described(token: &DelegationToken, secret: &Secret) -> DescribedDelegationToken {
    let (principal_type, principal_name) = split(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = split(&token.requester);
    let renewer = |renewer: &String| {
        let (principal_type, principal_name) = split(renewer);
        DescribedDelegationTokenRenewer { principal_type, principal_name }
    };
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issue_timestamp_ms,
        expiry_timestamp: token.expiry_timestamp_ms,
        max_timestamp: token.max_timestamp_ms,
        token_id: token.id.clone(),
        hmac: HmacAlgorithm::Sha512.sign(secret, token.id.as_bytes()).into(),
        renewers: token.renewers.iter().map(renewer).collect(),
    }
}

fn split(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or((USER, principal));
    (kind.to_owned(), name.to_owned())
}

/// Requires a client that authenticated without a token. Otherwise a token could create its successor and never
/// expire.
fn may_ask(context: &Context) -> Result<(), ErrorCode> {
    let (principal, protocol) = (context.connection.principal(), context.connection.listener.security.protocol);
    let is_known = protocol != SecurityProtocol::Plaintext && !principal.is_anonymous();
    if is_known && !principal.by_token { Ok(()) } else { Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED) }
}

fn tokens(context: &Context) -> Result<TokenConfig, ErrorCode> {
    context.broker.config().tokens.clone().ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)
}

/// The requested period capped at `longest_ms`, or `longest_ms` if none was requested.
fn shorter(asked_ms: i64, longest_ms: i64) -> i64 {
    if asked_ms > 0 { asked_ms.min(longest_ms) } else { longest_ms }
}

/// Finds a token by HMAC. HMACs are not stored, so each token's is computed until one matches.
async fn find(context: &Context, config: &TokenConfig, hmac: Bytes) -> Result<Arc<DelegationToken>, ErrorCode> {
    let (image, secret) = (context.broker.image(), config.secret.clone());
    let search = move || {
        let shown = |token: &&Arc<DelegationToken>| HmacAlgorithm::Sha512.verify(&secret, token.id.as_bytes(), &hmac);
        image.tokens().find(shown).cloned()
    };
    let found = tokio::task::spawn_blocking(search).await.map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;
    found.ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)
}

fn may_end(context: &Context, token: &DelegationToken) -> Result<(), ErrorCode> {
    let is_his = token.is_owner_or_renewer(context.connection.principal().as_str());
    if is_his { Ok(()) } else { Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH) }
}

async fn ends_at(context: &Context, token: &DelegationToken, expiry_timestamp_ms: i64) -> Result<i64, ErrorCode> {
    may_end(context, token)?;
    let expiry_timestamp_ms = expiry_timestamp_ms.min(token.max_timestamp_ms);
    propose(context, Command::RenewDelegationToken { id: token.id.clone(), expiry_timestamp_ms }).await?;
    Ok(expiry_timestamp_ms)
}

async fn propose(context: &Context, command: Command) -> Result<(), ErrorCode> {
    let applied = context.broker.cluster().propose(command).await?;
    // The response has no message field, so log the reason.
    let refused = applied.into_items().into_iter().find_map(Result::err);
    refused.map_or(Ok(()), |refusal| {
        warn!(reason = refusal.message, by = %context.connection.principal(), "delegation token request rejected");
        Err(refusal.error)
    })
}

fn outcome(result: Result<i64, ErrorCode>) -> (ErrorCode, i64) {
    match result {
        Ok(time) => (ErrorCode::NONE, time),
        Err(code) => (code, NO_TIME),
    }
}

#[cfg(test)]
mod tests {
    use protocol::frame::RequestHeader;

    use super::*;
    use crate::broker::Broker;
    use crate::config::{ConfigInput, ConfigSource, Listener, ListenerSecurity};
    use crate::context::ConnectionInfo;
    use crate::login::Door;
    use crate::principal::Principal;

    const SECRET: &str = "known to all brokers";

    /// Builds a context for `principal` on a listener with `protocol`.
    fn client(broker: &Arc<Broker>, protocol: SecurityProtocol, principal: Principal) -> Context {
        let security = Arc::new(ListenerSecurity { protocol, ..Default::default() });
        let mut listener = Listener::new("CLIENTS", "127.0.0.1", 0);
        listener.security = security;
        let address = std::net::SocketAddr::from(([127, 0, 0, 1], 1));
        let connection = Arc::new(ConnectionInfo::new(address, address, &Door::open(listener, *broker.clock())));
        connection.is_of(principal);
        let header = RequestHeader { api_key: 38, api_version: 3, correlation_id: 1, client_id: None };
        Context::new(broker, &connection, header, 0, 0)
    }

    fn token_of(owner: Option<(&str, &str)>, renewer: (&str, &str)) -> CreateDelegationTokenRequest {
        CreateDelegationTokenRequest {
            owner_principal_type: owner.map(|(kind, _)| kind.to_owned()),
            owner_principal_name: owner.map(|(_, name)| name.to_owned()),
            renewers: vec![CreatableRenewers {
                principal_type: renewer.0.to_owned(),
                principal_name: renewer.1.to_owned(),
            }],
            max_lifetime_ms: 10_000,
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_token_belongs_to_its_owner_and_those_he_names() {
        let dir = tempfile::tempdir().unwrap();
        let set = vec![
            format!("log.dirs={}", dir.path().display()),
            "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
            "ottla.http.listener=none".to_owned(),
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
            "super.users=User:root".to_owned(),
            format!("delegation.token.secret.key={SECRET}"),
        ];
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        let running = crate::start::start(source).await.unwrap();
        let broker = running.inside();
        let user = |name: &str| client(broker, SecurityProtocol::SaslPlaintext, Principal::user(name));

        let not_shown = [
            client(broker, SecurityProtocol::Plaintext, Principal::user("alice")),
            client(broker, SecurityProtocol::Ssl, Principal::anonymous()),
            client(broker, SecurityProtocol::SaslSsl, Principal::owner_of_token("alice")),
        ];
        for context in not_shown {
            let answer = create(context, token_of(None, ("User", "bob"))).await;
            assert_eq!(answer.error_code, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
        }
        for (owner, renewer, code) in [
            (Some(("User", "carol")), ("User", "bob"), ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED),
            (None, ("Group", "bob"), ErrorCode::INVALID_PRINCIPAL_TYPE),
        ] {
            assert_eq!(create(user("alice"), token_of(owner, renewer)).await.error_code, code);
        }
        // Such a token would authenticate as the user alice.
        let of_group = create(user("root"), token_of(Some(("Group", "alice")), ("User", "bob"))).await;
        assert_eq!(of_group.error_code, ErrorCode::INVALID_PRINCIPAL_TYPE);

        let made = create(user("root"), token_of(Some(("User", "alice")), ("User", "bob"))).await;
        assert_eq!((made.error_code, &*made.principal_name), (ErrorCode::NONE, "alice"));
        assert_eq!(made.max_timestamp_ms - made.issue_timestamp_ms, 10_000);
        assert_eq!(made.hmac, HmacAlgorithm::Sha512.sign(&Secret::new(SECRET), made.token_id.as_bytes()));
        let everybodys = || DescribeDelegationTokenRequest { owners: None };
        for (name, count) in [("alice", 1), ("bob", 1), ("root", 1), ("carol", 0)] {
            assert_eq!(describe(user(name), everybodys()).await.tokens.len(), count, "{name}");
        }

        let renewal = |hmac: &Bytes| RenewDelegationTokenRequest { hmac: hmac.clone(), renew_period_ms: -1 };
        let unknown = renew(user("bob"), renewal(&Bytes::from_static(b"another"))).await;
        assert_eq!(unknown.error_code, ErrorCode::DELEGATION_TOKEN_NOT_FOUND);
        let stranger = renew(user("carol"), renewal(&made.hmac)).await;
        assert_eq!(stranger.error_code, ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
        let renewed = renew(user("bob"), renewal(&made.hmac)).await;
        assert_eq!((renewed.error_code, renewed.expiry_timestamp_ms), (ErrorCode::NONE, made.max_timestamp_ms));

        let over = Command::RenewDelegationToken { id: made.token_id.clone(), expiry_timestamp_ms: 1 };
        broker.cluster().propose(over).await.unwrap();
        assert_eq!(renew(user("bob"), renewal(&made.hmac)).await.error_code, ErrorCode::DELEGATION_TOKEN_EXPIRED);
        let end =
            |expiry_time_period_ms| ExpireDelegationTokenRequest { hmac: made.hmac.clone(), expiry_time_period_ms };
        assert_eq!(expire(user("alice"), end(1_000)).await.error_code, ErrorCode::DELEGATION_TOKEN_EXPIRED);
        assert_eq!(expire(user("carol"), end(-1)).await.error_code, ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
        assert_eq!(expire(user("alice"), end(-1)).await.error_code, ErrorCode::NONE, "what ran out can be removed");
        assert_eq!(expire(user("alice"), end(-1)).await.error_code, ErrorCode::DELEGATION_TOKEN_NOT_FOUND);
        running.stop().await.unwrap();
    }
}
