//! The types of the fields of `BrokerConfig` and `TopicConfig`, and the macro that derives both structs from
//! the key tables.
//!
//! Each struct is a copy of the values that were effective when it was created. Create a new one after a
//! change.

use super::reserved_space::ReservedSpace;
use super::value::Value;

/// `compression.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CompressionType {
    /// Batches keep the codec of the producer.
    #[default]
    Producer,
    /// Batches are not compressed.
    Uncompressed,
    /// gzip, with `compression.gzip.level`.
    Gzip,
    /// Snappy.
    Snappy,
    /// LZ4, with `compression.lz4.level`.
    Lz4,
    /// Zstandard, with `compression.zstd.level`.
    Zstd,
}

/// `message.timestamp.type`: which timestamp a record has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TimestampType {
    /// The timestamp from the producer.
    #[default]
    CreateTime,
    /// The time at which the broker appends the record.
    LogAppendTime,
}

/// `cleanup.policy`: `delete`, `compact`, both or neither.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CleanupPolicy {
    /// Old segments are deleted, by time and size.
    pub delete: bool,
    /// Only the last record of each key is kept.
    pub compact: bool,
}

/// Converts a key's value to the type of its struct field. Only `Option` fields receive `None`, because the
/// keys of all other fields have defaults.
pub(super) trait Field: Sized {
    fn from_value(value: Option<Value>) -> Self;
}

impl Field for bool {
    fn from_value(value: Option<Value>) -> Self {
        value == Some(Value::Boolean(true))
    }
}

impl Field for i64 {
    fn from_value(value: Option<Value>) -> Self {
        match value {
            Some(Value::Integer(number)) => number,
            _ => 0,
        }
    }
}

impl Field for i32 {
    fn from_value(value: Option<Value>) -> Self {
        i64::from_value(value).clamp(Self::MIN.into(), Self::MAX.into()) as Self
    }
}

impl Field for i16 {
    fn from_value(value: Option<Value>) -> Self {
        i64::from_value(value).clamp(Self::MIN.into(), Self::MAX.into()) as Self
    }
}

impl Field for f64 {
    fn from_value(value: Option<Value>) -> Self {
        match value {
            Some(Value::Double(number)) => number,
            _ => 0.0,
        }
    }
}

impl Field for String {
    fn from_value(value: Option<Value>) -> Self {
        value.map(|value| value.to_string()).unwrap_or_default()
    }
}

impl Field for Vec<String> {
    fn from_value(value: Option<Value>) -> Self {
        match value {
            Some(Value::List(items)) => items,
            _ => Self::new(),
        }
    }
}

impl<T: Field> Field for Option<T> {
    fn from_value(value: Option<Value>) -> Self {
        value.map(|value| T::from_value(Some(value)))
    }
}

impl Field for CompressionType {
    fn from_value(value: Option<Value>) -> Self {
        match String::from_value(value).as_str() {
            "uncompressed" => Self::Uncompressed,
            "gzip" => Self::Gzip,
            "snappy" => Self::Snappy,
            "lz4" => Self::Lz4,
            "zstd" => Self::Zstd,
            _ => Self::Producer,
        }
    }
}

impl Field for TimestampType {
    fn from_value(value: Option<Value>) -> Self {
        if String::from_value(value) == "LogAppendTime" { Self::LogAppendTime } else { Self::CreateTime }
    }
}

impl Field for ReservedSpace {
    fn from_value(value: Option<Value>) -> Self {
        String::from_value(value).parse().unwrap_or_default()
    }
}

impl Field for CleanupPolicy {
    fn from_value(value: Option<Value>) -> Self {
        let policies = Vec::<String>::from_value(value);
        let has = |word: &str| policies.iter().any(|other| other.eq_ignore_ascii_case(word));
        Self { delete: has("delete"), compact: has("compact") }
    }
}

/// Declares tables of keys, and a struct with a field for each row that ends in `=> name: Type`.
macro_rules! keys {
    (
        $(#[$struct_doc:meta])* pub struct $name:ident;
        $($(#[$table_doc:meta])* const $table:ident = [
            $($kind:ident($key:literal) $(.$rule:ident $arguments:tt)* $(=> $field:ident: $type:ty)?,)*
        ];)+
    ) => {
        $($(#[$table_doc])* pub(super) const $table: &[ConfigDef] = &[
            $($kind($key) $(.$rule $arguments)* $(.assert_honoured(concat!(stringify!($field), " needs `does`")))?,)*
        ];)+

        $(#[$struct_doc])*
        #[derive(Debug, Clone, PartialEq)]
        pub struct $name {
            $($($(#[doc = concat!("`", $key, "`.")] pub $field: $type,)?)*)+
        }

        impl $name {
            pub(crate) fn read(value: impl Fn(&'static str) -> Option<$crate::config::Value>) -> Self {
                Self { $($($($field: $crate::config::field::Field::from_value(value($key)),)?)*)+ }
            }
        }
    };
}
pub(super) use keys;
