"""The orders that a test gives."""

import os
import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Unpack
from urllib.parse import urlencode

from ._aio import with_aio
from ._errors import ApiError, Error, ExpectationError
from ._http import given, route
from ._lifetime import Lifetime
from ._node import Node
from ._rack import Rack
from ._records import NewRecord, Place, Record, decode, encode
from ._rules import Rule, refresh, with_ids
from ._types import Configs, Duration, Offset, RequestFilter, RuleOptions, Subject, seconds, span, strings
from ._views import (
    Advanced,
    ClusterSettings,
    Event,
    Group,
    Info,
    NodeInfo,
    Partition,
    RacksInfo,
    Request,
    Topic,
    group_view,
    racks_view,
    request_view,
    view,
)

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
    def cluster_settings(self) -> ClusterSettings:
        """Returns the settings that `configure` changes."""
        return view(ClusterSettings, self.call("GET", "settings"))

    @with_aio
    def configure(
        self, *, wait_for_slow_nodes: bool | None = None, wait_for_auto_created_topics: bool | None = None
    ) -> None:
        """Changes the given settings. Both are true by default; false gives Apache Kafka's behavior.

        With `wait_for_slow_nodes`, an unresponsive broker is treated as slow rather than dead. With
        `wait_for_auto_created_topics`, the first Metadata response for such a topic has leaders instead of an error.
        """
        body = given(waitForSlowNodes=wait_for_slow_nodes, waitForAutoCreatedTopics=wait_for_auto_created_topics)
        self.call("PUT", "settings", body)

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
    def compact(self, topic: str) -> int:
        """Rolls the active segments of a compacted topic, compacts it, and returns the number of removed records."""
        return int(self.call("POST", route("topics", topic, "compact"))["recordsRemoved"])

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
        conditions = [*that, subject] if subject else that
        # Other calls return None for a missing leader or offset, but here it counts as omitted.
        for name, missing in ("leader", -1), ("committed", 0):
            if any((name, None) in each.items() for each in conditions):
                warnings.warn(f"{name}=None checks nothing. To expect none, use {name}={missing}.", stacklevel=2)
        subjects = [with_ids(each) for each in conditions]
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
        return [request_view(each) for each in found]

    @with_aio
    def events(self, *, group: str | None = None) -> list[Event]:
        """Returns the recent events of the cluster, or of one group, oldest first."""
        return [view(Event, each) for each in self.call("GET", f"events?{urlencode(given(group=group))}")["events"]]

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

    @with_aio
    def remove_member(self, api: str, **options: Unpack[RuleOptions]) -> Rule:
        """Removes the member that sends a matching request, such as "OffsetCommit", from its group."""
        return self._rule(api, options, removeMember=True)

    @with_aio
    def inject(self, rule: Mapping[str, object]) -> Rule:
        """Adds a rule in the control API's JSON form, as `minikafka explore` prints it.

        Its topic need not exist yet. Once it has fired, `expect` with `within` waits 15 seconds longer.
        """
        self._rules.append(added := Rule._injected(self._http, dict(rule)))
        return added

    def _rule(self, api: str | None, options: RuleOptions, **then: object) -> Rule:
        self._rules.append(rule := Rule(self._http, api, then, options))
        return rule

    def node(self, id: int) -> Node:
        """Returns a handle for the node with this id. Node ids start at 1."""
        return Node(id, self._http)

    def rack(self, name: str) -> Rack:
        """Returns a handle for one of the racks in the `racks` option."""
        return Rack(name, self._http)

    @with_aio
    def racks(self) -> RacksInfo:
        """Returns the racks, the links and traffic between them, and the replicas that each consumer reads from."""
        return racks_view(self.call("GET", "racks"))

    @with_aio
    def partition(self, topic: str, partition: int) -> Partition:
        """Returns the partition's current leader, replicas and offsets."""
        return view(Partition, self.call("GET", route("topics", topic, "partitions", partition)))

    @with_aio
    def leader(self, topic: str, partition: int) -> Node:
        """Returns the partition's current leader."""
        leader = self.partition(topic, partition).leader
        if leader is None:
            raise Error(f"{topic}-{partition} has no leader")
        return self.node(leader)

    @with_aio
    def move_leader(self, topic: str, partition: int, *, to: int) -> None:
        """Moves the partition's leadership to this node."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"leader": to})

    @with_aio
    def elect_unclean_leader(self, topic: str, partition: int, *, node: int) -> None:
        """Makes a replica outside the ISR the leader. The records that it lacks are lost."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"leader": node, "unclean": True})

    @with_aio
    def shrink_isr(self, topic: str, partition: int, *, to: Sequence[int]) -> None:
        """Restricts the ISR to these nodes until `restore_isr`."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"isr": list(to)})

    @with_aio
    def restore_isr(self, topic: str, partition: int) -> None:
        """Lets the replicas removed by `shrink_isr` rejoin the ISR."""
        self.call("PUT", route("topics", topic, "partitions", partition), {"isr": None})

    @with_aio
    def group(self, group: str) -> Group:
        """Returns the group's current state, members and offsets."""
        return group_view(self.call("GET", route("groups", group)))

    @with_aio
    def rebalance(self, group: str) -> Group:
        """Starts a rebalance without removing any member."""
        return group_view(self.call("POST", route("groups", group, "rebalance"), {}))

    @with_aio
    def set_offsets(
        self, group: str, offsets: Mapping[str, Offset | Mapping[int, Offset]], *, remove_members: bool = False
    ) -> Group:
        """Sets committed offsets by topic or by partition: `{"orders": "earliest", "refunds": {0: 5, 1: "latest"}}`.

        As in Kafka, this fails while the group has members, unless you set `remove_members`.
        """
        entries = []
        for topic, to in offsets.items():
            pairs = to.items() if isinstance(to, Mapping) else [(None, to)]
            entries += [given(topic=topic, partition=partition, offset=offset) for partition, offset in pairs]
        body = {"offsets": entries, "removeMembers": remove_members}
        return group_view(self.call("PUT", route("groups", group, "offsets"), body))

    @with_aio
    def delete_group(self, group: str) -> None:
        """Deletes a group with its offsets. This fails while the group has members."""
        self.call("DELETE", route("groups", group))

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
    def advance(self, by: Duration, *, expire_producers: bool = False) -> Advanced:
        """Ages existing records, offsets and transactions. Heartbeats and timestamps are unaffected.

        With `expire_producers`, a running producer whose transactional id expires gets Kafka's fatal error.
        """
        body = given(by=span(by), producers="expire" if expire_producers else None)
        return view(Advanced, self.call("POST", "clock/advance", body))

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
