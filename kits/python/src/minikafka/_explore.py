"""Tells `minikafka explore` which test is running on the clusters that belong to no test."""

import os
from contextlib import suppress
from urllib.parse import urlsplit

from ._http import Http


class SharedClusters:
    """The clusters that this process has started by hand. It has no lock, which a fork could inherit while held."""

    def __init__(self) -> None:
        self._running: list[Http] = []
        self._test: str | None = None
        self._told: list[Http] = []
        self.has_named_test = False
        """Whether any cluster has learnt of the latest test."""

    def add(self, cluster: Http) -> None:
        self._running.append(cluster)
        if self._test:
            self._tell_beginning(cluster)

    def remove(self, cluster: Http, *, passed: bool) -> None:
        """Ends the running test on a cluster that is about to stop."""
        with suppress(ValueError):
            self._running.remove(cluster)
            self._told.remove(cluster)
            self._tell(cluster, passed=passed)

    def begin_test(self, name: str) -> None:
        """A repeated call has no effect."""
        if self._test:
            return
        self._test, self.has_named_test = name, False
        inherited = [Http([urlsplit(url).netloc]) for url in os.environ.get("MINIKAFKA_EXPLORE_URL", "").split()]
        for cluster in [*inherited, *self._running]:
            self._tell_beginning(cluster)

    def end_test(self, *, passed: bool) -> None:
        while self._told:
            self._tell(self._told.pop(), passed=passed)
        self._test = None

    def _tell_beginning(self, cluster: Http) -> None:
        self.has_named_test = True
        self._told.append(cluster)
        self._tell(cluster)

    def _tell(self, cluster: Http, **result: object) -> None:
        # A test that does not use Kafka may have replaced or forbidden sockets, as pytest-socket does.
        with suppress(Exception):
            cluster.call("PUT", "test", {"name": self._test, "kit": "python", "shared": True, **result})


shared_clusters = SharedClusters()
