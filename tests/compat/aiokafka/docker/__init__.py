"""Replaces the docker client that aiokafka's fixtures use to start Kafka. Its containers are processes on this machine.

The fixtures call `from_env().containers.run(...)` with the listener ports in `environment`, and `exec_run` to run Kafka's
tools in the container. Kerberos is left out.
"""

import os
import re
import subprocess
import types

from minikafka_node import PLAIN, SCRAM, Node


def mounted(volumes, place):
    return next(str(path) for path, volume in volumes.items() if volume["bind"] == place)


def run(words, directory=None):
    done = subprocess.run(words, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


class Container(Node):
    """A node with the listeners, the stores and the users of the suite's image."""

    def __init__(self, environment, volumes):
        ports = {name: environment[f"ADVERTISED_{name}_PORT"] for name in ["SSL", "SASL_PLAINTEXT", "SASL_SSL"]}
        settings = {
            "num.partitions": environment["NUM_PARTITIONS"],
            "ssl.client.auth": "required",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        }
        for store in ["keystore", "truststore"]:
            settings[f"ssl.{store}.location"] = f"{mounted(volumes, '/ssl_cert')}/br_server.{store}.jks"
            settings[f"ssl.{store}.password"] = "abcdefgh"
        logins = {"plain": f"{PLAIN} user_admin=admin user_test=test;", "scram-sha-256": SCRAM, "scram-sha-512": SCRAM}
        for listener in ["sasl_plaintext", "sasl_ssl"]:
            settings.update({f"listener.name.{listener}.{name}.sasl.jaas.config": text for name, text in logins.items()})
        super().__init__({"PLAINTEXT": environment["ADVERTISED_PORT"], **ports}, settings)

    def exec_run(self, command, **_options):
        """Runs one of our tools. The suite points it at ZooKeeper, which no tool of Kafka 4 can use."""
        found = re.fullmatch(r"\S*/(kafka-\w+)\.sh (.*)", command) if isinstance(command, str) else None
        if not found:
            return 127, f"not found: {command}".encode()
        options = re.sub(r"--(authorizer-properties|zookeeper) \S+", f"--bootstrap-server {self.address}", found[2])
        # A broker changes only one credential of a user in each request.
        pair = re.search(r"(SCRAM\S+\]),(SCRAM\S+\])", options)
        for each in [options.replace(pair[0], one) for one in pair.groups()] if pair else [options]:
            result = run([os.environ["MINIKAFKA_BIN"], found[1], *each.split()])
        return result


class Workshop:
    """The container in which the suite makes its certificates."""

    def __init__(self, volumes):
        self._volumes = volumes

    def exec_run(self, command, **_options):
        return run([command[0], mounted(self._volumes, command[1])], mounted(self._volumes, "/ssl_cert"))

    def stop(self):
        pass


class Containers:
    def run(self, image, volumes, command=None, environment=None, **_options):
        return Workshop(volumes) if command else Container(environment, volumes)


class Client:
    containers = Containers()

    def close(self):
        pass


def from_env():
    """The client for the docker daemon in the environment."""
    return Client()


models = types.SimpleNamespace(containers=types.SimpleNamespace(Container=Container))
