"""The results of calls. Times are milliseconds since 1970, as in Kafka."""

import re
from dataclasses import dataclass, field, fields
from typing import Any


def camel(name: str) -> str:
    return re.sub("_(.)", lambda letter: letter[1].upper(), name)


def view[T](kind: type[T], answer: dict[str, Any], **given: Any) -> T:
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
    """An entry in the request log. `topics` maps each topic to its partitions.

    `offsets` and `partition_errors` are by topic and partition, and `topic_errors` has each topic's first error.
    """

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
    transactional_id: str | None = None
    offsets: dict[str, dict[int, int]] = field(default_factory=dict)
    topic_errors: dict[str, str] = field(default_factory=dict)
    partition_errors: dict[str, dict[int, str]] = field(default_factory=dict)


def request_view(entry: dict[str, Any]) -> Request:
    def by_topic(name: str) -> dict[str, Any]:
        return {topic["topic"]: topic[name] for topic in entry["topics"] if topic.get(name) is not None}

    def by_partition(name: str) -> dict[str, dict[int, Any]]:
        return {topic: {int(key): values[key] for key in values} for topic, values in by_topic(name).items()}

    errors = {"topic_errors": by_topic("error"), "partition_errors": by_partition("errors")}
    return view(Request, entry, topics=by_topic("partitions"), offsets=by_partition("offsets"), **errors)


@dataclass(frozen=True)
class Event:
    """A cluster event. A group's event has a `kind`: "joined", "left", "rebalance", "offsets" or "deleted"."""

    seq: int
    time: int
    text: str
    group: str | None
    kind: str | None


@dataclass(frozen=True)
class Member:
    """A member of a group. `assignment` maps each topic to the member's partitions."""

    member: str
    client: str
    instance: str | None
    host: str
    assignment: dict[str, list[int]]


@dataclass(frozen=True)
class GroupOffset:
    """A group's progress in one partition. `lag` is negative if the committed offset is beyond the end."""

    topic: str
    partition: int
    committed: int | None
    end: int | None
    lag: int | None


@dataclass(frozen=True)
class Group:
    """A group as it was at the time of the call. `lag` is None if any partition's lag is unknown or negative."""

    group: str
    kind: str
    state: str
    coordinator: int
    members: list[Member]
    offsets: list[GroupOffset]
    lag: int | None


def group_view(group: dict[str, Any]) -> Group:
    members = [view(Member, each) for each in group["members"]]
    return view(Group, group, members=members, offsets=[view(GroupOffset, each) for each in group["offsets"]])


@dataclass(frozen=True)
class RackInfo:
    """A rack with its node ids and the client ids placed in it. Only the result of a change can have a `warning`."""

    name: str
    nodes: list[int]
    link: str
    clients: list[str]
    warning: str | None


@dataclass(frozen=True)
class RackLink:
    """The network between two racks. `delay` is one-way, such as "20ms", and a rate of 0 is unlimited."""

    between: list[str]
    delay: str
    bytes_per_second: int
    warning: str | None


@dataclass(frozen=True)
class RackTraffic:
    """The bytes of record batches that the brokers in `from_` have sent to readers in `to` since the last reset.

    `reader` is "follower" or "consumer". `to` is None for consumers in no rack.
    """

    reader: str
    from_: str
    to: str | None
    bytes: int


@dataclass(frozen=True)
class ConsumedPartition:
    """A partition that a consumer reads. `node` is the replica that it last read from. `leader` is -1 if none."""

    topic: str
    partition: int
    node: int
    leader: int
    bytes: int


@dataclass(frozen=True)
class RackConsumer:
    """A consumer, by client id. `rack` is where it is, and `client_rack` is its `client.rack` setting."""

    client: str
    rack: str | None
    client_rack: str | None
    connected: bool
    partitions: list[ConsumedPartition]


@dataclass(frozen=True)
class RacksInfo:
    """The racks and their traffic at the time of the call. `truncated` means that consumers were left out."""

    racks: list[RackInfo]
    links: list[RackLink]
    traffic: list[RackTraffic]
    consumers: list[RackConsumer]
    truncated: bool


def racks_view(answer: dict[str, Any]) -> RacksInfo:
    def consumer(entry: dict[str, Any]) -> RackConsumer:
        return view(RackConsumer, entry, partitions=[view(ConsumedPartition, each) for each in entry["partitions"]])

    return RacksInfo(
        racks=[view(RackInfo, each) for each in answer["racks"]],
        links=[view(RackLink, each) for each in answer["links"]],
        traffic=[view(RackTraffic, each, from_=each["from"]) for each in answer["traffic"]],
        consumers=[consumer(each) for each in answer["consumers"]],
        truncated=answer["truncated"],
    )


@dataclass(frozen=True)
class ClusterSettings:
    """Where the cluster is more lenient than Apache Kafka. See `Cluster.configure`."""

    wait_for_slow_nodes: bool
    wait_for_auto_created_topics: bool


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
