"""The faults of one node."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from ._aio import with_aio
from ._http import Http, given
from ._types import Duration, LinkState, span

__tracebackhide__ = True


@dataclass(frozen=True)
class Node:
    """A broker. When a call returns, its change is in force."""

    id: int
    _http: Http = field(repr=False)

    @with_aio
    def kill(self) -> None:
        """Ends it as kill -9 does."""
        self._put("", state="killed")

    @with_aio
    def stop(self) -> None:
        """Stops it in order."""
        self._put("", state="stopped")

    @with_aio
    def freeze(self) -> None:
        """Halts it as SIGSTOP does."""
        self._put("", state="frozen")

    @with_aio
    def start(self) -> None:
        """Lets it run after `kill`, `stop` or `freeze`."""
        self._put("", state="running")

    @with_aio
    def cut_off(self) -> None:
        """Drops all that it exchanges with clients and other nodes."""
        self.link(clients="drop", nodes="drop")

    @with_aio
    def reconnect(self) -> None:
        """Lifts all faults of its links."""
        self.link(clients="up", nodes="up", to={})

    @with_aio
    def link(
        self,
        *,
        clients: LinkState | None = None,
        nodes: LinkState | None = None,
        to: Mapping[int, LinkState] | None = None,
    ) -> None:
        """Changes the given links: "drop" is silence, and "refuse" ends connections. `to` is for single nodes."""
        self._put("/link", clients=clients, nodes=nodes, to=None if to is None else dict(to))

    @with_aio
    def disk(self, *, latency: Duration | None = None, full: bool | None = None, failing: bool | None = None) -> None:
        """Changes the given faults of its disk. On a full one writes fail, and on a failing one reads too."""
        self._put("/disk", latency=None if latency is None else span(latency), full=full, failing=failing)

    def _put(self, part: str, **fields: object) -> None:
        self._http.call("PUT", f"nodes/{self.id}{part}", given(**fields))
