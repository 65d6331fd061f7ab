"""The results of calls. Times are milliseconds since 1970, as in Kafka."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, fields
from typing import Any, TypeVar

T = TypeVar("T")


def camel(name: str) -> str:
    return re.sub("_(.)", lambda letter: letter[1].upper(), name)


def view(kind: type[T], answer: dict[str, Any], **given: Any) -> T:
    names = [each.name for each in fields(kind)]  # type: ignore[arg-type]
    return kind(**{name: answer.get(camel(name)) for name in names} | given)


@dataclass(frozen=True)
class Settings:
    """A Kafka client's connection settings. `librdkafka` is a complete configuration for confluent-kafka."""

    security_protocol: str
    sasl_mechanism: str | None
    username: str | None
    password: str | None = field(repr=False)
    ca_pem: str | None = field(repr=False)
    librdkafka: dict[str, str] = field(repr=False)
    java: dict[str, str] = field(repr=False)


@dataclass(frozen=True)
class NodeInfo:
    """A node as it was at the time of the call."""

    id: int
    state: str
    address: str | None
    rack: str | None
    failure: str | None


@dataclass(frozen=True)
class Info:
    """The cluster as it was at the time of the call. `mode` is "kraft" or "zookeeper"."""

    version: str
    mode: str
    controller: int | None
    nodes: list[NodeInfo]


@dataclass(frozen=True)
class Partition:
    """The replicas and offsets of a partition."""

    partition: int
    leader: int | None
    leader_epoch: int
    replicas: list[int]
    isr: list[int]
    start: int | None
    end: int | None


@dataclass(frozen=True)
class Topic:
    """A topic. `configs` contains its configuration overrides, excluding defaults."""

    name: str
    id: str
    partitions: list[Partition]
    configs: dict[str, str]


@dataclass(frozen=True)
class Request:
    """An entry in the request log. `topics` maps each topic to its partitions."""

    seq: int
    time: int
    node: int
    client: str
    api: str
    version: int
    state: str
    topics: dict[str, list[int]]
    group: str | None
    error: str | None
    rule: str | None
    took_ms: float | None


@dataclass(frozen=True)
class Advanced:
    """Counts of what was deleted, compacted or expired by advancing the clock."""

    segments_deleted: int
    partitions_compacted: int
    offsets_expired: int
    groups_deleted: int
    transactions_aborted: int
    producers_expired: int
    transactional_ids_expired: int
    tokens_expired: int
