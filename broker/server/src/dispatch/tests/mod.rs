//! Tests that send requests through the dispatch table: every API's response to a client without permissions, the
//! permissions that each API requires, and zero-copy reads in every Fetch version.

mod api_case;
mod cluster_requests;
mod fixture;
mod group_requests;
mod permissions;
mod share_requests;
mod streams_requests;
mod topic_requests;
mod unauthorized;
mod zero_copy;

use super::*;

#[test]
fn routes_are_sorted_by_unique_api_key() {
    assert!(ROUTES.windows(2).all(|pair| pair[0].key < pair[1].key));
}
