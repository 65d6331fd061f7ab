"""Tests the chart on the Kubernetes of cluster.sh: scenarios.py [NAME...]"""

import base64
import json
import logging
import os
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote
from urllib.request import urlopen

from harness import PARTITIONS, ROOT, Load, example, examples_not_run, fails, sh, under_load, until

NODE = "10.200.0.1"
BOOTSTRAP = "kafka.default.svc:9092"
TOPIC = {"name": "load", "partitions": PARTITIONS}
SMALL = {"limits": {"memory": "256Mi"}}
UPGRADE = "helm upgrade --install kafka docker/chart --reset-then-reuse-values --wait"
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
TLS = {"secretName": "kafka-tls"}
TLS_CLIENT = {"bootstrap.servers": BOOTSTRAP, "security.protocol": "SSL", "ssl.ca.location": "ca.crt"}


def deploy(**values: object) -> None:
    sh(f"{UPGRADE} -f -", json.dumps({"image": "minikafka:current", "resources": SMALL, **values}))


def pods() -> list[Any]:
    """The nodes' pods. Fails if one has crashed or run out of memory."""
    items: list[Any] = json.loads(sh("kubectl get pods -l statefulset.kubernetes.io/pod-name -o json"))["items"]
    for pod in items:
        assert not any(status["restartCount"] for status in pod["status"].get("containerStatuses", [])), pod["status"]
    return items


def pod_ids() -> set[str]:
    return {pod["metadata"]["uid"] for pod in pods()}


def delete_pods(arguments: str) -> None:
    count = len(pods())
    sh(f"kubectl delete pod {arguments}")
    until("the new pods", lambda: sh("kubectl get pods").count(" 1/1 ") == count)


def report_startup() -> None:
    def seconds(pod: Any) -> float:
        at = {c["type"]: datetime.fromisoformat(c["lastTransitionTime"][:-1]) for c in pod["status"]["conditions"]}
        return (at["Ready"] - at["PodScheduled"]).total_seconds()

    print(f"  ready {max(map(seconds, pods())):.0f} s after scheduling")


def report_memory() -> None:
    peaks = [sh(f"kubectl exec {pod['metadata']['name']} -- grep VmHWM /proc/1/status") for pod in pods()]
    print(f"  peak resident memory: {max(int(peak.split()[1]) for peak in peaks) // 1024} MiB")


def identity() -> list[str]:
    lines = re.findall(r"(?:ClusterId|CurrentVoters):.*", sh("kafka metadata-quorum describe --status"))
    assert len(lines) == 2
    return lines


def lifecycle() -> None:
    example("Install", image="previous")
    example("Connect")
    deploy(image="minikafka:previous")
    sh(f"kafka topics --create --topic load --partitions {PARTITIONS}")
    assert re.search("ReplicationFactor: 3.*min.insync.replicas=2", sh("kafka topics --describe --topic load"))
    original = identity()
    with under_load({"bootstrap.servers": BOOTSTRAP}) as load:
        with load.step("rolling upgrade"):
            old = pod_ids()
            example("Upgrade")
            assert not old & pod_ids()
        with load.step("new properties"):
            example("Topics and properties")
        with load.step("one pod deleted"):
            delete_pods("kafka-1")
        with load.step("all pods deleted"):
            delete_pods("--all")
            report_startup()
        with load.step("volume of pod 0 lost"):
            volume = "kubectl get pvc data-kafka-0 -o jsonpath={.spec.volumeName}"
            lost = sh(volume)
            example("Replace a volume")
            assert sh(volume) != lost
            assert sh("kafka topics --describe --under-replicated-partitions") == ""
        three = pod_ids()
        with load.step("3 to 5 brokers"):
            example("Scale up")
            assert identity() == original
        with load.step("unsafe changes refused"):
            five = pod_ids()
            fails(f"{UPGRADE} --set brokers=3", "check-drained")
            assert "still have replicas of" in sh("kubectl logs job/kafka-check-drained")
            fails("helm rollback kafka 3", "check-drained")
            sh("helm rollback kafka $(helm history kafka | awk '/deployed/ {print $1}')")
            fails(f"{UPGRADE} --set controllers.count=5", "cannot change")
            fails(f"{UPGRADE} --set scram.secretName=any", "the running nodes use PLAINTEXT")
            rendered = "helm template kafka docker/chart --set image=any,brokers=5,controllers.count=5 --no-hooks"
            fails(f"{rendered} | kubectl apply --dry-run=server -f -", "field is immutable")
            assert pod_ids() == five
        with load.step("5 to 3 brokers"):
            example("Scale down")
            assert pod_ids() == three
            assert len(sh("kubectl get pvc -o name").split()) == 3
        report_memory()
    sh("helm uninstall kafka --wait --cascade foreground")
    deploy()
    assert identity() == original
    load.read_again()
    issue_certificate()
    example("Switch TLS or SCRAM on or off")
    load.config.update(TLS_CLIENT)
    load.read_again()


def move_data() -> None:
    def replicas() -> list[int]:
        plan = json.loads(sh("cluster balance --json"))
        assert plan["moves"] == []
        return [broker["before"]["replicas"] for broker in plan["brokers"]]

    deploy(topics=[TOPIC])
    with under_load({"bootstrap.servers": BOOTSTRAP}) as load:
        with load.step("3 to 6 brokers"):
            example("Let Helm move the data")
            assert list(map(bool, replicas())) == [True] * 6
        with load.step("6 to 3 brokers"):
            deploy(brokers=3)
            sh("kubectl wait --for delete pod/kafka-{3,4,5}; cluster drain 3,4,5 --execute")
            assert len(replicas()) == 3
            assert json.loads(sh("cluster health --json"))["findings"] == []


def field(pod: str, path: str) -> str:
    return sh(f"kubectl get pod {pod} -o jsonpath='{{{path}}}'")


@contextmanager
def failing_upgrade(reason: str, **config: object) -> Iterator[None]:
    """Checks that an upgrade stops at the first pod, and rolls it back at the end."""

    def old_pods() -> list[str]:
        properties = sh("kubectl exec kafka-0 -- cat /mnt/shared/config/server.properties")
        return [properties, field("kafka-0", ".metadata.uid"), field("kafka-1", ".metadata.uid")]

    before = old_pods()
    Path("failing.json").write_text(json.dumps({"image": "minikafka:current", "config": config}))
    fails(f"{UPGRADE} --timeout 45s -f failing.json", "UPGRADE FAILED")
    health = "kubectl exec kafka-2 -- curl -s 'localhost:9644/health/ready?caught-up&peers'"
    until("the reason", lambda: reason in sh(f"kubectl logs kafka-2 || true; {health} || true"))
    yield
    assert old_pods() == before
    example("A failed upgrade")
    assert old_pods() == before
    assert field("kafka-2", ".status.containerStatuses[0].ready") == "true"


def invalid_property(load: Load) -> None:
    """The first pod cannot start, and meanwhile the container of an old pod restarts."""
    with load.step("invalid property rolled back"), failing_upgrade("num.partitions", **{"num.partitions": "many"}):
        sh("kubectl exec kafka-0 -- kill 1")
        paths = [f".status.containerStatuses[0].{name}" for name in ["restartCount", "ready"]]
        until("the old pod", lambda: [field("kafka-0", path) for path in paths] == ["1", "true"])
        load.catch_up(load.sent + 1000)


def failed_upgrade() -> None:
    issue_certificate()
    new_certificate("shop")
    deploy(tls=TLS, topics=[TOPIC])
    forgotten = {**AUTHORIZER, "ssl.client.auth": "required", "super.users": "User:CN=shop"}
    with under_load({**TLS_CLIENT, "ssl.certificate.location": "shop.crt", "ssl.key.location": "shop.key"}) as load:
        with load.step("nodes without permissions rolled back"), failing_upgrade("refuses this node", **forgotten):
            assert field("kafka-2", ".status.containerStatuses[0].ready") == "false"
        invalid_property(load)


def objects_of_release() -> set[str]:
    kinds = "statefulsets,services,configmaps,pvc,poddisruptionbudgets"
    columns = "custom-columns=NAME:.metadata.name,UID:.metadata.uid"
    return set(sh(f"kubectl get {kinds} -l app.kubernetes.io/name=minikafka -o {columns}").splitlines())


def previous_release() -> None:
    """Upgrades the chart first, because it must also work with the image and the values of that release."""
    issue_certificate()
    sh(f"git -C {ROOT} archive --prefix previous/ $PREVIOUS_RELEASE docker/chart | tar -x")
    values = {"image": "minikafka:previous", "resources": SMALL, "tls": TLS, "topics": [TOPIC]}
    sh("helm install kafka previous/docker/chart --wait -f -", json.dumps(values))
    before = objects_of_release()
    with under_load(TLS_CLIENT) as load:
        with load.step("new chart with the previous image"):
            example("Upgrade", image="previous")
        invalid_property(load)
        with load.step("upgrade of the image"):
            # The last step has restarted a container, which `pod_ids` would take for a crash.
            old = {field(f"kafka-{index}", ".metadata.uid") for index in range(3)}
            example("Upgrade")
            assert not old & pod_ids()
    assert {pod["spec"]["containers"][0]["image"] for pod in pods()} == {"minikafka:current"}
    assert objects_of_release() == before


def anonymous_nodes() -> None:
    """Anonymous nodes that cannot simply be identified by their certificate."""
    issue_certificate(usage="serverAuth")
    deploy(tls=TLS, topics=[TOPIC], config={**AUTHORIZER, "super.users": "User:ANONYMOUS"})
    with under_load(TLS_CLIENT) as load:
        with load.step("upgrade with a certificate for servers"):
            identified = {"config": {"super.users": "User:CN=kafka", "allow.everyone.if.no.acl.found": True}}
            assert "their certificate is only for servers" in sh(f"{UPGRADE} -f -", json.dumps(identified))
        with load.step("certificate reissued"):
            renewed = ssl.PEM_cert_to_DER_cert(issue_certificate())
            until("the certificate", lambda: set(handshakes(None).values()) == {renewed})
        with load.step("anonymous super users"):
            config = {**AUTHORIZER, "super.users": "User:ANONYMOUS"}
            assert "super.users has User:ANONYMOUS" in sh(f"{UPGRADE} -f -", json.dumps({"config": config}))
        with load.step("nodes identified"):
            deploy(config={"super.users": "User:CN=kafka", "allow.everyone.if.no.acl.found": True})
    assert accepted(None) == {9092}
    # Nodes that authenticate each other do not stop because of a wrong certificate.
    issue_certificate(usage="serverAuth")
    assert "listener.name.internal.ssl.client.auth=required" in sh(f"{UPGRADE} --dry-run=server")


def new_certificate(name: str, subject: str = "", ca: str = "ca", hosts: str = "", usage: str = "") -> None:
    """Writes NAME.key and NAME.crt, and the CA if it is new."""
    extensions = {"basicConstraints": "CA:FALSE", "subjectAltName": hosts, "extendedKeyUsage": usage}
    options = " ".join(f"-addext {key}={value}" for key, value in extensions.items() if value)
    sh(f"""
        new() {{ openssl req -x509 -newkey rsa:2048 -nodes -keyout $1.key -out $1.crt -subj /CN=$2 "${{@:3}}"; }}
        test -e {ca}.crt || new {ca} {ca}
        new {name} {subject or name} -CA {ca}.crt -CAkey {ca}.key {options}""")


def store_certificate(*trusted: str) -> None:
    secret = "kubectl create secret generic kafka-tls --from-file tls.crt,tls.key,ca.crt=/dev/stdin"
    bundle = "".join(Path(f"{ca}.crt").read_text() for ca in trusted)
    sh(f"{secret} --dry-run=client -o yaml | kubectl apply -f -", bundle)


def issue_certificate(ca: str = "ca", usage: str = "serverAuth,clientAuth", brokers: int = 3) -> str:
    """Gives the nodes a new certificate. They also trust the first CA."""
    names = ",".join(f"DNS:kafka-{index}.default.svc" for index in range(brokers))
    new_certificate("tls", "kafka", ca, f"IP:{NODE},DNS:kafka,DNS:kafka.default.svc,{names}", usage)
    sh("openssl rsa -traditional -in tls.key -out tls.key")  # PKCS #1 is cert-manager's default
    store_certificate(*{"ca", ca})
    return sh("cat tls.crt")


def handshakes(certificate: str | None) -> dict[tuple[int, int], bytes | None]:
    """By pod and port, the server's certificate if it responds to a client that has this one."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(f"{certificate}.crt", f"{certificate}.key")

    def handshake(index: int, port: int) -> bytes | None:
        with socket.create_connection((f"kafka-{index}.default.svc", port), 10) as plain:
            try:
                with context.wrap_socket(plain) as connection:
                    connection.sendall(bytes.fromhex("0000000a 0012 0000 00000001 0000"))  # ApiVersions
                    return connection.getpeercert(binary_form=True) if connection.recv(4) else None
            except ssl.SSLError, ConnectionError:
                return None

    return {(index, port): handshake(index, port) for index in range(3) for port in (9091, 9092, 9093)}


def accepted(certificate: str | None) -> set[int]:
    """The ports on which any pod responds to a client with this certificate."""
    return {port for (_, port), shown in handshakes(certificate).items() if shown}


def read_one(client: dict[str, str], topic: str) -> str:
    """A command that reads a record."""
    Path("kcat.conf").write_text("".join(f"{key}={value}\n" for key, value in client.items()))
    return f"kcat -F kcat.conf -C -t {topic} -o beginning -c 1"


def certificates() -> None:
    issue_certificate()
    example("TLS")
    assert accepted(None) == {9092}
    deploy(topics=[{**TOPIC, "name": "shop"}])
    new_certificate("old")
    for name in ["shop", "stranger"]:
        new_certificate(name, ca="next")
    sh("cat ca.crt next.crt > both.crt")

    def client(name: str) -> dict[str, str]:
        files = {"ssl.certificate.location": f"{name}.crt", "ssl.key.location": f"{name}.key"}
        return {**TLS_CLIENT, "ssl.ca.location": "both.crt", **files}

    with under_load(client("shop"), "shop") as load:
        with load.step("CA changed"):
            running = pod_ids()
            assert accepted("shop") == {9092}
            store_certificate("ca", "next")
            until("both CAs", lambda: all(handshakes("shop").values()))
            renewed = ssl.PEM_cert_to_DER_cert(issue_certificate("next"))
            until("the certificate", lambda: set(handshakes("shop").values()) == {renewed})
            store_certificate("next")
            until("the end of the old CA", lambda: accepted("old") == {9092})
            assert pod_ids() == running
        assert sh(read_one(client("stranger"), "shop"))
        with load.step("ACLs enabled"):
            example("ACLs with client certificates")
        fails(read_one(client("stranger"), "shop"), "Topic authorization failed")
        assert accepted(None) == set()
        with load.step("volume of pod 0 lost"):
            example("Replace a volume")


def secured() -> None:
    issue_certificate()
    example("SCRAM")
    report_startup()
    users = json.loads(sh("kubectl get secret kafka-users -o jsonpath={.data}"))
    passwords = {name: base64.b64decode(value).decode() for name, value in users.items()}
    deploy(topics=[TOPIC])
    scram = {**TLS_CLIENT, "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256"}
    alice = {**scram, "sasl.username": "alice", "sasl.password": passwords["alice"]}
    with under_load(alice) as load, load.step("ACLs enabled"):
        example("ACLs with SCRAM")
    passwords["bob"] = 'b"o\\b, [$(POD)] {{ . }}=${env:POD}'
    patch = {"stringData": {"bob": passwords["bob"]}, "data": {"alice": None}}
    sh("kubectl patch secret kafka-users --patch-file /dev/stdin", json.dumps(patch))
    deploy()
    client = {**scram, "sasl.username": "bob", "sasl.password": passwords["bob"]}
    fails(read_one(client, "load"), "Topic authorization failed")
    # The first load's records would precede those of the second.
    deploy(topics=[{**TOPIC, "name": "outside"}], config={"super.users": "User:bob"})
    example("Clients outside of Kubernetes")

    for port, mechanism in [(9091, "PLAIN"), (9092, "SCRAM-SHA-512"), (9093, "PLAIN"), (31090, "SCRAM-SHA-512")]:
        kcat = f"kcat -L -m 3 -b {NODE if port == 31090 else 'kafka-0.default.svc'}:{port} -X ssl.ca.location=ca.crt"
        fails(f"{kcat} -X security.protocol=SSL", "Failed to acquire metadata")
        login = f"-X sasl.mechanism={mechanism} -X sasl.username=alice -X sasl.password={passwords['alice']}"
        fails(f"{kcat} -X security.protocol=SASL_SSL {login}", "Authentication failed")

    with under_load({**client, "bootstrap.servers": f"{NODE}:31090,{NODE}:31091"}, "outside") as load:
        with load.step("certificate renewed"):
            running, renewed = pod_ids(), issue_certificate()
            listeners = [(pod["status"]["podIP"], port) for pod in pods() for port in range(9091, 9095)]
            until("the certificate", lambda: all(renewed in ssl.get_server_certificate(at) for at in listeners))
            assert pod_ids() == running
        with load.step("volume of pod 0 lost"):
            example("Replace a volume")
        with load.step("rolling restart"):
            deploy(podAnnotations={"restart": "1"})
        report_memory()
    visible = sh("helm get all kafka; kubectl get configmaps,pods -o yaml; kubectl logs --all-pods sts/kafka")
    assert not any(password in visible for password in passwords.values())
    sh("kubectl patch secret kafka-users --patch-file /dev/stdin", json.dumps({"stringData": {"nodes": "changed"}}))
    fails(UPGRADE, "Authentication failed")


def restarts() -> None:
    with under_load({"bootstrap.servers": BOOTSTRAP}) as load:
        with load.step("rolling restart"):
            deploy(podAnnotations={"restart": "1"})
        with load.step("all pods deleted"):
            delete_pods("-l statefulset.kubernetes.io/pod-name")
        with load.step("volume of pod 0 lost"):
            example("Replace a volume")
        report_memory()


def dedicated() -> None:
    sh("kubectl label node node topology.kubernetes.io/zone-")
    deploy(controllers={"dedicated": True}, topics=[TOPIC])
    restarts()
    sh("cluster balance --execute; helm uninstall kafka --wait --cascade foreground")
    fails(f"{UPGRADE} --set image=any,controllers.dedicated=true,brokers=2", "data-kafka-2")
    deploy(controllers={"dedicated": True})


def zookeeper() -> None:
    sh("""kubectl -n kube-public run zookeeper --image minikafka:current --port 2181 --expose -- \
            minikafka zookeeper --override clientPort=2181
          kubectl -n kube-public wait --for condition=Ready pod/zookeeper""")
    deploy(zookeeperConnect="zookeeper.kube-public:2181/kafka", topics=[TOPIC])
    restarts()
    sh("kubectl -n kube-public delete pod,service zookeeper")


def secured_zookeeper() -> None:
    """Apache ZooKeeper runs beside Kubernetes, and requires TLS, a client certificate and a login."""
    password = sh("openssl rand -hex 16")
    new_certificate("zookeeper", hosts=f"IP:{NODE}")
    new_certificate("tls", "brokers")
    sh("cat zookeeper.key zookeeper.crt > zookeeper.pem; cat tls.key tls.crt > brokers.pem")
    module = "org.apache.zookeeper.server.auth.DigestLoginModule"
    Path("server.jaas").write_text(f'Server {{ {module} required user_kafka="{password}"; }};')
    Path("zoo.cfg").write_text(f"""
        dataDir=zookeeper
        secureClientPortAddress={NODE}
        secureClientPort=2281
        serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
        admin.enableServer=false
        ssl.keyStore.location=zookeeper.pem
        ssl.trustStore.location=ca.crt
        ssl.trustStore.type=PEM
        ssl.hostnameVerification=false
        authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
        enforce.auth.enabled=true
        enforce.auth.schemes=sasl""")
    # The jar does not name the parts of Netty that TLS needs.
    jars = ["zookeeper", "netty-codec", "netty-resolver", "netty-transport-native-unix-common"]
    java = "java -Xmx256m -cp " + ":".join(f"/usr/share/java/{name}.jar" for name in jars)
    server = f"{java} -Djava.security.auth.login.config=server.jaas org.apache.zookeeper.server.ZooKeeperServerMain"
    process = subprocess.Popen([*server.split(), "zoo.cfg"])
    try:
        example("A secured ZooKeeper", ZOOKEEPER=f"{NODE}:2281", ZOOKEEPER_PASSWORD=password)
        deploy(topics=[TOPIC])
        with under_load({"bootstrap.servers": BOOTSTRAP}) as load, load.step("rolling restart"):
            deploy(podAnnotations={"restart": "1"})
        visible = sh("helm get all kafka; kubectl get configmaps,pods -o yaml; kubectl logs --all-pods sts/kafka")
        assert password not in visible

        Path("client.jaas").write_text(f'Client {{ {module} required username="kafka" password="{password}"; }};')
        options = [
            "java.security.auth.login.config=client.jaas",
            "zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
            "zookeeper.client.secure=true",
            "zookeeper.ssl.keyStore.location=brokers.pem",
            "zookeeper.ssl.trustStore.location=ca.crt",
            "zookeeper.ssl.trustStore.type=PEM",
        ]
        shell = f"{java} -D{' -D'.join(options)} org.apache.zookeeper.ZooKeeperMain -server {NODE}:2281"
        acl = dict(re.findall(r"^'(.*)\n: (\w+)", sh(f"{shell} getAcl /kafka/brokers/topics/load"), re.M))
        assert (acl["sasl,'kafka"], acl["world,'anyone"]) == ("cdrwa", "r"), acl
    finally:
        process.kill()
        process.wait()


def network_policy() -> None:
    def open_ports(pod: str) -> set[int]:
        def is_open(port: int) -> bool:
            probe = f"kubectl exec {pod} -- timeout 2 bash -c ': < /dev/tcp/kafka-0.default.svc/{port}'"
            return sh(f"{probe} && echo open || true") == "open"

        return set(filter(is_open, [9091, 9092, 9093, 9644]))

    deploy(topics=[TOPIC])
    for name in ["shop", "stranger"]:
        pod = {"metadata": {"name": name, "labels": {"app": name}}, "spec": application("sleep infinity")}
        sh("kubectl create -f -", json.dumps({"apiVersion": "v1", "kind": "Pod", **pod}))
    sh("kubectl wait --for condition=Ready pod/shop pod/stranger")
    assert open_ports("stranger") == {9091, 9092, 9093, 9644}
    # The load comes from the Kubernetes node, which no policy restricts.
    with under_load({"bootstrap.servers": BOOTSTRAP}) as load:
        with load.step("policy enabled"):
            running = pod_ids()
            example("Network policy")
            until("the policy", lambda: open_ports("stranger") == {9644})
            assert open_ports("shop") == {9092, 9644}
            assert pod_ids() == running
        with load.step("rolling restart"):
            deploy(podAnnotations={"restart": "1"})
    deploy(networkPolicy={"clients": []})
    until("the policy", lambda: open_ports("stranger") == {9092, 9644})
    sh("kubectl delete pod shop stranger")


def application(script: str) -> dict[str, Any]:
    """A pod's specification that meets the restricted standard."""
    container = {
        "name": "application",
        "image": "minikafka:current",
        "command": ["bash", "-ec", script],
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    user = {"runAsNonRoot": True, "runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"}}
    return {"containers": [container], "securityContext": user, "terminationGracePeriodSeconds": 0}


def dependency() -> None:
    """The application has the release's name, and is ready only when its user can see its topic."""
    login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="shop" password="secret";'
    settings = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={login}"
    pod = application(f"echo '{settings}' > /tmp/client; sleep infinity")
    tool = "kafka-topics --bootstrap-server kafka-minikafka:9092 --command-config /tmp/client --describe --topic"
    probe = [*tool.split(), "{{ (last .Values.minikafka.topics).name }}"]
    pod["containers"][0]["readinessProbe"] = {"exec": {"command": probe}, "periodSeconds": 2, "timeoutSeconds": 5}
    labels = {"app": "shop"}
    template = {"metadata": {"labels": labels}, "spec": pod}
    objects = [
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "spec": {"selector": {"matchLabels": labels}, "template": template},
        },
        {"apiVersion": "v1", "kind": "Service", "spec": {"selector": labels, "ports": [{"port": 80}]}},
        {"apiVersion": "v1", "kind": "ConfigMap", "data": {"owner": "application"}},
    ]
    sh("""mkdir -p kafka/{charts,templates}; cp -r docker/chart kafka/charts/minikafka
          echo '{apiVersion: v2, name: kafka, version: 1.0.0}' > kafka/Chart.yaml
          kubectl create secret generic kafka-users --from-literal nodes=nodes --from-literal shop=secret""")
    for item in objects:
        Path(f"kafka/templates/{item['kind']}.yaml").write_text(json.dumps({**item, "metadata": {"name": "kafka"}}))

    def install(*topics: str, image: str = "current") -> None:
        values = {"image": f"minikafka:{image}", "scram": {"secretName": "kafka-users"}}
        text = json.dumps({"minikafka": {**values, "topics": [{"name": name} for name in topics]}})
        sh("helm upgrade --install kafka ./kafka --wait --wait-for-jobs --timeout 3m -f -", text)

    install("orders")
    install("orders", "refunds")
    assert "Created topic refunds" in sh("kubectl logs -l app.kubernetes.io/component=job")
    sh("helm rollback kafka --wait --wait-for-jobs")
    assert sh("kubectl get configmap kafka -o jsonpath={.data.owner}") == "application"
    example("Uninstall")


def argo() -> None:
    """Applies the rendered chart in Argo CD's order, and then with plain kubectl."""

    def sync(**values: object) -> None:
        Path("values.yaml").write_text(json.dumps({**common, **values}))
        documents = sh("helm template kafka docker/chart -f values.yaml").split("\n---\n")
        sh("kubectl delete job --all")
        sh("kubectl create -f -", "\n---\n".join(text for text in documents if "hook: PreSync" in text))
        status = "kubectl get job kafka-check-drained -o jsonpath={.status.conditions[*].type}"
        until("the PreSync hook", lambda: re.search("Complete|Failed", sh(status)))
        if "Failed" in sh(status):
            return
        sh("kubectl apply -f -", "\n---\n".join(text for text in documents if "hook: PreSync" not in text))
        if not sh("kubectl get secrets -o name"):
            issue_certificate(brokers=4)
            sh("""kubectl create secret generic kafka-users --from-literal nodes=secret
                  kubectl create serviceaccount kafka; kubectl create priorityclass kafka --value 1000""")
        sh("kubectl wait --for condition=Complete job/kafka-provision --timeout 3m; kubectl rollout status sts/kafka")

    common = {
        "image": {"repository": "minikafka", "tag": "current"},
        "tls": TLS,
        "scram": {"secretName": "kafka-users"},
        "serviceAccountName": "kafka",
        "priorityClassName": "kafka",
        "topics": [TOPIC],
        **dict.fromkeys(["resources", "affinity", "tolerations", "env", "external", "podAnnotations"]),
    }
    sync(brokers=4)
    assert [(pod["spec"]["serviceAccountName"], pod["spec"]["priority"]) for pod in pods()] == [("kafka", 1000)] * 4
    sync(brokers=3)
    assert "still have replicas of" in sh("kubectl logs job/kafka-check-drained")
    login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "nodes", "sasl.password": "secret"}
    with under_load({**TLS_CLIENT, "security.protocol": "SASL_SSL", **login}) as load:
        with load.step("sync"):
            sync(brokers=4, config={"log.retention.hours": 48}, topics=[TOPIC, {"name": "orders"}])
            assert "Created topic orders" in sh("kubectl logs job/kafka-provision")
        with load.step("kubectl apply"):
            running = pod_ids()
            Path("values.yaml").write_text(json.dumps({**common, "brokers": 4}))
            example("Argo CD and `helm template`")
            assert not running & pod_ids()
    sh("""helm template kafka docker/chart -f values.yaml | kubectl delete --cascade=foreground -f -
          kubectl delete serviceaccount,priorityclass kafka; kubectl delete pvc --all""")
    # Leaves a release for the page's way to uninstall.
    deploy(dev={"enabled": True})


def query(expression: str) -> list[Any]:
    with urlopen(f"http://127.0.0.1:9090/api/v1/query?query={quote(expression)}") as response:
        return list(json.load(response)["data"]["result"])


def monitoring() -> None:
    """Also checks fetching from followers, which shows in the metrics."""
    deploy(topics=[TOPIC])
    report_startup()
    sh("kubectl label node node --overwrite topology.kubernetes.io/zone=zone-b")
    delete_pods("kafka-2")
    rules = ROOT / "docker/monitoring/alerts.yml"
    targets = [f"kafka-{index}.default.svc:9644" for index in range(3)]
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(rules)],
        "scrape_configs": [{"job_name": "kafka", "static_configs": [{"targets": targets}]}],
    }
    Path("prometheus.yml").write_text(json.dumps(config))
    prometheus = subprocess.Popen(["prometheus", "--log.level=error"])
    try:
        with under_load({"bootstrap.servers": BOOTSTRAP, "client.rack": "zone-b"}) as load:
            fails("kafka topics --create --topic load", "already exists")
            load.catch_up(11_000)
            served = query('kafka_server_brokertopicmetrics_bytesout_total{topic="load"} > 0')
            assert [series["metric"]["instance"] for series in served] == targets[2:], served
        for panel in json.loads((ROOT / "docker/monitoring/dashboard.json").read_text())["panels"]:
            expression = panel["targets"][0]["expr"].replace("$job", "kafka").replace("$__rate_interval", "1m")
            assert query(expression), panel["title"]
        until("no alerts", lambda: not query("ALERTS"))
        sh("""kafka consumer-groups --reset-offsets --group load --topic load --to-earliest --execute
              kafka topics --create --topic offline --replica-assignment 2
              kafka topics --create --topic below-minimum --replica-assignment 0:2
              kubectl scale statefulset/kafka --replicas 2; kubectl wait --for delete pod/kafka-2
              kubectl scale statefulset/kafka --replicas 1""")
        quiet = {
            "KafkaClusterDown",
            "KafkaDiskNearlyFull",
            "KafkaDamagedRecords",
            "KafkaCertificateExpiring",
            "KafkaCertificateExpired",
        }
        alerts = set(re.findall(r"alert: (\w+)", rules.read_text())) - quiet
        until("all alerts", lambda: {series["metric"]["alertname"] for series in query("ALERTS")} == alerts)
    finally:
        prometheus.kill()
        prometheus.wait()


def dev() -> None:
    reset = "kubectl exec deployment/kafka -- curl -fsS -H content-type:application/json -d {} kafka:9092/v1/reset"
    example("CI and preview environments")
    sh(reset)
    text = '$(HOME) $$ {{ . }} "a\\b"'
    deploy(dev={"controlApi": False}, topics=[TOPIC], config={"broker.rack": text})
    assert text in sh(f"kubectl exec deployment/kafka -- kafka-broker-api-versions --bootstrap-server {BOOTSTRAP}")
    assert sh("kubectl get pvc") == ""
    with under_load({"bootstrap.servers": BOOTSTRAP}):
        fails(reset, "403")


def main(names: list[str]) -> None:
    tests = [lifecycle, move_data, failed_upgrade, previous_release, anonymous_nodes, certificates]
    tests += [secured, network_policy, dedicated, zookeeper, secured_zookeeper, dependency, argo, monitoring, dev]
    scenarios = {test.__name__: test for test in tests}
    assert set(names) <= set(scenarios), f"the scenarios are {', '.join(scenarios)}"
    sh("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    for name in names or scenarios:
        print(f"{name}:")
        started = time.monotonic()
        sh("kubectl label node node --overwrite topology.kubernetes.io/zone=zone-a")
        try:
            scenarios[name]()
        except Exception:
            print(sh("kubectl get pods; kubectl logs --prefix --tail 30 -l app.kubernetes.io/name=minikafka || true"))
            raise
        example("Uninstall")
        sh("kubectl delete secrets --all")
        print(f"  passed in {time.monotonic() - started:.0f} s")
    assert names or not examples_not_run, f"these examples were not run: {examples_not_run}"


if __name__ == "__main__":
    log = Path(os.environ["KUBECONFIG"]).with_name("clients.log")
    logging.basicConfig(filename=log, level=logging.DEBUG, format="%(asctime)s %(message)s")
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        Path("docker").symlink_to(ROOT / "docker")
        main(sys.argv[1:])
