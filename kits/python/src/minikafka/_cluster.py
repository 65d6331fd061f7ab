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
    """A Kafka cluster configured by `Options`, with three brokers by default. Use it in `with` or `async with`.

    When a call returns, its change has taken effect. A rejected call raises `ApiError`. For asyncio, each method
    has a non-blocking variant: `await kafka.topic.aio("orders")`.
    """

    @with_aio
    def call(self, method: str, path: str, body: object = None) -> Any:
        """Calls any control API route under /v1/ and returns the decoded JSON. "openapi.json" lists the routes."""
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
        """Returns the metadata mode, the active controller and the state of each node."""
        answer = self.call("GET", "cluster")
        return view(Info, answer, nodes=[view(NodeInfo, node) for node in answer["nodes"]])

    @with_aio
    def topic(
        self, name: str, *, partitions: int | None = None, replicas: int | None = None, configs: Configs | None = None
    ) -> Topic:
        """Creates the topic, or updates the given settings if it already exists."""
        body = given(partitions=partitions, replicas=replicas, configs=None if configs is None else strings(configs))
        answer = self.call("PUT", route("topics", name), body)
        return view(Topic, answer, name=name, partitions=[view(Partition, each) for each in answer["partitions"]])

    @with_aio
    def delete_topic(self, name: str) -> None:
        """Deletes a topic with its records."""
        self.call("DELETE", route("topics", name))

    @with_aio
    def produce(self, topic: str, *records: NewRecord | str | bytes) -> list[Place]:
        """Produces records or plain values, up to 4 MiB of JSON. Keys are partitioned as in the Java producer."""
        answer = self.call("POST", route("topics", topic, "records"), [encode(record) for record in records])
        return [view(Place, place) for place in answer["records"]]

    @with_aio
    def records(self, topic: str) -> list[Record]:
        """Returns all records sorted by partition and offset, excluding aborted and open transactions."""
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
        """Waits up to `within` until all conditions are true at once. They must then remain true for `stays`.

        Pass one condition as keywords, `expect(group="billing", lag=0, within="5s")`, or several as dictionaries.
        On failure, raises `ExpectationError` with the actual values.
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
        """Returns the matching entries of the request log, oldest first."""
        found = self.call("GET", f"requests?{urlencode(with_ids(which))}")["requests"]
        return [view(Request, each, topics={t["topic"]: t["partitions"] for t in each["topics"]}) for each in found]

    @with_aio
    def fail(self, api: str | None = None, *, error: str, **options: Unpack[RuleOptions]) -> Rule:
        """Responds to requests of an API, such as "Produce", with a Kafka error, such as "NOT_ENOUGH_REPLICAS"."""
        return self._rule(api, options, error=error)

    @with_aio
    def disconnect(self, api: str | None = None, **options: Unpack[RuleOptions]) -> Rule:
        """Closes the connection instead of processing the request."""
        return self._rule(api, options, close=True)

    @with_aio
    def lose_response(self, api: str | None = None, **options: Unpack[RuleOptions]) -> Rule:
        """Loses the response: processes the request, then closes the connection without responding."""
        return self._rule(api, {**options, "at": "answer"}, close=True)

    @with_aio
    def delay(self, api: str | None = None, *, by: Duration, **options: Unpack[RuleOptions]) -> Rule:
        """Delays matching requests. Later requests on the same connection wait too."""
        return self._rule(api, options, delay=span(by))

    @with_aio
    def throttle(self, api: str | None = None, *, by: Duration, **options: Unpack[RuleOptions]) -> Rule:
        """Throttles the client for this duration, as if it had exceeded a quota."""
        return self._rule(api, options, throttle=span(by))

    @with_aio
    def hold(self, api: str | None = None, **options: Unpack[RuleOptions]) -> Rule:
        """Blocks matching requests until the rule is released."""
        return self._rule(api, options, hold=True)

    def _rule(self, api: str | None, options: RuleOptions, **then: object) -> Rule:
        self._rules.append(rule := Rule(self._http, api, then, options))
        return rule

    def node(self, id: int) -> Node:
        """Returns a handle for the node with this id. Node ids start at 1."""
        return Node(id, self._http)

    @with_aio
    def leader(self, topic: str, partition: int) -> Node:
        """Returns the partition's current leader."""
        leader = self.call("GET", route("topics", topic, "partitions", partition)).get("leader")
        if leader is None:
            raise Error(f"{topic}-{partition} has no leader")
        return self.node(leader)

    @with_aio
    def move_leader(self, topic: str, partition: int, *, to: int) -> None:
        """Moves the partition's leadership to this node."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"leader": to})

    @with_aio
    def shrink_isr(self, topic: str, partition: int, *, to: Sequence[int]) -> None:
        """Restricts the ISR to these nodes until `restore_isr`."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"isr": list(to)})

    @with_aio
    def restore_isr(self, topic: str, partition: int) -> None:
        """Lets the replicas removed by `shrink_isr` rejoin the ISR."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"isr": None})

    @with_aio
    def move_coordinator(self, group: str, *, to: int) -> None:
        """Moves the group's coordinator to this node. Groups in the same offsets topic partition move too."""
        self.call("PUT", route("groups", group), {"coordinator": to})

    @with_aio
    def expire(self, group: str, member: str | None = None) -> list[str]:
        """Expires all members, or those with this member, client or instance id. Returns their member ids."""
        return list(self.call("POST", route("groups", group, "expire"), given(member=member))["expired"])

    @with_aio
    def fence(self, transactional_id: str) -> None:
        """Fences a producer, and aborts its open transaction."""
        self.call("POST", "producers/fence", {"transactionalId": transactional_id})

    @with_aio
    def advance(self, by: Duration) -> Advanced:
        """Ages existing records, offsets and transactions. Heartbeats and timestamps are unaffected."""
        return view(Advanced, self.call("POST", "clock/advance", {"by": span(by)}))

    @with_aio
    def hold_sessions(self, held: bool = True) -> None:
        """Suspends or resumes the timeouts of group members, for example while you are at a breakpoint."""
        self.call("PUT", "clock", {"sessions": "held" if held else "running"})

    @with_aio
    def snapshot(self, name: str) -> None:
        """Saves the cluster's data in memory, for use with `reset` and `save_snapshot`."""
        self.call("POST", "snapshots", {"name": name})

    @with_aio
    def save_snapshot(self, name: str, file: str | os.PathLike[str]) -> None:
        """Writes an existing snapshot to a tar file that `Cluster(snapshot=file)` can load."""
        Path(file).write_bytes(self.call("GET", route("snapshots", f"{name}.tar")))

    @with_aio
    def reset(self, to: str | None = None) -> None:
        """Restores a snapshot or the initial state, starts all nodes, and clears all rules and faults."""
        self.call("POST", "reset", given(to=to))

    @with_aio
    def zookeeper_down(self) -> None:
        """Stops the built-in ZooKeeper server. Producing and consuming continue, but metadata changes fail."""
        self.call("PUT", "zookeeper", {"state": "down"})

    @with_aio
    def zookeeper_up(self) -> None:
        """Restarts the built-in ZooKeeper server."""
        self.call("PUT", "zookeeper", {"state": "up"})

    @with_aio
    def zookeeper_expire(self, node: int) -> None:
        """Expires a node's ZooKeeper session."""
        self.call("POST", "zookeeper/expire", {"node": node})
