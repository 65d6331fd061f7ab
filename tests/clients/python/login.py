"""Logs in as one of three clients, writes a record and reads it back: login.py CLIENT BOOTSTRAP SETTINGS.

SETTINGS is a JSON object with protocol, and where it applies mechanism, user, password, token, ca, certificate, key. Prints `done`, or
`refused: ` and what the client tells its user.
"""

import asyncio
import json
import logging
import ssl
import sys
import time

TOPIC = "login"


def confluent(bootstrap, to):
    from confluent_kafka import Consumer, KafkaException, Producer

    errors = []
    conf = {"bootstrap.servers": bootstrap, "security.protocol": to["protocol"], "error_cb": lambda e: errors.append(str(e))}
    names = {"mechanism": "sasl.mechanism", "user": "sasl.username", "password": "sasl.password", "ca": "ssl.ca.location",
             "certificate": "ssl.certificate.location", "key": "ssl.key.location"}
    conf.update({name: to[ours] for ours, name in names.items() if ours in to})
    if "token" in to:
        conf["oauth_cb"] = lambda _: (to["token"], time.time() + 3000)
    producer = Producer({**conf, "message.timeout.ms": 5000})
    failed = []
    producer.produce(TOPIC, b"hello", on_delivery=lambda e, m: failed.append(e) if e else None)
    producer.flush(8)
    if failed:
        raise KafkaException("; ".join(errors) or str(failed[0]))
    consumer = Consumer({**conf, "group.id": "confluent-login", "auto.offset.reset": "earliest"})
    consumer.subscribe([TOPIC])
    message = consumer.poll(20)
    consumer.close()
    assert message and message.value() == b"hello", message and message.error()


def context(to):
    if "SSL" not in to["protocol"]:
        return None
    made = ssl.create_default_context(cafile=to["ca"])
    if "certificate" in to:
        made.load_cert_chain(to["certificate"], to["key"])
    return made


def options(bootstrap, to, tokens):
    conf = {"bootstrap_servers": bootstrap, "security_protocol": to["protocol"], "ssl_context": context(to)}
    if "mechanism" in to:
        conf.update(sasl_mechanism=to["mechanism"], sasl_plain_username=to["user"], sasl_plain_password=to["password"])
    if "token" in to:
        conf["sasl_oauth_token_provider"] = tokens
    return conf


def kafka_python(bootstrap, to):
    from kafka import KafkaConsumer, KafkaProducer
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class Tokens(AbstractTokenProvider):
        def token(self):
            return to["token"]

    conf = options(bootstrap, to, Tokens())
    # kafka-python 3.0 overlooks a topic that is added while a Metadata request is in flight, until its next periodic refresh.
    conf["metadata_max_age_ms"] = 1000
    said = []
    handler = logging.Handler(logging.ERROR)
    handler.emit = lambda record: said.append(record.getMessage())
    logging.getLogger("kafka").addHandler(handler)
    try:
        producer = KafkaProducer(**conf, max_block_ms=5000)
        producer.send(TOPIC, b"hello").get(5)
        consumer = KafkaConsumer(TOPIC, **conf, auto_offset_reset="earliest", consumer_timeout_ms=20000)
        assert next(consumer).value == b"hello"
    except Exception as e:
        raise RuntimeError(f"{e!r} {said}") from e


async def aio(bootstrap, to):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
    from aiokafka.abc import AbstractTokenProvider

    class Tokens(AbstractTokenProvider):
        async def token(self):
            return to["token"]

    conf = options(bootstrap, to, Tokens())
    said = []
    handler = logging.Handler(logging.ERROR)
    handler.emit = lambda record: said.append(record.getMessage())
    logging.getLogger("aiokafka").addHandler(handler)
    producer = AIOKafkaProducer(**conf)
    try:
        await producer.start()
        await producer.send_and_wait(TOPIC, b"hello")
        consumer = AIOKafkaConsumer(TOPIC, **conf, auto_offset_reset="earliest")
        await consumer.start()
        assert (await asyncio.wait_for(consumer.getone(), 20)).value == b"hello"
        await consumer.stop()
    except Exception as e:
        raise RuntimeError(f"{e!r} {said}") from e
    finally:
        await producer.stop()


client, bootstrap, settings = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
try:
    if client == "aiokafka":
        asyncio.run(aio(bootstrap, settings))
    else:
        {"confluent-kafka": confluent, "kafka-python": kafka_python}[client](bootstrap, settings)
    print("done")
except Exception as e:
    print("refused:", " ".join(str(e).split()))
