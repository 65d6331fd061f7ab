"""The orders that a test gives."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

from ._aio import with_aio
from ._errors import ApiError, Error, ExpectationError
from ._http import given, route
from ._lifetime import Lifetime
from ._node import Node
from ._records import NewRecord, Place, Record, decode, encode
from ._rules import Rule, refresh, with_ids
from ._types import Configs, Duration, RequestFilter, RuleOptions, Subject, seconds, span, strings
from ._views import Advanced, Info, NodeInfo, Partition, Request, Topic, view

if TYPE_CHECKING:
    from typing_extensions import Unpack

__tracebackhide__ = True


class Cluster(Lifetime):
    """A Kafka cluster with the given `Options`, by default of three brokers. It runs within `with` or `async with`.

    When a call returns, its change is in force. A call that is refused raises `ApiError`.
    Each call has a twin that does not block an event loop: `await kafka.topic.aio("orders")`.
    """

    @with_aio
    def call(self, method: str, path: str, body: object = None) -> Any:
        """Any route, with its path below /v1/. Gives the decoded JSON; "openapi.json" lists the routes."""
        method, path = method.upper(), path.lstrip("/").removeprefix("v1/")
        resets, rules = (method, path) == ("POST", "reset"), list(self._rules)
        if resets or method == "DELETE":
            refresh(self._http, rules)
        waits = sum(seconds(body.get(name) or 0) for name in ("within", "stays")) if isinstance(body, dict) else 0
        answer = self._http.call(method, path, body, waits)
        for rule in rules if resets else []:
            rule._gone = True
        return answer

    @with_aio
    def info(self) -> Info:
        """The mode, the controller and the nodes."""
        answer = self.call("GET", "cluster")
        return view(Info, answer, nodes=[view(NodeInfo, node) for node in answer["nodes"]])

    @with_aio
    def topic(
        self, name: str, *, partitions: int | None = None, replicas: int | None = None, configs: Configs | None = None
    ) -> Topic:
        """Creates a topic, or changes what is given."""
        body = given(partitions=partitions, replicas=replicas, configs=None if configs is None else strings(configs))
        answer = self.call("PUT", route("topics", name), body)
        return view(Topic, answer, name=name, partitions=[view(Partition, each) for each in answer["partitions"]])

    @with_aio
    def delete_topic(self, name: str) -> None:
        """Deletes a topic with its records."""
        self.call("DELETE", route("topics", name))

    @with_aio
    def produce(self, topic: str, *records: NewRecord | str | bytes) -> list[Place]:
        """Writes records or plain values, up to 4 MiB of JSON. Keys go where Java's producer puts them."""
        answer = self.call("POST", route("topics", topic, "records"), [encode(record) for record in records])
        return [view(Place, place) for place in answer["records"]]

    @with_aio
    def records(self, topic: str) -> list[Record]:
        """All records by partition and offset, without those of aborted and open transactions."""
        records: list[Record] = []
        query = {"offset": 0}
        while True:
            page = self.call("GET", f"{route('topics', topic)}/records?limit=1000&maxBytes=1048576&{urlencode(query)}")
            if page["unavailable"]:
                raise Error(f"The partitions {page['unavailable']} of {topic} are unavailable")
            for found in page["records"]:
                if found.get("transaction") not in ("aborted", "open"):
                    if found["cut"]:
                        place = f"{found['offset']} of {topic}-{found['partition']}"
                        raise Error(f"Record {place} is too large for this call. Read it with a Kafka client.")
                    records.append(decode(found))
            if not page["hasNewer"]:
                return sorted(records, key=lambda record: (record.partition, record.offset))
            query = {"after": page["newer"]}

    @with_aio
    def expect(self, *that: Subject, within: Duration = 0, stays: Duration = 0, **subject: Unpack[Subject]) -> None:
        """Waits at most `within` until all subjects hold together. They must then go on holding for `stays`.

        Give one subject as keywords, `expect(group="billing", lag=0, within="5s")`, or several as dictionaries.
        Raises `ExpectationError`, with what was found.
        """
        subjects = [with_ids(each) for each in ([*that, subject] if subject else that)]
        try:
            self.call("POST", "expect", {"that": subjects, "within": span(within), "stays": span(stays)})
        except ApiError as error:
            if error.status != 409:
                raise
            raise ExpectationError(str(error)) from None

    @with_aio
    def requests(self, **which: Unpack[RequestFilter]) -> list[Request]:
        """The requests of clients that the journal has, oldest first."""
        found = self.call("GET", f"requests?{urlencode(with_ids(which))}")["requests"]
        return [view(Request, each, topics={t["topic"]: t["partitions"] for t in each["topics"]}) for each in found]

    @with_aio
    def fail(self, api: str | None = None, *, error: str, **options: Unpack[RuleOptions]) -> Rule:
        """Answers requests with an error. Both have Kafka's names, such as "Produce" and "NOT_ENOUGH_REPLICAS"."""
        return self._rule(api, options, error=error)

    @with_aio
    def disconnect(self, api: str | None = None, **options: Unpack[RuleOptions]) -> Rule:
        """Closes the connection of a request before it is served."""
        return self._rule(api, options, close=True)

    @with_aio
    def lose_response(self, api: str | None = None, **options: Unpack[RuleOptions]) -> Rule:
        """Serves a request, and closes its connection in place of the response."""
        return self._rule(api, {**options, "at": "answer"}, close=True)

    @with_aio
    def delay(self, api: str | None = None, *, by: Duration, **options: Unpack[RuleOptions]) -> Rule:
        """Lets requests wait, and with them those behind them on the connection."""
        return self._rule(api, options, delay=span(by))

    @with_aio
    def throttle(self, api: str | None = None, *, by: Duration, **options: Unpack[RuleOptions]) -> Rule:
        """Throttles the client, as a quota does."""
        return self._rule(api, options, throttle=span(by))

    @with_aio
    def hold(self, api: str | None = None, **options: Unpack[RuleOptions]) -> Rule:
        """Lets requests wait until the rule is released."""
        return self._rule(api, options, hold=True)

    def _rule(self, api: str | None, options: RuleOptions, **then: object) -> Rule:
        self._rules.append(rule := Rule(self._http, api, then, options))
        return rule

    def node(self, id: int) -> Node:
        """The node with this id. They count from 1."""
        return Node(id, self._http)

    @with_aio
    def leader(self, topic: str, partition: int) -> Node:
        """The node that leads the partition now."""
        leader = self.call("GET", route("topics", topic, "partitions", partition)).get("leader")
        if leader is None:
            raise Error(f"{topic}-{partition} has no leader")
        return self.node(leader)

    @with_aio
    def move_leader(self, topic: str, partition: int, *, to: int) -> None:
        """Makes that node the leader."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"leader": to})

    @with_aio
    def shrink_isr(self, topic: str, partition: int, *, to: Sequence[int]) -> None:
        """Keeps all other replicas out of the ISR."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"isr": list(to)})

    @with_aio
    def restore_isr(self, topic: str, partition: int) -> None:
        """Lets the replicas return that `shrink_isr` keeps out."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"isr": None})

    @with_aio
    def move_coordinator(self, group: str, *, to: int) -> None:
        """Makes that node the group's coordinator. Other groups may move along."""
        self.call("PUT", route("groups", group), {"coordinator": to})

    @with_aio
    def expire(self, group: str, member: str | None = None) -> list[str]:
        """Ends the sessions of all members, or of those with this member, client or instance id. Gives their ids."""
        return list(self.call("POST", route("groups", group, "expire"), given(member=member))["expired"])

    @with_aio
    def fence(self, transactional_id: str) -> None:
        """Fences a producer, and aborts its open transaction."""
        self.call("POST", "producers/fence", {"transactionalId": transactional_id})

    @with_aio
    def advance(self, by: Duration) -> Advanced:
        """Makes all that exists older. Heartbeats and timestamps do not change."""
        return view(Advanced, self.call("POST", "clock/advance", {"by": span(by)}))

    @with_aio
    def hold_sessions(self, held: bool = True) -> None:
        """While they are held, no member of a group times out, as is needed at a breakpoint."""
        self.call("PUT", "clock", {"sessions": "held" if held else "running"})

    @with_aio
    def snapshot(self, name: str) -> None:
        """Keeps the present state for `reset` and `save_snapshot`."""
        self.call("POST", "snapshots", {"name": name})

    @with_aio
    def save_snapshot(self, name: str, file: str | os.PathLike[str]) -> None:
        """Writes a snapshot to a tar file, for `Cluster(snapshot=file)`."""
        Path(file).write_bytes(self.call("GET", route("snapshots", f"{name}.tar")))

    @with_aio
    def reset(self, to: str | None = None) -> None:
        """Goes back to a snapshot, or to the start. All nodes then run, without rules or faults."""
        self.call("POST", "reset", given(to=to))

    @with_aio
    def zookeeper_down(self) -> None:
        """Takes the built-in ZooKeeper server away."""
        self.call("PUT", "zookeeper", {"state": "down"})

    @with_aio
    def zookeeper_up(self) -> None:
        """Brings the built-in ZooKeeper server back."""
        self.call("PUT", "zookeeper", {"state": "up"})

    @with_aio
    def zookeeper_expire(self, node: int) -> None:
        """Ends a node's session in ZooKeeper."""
        self.call("POST", "zookeeper/expire", {"node": node})
