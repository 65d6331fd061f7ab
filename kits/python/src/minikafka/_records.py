"""Records, and their form in JSON."""

from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class NewRecord:
    """A record for `produce`. Text is written as UTF-8, and a record without a value is a tombstone."""

    value: str | bytes | None = None
    key: str | bytes | None = None
    headers: Mapping[str, str | bytes | None] | Sequence[tuple[str, str | bytes | None]] = ()
    partition: int | None = None
    timestamp: int | None = None


@dataclass(frozen=True)
class Place:
    """The partition and offset of a record."""

    partition: int
    offset: int


@dataclass(frozen=True)
class Record(Place):
    """A record of a topic."""

    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]

    @property
    def text(self) -> str | None:
        """The value, read as UTF-8."""
        return None if self.value is None else self.value.decode()

    @property
    def key_text(self) -> str | None:
        """The key, read as UTF-8."""
        return None if self.key is None else self.key.decode()


def encode(record: NewRecord | str | bytes) -> dict[str, Any]:
    if isinstance(record, (str, bytes)):
        record = NewRecord(record)
    if not isinstance(record, NewRecord):
        raise TypeError(f"Pass each record as a separate str, bytes or NewRecord argument, not {type(record).__name__}")
    headers = record.headers.items() if isinstance(record.headers, Mapping) else record.headers
    return {
        **_field("key", record.key),
        **_field("value", record.value),
        "headers": [{"key": key, **_field("value", value)} for key, value in headers],
        "partition": record.partition,
        "timestamp": record.timestamp,
    }


def decode(found: dict[str, Any]) -> Record:
    headers = [(header["key"], _bytes(header, "value")) for header in found["headers"]]
    key, value = _bytes(found, "key"), _bytes(found, "value")
    return Record(found["partition"], found["offset"], found["timestamp"], key, value, headers)


def _field(name: str, data: str | bytes | None) -> dict[str, str | None]:
    return {f"{name}Base64": b64encode(data).decode()} if isinstance(data, bytes) else {name: data}


def _bytes(found: dict[str, Any], name: str) -> bytes | None:
    text, binary = found.get(name), found.get(f"{name}Base64")
    return b64decode(binary) if binary is not None else None if text is None else text.encode()
