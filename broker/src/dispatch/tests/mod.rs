//! Authorization tests for every API: the response to a client without permissions, and the permissions that each API
//! requires.

mod about_groups;
mod about_the_cluster;
mod about_topics;
mod nobody;
mod rights;
mod row;
mod world;

use super::*;

#[test]
fn the_table_is_sorted_and_has_no_key_twice() {
    assert!(ROUTES.windows(2).all(|pair| pair[0].key < pair[1].key));
}
