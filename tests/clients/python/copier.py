"""Copies records from one topic to another in transactions, with the offsets of its group (librdkafka). Ends with the first
error."""
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

source, target, name, bootstrap = sys.argv[1:]
# After a new bootstrap, librdkafka 2.16 waits for ever for its old handle of the group's coordinator (`tests/compat/README.md`).
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "transaction.timeout.ms": 10000,
                     "metadata.recovery.strategy": "none"})
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name, "enable.auto.commit": False,
                     "isolation.level": "read_committed", "auto.offset.reset": "earliest", "session.timeout.ms": 6000})
producer.init_transactions()
consumer.subscribe([source])
while True:
    messages = consumer.consume(200, 0.1)
    for message in messages:
        if message.error():
            sys.exit(str(message.error()))
    if not messages:
        continue
    producer.begin_transaction()
    offsets = {}
    for message in messages:
        producer.produce(target, message.value(), message.key(), partition=message.partition())
        offsets[message.partition()] = message.offset() + 1
    ends = [TopicPartition(source, partition, offset) for partition, offset in offsets.items()]
    producer.send_offsets_to_transaction(ends, consumer.consumer_group_metadata())
    producer.commit_transaction()
