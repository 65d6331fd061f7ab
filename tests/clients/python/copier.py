"""Copies records from one topic to another in transactions, with the offsets of its group (librdkafka). Ends with the first
error."""
import signal
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

source, target, name, bootstrap = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "transaction.timeout.ms": 10000})
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name, "enable.auto.commit": False,
                     "isolation.level": "read_committed", "auto.offset.reset": "earliest", "session.timeout.ms": 6000})
producer.init_transactions()
consumer.subscribe([source])
while True:
    # librdkafka 2.16 can wait for ever for a broker's handle that it has dropped (`tests/compat/README.md`). The signal ends the program.
    signal.alarm(15)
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
