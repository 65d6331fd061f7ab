"""Runs kits/cases.json with the kit's public calls."""

import dataclasses
import json
import re
import socket
import struct
from base64 import b64decode, b64encode
from contextlib import ExitStack, nullcontext, suppress
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import ProxyHandler, build_opener

import pytest

from minikafka import (
    ApiError,
    Cluster,
    Error,
    ExpectationError,
    NewRecord,
    Node,
    Options,
    Rack,
    RackTraffic,
    Record,
    Request,
    Rule,
    between,
)

KITS = Path(__file__).parents[2]
CASES = json.loads((KITS / "cases.json").read_text(encoding="utf-8"))
PING = struct.pack(">ihhih4s", 14, 18, 0, 1, 4, b"ping")
RULES = {"fail", "close", "lose_response", "delay", "throttle", "hold", "remove_member", "inject"}
OF_NODES = {"kill", "stop", "start", "freeze", "cut_off", "reconnect", "link", "disk"}
OF_RACKS = {"cut_off_rack", "reconnect_rack", "link_rack", "place_clients", "set_rack_delay", "set_rack_rate"}
RENAMED = {"close": "disconnect", "ms": "by", "within_ms": "within", "stays_ms": "stays", "latency_ms": "latency"}
RENAMED |= {"rack_delay_ms": "rack_delay", "delay_ms": "delay"}


def snake(name):
    return re.sub("[A-Z]", lambda letter: "_" + letter[0].lower(), name)


def arguments(fields):
    named = {snake(name): value for name, value in fields.items()}
    return {RENAMED.get(n, n): timedelta(milliseconds=v) if n.split("_")[-1] == "ms" else v for n, v in named.items()}


def assert_part(found, wanted):
    if isinstance(found, Node):
        found = found.id
    elif isinstance(found, RackTraffic):
        found = dataclasses.asdict(found) | {"from": found.from_}
    elif isinstance(found, Request):
        parts = {"partitions": found.topics, "offsets": found.offsets}
        parts |= {"error": found.topic_errors, "errors": found.partition_errors}
        topics = [{"topic": topic} | {name: parts[name].get(topic) for name in parts} for topic in found.topics]
        found = dataclasses.replace(found, topics=json.loads(json.dumps(topics)))
    elif isinstance(found, Record):
        headers = [{"key": key, "value": value.decode()} for key, value in found.headers]
        value = {"value": found.text} if "value" in wanted else {"valueBase64": b64encode(found.value).decode()}
        found = {"offset": found.offset, "key": found.key_text, "headers": headers, **value}
    if isinstance(wanted, dict):
        for name, value in wanted.items():
            assert_part(getattr(found, snake(name)) if dataclasses.is_dataclass(found) else found[name], value)
    elif isinstance(wanted, list):
        for pair in zip(found, wanted, strict=True):
            assert_part(*pair)
    else:
        assert found == wanted


class Steps:
    """A step without a method here is the kit's call of the same name."""

    def __init__(self, kafka, stack):
        self.kafka = self.first = kafka
        self.stack = stack

    def run(self, do, fields):
        if do in RULES:
            self.rule = getattr(self.kafka, RENAMED.get(do, do))(**fields)
            return self.rule
        if do in OF_NODES:
            if "to" in fields:
                fields["to"] = {int(node): state for node, state in fields["to"].items()}
            return getattr(self.kafka.node(fields.pop("node")), do)(**fields)
        if do in OF_RACKS:
            call = getattr(self.kafka.rack(fields.pop("rack")), do.replace("_rack", ""))
            return call(*fields.pop("client_ids", ()), **fields)
        return getattr(self if hasattr(self, do) else self.kafka, do)(**fields)

    def settings(self):
        return self.kafka.client

    def hosts(self):
        return [address.split(":")[0] for address in self.kafka.bootstrap.split(",")]

    def subjects(self) -> object:
        with build_opener(ProxyHandler({})).open(f"{self.kafka.schema_registry_url}/subjects", timeout=120) as response:
            return json.load(response)

    def node_info(self, node):
        return self.kafka.node(node).info()

    def set_offsets(self, group, offsets, **options):
        by_topic = {o["topic"]: {o["partition"]: o["offset"]} if "partition" in o else o["offset"] for o in offsets}
        return self.kafka.set_offsets(group, by_topic, **options)

    def save_snapshot(self, name):
        file = Path(self.stack.enter_context(TemporaryDirectory()), "snapshot.tar")
        self.kafka.save_snapshot(name, file)
        return file.read_bytes()[257:262].decode()

    def produce(self, topic, records):
        def record(key=None, value=None, valueBase64=None, headers=()):
            value = b64decode(valueBase64) if valueBase64 else value
            return NewRecord(value, key, [(header["key"], header["value"]) for header in headers])

        return self.kafka.produce(topic, *(record(**fields) for fields in records))

    def produce_many(self, topic, count, bytes):
        self.kafka.produce(topic, *["x" * bytes] * count)

    def count_records(self, topic):
        records = self.kafka.records(topic)
        return {"count": len(records), "bytes": sum(len(record.value) for record in records)}

    def expect(self, that, **times):
        def native(name, value):
            if isinstance(value, dict) and "atLeast" in value:
                return between(value["atLeast"], value["atMost"])
            if name == "requests":
                return arguments(value)
            return self.rule if name == "rule" else value

        self.kafka.expect(*({name: native(name, value) for name, value in each.items()} for each in that), **times)

    def hits(self):
        return self.rule.hits

    def release(self):
        self.rule.release()

    def attach(self):
        self.kafka = self.stack.enter_context(Cluster.attach(self.first.url))

    def detach(self):
        self.kafka.close()
        self.kafka = self.first

    def report(self, has, lacks=()):
        report = self.kafka.report()
        assert [word for word in has if word not in report] == []
        assert [word for word in lacks if word in report] == []

    def send(self, node, frame=PING):
        host, port = self.kafka.bootstrap.split(",")[node - 1].split(":")
        self.socket = None
        with suppress(ConnectionError):
            self.socket = self.stack.enter_context(socket.create_connection((host, int(port)), timeout=120))
            self.socket.sendall(frame)

    def receive(self):
        if self.socket:
            with suppress(ConnectionError), self.socket.makefile("rb") as stream:
                if head := stream.read(10):
                    return struct.unpack(">iih", head)[2]
        return "closed"

    def ping(self, node):
        self.send(node)
        return self.receive()

    def request(self, node, note, frame):
        self.send(node, b64decode(frame))
        assert self.receive() != "closed", note


def raises(kind, says):
    return nullcontext() if says is None else pytest.raises(kind, match=re.escape(says))


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_case(case):
    with ExitStack() as stack:
        options = arguments(case.get("options", {}))
        if "apply" in options:
            options["apply"] = KITS / options["apply"]
        kafka = Cluster(**options)
        stack.callback(kafka.close, check=False)
        with raises(Error, case.get("startFails")):
            kafka.start()
        steps = Steps(kafka, stack)
        for step in case["steps"]:
            fields = arguments({name: value for name, value in step.items() if name not in ("do", "gives", "fails")})
            fails = step.get("fails", {})
            with raises(ExpectationError if fails.get("unmet") else ApiError, fails.get("says")) as raised:
                result = steps.run(snake(step["do"]), fields)
            if "status" in fails:
                assert raised.value.status == fails["status"]
            if "context" in fails:
                assert_part(raised.value.context, fails["context"])
            if "gives" in step:
                assert_part(result, step["gives"])
        with raises(ExpectationError, case.get("endFails")):
            kafka.close()


def test_every_public_call_has_a_step():
    """Every kit fails on a step that it lacks, so this keeps the other kits from falling behind."""
    steps = {snake(step["do"]) for case in CASES for step in case["steps"]}
    steps |= {RENAMED[step] for step in steps if step in RENAMED}
    calls = {name for kind in (Cluster, Node, Rule) for name in dir(kind) if not name.startswith("_")}
    assert calls - steps == {"node", "rack"}
    of_racks = {step.replace("_rack", "") for step in steps & OF_RACKS}
    assert {name for name in dir(Rack) if not name.startswith("_")} == of_racks


def test_every_option_has_a_case():
    assert {name for case in CASES for name in arguments(case.get("options", {}))} == set(Options.__annotations__)


@pytest.mark.kafka(brokers=1)
def test_every_route_has_a_step_or_is_left_to_call(kafka):
    routes = json.loads((KITS / "routes.json").read_text(encoding="utf-8"))
    paths = kafka.call("GET", "openapi.json")["paths"]
    assert set(routes) == {f"{method.upper()} {path}" for path in paths for method in paths[path]}
    assert set(routes.values()) <= {step["do"] for case in CASES for step in case["steps"] if "fails" not in step}
