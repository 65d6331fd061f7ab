"""The cluster that a test of SASL starts beside the one named by `BROKERS`: one node, whose users log in with PLAIN."""

from minikafka_node import PLAIN, Node, free_port


class KafkaCluster(Node):
    def __init__(self, sasl_users, **_conf):
        self._user, self._password = sasl_users.split("=")
        self._port = free_port()
        login = f"{PLAIN} user_{self._user}={self._password};"
        settings = {"sasl.enabled.mechanisms": "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config": login}
        super().__init__({"SASL_PLAINTEXT": self._port}, settings)

    def wait_operational(self):
        pass

    def client_conf(self):
        return {"bootstrap.servers": f"127.0.0.1:{self._port}", "security.protocol": "SASL_PLAINTEXT",
                "sasl.mechanism": "PLAIN", "sasl.username": self._user, "sasl.password": self._password}

    def stop(self, cleanup):
        super().stop()
