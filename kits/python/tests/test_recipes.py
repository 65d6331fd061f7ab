"""The setups that docs/kits.md recommends for existing test suites."""

import platform
import re
import socket
import sys
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from minikafka import Cluster, Error

MANUAL = (Path(__file__).parents[3] / "docs" / "kits.md").read_text(encoding="utf-8")


def example(heading: str) -> str:
    return re.findall(rf"### {heading}\n.*?```python\n(.*?)```", MANUAL, re.DOTALL)[0]


@pytest.mark.skipif(
    (sys.platform, platform.machine()) == ("darwin", "x86_64"),
    reason="Confluent's registry client needs cryptography, which has no wheel for Intel Macs",
)
def test_an_avro_record_with_the_schema_registry(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(example("Schema Registry"))
    pytester.runpytest_subprocess().assert_outcomes(passed=1)


def test_a_second_listener_for_containers(pytester: pytest.Pytester) -> None:
    """Loopback stands in for the container network. The client must be sent to the address that it started with."""
    text = example("Applications in containers")
    pytester.makepyfile(
        text.replace("host.docker.internal", "127.0.0.1").replace("0.0.0.0", "127.0.0.1")
        + """
def run_shop_container(bootstrap):
    from confluent_kafka import Producer
    producer = Producer({"bootstrap.servers": bootstrap})
    broker = producer.list_topics(timeout=60).brokers[1]
    assert bootstrap == f"{broker.host}:{broker.port}" and broker.host == "127.0.0.1"
    producer.produce("orders", "7")
    producer.flush(60)
"""
    )
    pytester.runpytest_subprocess().assert_outcomes(passed=1)


@pytest.fixture
def port() -> int:
    """A free port. Its connection in TIME_WAIT keeps the system from giving it to another test."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        server.accept()[0].close()
        return int(server.getsockname()[1])


def test_one_cluster_for_the_whole_run(pytester: pytest.Pytester, port: int) -> None:
    pytester.makeconftest(example("One cluster for the whole run").replace("9092", str(port)))
    pytester.makepyfile(f"""
        from minikafka import Cluster
        def test_it(): Cluster.attach("http://localhost:{port}").topic("orders")
    """)
    pytester.runpytest_subprocess("-p", "xdist.plugin", "-n", "1").assert_outcomes(passed=1)


def test_a_hard_coded_port_and_broker_id(port: int) -> None:
    for _ in range(2):
        with Cluster(single_node=True, port=port, first_broker_id=0) as kafka:
            kafka.topic("orders")
            kafka.produce("orders", "7")
            with closing(Consumer({"bootstrap.servers": f"localhost:{port}", "group.id": "billing"})) as consumer:
                assert list(consumer.list_topics(timeout=60).brokers) == [0]
                assert consumer.get_watermark_offsets(TopicPartition("orders", 0), timeout=60) == (0, 1)
            assert "node=0" in kafka.report()
            with pytest.raises(Error, match=f"{port}.*in use"):
                Cluster(single_node=True, port=port).start()
