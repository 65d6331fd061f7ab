"""What the table does not say about the calls."""

import asyncio
import socket
import ssl
import threading

import pytest
from confluent_kafka import Producer

from minikafka import ApiError, Cluster, Error, ExpectationError, NewRecord, _http, at_least

pytestmark = pytest.mark.kafka(brokers=1)


@pytest.mark.kafka(security_protocol="SASL_SSL")
def test_a_client_gets_in_by_the_settings_which_stay_secret(kafka):
    kafka.topic("orders")
    producer = Producer(kafka.client.librdkafka)
    producer.produce("orders", b"7")
    assert producer.flush(120) == 0
    producer.close()
    assert [record.value for record in kafka.records("orders")] == [b"7"]
    shown = f"{kafka!r} {kafka.client} {kafka.admin} {kafka.info()} {kafka.report()}"
    assert kafka.client.password not in shown
    assert kafka.admin.password not in shown

    # The clients that are written in Python take a context of `ssl`.
    host, port = kafka.bootstrap.split(":")
    context = ssl.create_default_context(cadata=kafka.client.ca_pem)
    with context.wrap_socket(socket.create_connection((host, int(port))), server_hostname=host) as connection:
        assert connection.getpeercert()


@pytest.mark.kafka(properties={"transaction.state.log.num.partitions": 1})
def test_records_are_only_the_committed_ones(kafka):
    kafka.topic("orders")
    producer = Producer({**kafka.client.librdkafka, "transactional.id": "tx"})
    producer.init_transactions(120)
    for value in ("aborted", "committed", "open"):
        producer.begin_transaction()
        producer.produce("orders", value)
        assert producer.flush(120) == 0
        if value != "open":
            (producer.abort_transaction if value == "aborted" else producer.commit_transaction)(120)
    assert [record.text for record in kafka.records("orders")] == ["committed"]
    producer.close()


def test_records_are_complete_or_an_error(kafka):
    kafka.topic("orders", configs={"max.message.bytes": 3_000_000, "preallocate": False})
    kafka.produce("orders", NewRecord(b"", b"\xff", {"empty": "", "none": None}))
    [record] = kafka.records("orders")
    assert (record.value, record.key, record.headers) == (b"", b"\xff", [("empty", b""), ("none", None)])
    with pytest.raises(TypeError, match="not list"):
        kafka.produce("orders", ["7", "8"])
    with pytest.raises(ApiError) as refused:
        kafka.produce("orders", "x" * 20_000_000)
    assert refused.value.status == 413
    kafka.produce("orders", "x" * 1_100_000)
    with pytest.raises(Error, match="Record 1 of orders-0 is too large"):
        kafka.records("orders")


@pytest.mark.kafka(brokers=2)
def test_records_need_all_partitions(kafka):
    kafka.topic("orders", partitions=2, replicas=1)
    kafka.node(2).kill()
    with pytest.raises(Error, match="unavailable"):
        kafka.records("orders")


@pytest.mark.kafka(brokers=2)
def test_an_attached_handle_reaches_the_registry_through_its_url(kafka: Cluster) -> None:
    with Cluster.attach(kafka.url) as attached:
        assert attached.schema_registry_url == f"{kafka.url}/schema-registry" != kafka.schema_registry_url


def test_a_saved_snapshot_starts_a_cluster_with_its_brokers(kafka, tmp_path):
    kafka.topic("orders")
    kafka.produce("orders", "7")
    kafka.snapshot("warm")
    kafka.save_snapshot("warm", tmp_path / "warm.tar")
    with Cluster(snapshot=tmp_path / "warm.tar", apis="3.5") as copy:
        assert len(copy.info().nodes) == 1
        assert [record.text for record in copy.records("orders")] == ["7"]


def test_an_attached_handle_deletes_only_its_own_rules(kafka):
    with Cluster.attach(kafka.url) as other:
        stale = other.hold("Fetch", optional=True)
        kafka.reset()
        kept = kafka.hold("Produce", optional=True)
        assert kept.id != stale.id
        other.hold("Metadata", optional=True, serve_abandoned=True)
    assert [rule["when"] for rule in kafka.call("GET", "/v1/rules")["rules"]] == [{"api": "Produce"}]


def test_an_attached_handle_connects_when_it_is_first_used(kafka):
    assert Cluster.attach(kafka.url).bootstrap == kafka.bootstrap
    other = Cluster.attach(kafka.url)
    assert other.info() == kafka.info()
    other.close()
    with pytest.raises(Error, match="is closed"):
        other.info()


def test_none_as_an_expected_value_causes_a_warning(kafka):
    kafka.topic("orders")
    kafka.expect(topic="orders", partition=None, records=0)
    with pytest.warns(UserWarning, match="leader=None checks nothing.*leader=-1"):
        kafka.expect(topic="orders", partition=0, records=0, leader=None)


def test_a_block_that_fails_prints_the_report_and_keeps_its_error(capsys):
    def fail():
        with Cluster(brokers=1) as kafka:
            kafka.hold("Produce", client="\x1b[2J\x9b\nforged")
            raise KeyError

    with pytest.raises(KeyError):
        fail()
    printed = capsys.readouterr().err
    assert "hits=0" in printed
    assert "Last lines of the log" in printed
    assert not any(text in printed for text in ("\x1b", "\x9b", "\nforged"))


def test_a_program_that_has_died_fails_the_test(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    kafka = Cluster(brokers=1).start()
    kafka._program._process.kill()
    kafka._program._process.wait()
    with pytest.raises(Error, match="exited during the test, with status -9"):
        kafka.close()


@pytest.mark.parametrize("within", ["1h 30m", "90min", 5400])
def test_the_timeout_is_longer_than_the_wait(kafka_session, monkeypatch, within):
    timeouts, connect = [], _http.HTTPConnection
    monkeypatch.setattr(_http, "HTTPConnection", lambda to, timeout: timeouts.append(timeout) or connect(to))
    with pytest.raises(ApiError):
        kafka_session.expect(within=within, stays="10m")
    assert timeouts[0] is None or timeouts[0] > 6000


def test_no_proxy_is_asked_and_a_post_is_not_repeated(kafka, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        for name in ("http_proxy", "HTTP_PROXY"):
            monkeypatch.setenv(name, f"http://{address}")
        for name in ("no_proxy", "NO_PROXY"):
            monkeypatch.delenv(name, raising=False)
        kafka.topic("orders")
        threading.Thread(target=lambda: server.accept()[0].close()).start()
        with pytest.raises(Error, match="got no response"):
            _http.Http([address, kafka.bootstrap]).call("POST", "topics/orders/records", [{"value": "7"}])
    assert kafka.records("orders") == []


def test_the_event_loop_goes_on_during_a_call():
    async def scenario():
        async with Cluster(brokers=1) as kafka:
            await kafka.topic.aio("orders")
            waiting = asyncio.create_task(kafka.expect.aio(topic="orders", records=at_least(1), within=120))
            await asyncio.sleep(0)
            await kafka.produce.aio("orders", "7")
            await waiting
            await kafka.hold.aio("Produce")

    with pytest.raises(ExpectationError, match="never fired"):
        asyncio.run(scenario())
