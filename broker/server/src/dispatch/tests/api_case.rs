//! A test case: a request for one API and its expected error codes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bytes::Bytes;
use protocol::api::{Message, Request};
use protocol::frame::{encode_request, skip_response_header};
use protocol::wire::Decoder;
use protocol::{ErrorCode, Uuid};

/// The parameters from which a test request is built.
pub(super) struct RequestParams {
    /// The topic, group, transactional id or user name.
    pub(super) name: &'static str,
    pub(super) topic_id: Uuid,
    pub(super) version: i16,
    /// The transactional producer's id and epoch.
    pub(super) producer: (i64, i16),
}

pub(super) struct ApiCase {
    pub(super) key: i16,
    /// The versions to which this case applies.
    pub(super) versions: RangeInclusive<i16>,
    /// The first version that identifies topics by id. From then on, a response may reveal whether a topic id exists.
    pub(super) ids_since: i16,
    /// The expected error codes, excluding `NONE`.
    pub(super) codes: &'static [ErrorCode],
    encode: Box<dyn Fn(&RequestParams) -> Bytes>,
    error_codes: fn(i16, Bytes) -> BTreeSet<ErrorCode>,
}

/// A case for all versions of a request. `codes` are the only errors expected in the response.
pub(super) fn api_case<R: Request + 'static>(codes: &'static [ErrorCode], request: fn(&RequestParams) -> R) -> ApiCase {
    ApiCase {
        key: R::KEY,
        versions: 0..=i16::MAX,
        ids_since: i16::MAX,
        codes,
        encode: Box::new(move |params| encode(&request(params), params.version)),
        error_codes: error_codes::<R>,
    }
}

impl ApiCase {
    pub(super) fn in_versions(self, versions: RangeInclusive<i16>) -> ApiCase {
        ApiCase { versions, ..self }
    }

    pub(super) fn by_id_since(self, ids_since: i16) -> ApiCase {
        ApiCase { ids_since, ..self }
    }

    pub(super) fn request(&self, params: &RequestParams) -> Bytes {
        (self.encode)(params)
    }

    pub(super) fn error_codes(&self, version: i16, response: Bytes) -> BTreeSet<ErrorCode> {
        (self.error_codes)(version, response)
    }
}

pub(super) fn encode<R: Request>(request: &R, version: i16) -> Bytes {
    encode_request(request, version, 7, Some("client")).concat().into()
}

pub(super) fn decode<R: Request>(version: i16, response: Bytes) -> R::Response {
    let mut decoder = Decoder::new(response.slice(size_of::<i32>()..));
    skip_response_header(R::KEY, version, &mut decoder).unwrap();
    R::Response::decode(&mut decoder, version).unwrap()
}

fn error_codes<R: Request>(version: i16, response: Bytes) -> BTreeSet<ErrorCode> {
    let mut codes = BTreeSet::new();
    decode::<R>(version, response).visit_errors(&mut |code| {
        if code.is_error() {
            codes.insert(code);
        }
    });
    codes
}
