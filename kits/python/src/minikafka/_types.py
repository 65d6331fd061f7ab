"""The arguments of calls. All keys of these dictionaries may be left out."""

from __future__ import annotations

import math
import os
import re
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Literal, TypedDict, Union

if TYPE_CHECKING:
    from ._rules import Rule

Duration = Union[timedelta, float, str]
"""A `timedelta`, seconds, or text such as "250ms" or "7d"."""

Configs = Mapping[str, Union[str, int, float, bool]]
LinkState = Literal["up", "drop", "refuse"]


class Options(TypedDict, total=False):
    """How a cluster starts. `properties` are keys of server.properties, and `snapshot` is a saved snapshot's file."""

    brokers: int
    controllers: int
    racks: Sequence[str]
    zookeeper: bool
    properties: Configs
    security_protocol: Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
    apis: str
    snapshot: str | os.PathLike[str]


class Match(TypedDict, total=False):
    """What a request must have. `*` ends a prefix."""

    topic: str
    partition: int
    group: str
    client: str
    node: int


class RuleOptions(Match, total=False):
    """`after` requests pass first, and the rule fires at most `times`. Only an `optional` rule need not fire."""

    after: int
    times: int
    at: Literal["arrival", "answer"]
    between: bool
    serve_abandoned: bool
    optional: bool


class RequestFilter(Match, total=False):
    """Which requests of the journal are meant."""

    api: str
    error: str
    rule: Rule
    since: int


class Bounds(TypedDict, total=False):
    atLeast: int
    atMost: int


class Subject(TypedDict, total=False):
    """One of `topic`, `group`, `node`, `transaction`, `requests` and `rule`, with what is expected of it."""

    topic: str
    partition: int
    group: str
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
    lag: int | Bounds
    committed: int | Bounds
    count: int | Bounds
    hits: int | Bounds


def at_least(least: int) -> Bounds:
    """For `expect`. A number that keeps growing needs it, because a wait does not see every step."""
    return {"atLeast": least}


def at_most(most: int) -> Bounds:
    """For `expect`: this number or a smaller one."""
    return {"atMost": most}


def between(least: int, most: int) -> Bounds:
    """For `expect`. Both ends are included."""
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
