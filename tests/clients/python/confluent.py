"""A test client with confluent-kafka (librdkafka from pip). GROUP_PROTOCOL=consumer: groups of KIP-848. GROUP_PROTOCOL=cooperative:
classic groups whose members keep their partitions during a rebalance."""
import os, sys, threading, time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from driver import Member, assigned, raw, record, seen, serve

# With the newer protocol, the broker chooses these times.
PROTOCOL = os.environ.get("GROUP_PROTOCOL")
GROUPS = {"group.protocol": "consumer"} if PROTOCOL == "consumer" else {
    "heartbeat.interval.ms": 300, "session.timeout.ms": 10000,
    "partition.assignment.strategy": "cooperative-sticky" if PROTOCOL == "cooperative" else "range,roundrobin"}


class Pace:
    """Writes to every partition all the time, and reads the records as a group member, with librdkafka's defaults. Notes
    the longest time between two acknowledgements of each partition, and every error that reaches the program."""

    def __init__(self, bootstrap, topic, partitions):
        self.base, self.topic = {"bootstrap.servers": bootstrap}, topic
        self.last, self.pauses = [None] * partitions, [0.0] * partitions
        self.errors, self.written, self.read = [], 0, set()
        self.ending, self.ended = threading.Event(), threading.Event()
        self.threads = [threading.Thread(target=run, daemon=True) for run in (self.write, self.consume)]
        for thread in self.threads:
            thread.start()
        while self.written < partitions * 10 or not self.read:
            time.sleep(0.01)
        self.pauses = [0.0] * partitions

    def told(self, partition):
        def told(error, message):
            if error:
                self.errors.append(f"producer: {error}")
                return
            now = time.monotonic()
            if self.last[partition] is not None:
                self.pauses[partition] = max(self.pauses[partition], now - self.last[partition])
            self.last[partition], self.written = now, self.written + 1
            self.newest[partition] = message.offset()
        return told

    def write(self):
        self.newest = {}
        p = Producer(self.base)
        told = [self.told(i) for i in range(len(self.last))]
        while not self.ending.is_set():
            for i, on_delivery in enumerate(told):
                p.produce(self.topic, value=b"pace", partition=i, on_delivery=on_delivery)
            p.poll(0.01)
        if p.flush(60) > 0:
            self.errors.append("producer: records were not acknowledged")
        self.ended.set()

    def consume(self):
        c = Consumer({**self.base, "group.id": "pace", "auto.offset.reset": "earliest"})
        c.subscribe([self.topic])
        missing, deadline = True, None
        while missing and (deadline is None or time.monotonic() < deadline):
            m = c.poll(0.1)
            if m is not None and m.error():
                self.errors.append(f"consumer: {m.error()}")
            elif m is not None:
                self.read.add((m.partition(), m.offset()))
            if self.ended.is_set():
                deadline = deadline or time.monotonic() + 60
                missing = not set(self.newest.items()) <= self.read
        if missing:
            self.errors.append("consumer: the last records were not read")
        c.close()

    def end(self):
        self.ending.set()
        for thread in self.threads:
            thread.join()
        return {"pauses": self.pauses, "errors": self.errors}


class Client:
    def __init__(self, bootstrap):
        self.base = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 500}
        self.members = {}

    def create(self, r):
        admin = AdminClient(self.base)
        for f in admin.create_topics([NewTopic(r["topic"], r["partitions"], 1)]).values():
            f.result()

    def produce(self, r):
        offsets = [None] * len(r["records"])
        p = Producer({**self.base, "compression.type": r["codec"], "linger.ms": 20, "enable.idempotence": True})

        def told(i):
            def told(error, message):
                if error:
                    raise RuntimeError(error)
                offsets[i] = message.offset()
            return told

        for i, x in enumerate(r["records"]):
            p.produce(r["topic"], value=raw(x["v"]), key=raw(x["k"]), partition=x["p"], on_delivery=told(i), timestamp=x["t"],
                      headers=[(n, raw(v)) for n, v in x["h"]])
        p.flush()
        return {"offsets": offsets}

    def consume(self, r):
        c = Consumer({**self.base, "group.id": "none", "enable.auto.commit": False})
        c.assign([TopicPartition(r["topic"], i, 0) for i in range(r["partitions"])])
        records = []
        while len(records) < r["count"]:
            m = c.poll(1)
            # Not `if m`, because a message without a value counts as false.
            if m is not None and m.error():
                raise RuntimeError(m.error())
            if m is not None:
                records.append(record(m.partition(), m.offset(), m.key(), m.value(), m.headers(), m.timestamp()[1]))
        c.close()
        return {"records": records}

    def join(self, r):
        name = r["member"]
        heartbeat = {"heartbeat.interval.ms": r["heartbeatMs"]} if "heartbeatMs" in r and PROTOCOL != "consumer" else {}
        c = Consumer({**self.base, **GROUPS, **heartbeat, "group.id": r["group"],
                      "enable.auto.commit": r.get("autoCommit", False), "auto.commit.interval.ms": 50,
                      "auto.offset.reset": "earliest", "client.rack": r.get("rack", "")})
        owned = set()

        def changed(change):
            def told(_, partitions):
                change({p.partition for p in partitions})
                assigned(name, sorted(owned))
            return told

        # The newer protocol and cooperative members tell only what changes.
        lost = changed(owned.difference_update)
        c.subscribe([r["topic"]], on_assign=changed(owned.update), on_revoke=lost, on_lost=lost)

        def poll():
            m = c.poll(0.1)
            if m is not None and not m.error():
                seen(name, m.partition(), m.offset())

        self.members[name] = Member(name, poll, lambda: c.commit(asynchronous=False), c.close)

    def pace(self, r):
        self.paced_ = Pace(self.base["bootstrap.servers"], r["topic"], r["partitions"])

    def paced(self, r):
        return self.paced_.end()

    def commit(self, r):
        self.members[r["member"]].commit()

    def leave(self, r):
        self.members.pop(r["member"]).leave()


serve(Client(sys.argv[1]))
