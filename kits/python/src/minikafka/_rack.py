"""The network of one rack."""

from dataclasses import dataclass, field

from ._aio import with_aio
from ._http import Http, route
from ._types import Duration, LinkState, span
from ._views import RackInfo, RackLink, view

__tracebackhide__ = True


@dataclass(frozen=True)
class Rack:
    """A rack of brokers. Each call returns the new state, with a `warning` if the cluster has one."""

    name: str
    _http: Http = field(repr=False)

    @with_aio
    def cut_off(self) -> RackInfo:
        """Blocks the rack's traffic with clients and other racks. The failover follows when sessions time out."""
        return self.link("drop")

    @with_aio
    def reconnect(self) -> RackInfo:
        """Ends a cut, and waits until the rack's brokers are listed again. Delays and rates stay."""
        return self.link("up")

    @with_aio
    def link(self, state: LinkState) -> RackInfo:
        """Sets the link to everything outside the rack: "drop" stalls traffic, "refuse" closes connections."""
        return self._put(link=state)

    @with_aio
    def place_clients(self, *client_ids: str) -> RackInfo:
        """Places these clients in the rack, replacing any earlier ones. A trailing `*` matches a prefix."""
        return self._put(clients=client_ids)

    @with_aio
    def set_delay(self, other: str, delay: Duration) -> RackLink:
        """Sets the one-way delay between this rack and another, in both directions. The maximum is 500 ms."""
        return self._put_link(other, delay=span(delay))

    @with_aio
    def set_rate(self, other: str, bytes_per_second: int) -> RackLink:
        """Limits each direction between this rack and another. The minimum is 10,000, and 0 removes the limit."""
        return self._put_link(other, bytesPerSecond=bytes_per_second)

    def _put(self, **fields: object) -> RackInfo:
        return view(RackInfo, self._http.call("PUT", route("racks", self.name), fields))

    def _put_link(self, other: str, **fields: object) -> RackLink:
        return view(RackLink, self._http.call("PUT", route("racks", self.name, "links", other), fields))
