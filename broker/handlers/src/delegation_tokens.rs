//! The delegation token APIs (KIP-48). A token authenticates as its owner, so distributed jobs do not need the owner's
//! password.

use std::sync::Arc;

use bytes::Bytes;
use cluster::new_id;
use config::DelegationTokenConfig;
use context::Context;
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

/// The only supported principal type.
const USER: &str = "User";
/// The timestamp in an error response.
const NO_TIMESTAMP: i64 = -1;

/// Creates a token for the requester, or for another owner if authorized.
pub(crate) async fn create(context: Context, request: CreateDelegationTokenRequest) -> CreateDelegationTokenResponse {
    let requester = context.connection.principal().name().to_owned();
    let (owner_type, owner_name) = match request.owner_principal_name.as_deref() {
        None | Some("") => (USER.to_owned(), requester.clone()),
        Some(name) => (request.owner_principal_type.clone().unwrap_or_default(), name.to_owned()),
    };
    let created = create_token(&context, &owner_type, &owner_name, request).await;
    let token = created.as_ref().ok();
    let time = |field: fn(&DelegationToken) -> i64| token.map_or(NO_TIMESTAMP, |(token, _)| field(token));
    CreateDelegationTokenResponse {
        error_code: created.as_ref().err().copied().unwrap_or_default(),
        principal_type: owner_type,
        principal_name: owner_name,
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

async fn create_token(
    context: &Context,
    owner_type: &str,
    owner_name: &str,
    request: CreateDelegationTokenRequest,
) -> Result<(DelegationToken, Bytes), ErrorCode> {
    check_token_request_allowed(context)?;
    let (requester, owner) = (context.connection.principal().as_str(), format!("{owner_type}:{owner_name}"));
    if owner != requester && !context.authorize(Operation::CreateTokens, Resource::user(&owner)) {
        return Err(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED);
    }
    // Accept only principals of type `User`. A token always authenticates as a user, so one owned by `Group:alice`
    // would authenticate as `User:alice`.
    let renewer_types = request.renewers.iter().map(|renewer| renewer.principal_type.as_str());
    if [owner_type].into_iter().chain(renewer_types).any(|kind| kind != USER) {
        return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
    }
    let config = token_config(context)?;
    let now = context.broker.clock().now().wall_ms;
    let lifetime_ms = cap_period_ms(request.max_lifetime_ms, config.max_lifetime_ms);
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
        check_token_request_allowed(&context)?;
        let (config, now) = (token_config(&context)?, context.broker.clock().now().wall_ms);
        let token = find_by_hmac(&context, &config, request.hmac).await?;
        if token.is_expired(now) {
            return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
        }
        set_expiry(&context, &token, now.saturating_add(cap_period_ms(request.renew_period_ms, config.expiry_ms))).await
    };
    let (error_code, expiry_timestamp_ms) = outcome(renewed.await);
    RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
}

/// Changes a token's expiry time, or removes it immediately. Removal also works on an expired token.
pub(crate) async fn expire(context: Context, request: ExpireDelegationTokenRequest) -> ExpireDelegationTokenResponse {
    let expired = async {
        check_token_request_allowed(&context)?;
        let (config, now) = (token_config(&context)?, context.broker.clock().now().wall_ms);
        let token = find_by_hmac(&context, &config, request.hmac).await?;
        if request.expiry_time_period_ms >= 0 {
            if token.is_expired(now) {
                return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
            }
            return set_expiry(&context, &token, now.saturating_add(request.expiry_time_period_ms)).await;
        }
        check_owner_or_renewer(&context, &token)?;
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
    let config = match check_token_request_allowed(&context).and_then(|()| token_config(&context)) {
        Ok(config) => config,
        Err(error_code) => return DescribeDelegationTokenResponse { error_code, ..Default::default() },
    };
    let name = |owner: DescribeDelegationTokenOwner| format!("{}:{}", owner.principal_type, owner.principal_name);
    let owners: Option<Vec<String>> = request.owners.map(|owners| owners.into_iter().map(name).collect());
    let is_wanted = |token: &DelegationToken| {
        owners.as_ref().is_none_or(|all| all.iter().any(|principal| token.is_visible_to(principal)))
    };
    let is_visible = |token: &DelegationToken| {
        token.is_visible_to(context.connection.principal().as_str())
            || context.authorize_quietly(Operation::Describe, Resource::token(&token.id))
            || context.authorize_quietly(Operation::DescribeTokens, Resource::user(&token.owner))
    };
    let image = context.broker.image();
    let tokens = image.tokens().filter(|token| is_wanted(token) && is_visible(token));
    let tokens = tokens.map(|token| describe_token(token, &config.secret)).collect();
    DescribeDelegationTokenResponse { tokens, ..Default::default() }
}

fn describe_token(token: &DelegationToken, secret: &Secret) -> DescribedDelegationToken {
    let (principal_type, principal_name) = split_principal(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = split_principal(&token.requester);
    let renewer = |renewer: &String| {
        let (principal_type, principal_name) = split_principal(renewer);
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

fn split_principal(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or((USER, principal));
    (kind.to_owned(), name.to_owned())
}

/// Requires a client that authenticated without a delegation token. Otherwise a token's holder could keep creating new
/// tokens and never lose access.
fn check_token_request_allowed(context: &Context) -> Result<(), ErrorCode> {
    let (principal, protocol) = (context.connection.principal(), context.connection.listener.security.protocol);
    let is_authenticated = protocol != SecurityProtocol::Plaintext && !principal.is_anonymous();
    if is_authenticated && !principal.is_token_authenticated {
        Ok(())
    } else {
        Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
    }
}

fn token_config(context: &Context) -> Result<DelegationTokenConfig, ErrorCode> {
    context.broker.config().delegation_tokens.clone().ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)
}

/// The requested period capped at `max_ms`, or `max_ms` if none was requested.
fn cap_period_ms(requested_ms: i64, max_ms: i64) -> i64 {
    if requested_ms > 0 { requested_ms.min(max_ms) } else { max_ms }
}

/// Finds a token by its HMAC. HMACs are not stored, so this computes the HMAC of each token until one matches.
async fn find_by_hmac(
    context: &Context,
    config: &DelegationTokenConfig,
    hmac: Bytes,
) -> Result<Arc<DelegationToken>, ErrorCode> {
    let (image, secret) = (context.broker.image(), config.secret.clone());
    let search = move || {
        let matches_hmac =
            |token: &&Arc<DelegationToken>| HmacAlgorithm::Sha512.verify(&secret, token.id.as_bytes(), &hmac);
        image.tokens().find(matches_hmac).cloned()
    };
    let found = tokio::task::spawn_blocking(search).await.map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;
    found.ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)
}

fn check_owner_or_renewer(context: &Context, token: &DelegationToken) -> Result<(), ErrorCode> {
    let is_owner_or_renewer = token.is_owner_or_renewer(context.connection.principal().as_str());
    if is_owner_or_renewer { Ok(()) } else { Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH) }
}

async fn set_expiry(context: &Context, token: &DelegationToken, expiry_timestamp_ms: i64) -> Result<i64, ErrorCode> {
    check_owner_or_renewer(context, token)?;
    let expiry_timestamp_ms = expiry_timestamp_ms.min(token.max_timestamp_ms);
    propose(context, Command::RenewDelegationToken { id: token.id.clone(), expiry_timestamp_ms }).await?;
    Ok(expiry_timestamp_ms)
}

async fn propose(context: &Context, command: Command) -> Result<(), ErrorCode> {
    let applied = context.broker.cluster().propose(command).await?;
    // The response has no message field, so log the reason.
    let rejection = applied.into_items().into_iter().find_map(Result::err);
    rejection.map_or(Ok(()), |error| {
        warn!(reason = error.message, by = %context.connection.principal(), "delegation token request rejected");
        Err(error.error)
    })
}

fn outcome(result: Result<i64, ErrorCode>) -> (ErrorCode, i64) {
    match result {
        Ok(time) => (ErrorCode::NONE, time),
        Err(code) => (code, NO_TIMESTAMP),
    }
}

#[cfg(test)]
mod tests {
    use access::authn::Authenticator;
    use config::{ConfigInput, ConfigSource, Listener, ListenerSecurity};
    use context::Broker;
    use context::ConnectionInfo;
    use foundation::principal::Principal;
    use protocol::frame::RequestHeader;

    use super::*;

    const SECRET: &str = "known to all brokers";

    /// Builds a context for `principal` on a listener with `protocol`.
    fn client_context(broker: &Arc<Broker>, protocol: SecurityProtocol, principal: Principal) -> Context {
        let security = Arc::new(ListenerSecurity { protocol, ..Default::default() });
        let mut listener = Listener::new("CLIENTS", "127.0.0.1", 0);
        listener.security = security;
        let address = std::net::SocketAddr::from(([127, 0, 0, 1], 1));
        let connection =
            Arc::new(ConnectionInfo::new(address, address, &Authenticator::unauthenticated(listener, *broker.clock())));
        connection.set_principal(principal);
        let header = RequestHeader { api_key: 38, api_version: 3, correlation_id: 1, client_id: None };
        Context::new(broker, &connection, header, 0, 0)
    }

    fn create_request(owner: Option<(&str, &str)>, renewer: (&str, &str)) -> CreateDelegationTokenRequest {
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
    async fn token_is_restricted_to_its_owner_and_renewers() {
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
        let running = broker::start(source).await.unwrap();
        let broker = running.broker();
        let user = |name: &str| client_context(broker, SecurityProtocol::SaslPlaintext, Principal::user(name));

        let not_allowed = [
            client_context(broker, SecurityProtocol::Plaintext, Principal::user("alice")),
            client_context(broker, SecurityProtocol::Ssl, Principal::anonymous()),
            client_context(broker, SecurityProtocol::SaslSsl, Principal::token_owner("alice")),
        ];
        for context in not_allowed {
            let response = create(context, create_request(None, ("User", "bob"))).await;
            assert_eq!(response.error_code, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
        }
        for (owner, renewer, code) in [
            (Some(("User", "carol")), ("User", "bob"), ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED),
            (None, ("Group", "bob"), ErrorCode::INVALID_PRINCIPAL_TYPE),
        ] {
            assert_eq!(create(user("alice"), create_request(owner, renewer)).await.error_code, code);
        }
        // A token owned by `Group:alice` would authenticate as the user alice, so it must be rejected.
        let group_owned = create(user("root"), create_request(Some(("Group", "alice")), ("User", "bob"))).await;
        assert_eq!(group_owned.error_code, ErrorCode::INVALID_PRINCIPAL_TYPE);

        let created = create(user("root"), create_request(Some(("User", "alice")), ("User", "bob"))).await;
        assert_eq!((created.error_code, &*created.principal_name), (ErrorCode::NONE, "alice"));
        assert_eq!(created.max_timestamp_ms - created.issue_timestamp_ms, 10_000);
        assert_eq!(created.hmac, HmacAlgorithm::Sha512.sign(&Secret::new(SECRET), created.token_id.as_bytes()));
        let describe_all = || DescribeDelegationTokenRequest { owners: None };
        for (name, count) in [("alice", 1), ("bob", 1), ("root", 1), ("carol", 0)] {
            assert_eq!(describe(user(name), describe_all()).await.tokens.len(), count, "{name}");
        }

        let renewal = |hmac: &Bytes| RenewDelegationTokenRequest { hmac: hmac.clone(), renew_period_ms: -1 };
        let unknown = renew(user("bob"), renewal(&Bytes::from_static(b"another"))).await;
        assert_eq!(unknown.error_code, ErrorCode::DELEGATION_TOKEN_NOT_FOUND);
        let non_renewer = renew(user("carol"), renewal(&created.hmac)).await;
        assert_eq!(non_renewer.error_code, ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
        let renewed = renew(user("bob"), renewal(&created.hmac)).await;
        assert_eq!((renewed.error_code, renewed.expiry_timestamp_ms), (ErrorCode::NONE, created.max_timestamp_ms));

        let expire_now = Command::RenewDelegationToken { id: created.token_id.clone(), expiry_timestamp_ms: 1 };
        broker.cluster().propose(expire_now).await.unwrap();
        assert_eq!(renew(user("bob"), renewal(&created.hmac)).await.error_code, ErrorCode::DELEGATION_TOKEN_EXPIRED);
        let expire_request =
            |expiry_time_period_ms| ExpireDelegationTokenRequest { hmac: created.hmac.clone(), expiry_time_period_ms };
        assert_eq!(expire(user("alice"), expire_request(1_000)).await.error_code, ErrorCode::DELEGATION_TOKEN_EXPIRED);
        assert_eq!(
            expire(user("carol"), expire_request(-1)).await.error_code,
            ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH
        );
        assert_eq!(
            expire(user("alice"), expire_request(-1)).await.error_code,
            ErrorCode::NONE,
            "an expired token can be removed"
        );
        assert_eq!(expire(user("alice"), expire_request(-1)).await.error_code, ErrorCode::DELEGATION_TOKEN_NOT_FOUND);
        running.stop().await.unwrap();
    }
}
