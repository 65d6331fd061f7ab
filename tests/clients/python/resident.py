"""An application that outlives its tests (confluent-kafka). Usage: resident.py BOOTSTRAP [KEY=VALUE for the consumer]...

It produces each line of its input to "orders", and prints "sent LINE". It consumes that topic in a group, and prints "got LINE"
after the commit. ASSIGN_SECONDS in the environment makes its rebalance callback slow.
"""

import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer


def say(what, value):
    os.write(1, f"{what} {value}\n".encode())


def produce():
    producer = Producer({"bootstrap.servers": sys.argv[1], "enable.idempotence": True, "linger.ms": 0})
    try:
        for line in sys.stdin:
            value = line.strip()
            producer.produce("orders", value, value, on_delivery=lambda error, _: say(error or "sent", value))
            producer.flush()
    finally:
        os._exit(0)


threading.Thread(target=produce).start()
settings = {"bootstrap.servers": sys.argv[1], "group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer(settings | dict(word.split("=", 1) for word in sys.argv[2:]))
consumer.subscribe(["orders"], on_assign=lambda *_: time.sleep(float(os.environ.get("ASSIGN_SECONDS", "0"))))
while True:
    record = consumer.poll(1)
    if record is None:
        continue
    if record.error():
        print(record.error(), file=sys.stderr)
        continue
    try:
        consumer.commit(record, asynchronous=False)
    except KafkaException as error:
        say("refused", error)
    say("got", record.value().decode())
