from minikafka import Cluster
from orders import OrderService


def test_an_order_is_written(kafka: Cluster) -> None:
    kafka.topic("orders", partitions=3)
    OrderService(kafka.bootstrap).order(7, "a teapot")
    kafka.expect(topic="orders", records=1)


def test_an_order_is_not_doubled_when_the_response_is_lost(kafka: Cluster) -> None:
    kafka.topic("orders", partitions=3)
    kafka.lose_response("Produce", topic="orders", times=1)

    OrderService(kafka.bootstrap).order(7, "a teapot")

    kafka.expect(topic="orders", records=1)
    assert [(record.key_text, record.text) for record in kafka.records("orders")] == [("7", "a teapot")]
