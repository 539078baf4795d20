//! Tests that a client without permissions learns nothing, not even whether a resource exists.

use std::collections::BTreeSet;

use protocol::ErrorCode;

use super::api_case::{ApiCase, RequestParams};
use super::fixture::{EXISTING, Fixture, MISSING};
use super::{ROUTES, cluster_requests, group_requests, share_requests, streams_requests, topic_requests};

const UNAUTHORIZED_USER: &str = "nobody";

fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    bytes.windows(needle.len()).any(|window| window == needle)
}

/// Replaces every `old` with `new`, which must have the same length.
fn replaced(mut bytes: Vec<u8>, old: &[u8], new: &[u8]) -> Vec<u8> {
    let positions: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(old)).collect();
    positions.into_iter().for_each(|at| bytes[at..at + old.len()].copy_from_slice(new));
    bytes
}

/// Rewrites a response about `old` as if it were about `new`.
fn renamed(response: &[u8], old: &RequestParams, new: &RequestParams) -> Vec<u8> {
    let response = replaced(response.to_vec(), old.name.as_bytes(), new.name.as_bytes());
    replaced(response, &old.topic_id.0, &new.topic_id.0)
}

async fn assert_reveals_nothing(fixture: &Fixture, case: &ApiCase, version: i16, name: &str) {
    let [existing, missing] = [EXISTING, MISSING].map(|name| fixture.params(name, version));
    let request = case.request(&existing);
    let (has_name, has_topic_id) = (contains(&request, EXISTING.as_bytes()), contains(&request, &existing.topic_id.0));
    let (existing_response, missing_response) = (
        fixture.send_as(UNAUTHORIZED_USER, request).await,
        fixture.send_as(UNAUTHORIZED_USER, case.request(&missing)).await,
    );
    let expected: BTreeSet<ErrorCode> = case.codes.iter().copied().collect();
    assert_eq!(case.error_codes(version, existing_response.clone()), expected, "{name}");
    assert!(has_name || !contains(&existing_response, EXISTING.as_bytes()), "{name} reveals a resource name");
    if version >= case.ids_since {
        // This version identifies topics by id. A client may learn that an id is unknown; only the topic's name is
        // secret.
        let unknown = BTreeSet::from([ErrorCode::UNKNOWN_TOPIC_ID]);
        assert_eq!(case.error_codes(version, missing_response), unknown, "{name}");
    } else if has_name || has_topic_id {
        assert_eq!(
            renamed(&existing_response, &existing, &missing),
            missing_response,
            "{name} reveals whether the resource exists"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_api_reveals_resources_to_an_unauthorized_client() {
    let fixture = Fixture::start().await;
    let cases = [
        topic_requests::cases(),
        group_requests::cases(),
        share_requests::cases(),
        streams_requests::cases(),
        cluster_requests::cases(),
    ];
    let cases: Vec<ApiCase> = cases.into_iter().flatten().collect();
    for route in ROUTES.iter() {
        for version in route.versions.clone() {
            let name = format!("{} v{version}", route.name);
            let applies = |case: &&ApiCase| case.key == route.key && case.versions.contains(&version);
            assert!(
                cases.iter().any(|case| applies(&case)),
                "{name} has no test case: which permissions does it require?"
            );
            for case in cases.iter().filter(applies) {
                assert_reveals_nothing(&fixture, case, version, &name).await;
            }
        }
    }
    fixture.stop().await;
}
