//! Walks an encoded message without decoding it, and estimates the memory that handling it takes.

use std::ops::Range;

use protocol::ErrorCode;
use protocol::field::{Kind, StructInfo};

/// The memory cost of a struct or string in a list. It covers the decoded item, its conversion for a state machine, and
/// an error message.
const ITEM_BYTES: usize = 512;
/// The memory cost of a number in a list. Such a number is usually a partition index, for which the response holds a
/// result.
const NUMBER_BYTES: usize = 256;
/// The memory cost of a string, as a multiple of its length. It allows for copies, and for invalid UTF-8, which triples
/// in size when it is decoded.
const STRING_COPIES: usize = 6;
/// How many times each list item is assumed to copy the strings of its enclosing structs, such as the group id in the
/// key of each committed offset.
const INHERITED_COPIES: usize = 2;

/// The field declarations of an API's request and response.
pub(in crate::dispatch) struct ApiSchema {
    pub(in crate::dispatch) request: &'static StructInfo,
    pub(in crate::dispatch) response: &'static StructInfo,
    pub(in crate::dispatch) flexible_from: Option<i16>,
}

/// The wire layout of one version of a request or response.
pub(in crate::dispatch) struct Layout {
    pub(super) root: Shape,
    pub(in crate::dispatch) is_flexible: bool,
}

/// How a value is encoded.
pub(super) enum Shape {
    Fixed(usize),
    ErrorCode,
    Text,
    Bytes,
    /// Record batches, which are never copied while decoding.
    Records,
    List {
        item: Box<Shape>,
        is_paged: bool,
    },
    Struct {
        fields: Vec<Shape>,
        is_nullable: bool,
    },
}

impl Shape {
    /// Builds the shape of a declared field. `paged` names the lists that may be split across sub-requests. Such a list
    /// is split only if every enclosing list is in `paged` too.
    fn from_kind(kind: &Kind, version: i16, paged: &[&str]) -> Shape {
        match kind {
            Kind::Primitive("bool" | "int8") => Shape::Fixed(1),
            Kind::Primitive("int16" | "uint16") => Shape::Fixed(2),
            Kind::Primitive("int32" | "uint32") => Shape::Fixed(4),
            Kind::Primitive("int64" | "float64") => Shape::Fixed(8),
            Kind::Primitive("uuid") => Shape::Fixed(16),
            Kind::Primitive("string") => Shape::Text,
            Kind::Primitive("records") => Shape::Records,
            Kind::Primitive(_) => Shape::Bytes,
            Kind::Array(item) => {
                Shape::List { item: Box::new(Shape::from_kind(item, version, paged)), is_paged: !paged.is_empty() }
            }
            Kind::Struct(info) => {
                let fields = info.fields.iter().filter(|field| field.meta.is_plain_in(version)).map(|field| {
                    let paged = if paged.contains(&field.name) { paged } else { &[] };
                    match Shape::from_kind(&field.kind, version, paged) {
                        Shape::Fixed(2) if field.name == "error_code" => Shape::ErrorCode,
                        Shape::Struct { fields, .. } => Shape::Struct {
                            fields,
                            is_nullable: field.optional && version >= field.meta.nullable_since,
                        },
                        shape => shape,
                    }
                });
                Shape::Struct { fields: fields.collect(), is_nullable: false }
            }
        }
    }

    fn has_paged_list(&self) -> bool {
        let is_paged = |field: &Shape| matches!(field, Shape::List { is_paged: true, .. });
        matches!(self, Shape::Struct { fields, .. } if fields.iter().any(is_paged))
    }
}

/// The memory that building the response adds to a request's cost.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::dispatch) struct ResponseCosts {
    /// Added once per request.
    pub(in crate::dispatch) fixed_bytes: usize,
    /// Added for each item of the innermost list that can be split across sub-requests.
    pub(in crate::dispatch) item_bytes: usize,
    /// Added for each splittable list that is null, because a null list selects everything.
    pub(in crate::dispatch) null_bytes: usize,
    /// The number of additional copies of the whole request that the handler makes.
    pub(in crate::dispatch) extra_copies: usize,
}

/// The estimated memory that a request needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::dispatch) struct Cost {
    /// The part of the cost that depends on the request, which a client can lower by sending less.
    pub(in crate::dispatch) request_bytes: usize,
    /// The part of the cost that depends on the broker's state, such as the size of the results. A request is never
    /// rejected because of this part.
    pub(in crate::dispatch) state_bytes: usize,
}

impl Cost {
    pub(in crate::dispatch) fn total_bytes(self) -> usize {
        self.request_bytes.saturating_add(self.state_bytes)
    }

    pub(super) fn plus(self, other: Cost) -> Cost {
        Cost {
            request_bytes: self.request_bytes.saturating_add(other.request_bytes),
            state_bytes: self.state_bytes.saturating_add(other.state_bytes),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::dispatch) enum MeasureError {
    Malformed,
    TooExpensive,
}

impl Layout {
    pub(in crate::dispatch) fn request(schema: &ApiSchema, version: i16, paged: &[&str]) -> Layout {
        Layout::new(schema.request, schema, version, paged)
    }

    pub(in crate::dispatch) fn response(schema: &ApiSchema, version: i16, paged: &[&str]) -> Layout {
        Layout::new(schema.response, schema, version, paged)
    }

    fn new(info: &'static StructInfo, schema: &ApiSchema, version: i16, paged: &[&str]) -> Layout {
        let is_flexible = schema.flexible_from.is_some_and(|first| version >= first);
        Layout { root: Shape::from_kind(&Kind::Struct(info), version, paged), is_flexible }
    }

    /// Estimates the memory needed to handle a request.
    ///
    /// # Errors
    /// If the request is malformed, or as soon as it is known to need more than `limit_bytes`.
    pub(in crate::dispatch) fn measure(
        &self,
        body: &[u8],
        response_costs: ResponseCosts,
        limit_bytes: usize,
    ) -> Result<Cost, MeasureError> {
        let mut walker = Walker { limit_bytes, ..Walker::new(self, body, 0, response_costs) };
        walker.cost.state_bytes = response_costs.fixed_bytes;
        walker.value(&self.root, &mut 0)?;
        Ok(walker.cost)
    }

    /// Encodes a response that has only a top-level error code. `None` if the response has no such field.
    pub(in crate::dispatch) fn error_response(&self, code: ErrorCode) -> Option<Vec<u8>> {
        let Shape::Struct { fields, .. } = &self.root else { return None };
        let mut out = Vec::new();
        self.put_empty(&mut out, &self.root, code);
        fields.iter().any(|field| matches!(field, Shape::ErrorCode)).then_some(out)
    }

    fn put_empty(&self, out: &mut Vec<u8>, shape: &Shape, code: ErrorCode) {
        match shape {
            Shape::Fixed(bytes) => out.resize(out.len() + bytes, 0),
            Shape::ErrorCode => out.extend_from_slice(&code.0.to_be_bytes()),
            Shape::Text if !self.is_flexible => out.extend_from_slice(&[0, 0]),
            Shape::Text | Shape::Bytes | Shape::Records | Shape::List { .. } => self.put_count(out, 0),
            Shape::Struct { is_nullable: true, .. } => out.push(u8::MAX),
            Shape::Struct { fields, .. } => {
                fields.iter().for_each(|field| self.put_empty(out, field, code));
                out.extend(self.is_flexible.then_some(0));
            }
        }
    }

    /// Appends the length of a list.
    pub(super) fn put_count(&self, out: &mut Vec<u8>, count: usize) {
        if !self.is_flexible {
            return out.extend_from_slice(&(count as u32).to_be_bytes());
        }
        let mut value = count + 1;
        while value >= 0x80 {
            out.push(value as u8 | 0x80);
            value >>= 7;
        }
        out.push(value as u8);
    }
}

/// An encoded struct in three parts: the list that can be split across sub-requests, and the fields before (head) and
/// after (tail) that list.
pub(super) struct SplitStruct<'a> {
    /// The fields before the list.
    pub(super) head: Range<usize>,
    pub(super) item: &'a Shape,
    pub(super) count: usize,
    pub(super) items: Range<usize>,
    /// The fields after the list.
    pub(super) tail: Range<usize>,
    /// The total length of the strings that precede the list, in this struct and the enclosing ones. It adds to the
    /// cost of every list item, because a handler may copy them for each item, such as a topic's name for each partition.
    pub(super) inherited_bytes: usize,
    /// The memory cost of the `head` and `tail` fields.
    pub(super) cost: Cost,
    /// Whether `head` or `tail` contains another non-empty list.
    pub(super) has_other_items: bool,
    /// Whether `head` or `tail` contains a non-zero error code.
    pub(super) has_error: bool,
}

/// A cursor over an encoded message that adds up the memory cost of the bytes it has consumed.
pub(super) struct Walker<'a> {
    bytes: &'a [u8],
    pub(super) position: usize,
    pub(super) cost: Cost,
    /// The size of the record batches, which `cost` does not include.
    pub(super) record_bytes: usize,
    is_flexible: bool,
    response_costs: ResponseCosts,
    limit_bytes: usize,
    items: usize,
}

type WalkResult<T> = Result<T, MeasureError>;

impl<'a> Walker<'a> {
    pub(super) fn new(layout: &Layout, bytes: &'a [u8], position: usize, response_costs: ResponseCosts) -> Walker<'a> {
        let (cost, is_flexible) = (Cost::default(), layout.is_flexible);
        Walker {
            bytes,
            position,
            cost,
            record_bytes: 0,
            is_flexible,
            response_costs,
            limit_bytes: usize::MAX,
            items: 0,
        }
    }

    /// Consumes one list item.
    pub(super) fn item(&mut self, shape: &Shape, is_paged: bool, mut inherited_bytes: usize) -> WalkResult<()> {
        self.items += 1;
        let own_bytes = if matches!(shape, Shape::Fixed(_)) { NUMBER_BYTES } else { ITEM_BYTES };
        self.charge(own_bytes + INHERITED_COPIES * inherited_bytes);
        if is_paged && !shape.has_paged_list() {
            self.cost.state_bytes = self.cost.state_bytes.saturating_add(self.response_costs.item_bytes);
        }
        self.value(shape, &mut inherited_bytes)?;
        self.check_limit()
    }

    /// Consumes a struct and returns the location of its list that can be split across sub-requests. If there are
    /// several such lists, uses the first non-empty one.
    pub(super) fn split_struct<'s>(
        &mut self,
        shape: &'s Shape,
        mut inherited_bytes: usize,
    ) -> WalkResult<Option<SplitStruct<'s>>> {
        let Shape::Struct { fields, is_nullable: false } = shape else { return Ok(None) };
        let (start, mut split, mut has_error) = (self.position, None::<SplitStruct<'s>>, false);
        for field in fields {
            let field_start = self.position;
            match field {
                Shape::List { item, is_paged: true } if split.as_ref().is_none_or(|first| first.count == 0) => {
                    let count = self.length(true)?.unwrap_or(0);
                    let mut list = Walker { cost: Cost::default(), items: 0, ..*self };
                    (0..count).try_for_each(|_| list.item(item, true, inherited_bytes))?;
                    let (head, items) = (start..field_start, self.position..list.position);
                    self.position = list.position;
                    let (tail, cost, has_other_items) = (0..0, Cost::default(), false);
                    split = Some(SplitStruct {
                        head,
                        item,
                        count,
                        items,
                        tail,
                        inherited_bytes,
                        cost,
                        has_other_items,
                        has_error,
                    });
                }
                field => self.value(field, &mut inherited_bytes)?,
            }
            has_error |= matches!(field, Shape::ErrorCode) && self.bytes[field_start..self.position] != [0, 0];
        }
        self.tagged_fields()?;
        let (cost, has_other_items) = (self.cost, self.items > 0);
        Ok(split.map(|list| SplitStruct {
            tail: list.items.end..self.position,
            cost,
            has_other_items,
            has_error,
            ..list
        }))
    }

    /// Consumes a value. A string's length is added to `inherited_bytes`, because each item of a later list may copy
    /// the string.
    fn value(&mut self, shape: &Shape, inherited_bytes: &mut usize) -> WalkResult<()> {
        match shape {
            Shape::Fixed(bytes) => self.skip(*bytes),
            Shape::ErrorCode => self.skip(2),
            Shape::Text => {
                let length = self.length(false)?.unwrap_or(0);
                *inherited_bytes += length;
                self.charge(STRING_COPIES * length);
                self.skip(length)?;
                self.check_limit()
            }
            Shape::Bytes | Shape::Records => {
                let length = self.length(true)?.unwrap_or(0);
                match shape {
                    Shape::Bytes => self.charge(2 * length),
                    _ => self.record_bytes += length,
                }
                self.skip(length)?;
                self.check_limit()
            }
            Shape::List { item, is_paged } => match self.length(true)? {
                Some(count) => (0..count).try_for_each(|_| self.item(item, *is_paged, *inherited_bytes)),
                None => {
                    let null_bytes = if *is_paged { self.response_costs.null_bytes } else { 0 };
                    self.cost.state_bytes = self.cost.state_bytes.saturating_add(null_bytes);
                    Ok(())
                }
            },
            Shape::Struct { fields, is_nullable } => {
                if *is_nullable && self.take::<1>()? != [1] {
                    return Ok(());
                }
                fields.iter().try_for_each(|field| self.value(field, inherited_bytes))?;
                self.tagged_fields()
            }
        }
    }

    /// Consumes a struct's tagged fields. The decoder needs at most 8 bytes of memory for each of their bytes.
    fn tagged_fields(&mut self) -> WalkResult<()> {
        for _ in 0..if self.is_flexible { self.varint()? } else { 0 } {
            self.varint()?;
            let length = self.varint()?;
            self.skip(length)?;
            self.charge(8 * (length + 2));
            self.check_limit()?;
        }
        Ok(())
    }

    fn charge(&mut self, bytes: usize) {
        self.cost.request_bytes =
            self.cost.request_bytes.saturating_add(bytes * (1 + self.response_costs.extra_copies));
    }

    fn check_limit(&self) -> WalkResult<()> {
        if self.cost.total_bytes() > self.limit_bytes { Err(MeasureError::TooExpensive) } else { Ok(()) }
    }

    /// Consumes the length prefix of a string or, if `is_wide`, of a byte array or list. Returns `None` for null.
    fn length(&mut self, is_wide: bool) -> WalkResult<Option<usize>> {
        let length = match (self.is_flexible, is_wide) {
            (true, _) => self.varint()?.checked_sub(1),
            (false, true) => usize::try_from(i32::from_be_bytes(self.take()?)).ok(),
            (false, false) => usize::try_from(i16::from_be_bytes(self.take()?)).ok(),
        };
        if length > Some(self.bytes.len() - self.position) { Err(MeasureError::Malformed) } else { Ok(length) }
    }

    fn varint(&mut self) -> WalkResult<usize> {
        let mut value = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.take()?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(MeasureError::Malformed)
    }

    fn take<const N: usize>(&mut self) -> WalkResult<[u8; N]> {
        let bytes = *self.bytes[self.position..].first_chunk().ok_or(MeasureError::Malformed)?;
        self.position += N;
        Ok(bytes)
    }

    fn skip(&mut self, bytes: usize) -> WalkResult<()> {
        if bytes > self.bytes.len() - self.position {
            return Err(MeasureError::Malformed);
        }
        self.position += bytes;
        Ok(())
    }
}
