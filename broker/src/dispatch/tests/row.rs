//! A test case: a request for one API and its expected error codes.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use bytes::Bytes;
use protocol::api::{Message, Request};
use protocol::frame::{encode_request, skip_response_header};
use protocol::wire::Decoder;
use protocol::{ErrorCode, Uuid};

/// The parameters from which a test request is built.
pub(super) struct About {
    /// The topic, group, transactional id or user name.
    pub(super) name: &'static str,
    pub(super) topic_id: Uuid,
    pub(super) version: i16,
    /// The transactional producer's id and epoch.
    pub(super) producer: (i64, i16),
}

pub(super) struct Row {
    pub(super) key: i16,
    /// The versions to which this case applies.
    pub(super) versions: RangeInclusive<i16>,
    /// The first version that identifies topics by id. Ids are not secret.
    pub(super) ids_since: i16,
    /// The expected error codes, excluding `NONE`.
    pub(super) codes: &'static [ErrorCode],
    encode: Box<dyn Fn(&About) -> Bytes>,
    codes_of: fn(i16, Bytes) -> BTreeSet<ErrorCode>,
}

/// A case for all versions of a request. `codes` are the only errors expected in the response.
pub(super) fn row<R: Request + 'static>(codes: &'static [ErrorCode], request: fn(&About) -> R) -> Row {
    Row {
        key: R::KEY,
        versions: 0..=i16::MAX,
        ids_since: i16::MAX,
        codes,
        encode: Box::new(move |about| encode(&request(about), about.version)),
        codes_of: codes_of::<R>,
    }
}

impl Row {
    pub(super) fn in_versions(self, versions: RangeInclusive<i16>) -> Row {
        Row { versions, ..self }
    }

    pub(super) fn by_id_since(self, ids_since: i16) -> Row {
        Row { ids_since, ..self }
    }

    pub(super) fn request(&self, about: &About) -> Bytes {
        (self.encode)(about)
    }

    pub(super) fn codes_of(&self, version: i16, answer: Bytes) -> BTreeSet<ErrorCode> {
        (self.codes_of)(version, answer)
    }
}

pub(super) fn encode<R: Request>(request: &R, version: i16) -> Bytes {
    encode_request(request, version, 7, Some("client")).concat().into()
}

pub(super) fn read<R: Request>(version: i16, answer: Bytes) -> R::Response {
    let mut decoder = Decoder::new(answer.slice(size_of::<i32>()..));
    skip_response_header(R::KEY, version, &mut decoder).unwrap();
    R::Response::decode(&mut decoder, version).unwrap()
}

fn codes_of<R: Request>(version: i16, answer: Bytes) -> BTreeSet<ErrorCode> {
    let mut codes = BTreeSet::new();
    read::<R>(version, answer).visit_errors(&mut |code| {
        if code.is_error() {
            codes.insert(code);
        }
    });
    codes
}
