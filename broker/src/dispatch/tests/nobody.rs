//! Tests that a client without permissions learns nothing, not even whether a resource exists.

use std::collections::BTreeSet;

use protocol::ErrorCode;

use super::row::{About, Row};
use super::world::{HERE, NOWHERE, World};
use super::{ROUTES, about_groups, about_the_cluster, about_topics};

const NOBODY: &str = "nobody";

fn has(bytes: &[u8], word: &[u8]) -> bool {
    bytes.windows(word.len()).any(|window| window == word)
}

/// Replaces every `old` with `new`, which must have the same length.
fn replaced(mut bytes: Vec<u8>, old: &[u8], new: &[u8]) -> Vec<u8> {
    let places: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(old)).collect();
    places.into_iter().for_each(|at| bytes[at..at + old.len()].copy_from_slice(new));
    bytes
}

/// Rewrites a response about `old` as if it were about `new`.
fn renamed(answer: &[u8], old: &About, new: &About) -> Vec<u8> {
    let answer = replaced(answer.to_vec(), old.name.as_bytes(), new.name.as_bytes());
    replaced(answer, &old.topic_id.0, &new.topic_id.0)
}

async fn check(world: &World, row: &Row, version: i16, name: &str) {
    let [here, nowhere] = [HERE, NOWHERE].map(|name| world.about(name, version));
    let request = row.request(&here);
    let (names_it, has_its_id) = (has(&request, HERE.as_bytes()), has(&request, &here.topic_id.0));
    let (of_here, of_nowhere) = (world.ask(NOBODY, request).await, world.ask(NOBODY, row.request(&nowhere)).await);
    let expected: BTreeSet<ErrorCode> = row.codes.iter().copied().collect();
    assert_eq!(row.codes_of(version, of_here.clone()), expected, "{name}");
    assert!(names_it || !has(&of_here, HERE.as_bytes()), "{name} names what there is");
    if version >= row.ids_since {
        // The existence of a topic id is not secret, but its name is.
        let unknown = BTreeSet::from([ErrorCode::UNKNOWN_TOPIC_ID]);
        assert_eq!(row.codes_of(version, of_nowhere), unknown, "{name}");
    } else if names_it || has_its_id {
        assert_eq!(renamed(&of_here, &here, &nowhere), of_nowhere, "{name} tells whether there is such a thing");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nobody_learns_nothing_of_any_api() {
    let world = World::start().await;
    let rows = [about_topics::rows(), about_groups::rows(), about_the_cluster::rows()];
    let rows: Vec<Row> = rows.into_iter().flatten().collect();
    for route in ROUTES.iter() {
        for version in route.versions.clone() {
            let name = format!("{} v{version}", route.name);
            let is_it = |row: &&Row| row.key == route.key && row.versions.contains(&version);
            assert!(rows.iter().any(|row| is_it(&row)), "{name} has no row here: which rights does it ask for?");
            for row in rows.iter().filter(is_it) {
                check(&world, row, version, &name).await;
            }
        }
    }
    world.stop().await;
}
