use bytes::Bytes;
use foundation::memory::Memory;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame::{encode_response, skip_response_header};
use protocol::messages::offset_fetch::*;
use protocol::wire::{Decoder, Encoder};

use super::message_walker::{Shape, Walker};
use super::*;
use crate::dispatch::{ROUTES, Route};

fn route_for_key(key: i16) -> &'static Route {
    ROUTES.iter().find(|route| route.key == key).unwrap()
}

/// Appends to `out` the wire encoding of a random value of the type that `shape` describes.
fn generate(layout: &Layout, shape: &Shape, random: &mut fastrand::Rng, out: &mut Vec<u8>) {
    let length = random.usize(1..4);
    match shape {
        Shape::Fixed(bytes) => out.extend((0..*bytes).map(|_| random.u8(..))),
        Shape::ErrorCode => out.extend([0, 0]),
        Shape::Text if !layout.is_flexible => out.extend([0, 2, b'a', b'b']),
        Shape::Text | Shape::Bytes | Shape::Records => {
            layout.put_count(out, length);
            out.extend(vec![b'a'; length]);
        }
        Shape::List { item, .. } => {
            layout.put_count(out, length);
            (0..length).for_each(|_| generate(layout, item, random, out));
        }
        Shape::Struct { fields, is_nullable } => {
            out.extend(is_nullable.then_some(1));
            fields.iter().for_each(|field| generate(layout, field, random, out));
            out.extend(layout.is_flexible.then_some(0));
        }
    }
}

#[test]
fn walker_agrees_with_the_decoder_on_every_request_version() {
    let mut random = fastrand::Rng::with_seed(1);
    for route in crate::dispatch::kafka_routes() {
        let api = protocol::messages::ALL.iter().find(|api| api.key == route.key).unwrap();
        for version in route.versions.clone() {
            let (layout, mut body) = (route.request_layout(version), Vec::new());
            generate(layout, &layout.root, &mut random, &mut body);
            let mut decoder = Decoder::new(body.clone().into());
            let decoded = (api.recode_request)(&mut decoder, version).map(|_| decoder.remaining());
            assert_eq!(decoded, Ok(0), "{} v{version}", route.name);
            assert!(layout.measure(&body, ResponseCosts::default(), usize::MAX).is_ok(), "{} v{version}", route.name);

            for end in 0..body.len() {
                let measured = layout.measure(&body[..end], ResponseCosts::default(), usize::MAX);
                assert_eq!(measured, Err(MeasureError::Malformed), "{} v{version}", route.name);
            }
            for _ in 0..50.min(body.len()) {
                let mut corrupt = body.clone();
                corrupt[random.usize(..body.len())] = random.u8(..);
                let is_measured = layout.measure(&corrupt, ResponseCosts::default(), usize::MAX).is_ok();
                let is_decoded = (api.recode_request)(&mut Decoder::new(corrupt.into()), version).is_ok();
                assert!(is_measured || !is_decoded, "{} v{version}", route.name);
            }
        }
    }
}

#[test]
fn every_paged_list_has_a_list_in_the_response_at_the_same_depth() {
    fn depth(shape: &Shape) -> usize {
        match shape {
            Shape::List { item, is_paged: true } => 1 + depth(item),
            Shape::Struct { fields, .. } => fields.iter().map(depth).max().unwrap_or(0),
            _ => 0,
        }
    }
    for route in ROUTES.iter().filter(|route| !route.profile.request_lists.is_empty()) {
        assert!(depth(&route.request_layout(*route.versions.end()).root) > 0, "{}", route.name);
        for version in route.versions.clone() {
            let response = Layout::response(&route.schema, version, route.profile.response_lists);
            assert_eq!(depth(&route.request_layout(version).root), depth(&response.root), "{} v{version}", route.name);
        }
    }
}

/// A mock handler that returns each partition's index as its offset. For the group `bad`, it fails the sub-request that
/// contains partition 7.
fn handle(request: OffsetFetchRequest) -> OffsetFetchResponse {
    let partition = |index: &i32| OffsetFetchResponsePartitions {
        partition_index: *index,
        committed_offset: i64::from(*index),
        ..Default::default()
    };
    let topic = |topic: &OffsetFetchRequestTopics| OffsetFetchResponseTopics {
        name: topic.name.clone(),
        partitions: topic.partition_indexes.iter().map(partition).collect(),
        ..Default::default()
    };
    let group = |group: OffsetFetchRequestGroup| {
        let topics = group.topics.unwrap_or_default();
        let fails = group.group_id == "bad" && topics.iter().any(|topic| topic.partition_indexes.contains(&7));
        OffsetFetchResponseGroup {
            group_id: group.group_id,
            topics: topics.iter().filter(|_| !fails).map(topic).collect(),
            error_code: if fails { ErrorCode::NOT_COORDINATOR } else { ErrorCode::NONE },
        }
    };
    OffsetFetchResponse { groups: request.groups.into_iter().map(group).collect(), ..Default::default() }
}

/// Returns the merged response and the number of pages.
fn handle_in_pages(request: &OffsetFetchRequest, page_bytes: usize) -> (OffsetFetchResponse, usize) {
    const VERSION: i16 = 9;
    let (route, dir) = (route_for_key(OffsetFetchRequest::KEY), tempfile::tempdir().unwrap());
    let memory = Memory::for_tests(8 << 10, dir.path());
    let mut encoder = Encoder::new();
    request.encode(&mut encoder, VERSION);
    let body = encoder.into_bytes();
    let layout = Layout::response(&route.schema, VERSION, route.profile.response_lists);
    let (mut merger, mut count) = (ResponseMerger::new(&layout, &memory), 0);
    for page in Pages::new(route.request_layout(VERSION), &body, ResponseCosts::default(), page_bytes).unwrap() {
        let part = OffsetFetchRequest::decode(&mut Decoder::new(page.body()), VERSION).unwrap();
        assert!(part.require_stable, "every page has the fields after the list");
        merger.add(page.position, encode_response(route.key, VERSION, 5, &handle(part))).unwrap();
        count += 1;
    }
    let frame = Bytes::from(merger.finish().unwrap().concat());
    assert_eq!(frame[..8], [(frame.len() as u32 - 4).to_be_bytes(), 5u32.to_be_bytes()].concat());
    let mut decoder = Decoder::new(frame.slice(4..));
    skip_response_header(route.key, VERSION, &mut decoder).unwrap();
    let response = OffsetFetchResponse::decode(&mut decoder, VERSION).unwrap();
    assert_eq!(decoder.remaining(), 0);
    (response, count)
}

fn group(name: &str, partition_counts: &[i32]) -> OffsetFetchRequestGroup {
    let topic = |(index, count): (usize, &i32)| OffsetFetchRequestTopics {
        name: format!("topic-{index}"),
        partition_indexes: (0..*count).collect(),
        ..Default::default()
    };
    let topics = Some(partition_counts.iter().enumerate().map(topic).collect());
    OffsetFetchRequestGroup { group_id: name.to_owned(), topics, ..Default::default() }
}

#[test]
fn merged_response_equals_the_unpaged_response() {
    let mut random = fastrand::Rng::with_seed(2);
    let mut max_pages = 0;
    for _ in 0..100 {
        let groups = (0..random.usize(1..5)).map(|index| {
            let counts: Vec<i32> = (0..random.usize(..4)).map(|_| random.choice([0, 1, 5, 200]).unwrap()).collect();
            group(&format!("group-{index}"), &counts)
        });
        let request = OffsetFetchRequest { groups: groups.collect(), require_stable: true, ..Default::default() };
        let (merged, pages) = handle_in_pages(&request, random.choice([1, 2_000, 20_000, 1 << 20]).unwrap());
        assert_eq!(merged, handle(request));
        max_pages = max_pages.max(pages);
    }
    assert!(max_pages > 200);
}

#[test]
fn error_on_one_page_fails_the_whole_group() {
    let groups = vec![group("bad", &[50]), group("good", &[50])];
    let (merged, _) =
        handle_in_pages(&OffsetFetchRequest { groups, require_stable: true, ..Default::default() }, 2_000);
    let errors: Vec<_> = merged.groups.iter().map(|group| group.error_code).collect();
    assert_eq!(errors, [ErrorCode::NOT_COORDINATOR, ErrorCode::NONE]);
}

#[test]
fn request_with_two_non_empty_lists_is_not_paged() {
    use protocol::messages::alter_user_scram_credentials::*;
    let layout = route_for_key(AlterUserScramCredentialsRequest::KEY).request_layout(0);
    let pages = |deletions: usize, upsertions: usize| {
        let (deletions, upsertions) = (vec![Default::default(); deletions], vec![Default::default(); upsertions]);
        let mut encoder = Encoder::new();
        AlterUserScramCredentialsRequest { deletions, upsertions }.encode(&mut encoder, 0);
        let body = encoder.into_bytes();
        assert!(Walker::new(layout, &body, 0, ResponseCosts::default()).split_struct(&layout.root, 0).is_ok());
        Pages::new(layout, &body, ResponseCosts::default(), 1).map(Iterator::count)
    };
    assert_eq!([pages(3, 0), pages(0, 4), pages(3, 4)], [Some(3), Some(4), None]);
}
