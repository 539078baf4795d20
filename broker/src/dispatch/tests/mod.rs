//! Authorization tests for every API: the response to a client without permissions, and the permissions that each API
//! requires.

mod api_case;
mod cluster_requests;
mod fixture;
mod group_requests;
mod permissions;
mod topic_requests;
mod unauthorized;

use super::*;

#[test]
fn routes_are_sorted_by_unique_api_key() {
    assert!(ROUTES.windows(2).all(|pair| pair[0].key < pair[1].key));
}
