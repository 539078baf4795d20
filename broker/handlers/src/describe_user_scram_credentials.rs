//! DescribeUserScramCredentials: lists users' SCRAM mechanisms, never their secrets (KIP-554). Kafka's tool also sends
//! it whenever it shows user quotas.

use std::collections::BTreeMap;

use context::Context;
use protocol::ErrorCode;
use protocol::messages::DescribeUserScramCredentialsRequest;
use protocol::messages::describe_user_scram_credentials::*;
use state::acl::Operation;
use state::cluster::{ApiError, Image};

/// Lists the mechanisms of the named users, or of all users, whether or not any listener enables them.
pub(crate) async fn handle(
    context: Context,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    if let Err(ApiError { error: error_code, message }) = context.check_cluster(Operation::Describe) {
        let error_message = Some(message);
        return DescribeUserScramCredentialsResponse { error_code, error_message, ..Default::default() };
    }
    let image = context.broker.image();
    // Count how often the request names each user, because naming a user twice is an error.
    let mut users = BTreeMap::new();
    for UserName { name } in request.users.unwrap_or_default() {
        *users.entry(name).or_insert(0) += 1;
    }
    if users.is_empty() {
        users.extend(image.all_scram_credentials().map(|(user, _)| (user.to_owned(), 1)));
    }
    let results = users.into_iter().map(|(user, count)| describe(&image, user, count > 1));
    DescribeUserScramCredentialsResponse { results: results.collect(), ..Default::default() }
}

fn describe(image: &Image, user: String, is_duplicate: bool) -> DescribeUserScramCredentialsResult {
    let error_result = |error_code, message: &str| {
        let error_message = Some(format!("{message}: {user}"));
        DescribeUserScramCredentialsResult { user: user.clone(), error_code, error_message, ..Default::default() }
    };
    if is_duplicate {
        let message = "Cannot describe SCRAM credentials for the same user twice in a single request";
        return error_result(ErrorCode::DUPLICATE_RESOURCE, message);
    }
    let Some(credentials) = image.scram_credentials(&user) else {
        let message = "Attempt to describe a user credential that does not exist";
        return error_result(ErrorCode::RESOURCE_NOT_FOUND, message);
    };
    let info = |(mechanism, credential): (&i8, &state::cluster::StoredScramCredential)| CredentialInfo {
        mechanism: *mechanism,
        // Iteration counts are in the thousands, so this does not saturate.
        iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
    };
    let credential_infos = credentials.iter().map(info).collect();
    DescribeUserScramCredentialsResult { user, credential_infos, ..Default::default() }
}
