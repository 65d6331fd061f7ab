//! The macros that [`crate::generated`] uses to define a struct and its encoding from a list of fields.
//!
//! ```text
//! message! {
//!     pub struct ExampleRecord(0..=2, flexible 0..) {  // a nested struct has no versions of its own
//!         broker_id: i32;
//!         rack: Option<String>, in 1..;                // nullable; in version 0 it must have its default
//!         epoch: i32 = -1, ignorable 1..;              // has a default; version 0 silently drops the value
//!         _: bool = false, in 2..;                     // on the wire, but not in the struct
//!         log_dirs: Vec<Uuid>, in 2.., tag 0;          // tagged; not written if it has its default
//!     }
//! }
//! ```
//!
//! A struct only lists its fields. The code that reads and writes them exists once, in [`fields`].

pub(crate) mod fields;

/// Defines plain structs, which discard unknown tagged fields.
macro_rules! message {
    ($($(#[$meta:meta])* pub struct $name:ident $(($($versions:tt)+))? { $($fields:tt)* })+) => {$(
        define_struct!($(#[$meta])* $name $(($($versions)+))? $($fields)*);

        $(impl $name {
            #[doc = concat!("The versions that can be read and written: `", stringify!($($versions)+), "`.")]
            pub const VERSIONS: std::ops::RangeInclusive<i16> = Self::SPEC.versions;

            /// Appends the message in `version`. The version itself and the frame are not written.
            pub fn encode(&self, version: i16, out: &mut bytes::BytesMut) -> Result<(), $crate::wire::EncodeError> {
                Self::SPEC.encode(self, version, out)
            }

            /// Reads the message in `version` from the front of `input`. Bytes after it stay in `input`.
            pub fn decode(version: i16, input: &mut $crate::wire::Reader<'_>) -> Result<Self, $crate::wire::DecodeError> {
                Self::SPEC.decode(version, input)
            }

            /// The message in `version` as JSON, as Apache Kafka's tools print it.
            pub fn to_json(&self, version: i16) -> String {
                Self::SPEC.json(self, version)
            }
        })?
    )+};
}

/// Expands to its first argument. An optional macro argument before a fallback thus overrides it.
macro_rules! first {
    ($first:expr $(, $rest:expr)*) => {
        $first
    };
}

macro_rules! define_struct {
    // The default matters only for tagged fields, and for those that some versions cannot carry.
    (@is_default [] $value:expr, $type:ty, $default:expr) => { false };
    (@is_default [$($condition:tt)+] $value:expr, $type:ty, $default:expr) => { <$type as PartialEq>::eq($value, &$default) };
    (
        $(#[$meta:meta])* $name:ident $(($versions:expr $(, flexible $flexible:literal..)?))?
        $(
            $(#[$field_meta:meta])*
            $field:ident: $type:ty $(= $default:expr)?
                $(, in $min:literal $(..)? $(..=$max:literal)?)?
                $(, ignorable $ignorable_min:literal $(..)? $(..=$ignorable_max:literal)?)?
                $(, tag $tag:literal)?;
            $(_: $omitted:ty = $omitted_default:expr, in $omitted_min:literal..;)*
        )*
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq)]
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        const _: () = {
            use $crate::message::fields::{self, FieldSpec, MessageSpec, Value};
            use $crate::wire::{DecodeError, EncodeError, Form, Reader, Wire};

            const FIELDS: &[FieldSpec] = &[$(
                FieldSpec {
                    name: stringify!($field),
                    min: first!($($min,)? $($ignorable_min,)? 0),
                    max: first!($($($max,)?)? $($($ignorable_max,)?)? i16::MAX),
                    is_ignorable: first!($(first!(true, $ignorable_min),)? false),
                    tag: first!($(Some($tag),)? None),
                },
                $(FieldSpec { min: $omitted_min, ..FieldSpec::OMITTED },)*
            )*];

            impl $name {
                $(pub(crate) const SPEC: MessageSpec = MessageSpec {
                    name: stringify!($name),
                    versions: $versions,
                    first_flexible: first!($($flexible,)? i16::MAX),
                };)?

                fn values(&self) -> [Value<'_>; FIELDS.len()] {
                    [$(
                        Value {
                            value: &self.$field,
                            is_default: define_struct!(
                                @is_default [$($min)? $($tag)?] &self.$field, $type, first!($($default,)? Default::default())
                            ),
                        },
                        $({
                            const DEFAULT: &$omitted = &$omitted_default;
                            Value { value: DEFAULT, is_default: true }
                        },)*
                    )*]
                }
            }

            impl Default for $name {
                #[inline]
                fn default() -> Self {
                    Self { $($field: first!($($default,)? Default::default()),)* }
                }
            }

            impl Wire for $name {
                fn put(&self, form: Form, out: &mut bytes::BytesMut) -> Result<(), EncodeError> {
                    fields::put(FIELDS, &self.values(), form, out)
                }

                fn take(form: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
                    #[allow(unused_mut)]
                    let mut value = Self::default();
                    fields::take(FIELDS, &mut [$(&mut value.$field, $(&mut <$omitted>::default(),)*)*], form, input)?;
                    Ok(value)
                }

                fn show(&self, form: Form, out: &mut String) {
                    fields::show(FIELDS, &self.values(), form, out);
                }
            }
        };
    };
}

/// Encodes a struct that may be null: a byte that is 1 if the struct follows, and -1 if it is null.
macro_rules! nullable_struct {
    ($($type:ty),+) => {$(
        impl $crate::wire::Wire for Option<$type> {
            fn put(
                &self,
                form: $crate::wire::Form,
                out: &mut bytes::BytesMut,
            ) -> Result<(), $crate::wire::EncodeError> {
                bytes::BufMut::put_i8(out, if self.is_some() { 1 } else { -1 });
                self.iter().try_for_each(|value| value.put(form, out))
            }

            fn take(
                form: $crate::wire::Form,
                input: &mut $crate::wire::Reader<'_>,
            ) -> Result<Self, $crate::wire::DecodeError> {
                // The guard looks into the struct only after a 1. No other byte may lead past it.
                match i8::take(form, input)? {
                    1 => <$type>::take(form, input).map(Some),
                    _ => Ok(None),
                }
            }

            fn show(&self, form: $crate::wire::Form, out: &mut String) {
                match self {
                    Some(value) => value.show(form, out),
                    None => out.push_str("null"),
                }
            }
        }
    )+};
}

/// Implements the traits of `kafka-protocol` for a request, so that callers need not know where a message
/// comes from.
macro_rules! request {
    ($key:ident, $request:ident, $response:ident) => {
        message_traits!($key, $request, request_header_version);

        impl kafka_protocol::protocol::Request for $request {
            const KEY: i16 = $crate::versions::ApiKey::$key;
            type Response = $response;
        }
    };
}

/// Implements the traits of `kafka-protocol` for a response.
macro_rules! response {
    ($key:ident, $response:ident) => {
        message_traits!($key, $response, response_header_version);
    };
}

macro_rules! message_traits {
    ($key:ident, $message:ident, $header_version:ident) => {
        const _: () = {
            use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
            use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, VersionRange};

            impl Message for $message {
                const VERSIONS: VersionRange =
                    VersionRange { min: *Self::SPEC.versions.start(), max: *Self::SPEC.versions.end() };
                const DEPRECATED_VERSIONS: Option<VersionRange> = None;
            }

            impl HeaderVersion for $message {
                fn header_version(version: i16) -> i16 {
                    $crate::versions::$header_version($crate::versions::ApiKey::$key, version)
                }
            }

            impl Encodable for $message {
                fn encode<B: ByteBufMut>(&self, buf: &mut B, version: i16) -> anyhow::Result<()> {
                    Self::SPEC.encoded(self, version).map(|bytes| buf.put_slice(&bytes))
                }

                fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                    Self::SPEC.encoded(self, version).map(|bytes| bytes.len())
                }
            }

            impl Decodable for $message {
                fn decode<B: ByteBuf>(buf: &mut B, version: i16) -> anyhow::Result<Self> {
                    let bytes = buf.peek_bytes(0..buf.remaining());
                    let mut input = $crate::wire::Reader::new(&bytes);
                    let message = Self::SPEC.decode(version, &mut input)?;
                    buf.advance(bytes.len() - input.left());
                    Ok(message)
                }
            }
        };
    };
}
