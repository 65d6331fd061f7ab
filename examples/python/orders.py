"""An order service. Each record of the topic `orders` is billed, so an order must be there exactly once."""

from confluent_kafka import KafkaError, KafkaException, Producer


class OrderService:
    def __init__(self, bootstrap: str) -> None:
        # Only the client can send again safely: the broker knows its sequence numbers, and drops a duplicate.
        self._producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})

    def order(self, number: int, item: str) -> None:
        """Returns when Kafka has the order."""
        error = self._send(number, item)
        if error:
            raise KafkaException(error)

    def _send(self, number: int, item: str) -> KafkaError | None:
        results: list[KafkaError | None] = []
        self._producer.produce("orders", item, str(number), on_delivery=lambda error, _: results.append(error))
        self._producer.flush()
        return results[0]
