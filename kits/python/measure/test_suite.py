"""The suite of `tasks.sh measure`. It needs only a fixture `kafka` with `bootstrap` and `topic(...)`."""

import os

import pytest
from confluent_kafka import Consumer, Producer


@pytest.mark.parametrize("number", range(int(os.environ.get("KIT_TESTS", 200))))
def test_a_group_reads_what_was_produced(kafka, number):
    # Each test has names of its own, so that a fixture may also share one cluster.
    name = f"orders-{number}"
    kafka.topic(name, partitions=1, replicas=3)
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "linger.ms": 0})
    producer.produce(name, b"7")
    assert producer.flush(60) == 0
    producer.close()
    # Closing waits for the fetch that is under way.
    settings = {"group.id": name, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 10}
    consumer = Consumer({"bootstrap.servers": kafka.bootstrap, **settings})
    try:
        consumer.subscribe([name])
        assert consumer.poll(60).value() == b"7"
    finally:
        consumer.close()
