//! Apache Kafka's message schemas as data: the APIs with their versions, and the fields of each request and
//! response.
//!
//! `cargo xtask codegen` writes the tables. The guard, the translation of old versions and the throttle times
//! walk them.

pub(crate) mod field;
#[rustfmt::skip]
pub(crate) mod requests;
#[rustfmt::skip]
pub(crate) mod responses;

use std::ops::RangeInclusive;

use self::field::Field;
use crate::wire::Form;

/// The kind of listener: brokers and controllers serve different APIs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Listener {
    /// A listener of a broker, for clients and other brokers.
    Broker,
    /// A listener of a controller, for brokers, other controllers and tools.
    Controller,
    /// A listener of a broker in ZooKeeper mode.
    ZooKeeperBroker,
}

/// The keys of the APIs, as constants of type i16.
#[derive(Debug)]
pub enum ApiKey {}

/// One API, with its key, name and versions.
pub struct Api {
    /// The key in the request header.
    pub key: i16,
    /// Kafka's name of the API.
    pub name: &'static str,
    /// The first flexible version; `i16::MAX` if there is none.
    pub first_flexible: i16,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) is_on_brokers: bool,
    pub(crate) is_on_controllers: bool,
    /// The highest version in ZooKeeper mode; -1 if that mode lacks the API.
    pub(crate) highest_with_zookeeper: i16,
    pub(crate) request: &'static [Field],
    pub(crate) response: &'static [Field],
}

impl Api {
    pub(crate) fn form(&self, version: i16) -> Form {
        Form { version, flexible: version >= self.first_flexible }
    }
}

impl std::fmt::Debug for Api {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(self.name)
    }
}

macro_rules! apis {
    ($($constant:ident = $key:literal $name:ident($request:ident), versions $min:literal..=$max:literal $(, flexible $flexible:literal)?,
        on [$($listener:ident),*] $(, zookeeper ..=$zookeeper:literal)?;)+) => {
        use super::{Api, ApiKey, Listener, requests, responses};

        impl ApiKey {
            $(
                #[doc = concat!(stringify!($name), ".")]
                pub const $constant: i16 = $key;
            )+
        }

        /// Every API, indexed by its key. They are advertised in this order.
        pub static APIS: &[Api] = &[
            $(Api {
                key: $key,
                name: stringify!($name),
                first_flexible: [$($flexible,)? i16::MAX][0],
                versions: $min..=$max,
                is_on_brokers: false $(|| matches!(Listener::$listener, Listener::Broker))*,
                is_on_controllers: false $(|| matches!(Listener::$listener, Listener::Controller))*,
                highest_with_zookeeper: [$($zookeeper,)? -1][0],
                request: requests::$constant,
                response: responses::$constant,
            },)+
        ];

        /// Calls the macro `$then` with `KEY => Request,` for every request. `KEY` is the constant of
        /// [`ApiKey`](crate::versions::ApiKey), and `Request` is the type in [`messages`](crate::messages).
        #[macro_export]
        macro_rules! each_request {
            ($then:ident) => { $then! { $($constant => $request,)+ } };
        }
    };
}

#[macro_use]
mod apis;
pub use apis::APIS;
