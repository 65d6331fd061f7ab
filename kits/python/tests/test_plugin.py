"""Runs small suites as a user writes them."""

import ast
import shutil
import subprocess
from pathlib import Path

import pytest

EXAMPLE = Path(__file__).parents[3] / "examples" / "python"
ONE_BROKER = """
import pytest
@pytest.fixture
def kafka_options(): return {"brokers": 1}
"""


def test_the_kit_uses_no_private_name_of_another_library() -> None:
    sources = (Path(__file__).parents[1] / "src").rglob("*.py")
    nodes = [node for source in sources for node in ast.walk(ast.parse(source.read_text("utf-8")))]
    attributes = [node for node in nodes if isinstance(node, ast.Attribute)]
    own = {node.attr for node in attributes if isinstance(node.ctx, ast.Store)}
    own |= {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
    own |= {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}

    used = {node.attr for node in attributes}
    used |= {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    used |= {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom) and node.level == 0}
    assert {name for name in used - own if name.startswith("_") and not name.endswith("__")} == set()


def test_failures_print_the_report_and_an_unfired_rule_is_one(pytester):
    pytester.makeconftest(ONE_BROKER)
    pytester.makepyfile("""
        import pytest
        @pytest.fixture
        def broken(kafka): raise KeyError
        def test_unfired(kafka): kafka.hold("Produce")
        def test_failed(kafka): kafka.hold("Fetch"); assert 1 == 2
        def test_skipped(kafka): kafka.hold("Fetch"); pytest.skip()
        def test_setup(broken): pass
        @pytest.mark.kafka(broker=1)
        def test_option(kafka): pass
    """)
    result = pytester.runpytest("--strict-markers")
    result.assert_outcomes(failed=2, skipped=1, errors=2)
    report = ["*- minikafka -*", "Last events:", "Last lines of the log:"]
    result.stdout.fnmatch_lines(
        [
            *("*setup of test_setup*", *report),
            *("*setup of test_option*", "broker is not a cluster option; valid options: brokers, *"),
            *("*_ test_unfired _*", "*Produce*never fired*", *report),
            *("*_ test_failed _*", "*assert 1 == 2", *report),
        ]
    )
    result.stdout.no_fnmatch_line("*Fetch*never fired*")


def test_workers_of_xdist_have_their_own_clusters_and_the_marker_wins(pytester):
    pytester.makeconftest(ONE_BROKER)
    pytester.makepyfile("""
        import pytest
        @pytest.mark.kafka(racks=["a"])
        def test_passes(kafka):
            kafka.topic("orders"); kafka.produce("orders", "7"); kafka.expect(topic="orders", records=1)
            assert [node.rack for node in kafka.info().nodes] == ["a"]
        @pytest.mark.kafka(brokers=2)
        def test_fails(kafka):
            kafka.topic("orders"); kafka.produce("orders", "7"); kafka.expect(topic="orders", records=1)
            kafka.hold("Produce", node=2)
    """)
    result = pytester.runpytest("-p", "xdist.plugin", "-n", "2")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*never fired*", "*- minikafka -*"])


def test_a_shared_cluster_goes_back_to_what_the_wider_fixtures_made(pytester):
    pytester.makepyfile("""
        import pytest
        @pytest.fixture(scope="session")
        def kafka_session_options(): return {"brokers": 1}
        @pytest.fixture(scope="module", autouse=True)
        def app(kafka_session):
            kafka_session.topic("orders"); kafka_session.produce("orders", "seed")
            return kafka_session.bootstrap
        def test_first(kafka):
            kafka.produce("orders", "7"); kafka.hold("Fetch")
        def test_second(app, kafka):
            assert kafka.bootstrap == app
            assert [record.text for record in kafka.records("orders")] == ["seed"]
        @pytest.mark.kafka(brokers=2)
        def test_options(kafka): pass
    """)
    result = pytester.runpytest()
    result.assert_outcomes(failed=1, passed=1, errors=1)
    result.stdout.fnmatch_lines(["This test uses kafka_session*", "*_ test_first _*", "*never fired*"])


SHARED = """
import pytest
@pytest.fixture(scope="session")
def kafka_session_options(): return {"brokers": 1}
@pytest.fixture(scope="session")
def app(kafka_session):
    kafka_session.topic("t")
    return kafka_session
@pytest.fixture
def customer(app):
    app.produce("t", "created"); yield; app.produce("t", "deleted")
"""


def test_isolation_does_not_depend_on_the_order_of_fixtures(pytester):
    pytester.makeconftest(SHARED)
    pytester.makepyfile("""
        import pytest
        @pytest.fixture
        def broken(customer): raise KeyError
        def test_before(customer, kafka): kafka.expect(topic="t", records=1)
        def test_after(kafka, customer): kafka.expect(topic="t", records=1)
        def test_setup_ends_before_kafka(broken, kafka): pass
        class TestAutouse:
            @pytest.fixture(autouse=True)
            def always(self, customer): pass
            def test_it(self, kafka): kafka.expect(topic="t", records=1)
        class TestExtended:
            @pytest.fixture
            def kafka(self, customer, kafka): return kafka
            def test_it(self, kafka): kafka.expect(topic="t", records=1)
        def test_nothing_is_left(app): app.expect(topic="t", records=0)
    """)
    pytester.runpytest().assert_outcomes(passed=5, errors=1)


def test_fixtures_requested_at_run_time_leave_nothing_behind(pytester):
    pytester.makeconftest(SHARED)
    pytester.makepyfile("""
        import pytest
        @pytest.fixture
        def lazy(request): request.getfixturevalue("customer")
        def test_starts_the_session(lazy, kafka): kafka.expect(topic="t", records=1)
        def test_late(app, request): request.getfixturevalue("kafka").produce("t", "7")
        @pytest.mark.usefixtures("kafka_session", "kafka")
        def test_declared(lazy, kafka): kafka.expect(topic="t", records=1)
        def test_before(lazy, kafka): kafka.expect(topic="t", records=1)
        def test_nothing_is_left(app): app.expect(topic="t", records=0)
    """)
    pytester.runpytest("-W", "always::UserWarning").assert_outcomes(passed=5, warnings=1)


def test_requesting_the_session_late_gives_a_second_cluster_and_warns(pytester):
    pytester.makeconftest(SHARED + ONE_BROKER)
    pytester.makepyfile("""
        def test_two_clusters(kafka, request):
            assert request.getfixturevalue("kafka_session").bootstrap != kafka.bootstrap
    """)
    result = pytester.runpytest("-W", "always::UserWarning")
    result.assert_outcomes(passed=1, warnings=1)
    result.stdout.fnmatch_lines(["*they were two clusters*usefixtures*"])


def test_a_suite_with_its_own_kafka_fixture_is_not_reset(pytester):
    pytester.makeconftest(SHARED)
    pytester.makepyfile("""
        import pytest
        @pytest.fixture
        def kafka(app): return app
        def test_first(customer, kafka): pass
        def test_second(kafka): kafka.expect(topic="t", records=2)
    """)
    pytester.runpytest().assert_outcomes(passed=2)


def test_a_failed_snapshot_is_an_error_of_that_test_only(pytester):
    pytester.makeconftest(SHARED)
    pytester.makepyfile("""
        def test_kill(app): app.node(1).kill()
        def test_without_snapshot(monkeypatch, app, kafka): pass
        def test_start(app): app.node(1).start()
        def test_with_snapshot(monkeypatch, app, kafka): pass
    """)
    pytester.runpytest().assert_outcomes(passed=3, errors=1)


def test_a_test_of_only_the_shared_cluster_answers_for_its_own_rules(pytester):
    pytester.makepyfile("""
        import pytest
        @pytest.fixture(scope="session")
        def kafka_session_options(): return {"brokers": 1}
        def test_unfired(kafka_session): kafka_session.hold("Produce")
        def test_next(kafka_session, kafka): pass
        def test_failed(kafka_session): kafka_session.hold("Fetch"); assert 1 == 2
    """)
    result = pytester.runpytest()
    result.assert_outcomes(failed=2, passed=1)
    result.stdout.fnmatch_lines(["*_ test_unfired _*", "*never fired*", "*_ test_failed _*", "*- minikafka -*"])


@pytest.mark.kafka(brokers=1)
def test_with_a_url_the_fixture_attaches_and_resets(kafka, pytester, monkeypatch):
    kafka.topic("old")
    monkeypatch.setenv("MINIKAFKA_URL", kafka.url)
    pytester.makepyfile("""
        import pytest
        def test_attached(kafka): kafka.topic("new")
        @pytest.mark.kafka(brokers=1)
        def test_options(kafka): pass
        def test_workers(monkeypatch, request):
            monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", "2")
            request.getfixturevalue("kafka")
    """)
    result = pytester.runpytest()
    result.assert_outcomes(passed=1, errors=1, failed=1)
    result.stdout.fnmatch_lines(["*options would have no effect: brokers.", "*would reset each other's cluster*"])
    assert [each["topic"] for each in kafka.call("GET", "topics")["topics"] if not each["internal"]] == ["new"]


def test_the_example_fails_with_its_bug(pytester):
    shutil.copytree(EXAMPLE, pytester.path, dirs_exist_ok=True)
    subprocess.run(["patch", "-p1", "-i", "bug.patch"], check=True)
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["E *records is 2, expected 1*", "*- minikafka -*", "*Produce*closed*rule=r1*"])
