"""The fixtures. pytest finds this module by the package's entry point."""

import json
import os
import warnings
from collections.abc import Generator, Iterator
from contextlib import ExitStack, suppress
from typing import Any, cast

import pytest

from . import Cluster, Error, Options
from ._explore import shared_clusters

__tracebackhide__ = True
_CLUSTER = pytest.StashKey[Cluster]()
_SNAPSHOT_ERROR: pytest.StashKey[Error | None] = pytest.StashKey()
# The request of the running test that uses `kafka`, from its first function-scoped fixture on.
_REQUEST = pytest.StashKey[pytest.FixtureRequest]()
# The active fixtures that build on `kafka_session`, including itself.
_ON_SESSION = pytest.StashKey[set[pytest.FixtureDef[Any]]]()
_EXPLORATION = pytest.StashKey[str]()
_ON_SHARED_CLUSTERS = pytest.StashKey[str]()
_SNAPSHOT = "pytest-before-test"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "kafka(**options): options for the kafka fixture, such as brokers=1")


@pytest.fixture
def kafka_options() -> Options:
    """Override this fixture to configure `kafka`. Options in `@pytest.mark.kafka(...)` take precedence."""
    return {}


@pytest.fixture(scope="session")
def kafka_session_options() -> Options:
    """Override this fixture to configure `kafka_session`."""
    return {}


@pytest.fixture(scope="session")
def kafka_session(pytestconfig: pytest.Config, kafka_session_options: Options) -> Iterator[Cluster]:
    """One cluster per session or xdist worker, for an application that keeps running across tests."""
    with _start(kafka_session_options) as cluster:
        pytestconfig.stash[_CLUSTER] = cluster
        yield cluster
        del pytestconfig.stash[_CLUSTER]


@pytest.fixture
def _minikafka() -> None:
    """Is among a test's fixture names only if its `kafka` is ours, or builds on ours."""


@pytest.fixture
def kafka(request: pytest.FixtureRequest, kafka_options: Options, _minikafka: None) -> Iterator[Cluster]:
    """A separate cluster for this test, with three brokers by default.

    If the test also uses `kafka_session`, directly or through another fixture, this is that shared cluster, and
    the changes of the test and its function-scoped fixtures are undone afterwards.
    """
    options = kafka_options.copy()
    for marker in reversed(list(request.node.iter_markers("kafka"))):
        if marker.args:
            pytest.fail("The kafka marker takes only keyword arguments, such as brokers=1.", pytrace=False)
        options.update(cast(Options, marker.kwargs))
    is_shared = "kafka_session" in request.fixturenames
    with ExitStack() as afterwards:
        if is_shared:
            if options:
                pytest.fail("This test uses kafka_session, so set options in kafka_session_options.", pytrace=False)
            cluster: Cluster = request.getfixturevalue("kafka_session")
            if error := _isolate(request, cluster):
                raise error
        else:
            cluster = _start(options)
            afterwards.callback(cluster.close, check=False)
        request.node.stash[_CLUSTER] = cluster
        _tell_explore(request.node, cluster)
        yield cluster
        del request.node.stash[_CLUSTER]
    remedy = 'Add @pytest.mark.usefixtures("kafka_session", "kafka").'
    if "kafka_session" in request.fixturenames and not is_shared:
        warnings.warn(f"This test got kafka_session after kafka, so they were two clusters. {remedy}", stacklevel=1)
    if is_shared and not _uses_kafka_fixture(request.node):
        warnings.warn(f"Changes made before this test asked for kafka are not undone. {remedy}", stacklevel=1)


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest) -> Iterator[None]:
    """Takes the snapshot before the first function-scoped fixture, wherever `kafka` comes in the order.

    Any fixture may reach a running `kafka_session` through `getfixturevalue`, so this does not depend on arguments.
    """
    stash = request.config.stash
    if request.scope == "function":
        _begin_on_shared_clusters(request.node)
    if request.scope == "function" and _uses_kafka_fixture(request.node):
        if _REQUEST not in stash:
            stash[_REQUEST] = request
            request.node.addfinalizer(lambda: stash.__delitem__(_REQUEST))
        if cluster := _shared(request):
            _isolate(request, cluster)
    yield

    on_session = stash.setdefault(_ON_SESSION, set())
    if fixturedef.argname != "kafka_session" and not any(each.argname in fixturedef.argnames for each in on_session):
        return
    on_session.add(fixturedef)

    # A fixture with a wider scope was requested at run time. It is not set up again, so its data must stay.
    test = stash.get(_REQUEST, None)
    if request.scope != "function" and test and _CLUSTER not in test.node.stash and (cluster := _shared(test)):
        _isolate(test, cluster, again=True)


def pytest_fixture_post_finalizer(fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest) -> None:
    request.config.stash.get(_ON_SESSION, set()).discard(fixturedef)


def _shared(request: pytest.FixtureRequest) -> Cluster | None:
    arguments = getattr(request.node, "funcargs", None) or {}
    cluster = arguments.get("kafka_session") or request.config.stash.get(_CLUSTER, None)
    return cluster if isinstance(cluster, Cluster) else None


def _uses_kafka_fixture(item: pytest.Item) -> bool:
    """A suite may have its own fixture named `kafka`, which only counts if it builds on ours."""
    return "_minikafka" in getattr(item, "fixturenames", ())


def _isolate(request: pytest.FixtureRequest, cluster: Cluster, *, again: bool = False) -> Error | None:
    """Takes one snapshot per test, and resets to it when all fixtures set up from now on have been torn down.

    A failure is returned for `kafka` to raise, because pytest does not expect one from a hook.
    """
    item: pytest.Item = request.node
    is_first = _SNAPSHOT_ERROR not in item.stash
    if is_first:
        item.addfinalizer(lambda: _undo(request, cluster))
    if is_first or again:
        item.stash[_SNAPSHOT_ERROR] = None
        try:
            cluster.snapshot(_SNAPSHOT)
        except Error as error:
            item.stash[_SNAPSHOT_ERROR] = error
    return item.stash[_SNAPSHOT_ERROR]


def _undo(request: pytest.FixtureRequest, cluster: Cluster) -> None:
    item: pytest.Item = request.node
    with ExitStack() as steps:
        # Plugins that rerun a test reuse its item.
        steps.callback(item.stash.__delitem__, _SNAPSHOT_ERROR)
        if item.stash[_SNAPSHOT_ERROR] is None:
            steps.callback(cluster.call, "DELETE", f"snapshots/{_SNAPSHOT}")
            if "kafka_session" in request.fixturenames:
                steps.callback(cluster._rules.clear)
                cluster.reset(_SNAPSHOT)


def _start(options: Options) -> Cluster:
    url = os.environ.get("MINIKAFKA_URL")
    try:
        if not url:
            cluster = Cluster(**options)
            cluster._is_fixture = True
            return cluster.start()
        if options:
            raise Error(f"With MINIKAFKA_URL, options would have no effect: {', '.join(options)}.")
        if int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", 1)) > 1:
            raise Error("With MINIKAFKA_URL, xdist workers would reset each other's cluster. Run without -n.")
        cluster = Cluster.attach(url).start()
        cluster.reset()
        return cluster
    except (Error, TypeError) as error:
        message = str(error)
    pytest.fail(message, pytrace=False)


def _begin_on_shared_clusters(item: pytest.Item) -> None:
    """Names a test without the kit's fixtures to `minikafka explore`. Fixtures of a wider scope are not part of it."""
    directory = os.environ.get("MINIKAFKA_EXPLORE")
    if not directory or "kafka_session" in getattr(item, "fixturenames", ()):
        return
    if not _uses_kafka_fixture(item):
        item.stash[_ON_SHARED_CLUSTERS] = directory
        shared_clusters.begin_test(item.nodeid)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Runs after the test's body, and only if that has passed. In a teardown, the test would count as passed."""
    if cluster := _running(item):
        cluster._check()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None, Any]:
    report = (yield).get_result()
    if report.when == "setup" and report.passed:
        _begin_on_shared_clusters(item)
    if _ON_SHARED_CLUSTERS in item.stash:
        if shared_clusters.has_named_test:
            item.stash[_EXPLORATION] = item.stash[_ON_SHARED_CLUSTERS]
        if report.when != "setup" or not report.passed:
            shared_clusters.end_test(passed=report.passed)

    if report.failed and (directory := item.stash.get(_EXPLORATION, None)):
        # The cluster may have stopped, as it has after a teardown.
        with open(os.path.join(directory, f"{os.getpid()}.jsonl"), "a") as log:
            print(json.dumps([item.nodeid, {"Failed": _message(call)}]), file=log)

    if cluster := _running(item):
        if report.failed:
            report.sections.append(("minikafka", cluster.report()))
        if report.when == "setup":
            _tell_explore(item, cluster)
        if report.when == "call" or not report.passed:
            _tell_explore(item, cluster, passed=report.passed)
            # The rules of a shared cluster may stay, but must not fail the next test.
            for rule in cluster._rules:
                rule.optional = True


def _message(call: pytest.CallInfo[None]) -> str:
    message = call.excinfo.exconly(tryshort=True) if call.excinfo else ""
    return message[:4000].encode(errors="backslashreplace").decode()


def _tell_explore(item: pytest.Item, cluster: Cluster, **result: object) -> None:
    """Reports the beginning or the result of a test to `minikafka explore`. A repeated call has no effect."""
    if directory := os.environ.get("MINIKAFKA_EXPLORE"):
        item.stash[_EXPLORATION] = directory
        with suppress(Error):
            cluster.call("PUT", "test", {"name": item.nodeid, "kit": "python", **result})


def _running(item: pytest.Item) -> Cluster | None:
    cluster = item.stash.get(_CLUSTER, None) or (getattr(item, "funcargs", None) or {}).get("kafka_session")
    return cluster if isinstance(cluster, Cluster) and cluster._connected else None
