//! Macros and traits for declaring protocol messages.
//!
//! `api!` takes an API's request and response, one line per field, and generates structs that encode and decode every
//! version. The declaration is also kept as data, so that a test can compare it with Kafka's schemas.

use std::ops::RangeInclusive;

use crate::ErrorCode;
use crate::field::StructInfo;
use crate::wire::{DecodeError, Decoder, Encoder};

/// A top-level versioned message: a request, a response, or the key or value of an internal record.
pub trait Message: Sized {
    /// The declared name and fields.
    const INFO: &'static StructInfo;
    /// The first flexible version (KIP-482), if there is one.
    const FLEXIBLE_FROM: Option<i16>;

    /// Decodes one message. As in Kafka, trailing bytes are ignored.
    fn decode(decoder: &mut Decoder, version: i16) -> Result<Self, DecodeError>;

    /// Encodes one message, omitting the fields that `version` does not have.
    fn encode(&self, encoder: &mut Encoder, version: i16);

    /// Calls `visit` with every error code in the message, including 0, except those in tagged fields.
    fn visit_errors(&self, visit: &mut dyn FnMut(ErrorCode));

    /// Returns the throttle time field (KIP-219), if the response has one.
    fn throttle_time_ms(&mut self) -> Option<&mut i32>;
}

/// A request type and its response type.
pub trait Request: Message {
    /// The API key.
    const KEY: i16;
    /// The API name.
    const NAME: &'static str;
    /// Every version that was ever released.
    const VERSIONS: RangeInclusive<i16>;
    /// The response type.
    type Response: Message;
}

/// A description of an API, for tests and tables.
pub struct ApiInfo {
    /// The API key.
    pub key: i16,
    /// The API name.
    pub name: &'static str,
    /// Every version that was ever released.
    pub versions: RangeInclusive<i16>,
    /// The first flexible version.
    pub flexible_from: Option<i16>,
    /// The request's fields.
    pub request: &'static StructInfo,
    /// The response's fields.
    pub response: &'static StructInfo,
    /// Decodes and re-encodes a request, for fuzz and round-trip tests.
    pub recode_request: fn(&mut Decoder, i16) -> Result<Encoder, DecodeError>,
    /// Decodes and re-encodes a response.
    pub recode_response: fn(&mut Decoder, i16) -> Result<Encoder, DecodeError>,
}

/// The properties of an API that determine its header format.
pub(crate) struct HeaderInfo {
    pub(crate) key: i16,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) flexible_from: Option<i16>,
}

impl HeaderInfo {
    pub(crate) const fn of<R: Request>() -> HeaderInfo {
        HeaderInfo { key: R::KEY, versions: R::VERSIONS, flexible_from: R::FLEXIBLE_FROM }
    }
}

/// Decodes and re-encodes a message.
pub(crate) fn recode<M: Message>(decoder: &mut Decoder, version: i16) -> Result<Encoder, DecodeError> {
    let message = M::decode(decoder, version)?;
    let mut encoder = Encoder::new();
    message.encode(&mut encoder, version);
    Ok(encoder)
}

impl ApiInfo {
    /// Describes the API of request type `R`.
    pub const fn of<R: Request>() -> ApiInfo {
        ApiInfo {
            key: R::KEY,
            name: R::NAME,
            versions: R::VERSIONS,
            flexible_from: R::FLEXIBLE_FROM,
            request: R::INFO,
            response: R::Response::INFO,
            recode_request: recode::<R>,
            recode_response: recode::<R::Response>,
        }
    }
}

/// Declares an API: `Name = key, versions a..=b, flexible c..;` followed by its request, response and nested structs.
///
/// A field is `name: Type [since v, until v, nullable v, tag n, tagged v] = default`. Only the name and type are
/// required.
///
/// - `since`, `until`: the versions that have the field.
/// - `nullable`: the first version that allows null. The type must be an `Option`.
/// - `tag`: the tag of a tagged field.
/// - `tagged`: the first version in which the field is tagged, if it is a regular field in older versions.
/// - `default`: a default value other than Rust's.
///
/// Defaults match Kafka's, except that a nullable string defaults to null. Kafka's generated classes default to an
/// empty string, which is error-prone for error messages and transactional IDs.
macro_rules! api {
    (
        $(#[$api_meta:meta])*
        $api:ident = $key:literal, versions $min:literal ..= $max:literal $(, flexible $flexible:literal ..)?;
        request $request:ident $request_body:tt
        response $response:ident $response_body:tt
        $( struct $name:ident $body:tt )*
    ) => {
        message! { $(#[$api_meta])* $request $(, flexible $flexible ..)?; $request_body }
        message! {
            #[doc = concat!("The response to [`", stringify!($request), "`].")]
            $response $(, flexible $flexible ..)?; $response_body
        }
        $( wire_struct! { #[doc = concat!("A part of ", stringify!($api), ".")] $name $body } )*

        impl $crate::api::Request for $request {
            const KEY: i16 = $key;
            const NAME: &'static str = stringify!($api);
            const VERSIONS: std::ops::RangeInclusive<i16> = $min..=$max;
            type Response = $response;
        }
    };
}

/// Declares a struct that implements `Message`. Unlike `api!`, it does not associate the struct with an API key.
macro_rules! message {
    ( $(#[$meta:meta])* $name:ident $(, flexible $flexible:literal ..)?; $body:tt ) => {
        wire_struct! { $(#[$meta])* $name $body }

        impl $crate::api::Message for $name {
            const INFO: &'static $crate::field::StructInfo = $name::STRUCT_INFO;
            const FLEXIBLE_FROM: Option<i16> = flexible_from!($($flexible)?);

            fn decode(
                decoder: &mut $crate::wire::Decoder,
                version: i16,
            ) -> Result<Self, $crate::wire::DecodeError> {
                let flexible = Self::FLEXIBLE_FROM.is_some_and(|first| version >= first);
                let layout = $crate::field::Layout { version, flexible, nullable: false };
                $crate::field::Field::read(decoder, layout)
            }

            fn encode(&self, encoder: &mut $crate::wire::Encoder, version: i16) {
                let flexible = Self::FLEXIBLE_FROM.is_some_and(|first| version >= first);
                let layout = $crate::field::Layout { version, flexible, nullable: false };
                $crate::field::Field::write(self, encoder, layout);
            }

            fn visit_errors(&self, visit: &mut dyn FnMut($crate::ErrorCode)) {
                $crate::field::Field::visit_errors(self, visit);
            }

            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                $crate::field::Field::throttle_time_ms(self)
            }
        }
    };
}

macro_rules! flexible_from {
    () => {
        None
    };
    ($first:literal) => {
        Some($first)
    };
}

macro_rules! default_of {
    () => {
        Default::default()
    };
    ($default:expr) => {
        $default
    };
}

macro_rules! field_meta {
    ($($key:ident $value:literal),*) => { $crate::field::FieldMeta::new()$(.$key($value))* };
}

/// Expands `$code` only for a tagged field. Few fields have a tag, so this saves much compile time.
macro_rules! when_tagged {
    ([] $code:block) => {};
    ([tag $tag:literal $($rest:tt)*] $code:block) => { $code };
    ([$key:ident $value:literal $(, $($rest:tt)*)?] $code:block) => { when_tagged!([$($($rest)*)?] $code) };
}

/// Expands `$code` only for an untagged field.
macro_rules! when_untagged {
    ([] $code:block) => { $code };
    ([tag $tag:literal $($rest:tt)*] $code:block) => {};
    ([$key:ident $value:literal $(, $($rest:tt)*)?] $code:block) => { when_untagged!([$($($rest)*)?] $code) };
}

/// Expands `$code` only for the field named `throttle_time_ms`.
macro_rules! when_throttle_time_ms {
    (throttle_time_ms $code:block) => {
        $code
    };
    ($other:ident $code:block) => {};
}

/// Declares a struct that implements `Field`.
macro_rules! wire_struct {
    ( $(#[$meta:meta])* $name:ident { $(
        $(#[$field_meta:meta])*
        $field:ident : $type:ty $([ $($key:ident $value:literal),* ])? $(= $default:expr)?
    ),* $(,)? } ) => {
        $(#[$meta])*
        #[allow(missing_docs)]
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name { $( $(#[$field_meta])* pub $field: $type ),* }

        impl Default for $name {
            fn default() -> Self {
                $name { $( $field: default_of!($($default)?) ),* }
            }
        }

        // Each field's wire metadata, as a constant with the field's name.
        #[allow(non_upper_case_globals)]
        impl $name {
            $( const $field: $crate::field::FieldMeta = field_meta!($($($key $value),*)?); )*
        }

        impl $name {
            const STRUCT_INFO: &'static $crate::field::StructInfo = &$crate::field::StructInfo {
                name: stringify!($name),
                fields: &[$( $crate::field::FieldInfo::of::<$type>(stringify!($field), Self::$field) ),*],
                #[cfg(feature = "arbitrary")]
                visit_defaults: |visit| {
                    let _default = <Self as Default>::default();
                    visit(&[$( &_default.$field ),*]);
                },
            };
        }

        impl $crate::field::Field for $name {
            const KIND: $crate::field::Kind = $crate::field::Kind::Struct(Self::STRUCT_INFO);

            fn read(
                decoder: &mut $crate::wire::Decoder,
                layout: $crate::field::Layout,
            ) -> Result<Self, $crate::wire::DecodeError> {
                let (version, flexible) = (layout.version, layout.flexible);
                let mut value = <Self as Default>::default();
                $(if Self::$field.is_plain_in(version) {
                    value.$field = $crate::field::Field::read(decoder, Self::$field.layout(version, flexible))?;
                })*
                if flexible {
                    for _ in 0..decoder.uvarint()? {
                        let (tag, size) = (decoder.uvarint()?, decoder.uvarint()? as usize);
                        let _ = tag;
                        $(when_tagged!([$($($key $value),*)?] {
                            if Self::$field.tag == Some(tag) && Self::$field.is_tagged_in(version) {
                                decoder.tagged(size, |field| {
                                    let layout = Self::$field.layout(version, flexible);
                                    value.$field = $crate::field::Field::read(field, layout)?;
                                    Ok(())
                                })?;
                                continue;
                            }
                        });)*
                        // Skip a tag that is unknown or not valid in this version.
                        decoder.take(size)?;
                    }
                }
                Ok(value)
            }

            fn write(&self, encoder: &mut $crate::wire::Encoder, layout: $crate::field::Layout) {
                let (version, flexible) = (layout.version, layout.flexible);
                $(if Self::$field.is_plain_in(version) {
                    $crate::field::Field::write(&self.$field, encoder, Self::$field.layout(version, flexible));
                })*
                if flexible {
                    #[allow(unused_mut)]
                    let mut tags = $crate::wire::Tags::default();
                    $(when_tagged!([$($($key $value),*)?] {
                        if let Some(tag) = Self::$field.tag
                            && Self::$field.is_tagged_in(version)
                        {
                            let default: $type = default_of!($($default)?);
                            if self.$field != default {
                                let layout = Self::$field.layout(version, flexible);
                                $crate::field::Field::write(&self.$field, tags.field(tag), layout);
                            }
                        }
                    });)*
                    tags.write(encoder);
                }
            }

            fn write_absent(encoder: &mut $crate::wire::Encoder, layout: $crate::field::Layout) {
                $crate::field::Field::write(&<Self as Default>::default(), encoder, layout);
            }

            fn visit_errors(&self, visit: &mut dyn FnMut($crate::ErrorCode)) {
                let _ = &visit;
                // Skip tagged fields: they only add detail to a struct that has its own error code.
                $(when_untagged!([$($($key $value),*)?] {
                    $crate::field::Field::visit_errors(&self.$field, visit);
                });)*
            }

            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                $(when_throttle_time_ms!($field { return Some(&mut self.$field); });)*
                #[allow(unreachable_code)]
                None
            }
        }

        #[cfg(feature = "arbitrary")]
        impl $crate::arbitrary::Fill for $name {
            fn fill(source: &mut $crate::arbitrary::Source) -> Self {
                $name { $( $field: $crate::arbitrary::Fill::fill(source) ),* }
            }

            fn fit(&mut self, layout: $crate::field::Layout) {
                let (version, flexible) = (layout.version, layout.flexible);
                let default = <Self as Default>::default();
                $({
                    let is_tagged = flexible && Self::$field.is_tagged_in(version);
                    if Self::$field.is_plain_in(version) || is_tagged && self.$field != default.$field {
                        $crate::arbitrary::Fill::fit(&mut self.$field, Self::$field.layout(version, flexible));
                    } else {
                        self.$field = default.$field;
                    }
                })*
            }
        }
    };
}

pub(crate) use {
    api, default_of, field_meta, flexible_from, message, when_tagged, when_throttle_time_ms, when_untagged, wire_struct,
};
