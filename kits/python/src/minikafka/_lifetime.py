"""The start and the end of a cluster. Its orders are in `_cluster`."""

import asyncio
import os
import sys
import threading
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Self, Unpack
from urllib.parse import urlsplit

from ._aio import with_aio
from ._errors import Error, ExpectationError, printable
from ._explore import shared_clusters
from ._http import Http
from ._program import Program, check_version
from ._report import report
from ._rules import Rule, refresh
from ._types import Options
from ._views import Settings, view

__tracebackhide__ = True


class Lifetime:
    bootstrap: str
    """The addresses of all brokers, for `bootstrap.servers`."""
    url: str
    """The URL of the dashboard and control API, as accepted by `attach`."""
    schema_registry_url: str
    """The value for `schema.registry.url`."""
    client: Settings
    """The connection settings for your application's Kafka clients."""
    admin: Settings
    """The connection settings for the super user."""

    def __init__(self, **options: Unpack[Options]) -> None:
        self._options = options
        self._attach_to: str | None = None
        self._closed = False
        self._is_fixture = False
        self._program: Program | None = None
        self._connected: Http | None = None
        self._rules: list[Rule] = []
        self._changing = threading.Lock()

    @classmethod
    def attach(cls, url: str) -> Self:
        """Uses a running cluster without resetting it. Closing the handle only deletes the rules it added.

        The handle connects in `start` or a `with` block, or else when it is first used.
        """
        cluster = cls()
        cluster._attach_to = url
        return cluster

    def start(self) -> Self:
        """Starts the cluster, or connects to an attached one. A `with` block calls this and `close` for you."""
        with self._changing:
            if self._connected:
                return self
            if self._attach_to is None:
                self._program = Program(self._options)
                ready, addresses = self._program.ready, []
                self.url = ready["url"]
            else:
                self.url, addresses = self._attach_to, [_address(self._attach_to)]
                ready = Http(addresses).call("GET", "cluster")
                check_version(f"The cluster at {self.url}", ready if isinstance(ready, dict) else {})
            self.bootstrap = ready["bootstrap"]
            # An attached cluster may be behind a port mapping, which only its URL is known to pass.
            registry = ready.get("schemaRegistryUrl") if self._program else None
            self.schema_registry_url = registry or f"{self.url.rstrip('/')}/schema-registry"
            self.client, self.admin = view(Settings, ready["client"]), view(Settings, ready["admin"])
            self._owner = os.getpid()
            self._connected = Http(list(dict.fromkeys(addresses + self.bootstrap.split(","))))
            if self._program and not self._is_fixture:
                shared_clusters.add(self._connected)
            return self

    @with_aio
    def close(self, *, check: bool = True) -> None:
        """Stops the cluster. If `check` is true, raises `ExpectationError` for a rule that never fired."""
        with self._changing, ExitStack() as afterwards:
            self._closed = True
            # The child of a fork may steer its parent's cluster, but not end it.
            if self._connected and self._owner == os.getpid():
                afterwards.callback(self._end)
                shared_clusters.remove(self._connected, passed=True)
                if check:
                    self._check(with_report=True)

    @with_aio
    def report(self) -> str:
        """Returns the failure report: the rules, recent events and requests, and the end of the server log."""
        return report(self._http, self._rules, self._program.log() if self._program else [])

    @property
    def _http(self) -> Http:
        self._attach_if_needed()
        if self._connected:
            return self._connected
        if self._attach_to is not None:
            raise Error(f"This handle for the cluster at {self._attach_to} is closed. Attach again, or call start().")
        raise Error("The cluster is not running. Use it in a `with` block, or call start().")

    def _attach_if_needed(self) -> None:
        if self._attach_to is not None and not self._connected and not self._closed:
            self.start()

    # Hidden from type checkers, which would otherwise accept any attribute name.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            if name in ("bootstrap", "url", "schema_registry_url", "client", "admin"):
                self._attach_if_needed()
            return object.__getattribute__(self, name)

    def _check(self, with_report: bool = False) -> None:
        if self._program:
            self._program.check_alive()
        needed = [rule for rule in self._rules if not rule.optional]
        refresh(self._http, needed)
        lines = [printable(f"{rule!r} never fired.") for rule in needed if not rule._view["hits"]]
        if lines:
            lines.append("The fault was not tested. To allow this, set optional=True on the rule.")
            raise ExpectationError("\n".join([*lines, self.report()] if with_report else lines))

    def _end(self) -> None:
        program, rules = self._program, self._rules
        # Hits can be read after the end, and a cluster that has died must still be cleared away.
        try:
            with suppress(Error):
                refresh(self._http, rules)
                for rule in [] if program else rules:
                    rule.release()
        finally:
            for rule in rules:
                rule._gone = True
            self._connected, self._program, self._rules = None, None, []
            if program:
                program.end()

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            if isinstance(error, Exception) and self._connected:
                print(self.report(), file=sys.stderr)
                shared_clusters.remove(self._connected, passed=False)
        finally:
            self.close(check=error is None)

    async def __aenter__(self) -> Self:
        starting = asyncio.get_running_loop().run_in_executor(None, self.start)
        try:
            return await asyncio.shield(starting)
        except asyncio.CancelledError:
            # A thread cannot be cancelled, so the cluster comes up anyway.
            await asyncio.wait([starting])
            await self.close.aio(check=False)
            raise

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await asyncio.shield(asyncio.to_thread(self.__exit__, kind, error, traceback))

    def __repr__(self) -> str:
        return f"<Cluster {self.bootstrap if self._connected else 'that is not connected'}>"


def _address(url: str) -> str:
    with suppress(ValueError):
        parts = urlsplit(url)
        if parts.scheme == "http" and parts.hostname and parts.port and parts.username is None:
            return parts.netloc
    raise Error("The cluster URL must have the form http://HOST:PORT")
