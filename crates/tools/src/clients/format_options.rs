//! The options of the console consumers that control how records are printed.

use crate::args::option::Opt;

pub(super) const FORMATTER: Opt = Opt::text(
    "formatter",
    "CLASS",
    "The name of a built-in formatter, such as NoOpMessageFormatter, or OffsetsMessageFormatter \
     and TransactionLogMessageFormatter for internal topics.",
);
pub(super) const FORMATTER_PROPERTY: Opt = Opt::text(
    "formatter-property",
    "KEY=VALUE",
    "Set what is printed. The switches are print.key, print.value, print.headers, \
     print.timestamp, print.partition, print.offset, print.epoch and print.delivery. There are \
     also key.separator, line.separator, headers.separator, key.deserializer, value.deserializer, \
     headers.deserializer and null.literal.",
);
pub(super) const FORMATTER_CONFIG: Opt =
    Opt::text("formatter-config", "FILE", "Like --formatter-property, but read from a file.");
pub(super) const KEY_DESERIALIZER: Opt = Opt::text(
    "key-deserializer",
    "CLASS",
    "Decode keys with one of Kafka's built-in deserializers, such as LongDeserializer.",
);
pub(super) const VALUE_DESERIALIZER: Opt =
    Opt::text("value-deserializer", "CLASS", "Decode values in the same way.");
