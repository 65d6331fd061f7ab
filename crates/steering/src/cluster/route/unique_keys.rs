//! Finds duplicate keys in JSON. Serde rejects them in a struct, but in a map it silently keeps the last
//! value.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Deserializes any JSON value, but fails if an object has two different values for one key. Only scalar
/// values are compared, so a repeated key always fails if its value is an object or an array.
pub(super) struct UniqueKeys(Option<Value>);

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(None))
    }
}

impl<'de> Visitor<'de> for UniqueKeys {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut seen = BTreeMap::<String, Option<Value>>::new();
        while let Some((key, Self(value))) = map.next_entry::<String, Self>()? {
            if seen.get(&key).is_some_and(|earlier| value.is_none() || *earlier != value) {
                return Err(A::Error::custom(format!("duplicate key `{key}`")));
            }
            seen.insert(key, value);
        }
        Ok(Self(None))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(Self(None))
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(Self(Some(Value::Null)))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Self, E> {
        Ok(Self(Some(value.into())))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self, E> {
        Ok(Self(Some(value.into())))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self, E> {
        Ok(Self(Some(value.into())))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Self, E> {
        Ok(Self(Some(value.into())))
    }

    fn visit_str<E>(self, value: &str) -> Result<Self, E> {
        Ok(Self(Some(value.into())))
    }
}
