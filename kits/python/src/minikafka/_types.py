"""The arguments of calls. All keys of these dictionaries may be left out."""

import math
import os
import re
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Literal, TypedDict

if TYPE_CHECKING:
    from ._rules import Rule

Duration = timedelta | float | str
"""A `timedelta`, a number of seconds, or a string such as "250ms" or "7d"."""

Configs = Mapping[str, str | int | float | bool]
LinkState = Literal["up", "drop", "refuse"]
Offset = int | Literal["earliest", "latest"]


class Options(TypedDict, total=False):
    """Cluster options. `properties` are broker properties, and `snapshot` is a file written by `save_snapshot`.

    `port` and `first_broker_id` apply to the first broker, and the other brokers use the following numbers.
    `single_node` selects the defaults of Testcontainers: one broker on `localhost`, and one partition of
    `__consumer_offsets`. Other options take precedence over it. `rack_delay` is the one-way delay between `racks`.
    `apply` is a YAML file with topics, schemas and records. The cluster starts with them, and a reset restores them.
    """

    brokers: int
    single_node: bool
    host: str
    port: int
    first_broker_id: int
    controllers: int
    racks: Sequence[str]
    rack_delay: Duration
    zookeeper: bool
    properties: Configs
    security_protocol: Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
    sasl_mechanism: Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
    apis: str
    snapshot: str | os.PathLike[str]
    apply: str | os.PathLike[str]


class Match(TypedDict, total=False):
    """Selects requests. Every field that is set must match, and a trailing `*` matches a prefix."""

    topic: str
    partition: int
    group: str
    client: str
    node: int
    transactional_id: str


class RuleOptions(Match, total=False):
    """Options for a rule.

    The rule skips the first `after` matching requests, then fires up to `times` times. It fails the test if it
    never fires, unless it is `optional`. `key` selects the Produce requests that contain a record with this key.
    """

    key: str
    after: int
    times: int
    at: Literal["arrival", "answer"]
    between: bool
    serve_abandoned: bool
    optional: bool


class RequestFilter(Match, total=False):
    """A request log filter. Every field that is set must match, and a trailing `*` matches a prefix."""

    api: str
    error: str
    rule: Rule
    since: int


class Bounds(TypedDict, total=False):
    atLeast: int
    atMost: int


class Subject(TypedDict, total=False):
    """A condition: a `topic`, `group`, `client`, `node`, `transaction`, `requests` or `rule`, and its expected values.

    `reads_own_rack` applies to a group, or to a client id with a topic. `survives_rack_loss` applies to a topic or a
    group.
    """

    topic: str
    partition: int
    group: str
    client: str
    node: int
    transaction: str
    requests: RequestFilter
    rule: Rule
    records: int | Bounds
    start: int | Bounds
    end: int | Bounds
    leader: int
    isr: Sequence[int]
    state: str
    members: int | Bounds
    reading: bool
    reads_own_rack: bool
    survives_rack_loss: bool
    lag: int | Bounds
    committed: int | Bounds
    count: int | Bounds
    hits: int | Bounds


def at_least(least: int) -> Bounds:
    """An inclusive lower bound. Use it for growing values, since an assertion can miss intermediate ones."""
    return {"atLeast": least}


def at_most(most: int) -> Bounds:
    """An inclusive upper bound."""
    return {"atMost": most}


def between(least: int, most: int) -> Bounds:
    """A range that includes both bounds."""
    return {"atLeast": least, "atMost": most}


def seconds(duration: Duration) -> float:
    """Text with other than the usual units counts as endless: the program alone judges it."""
    if not isinstance(duration, str):
        return duration.total_seconds() if isinstance(duration, timedelta) else duration
    units = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
    parts = re.findall(r"(\d+(?:\.\d+)?)\s*([^\d\s]*)", duration)
    return sum(float(number) * units[unit] if unit in units else math.inf for number, unit in parts)


def span(duration: Duration) -> str:
    return duration if isinstance(duration, str) else f"{math.ceil(round(seconds(duration) * 1000, 3))}ms"


def strings(configs: Configs) -> dict[str, str]:
    return {key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in configs.items()}
