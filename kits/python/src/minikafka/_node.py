"""The faults of one node."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from ._aio import with_aio
from ._http import Http, given
from ._types import Duration, LinkState, span
from ._views import NodeInfo, view

__tracebackhide__ = True


@dataclass(frozen=True)
class Node:
    """A broker. When a call returns, its change has taken effect."""

    id: int
    _http: Http = field(repr=False)

    @with_aio
    def info(self) -> NodeInfo:
        """Returns the node's current state and address."""
        return view(NodeInfo, self._http.call("GET", f"nodes/{self.id}"))

    @with_aio
    def kill(self) -> None:
        """Stops the node abruptly, like kill -9."""
        self._put("", state="killed")

    @with_aio
    def stop(self) -> None:
        """Shuts the node down gracefully, moving its partition leaderships first."""
        self._put("", state="stopped")

    @with_aio
    def freeze(self) -> None:
        """Suspends the node, like SIGSTOP. Its connections stay open, but it does not respond."""
        self._put("", state="frozen")

    @with_aio
    def start(self) -> None:
        """Restarts a killed or stopped node, or resumes a frozen one."""
        self._put("", state="running")

    @with_aio
    def cut_off(self) -> None:
        """Blocks the node's traffic with clients and other nodes."""
        self.link(clients="drop", nodes="drop")

    @with_aio
    def reconnect(self) -> None:
        """Clears all of the node's network faults."""
        self.link(clients="up", nodes="up", to={})

    @with_aio
    def link(
        self,
        *,
        clients: LinkState | None = None,
        nodes: LinkState | None = None,
        to: Mapping[int, LinkState] | None = None,
    ) -> None:
        """Sets network faults: "drop" stalls traffic, "refuse" closes connections. `to` is one-way, by node id."""
        self._put("/link", clients=clients, nodes=nodes, to=None if to is None else dict(to))

    @with_aio
    def disk(self, *, latency: Duration | None = None, full: bool | None = None, failing: bool | None = None) -> None:
        """Injects or clears disk faults. `full` makes writes fail, and `failing` makes reads fail too."""
        self._put("/disk", latency=None if latency is None else span(latency), full=full, failing=failing)

    def _put(self, part: str, **fields: object) -> None:
        self._http.call("PUT", f"nodes/{self.id}{part}", given(**fields))
