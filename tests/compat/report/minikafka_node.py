"""A small combined node with an authorizer, for the modules that replace a suite's own way to start Kafka."""

import os
import pathlib
import socket
import subprocess
import tempfile
import time

HOME = pathlib.Path(os.environ["KAFKA_ROOT"])
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required;"


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class Node:
    """`ports` has the port of each security protocol. Everything without an ACL is allowed."""

    def __init__(self, ports, settings):
        self._dir = tempfile.TemporaryDirectory(prefix="minikafka-compat-")
        directory = pathlib.Path(self._dir.name)
        ports = {"PLAINTEXT": free_port(), **ports, "CONTROLLER": free_port()}
        listeners = ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items())
        self.address = f"127.0.0.1:{ports['PLAINTEXT']}"
        properties = {
            "process.roles": "broker,controller",
            "node.id": 0,
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{ports['CONTROLLER']}",
            "controller.listener.names": "CONTROLLER",
            "listeners": listeners,
            "advertised.listeners": listeners,
            "listener.security.protocol.map": ",".join(f"{name}:{name.replace('CONTROLLER', 'PLAINTEXT')}" for name in ports),
            "log.dirs": directory / "data",
            "offsets.topic.num.partitions": 2,
            "offsets.topic.replication.factor": 1,
            "transaction.state.log.num.partitions": 2,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "group.initial.rebalance.delay.ms": 0,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found": "true",
            "super.users": "User:admin;User:ANONYMOUS",
            **settings,
        }
        config = directory / "server.properties"
        config.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        storage = [HOME / "bin/kafka-storage.sh", "format", "-t", "bWluaWthZmthLXRlc3RzIQ", "-c", config]
        subprocess.run([*storage, "--standalone"], check=True, stdout=subprocess.DEVNULL)
        log = directory / "log"
        with log.open("w") as output:
            start = [HOME / "bin/kafka-run-class.sh", "kafka.Kafka", config]
            self._process = subprocess.Popen(start, stdout=output, stderr=subprocess.STDOUT)
        deadline = time.monotonic() + 90
        while "Kafka Server started" not in log.read_text():
            if time.monotonic() > deadline or self._process.poll() is not None:
                raise RuntimeError(f"the node does not start: {log.read_text()[-2000:]}")
            time.sleep(0.02)

    def stop(self):
        self._process.terminate()
        self._process.wait(60)
        self._dir.cleanup()
