"""Runs `minikafka explore` on pytest suites."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

EXAMPLE = Path(__file__).parents[3] / "examples" / "python"


def explore(fault: str, *arguments: str) -> dict:
    command = [os.environ.get("MINIKAFKA_BIN", "minikafka"), "explore", "--json", "--faults", fault]
    command += ["--", sys.executable, "-m", "pytest", *arguments]
    # Otherwise every run may compile pytest again.
    env = {**os.environ, "PYTHONDONTWRITEBYTECODE": ""}
    return json.loads(subprocess.run(command, env=env, stdout=subprocess.PIPE, check=False).stdout)


def verdicts(report: dict) -> dict[str, str]:
    return {fault["test"].split("::")[-1]: fault["verdict"] for fault in report["faults"]}


def test_the_bug_of_the_example_is_found(pytester: pytest.Pytester) -> None:
    shutil.copytree(EXAMPLE, pytester.path, dirs_exist_ok=True)
    subprocess.run(["patch", "-p1", "-i", "bug.patch"], check=True)
    report = explore("lost-response")
    assert verdicts(report) == {"test_an_order_is_written": "failed"}, report
    assert list(report["leftOut"].values()) == ["it injects faults itself"]
    assert "records is 2, expected 1" in report["faults"][0]["output"]


def test_parallel_workers_with_shared_clusters(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest, uuid
        from confluent_kafka import Producer
        @pytest.fixture(scope="session")
        def kafka_session_options(): return {"brokers": 1}
        @pytest.mark.parametrize("name", ["safe", "unsafe", "lax"])
        def test_order(kafka_session, kafka, name):
            topic = f"orders-{uuid.uuid4()}"
            kafka.topic(topic)
            producer = Producer({**kafka.client.librdkafka, "enable.idempotence": name == "safe"})
            producer.produce(topic, "7")
            producer.flush()
            assert name == "lax" or len(kafka.records(topic)) == 1
    """)
    report = explore("lost-response", "-p", "xdist", "-n2")
    expected = {"test_order[safe]": "survived", "test_order[unsafe]": "failed", "test_order[lax]": "failed"}
    assert verdicts(report) == expected, report


def test_a_skipped_test_has_not_passed(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest
        from confluent_kafka import Producer
        pytestmark = pytest.mark.kafka(single_node=True)
        def write(kafka):
            kafka.topic("orders")
            producer = Producer({**kafka.client.librdkafka, "retries": 0})
            producer.produce("orders", "7")
            producer.flush(60)
        def test_gives_up(kafka):
            write(kafka)
            if not kafka.records("orders"):
                pytest.skip("Kafka is not available")
        @pytest.mark.xfail
        def test_never_works(kafka):
            write(kafka)
            raise NotImplementedError
    """)
    report = explore("not-enough-replicas")
    assert verdicts(report) == {"test_gives_up": "failed"}, report
    assert list(report["leftOut"].values()) == ["it does not pass without faults"], report


def test_a_wait_is_extended_after_a_fault(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest
        from confluent_kafka import Producer
        @pytest.mark.kafka(brokers=1)
        def test_order(kafka):
            kafka.topic("orders")
            producer = Producer({**kafka.client.librdkafka, "retry.backoff.ms": 1000})
            producer.produce("orders", "7")
            kafka.expect(requests={"api": "Produce"}, count={"atLeast": 1}, within="60s")
            while not (first := kafka.call("GET", "requests?api=Produce")["requests"][0])["responseBytes"]:
                pass
            kafka.expect(topic="orders", records=1, within="1ms" if first["error"] else "60s")
    """)
    report = explore("not-enough-replicas")
    assert verdicts(report) == {"test_order": "survived"}, report


def test_a_failure_is_not_hidden_by_that_of_another_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest
        from confluent_kafka import Producer
        pytestmark = pytest.mark.kafka(brokers=1)
        leftovers = []
        def order(kafka):
            kafka.topic("orders")
            producer = Producer(kafka.client.librdkafka)
            producer.list_topics("orders")
            producer.produce("orders", "7")
            producer.flush()
            return len(kafka.records("orders"))
        @pytest.fixture
        def counts():
            yield (counts := [])
            assert counts == [1]
        def test_teardown(kafka, counts):
            counts.append(order(kafka))
        def test_no_cleanup(kafka):
            if order(kafka) > 1:
                leftovers.append(1)
                raise ValueError(chr(0xDCFF))
        def test_next(kafka):
            assert not leftovers
            order(kafka)
    """)
    report = explore("lost-response")
    assert verdicts(report) == {"test_teardown": "failed", "test_no_cleanup": "failed", "test_next": "failed"}, report
    assert "ValueError: \\udcff" in [fault["output"] for fault in report["faults"]]


def test_clusters_that_were_started_by_hand_learn_which_test_is_running(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest
        from confluent_kafka import Producer
        from minikafka import Cluster
        def order(kafka, topic, is_safe):
            kafka.topic(topic)
            producer = Producer({**kafka.client.librdkafka, "enable.idempotence": is_safe})
            producer.produce(topic, "7")
            producer.flush()
            return len(kafka.records(topic))
        @pytest.fixture(scope="class")
        def shared():
            with Cluster(brokers=1) as kafka:
                yield kafka
        class TestShared:
            def test_safe(self, shared): assert order(shared, "safe", True) == 1
            def test_unsafe(self, shared): assert order(shared, "unsafe", False) == 1
        def test_fails_after_its_cluster():
            with Cluster(brokers=1) as kafka:
                count = order(kafka, "orders", False)
            assert count == 1
    """)
    report = explore("lost-response")
    expected = {"test_safe": "survived", "test_unsafe": "failed", "test_fails_after_its_cluster": "failed"}
    assert verdicts(report) == expected, report
