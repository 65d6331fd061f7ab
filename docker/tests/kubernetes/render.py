"""Lints and renders the chart, without a cluster."""

import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml

NODE_PORT = {"type": "NodePort", "allowUnauthenticated": True}
BALANCER = {"type": "LoadBalancer", "host": "k{id}.test"}
SECURED = {"tls": {"secretName": "tls"}, "scram": {"secretName": "users"}}
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
ZOOKEEPER = {"caSecretName": "ca", "certificateSecretName": "certificate", "loginSecretName": "login"}


def run(words: str, values: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*words.split(), "-f", "-"], input=json.dumps(values), text=True, capture_output=True)


def helm(command: str, **values: object) -> subprocess.CompletedProcess[str]:
    return run(f"helm {command} docker/chart", {"image": "image", **values})


def render(**values: object) -> str:
    result = helm("template kafka", **values)
    assert result.returncode == 0, result.stderr
    return result.stdout


def objects(text: str) -> dict[str, Any]:
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in yaml.safe_load_all(text) if item}


def properties(items: dict[str, Any], pod: str) -> list[str]:
    """Runs a pod's start script up to the start of the node, and returns the lines that it writes."""
    container = items[f"StatefulSet/{pod.rpartition('-')[0]}"]["spec"]["template"]["spec"]["containers"][0]
    words = [word.replace("$$", "$") for word in container["command"] + container["args"]]
    words[2] = words[2].replace("> /mnt/shared/config/server.properties", "").replace("exec minikafka", ":")
    return subprocess.check_output(["env", f"POD={pod}", *words], text=True).splitlines()


def application(directory: str) -> str:
    """Creates the chart `shop`, which depends on ours, and returns its path."""
    subprocess.run(["helm", "create", f"{directory}/shop"], check=True, capture_output=True)
    subprocess.run(["cp", "-r", "docker/chart", f"{directory}/shop/charts/minikafka"], check=True)
    return f"{directory}/shop"


class Chart(unittest.TestCase):
    def test_every_layout_passes_the_linter_and_is_reproducible(self) -> None:
        layouts: list[dict[str, object]] = [
            {"topics": None},
            {"brokers": 1, "controllers": {"count": 1}, "serviceMonitor": {"enabled": True}},
            {"controllers": {"dedicated": True}, "external": {"type": "NodePort"}, **SECURED},
            {
                "zookeeperConnect": "a:2181,b:2181/k",
                "external": {**BALANCER, "loadBalancerSourceRanges": ["10.0.0.0/8"]},
            },
            {"zookeeperConnect": "a:2281", "zookeeper": ZOOKEEPER, "networkPolicy": {"enabled": True}},
            {"dev": {"enabled": True}, "topics": [{"name": "t"}]},
        ]
        for values in layouts:
            result = helm("lint --strict", **values)
            assert result.returncode == 0, result.stdout
            assert render(**values) == render(**values)

    def test_dedicated_controllers_have_the_topic_defaults_that_they_decide(self) -> None:
        items = objects(render(controllers={"dedicated": True}))
        for pod in ("kafka-0", "kafka-controller-0"):
            assert {"default.replication.factor=3", "min.insync.replicas=2"} <= set(properties(items, pod))

    def test_more_brokers_change_neither_the_quorum_nor_the_running_pods(self) -> None:
        three, five = (objects(render(brokers=count, external=NODE_PORT)) for count in (3, 5))
        assert three["ConfigMap/kafka-identity"] == five["ConfigMap/kafka-identity"]
        assert three["StatefulSet/kafka"]["spec"]["template"] == five["StatefulSet/kafka"]["spec"]["template"]

    def test_each_pod_writes_its_own_properties(self) -> None:
        config = {"text": '$(POD) $$ `id` {id} %s "a\\b"\nnode.id=7 '}
        items = objects(render(brokers=12, external={**NODE_PORT, "host": "k{id}.test"}, config=config))
        assert {"node.id=2", "process.roles=broker,controller"} <= set(properties(items, "kafka-2"))
        last = properties(items, "kafka-11")
        assert {"node.id=11", "process.roles=broker", r'text=$(POD) $$ `id` {id} %s "a\\b"\nnode.id=7 '} <= set(last)
        assert any(line.endswith("//kafka-11.default.svc:9092,EXTERNAL://k11.test:31101") for line in last)
        dedicated = objects(render(controllers={"dedicated": True}))
        assert {"node.id=1001", "process.roles=controller"} <= set(properties(dedicated, "kafka-controller-1"))
        assert "process.roles=broker" in properties(dedicated, "kafka-0")

    def test_nodes_require_certificates_unless_the_values_rely_on_something_else(self) -> None:
        def settings(**values: object) -> list[str]:
            lines = properties(objects(render(**{"tls": SECURED["tls"], **values})), "kafka-0")
            return [line.partition("=")[2] for line in lines if re.match(r"listener.*ssl.client.auth=", line)]

        assert settings() == ["required", "required"]
        assert settings(config={**AUTHORIZER, "super.users": "User:CN=kafka"}) == ["required", "required"]
        assert settings(config={"super.users": "User:ANONYMOUS"}) == ["required", "required"]
        assert settings(config={**AUTHORIZER, "super.users": "User:a; User:ANONYMOUS"}) == []
        assert settings(config={"listener.name.internal.ssl.client.auth": "none"}) == ["required", "none"]
        assert settings(**SECURED) == []

    def test_an_image_has_two_forms(self) -> None:
        for tag in ["1.10", "0123456"]:
            parts = {"repository": "registry:5000/minikafka", "tag": tag}
            result = helm("template kafka", image=parts, jobImage=parts)
            assert (result.stdout, result.stderr) == (render(image=f"registry:5000/minikafka:{tag}"), "")

    def test_a_numeric_tag_is_refused_because_yaml_may_have_changed_it(self) -> None:
        assert "want string" in helm("template kafka", image={"repository": "minikafka", "tag": 42798}).stderr

    def test_optional_values_can_be_null(self) -> None:
        defaults = yaml.safe_load(Path("docker/chart/values.yaml").read_text())
        del defaults["brokers"]
        outer = dict.fromkeys(defaults)
        inner = {key: dict.fromkeys(value) if isinstance(value, dict) else None for key, value in defaults.items()}
        inner["config"] = {"log.retention.hours": None}
        with tempfile.TemporaryDirectory() as directory:
            shop = application(directory)
            expected = objects(render())
            for nulls in [outer, inner]:
                values = {**nulls, "image": "image", "topics": [{"name": "t", "partitions": None, "config": None}]}
                nested = run(f"helm template kafka {shop}", {"minikafka": values})
                assert nested.returncode == 0, nested.stderr
                for items in [objects(render(**values)), objects(nested.stdout)]:
                    assert properties(items, "kafka-0") == properties(expected, "kafka-0")
                    assert items["ConfigMap/kafka"]["data"]["topics.json"] == '[{"name":"t"}]'
                    claims = [each["StatefulSet/kafka"]["spec"]["volumeClaimTemplates"] for each in (items, expected)]
                    assert claims[0] == claims[1]

    def test_a_dependency_gives_up_the_release_name_only_if_the_application_has_it(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            shop = application(directory)
            for release, override, service in [
                ("shop", "", "shop-minikafka"),
                ("prod", "", "prod"),
                ("shop", "k", "k"),
            ]:
                values = {"minikafka": {"image": "image", "fullnameOverride": override}}
                items = objects(run(f"helm template {release} {shop}", values).stdout)
                assert items[f"Service/{service}"]["spec"]["ports"] == [{"name": "client", "port": 9092}]
                assert f"StatefulSet/{override or release}" in items

    def test_values_stay_text(self) -> None:
        config = {"text": '$(POD) {{ .Release }} "a\\b"\nnode.id=7', "number": 107374182400, "off": False}
        nodes = render(config=config, topics=[{"name": "t", "config": config}])
        written = properties(objects(nodes), "kafka-0")
        assert r'text=$(POD) {{ .Release }} "a\\b"\nnode.id=7' in written
        assert "number=107374182400" in written
        assert r"\"number\":\"107374182400\",\"off\":\"false\"" in nodes
        dev = render(config=config, dev={"enabled": True})
        assert r'"--override=text=$$(POD) {{ .Release }} \"a\\b\"\nnode.id=7"' in dev

    def test_mistakes_are_rejected_by_name(self) -> None:
        mistakes: dict[str, dict[str, object]] = {
            "image": {"image": ""},
            "tag": {"image": {"repository": "minikafka"}},
            "zookeeperConnect": {"zookeeper": ZOOKEEPER},
            "caSecretName": {"zookeeperConnect": "a:1", "zookeeper": {"certificateSecretName": "c"}},
            "networkPolicy.enabled": {"networkPolicy": {"clients": [{"podSelector": {}}]}},
            "replicaCount": {"replicaCount": 3},
            "secretname": {"tls": {"secretname": "tls"}},
            "count": {"controllers": {"count": 2}},
            "controllers.count": {"brokers": 2},
            "external.host": {"external": {"type": "LoadBalancer"}},
            "allowUnauthenticated": {"external": BALANCER},
            "anyone": {"external": {**BALANCER, "loadBalancerSourceRanges": ["0.0.0.0/0"]}},
            "scram.secretName": {"external": {"type": "NodePort"}, "tls": {"secretName": "tls"}},
            "dev.enabled": {"dev": {"enabled": True}, **SECURED},
            "wide": {"topics": [{"name": "wide", "replicas": 4}]},
            "storage.className": {"global": {"storageClass": "fast"}},
            "twice": {"topics": [{"name": "t"}, {"name": "t"}]},
            "listeners": {"config": {"listeners": "PLAINTEXT://:1"}},
            "controller.quorum.voters": {"config": {"controller.quorum.voters": "0@a:1"}},
            "ssl.key.password": {"config": {"ssl.key.password": "secret"}},
            "a=b": {"config": {"a=b": "c"}},
            "in quotes": {"config": {"log.retention.ms": 2**63 - 1}},
        }
        for name, values in mistakes.items():
            result = helm("template kafka", **values)
            assert result.returncode != 0, name
            assert name in result.stderr, result.stderr


if __name__ == "__main__":
    unittest.main()
