"""The messages of a start that fails, and that nothing is left."""

import asyncio
import multiprocessing
import os
import select
import shlex
import signal
import sys
from subprocess import PIPE, Popen

import pytest

from minikafka import Cluster, Error, _program

PROGRAM = os.path.abspath(os.environ["MINIKAFKA_BIN"])


@pytest.fixture
def program(tmp_path, monkeypatch):
    """Lets a shell script stand in for the program."""

    def write(script):
        path = tmp_path / "minikafka"
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        monkeypatch.setenv("MINIKAFKA_BIN", str(path))

    return write


@pytest.fixture
def assert_nothing_is_left(program, tmp_path):
    """The program holds a FIFO open, whose end therefore tells of its exit, whoever its parent is by then."""
    folder, fifo = tmp_path / "data", tmp_path / "alive"
    folder.mkdir()
    os.mkfifo(fifo)
    data, alive, real = (shlex.quote(str(path)) for path in (folder, fifo, PROGRAM))
    program(f'exec 9>{alive}; echo >&9; TMPDIR={data} exec {real} "$@"')
    with open(os.open(fifo, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as reader:

        def check(within):
            assert reader.read(1) == b"\n"
            assert select.select([reader], [], [], within)[0], "the program still runs"
            assert reader.read(1) == b""
            assert list(folder.iterdir()) == []

        check.folder = folder
        yield check


@pytest.mark.parametrize(
    ("script", "says"),
    [
        ("echo 'the disk is full' >&2; exit 1", "did not start. Its log ends with:\nthe disk is full"),
        ("echo \"error: unexpected argument '--ready-json' found\" >&2; exit 2", "is too old"),
        ("""echo '{"bootstrap":""}'; cat""", "reports no version. This kit needs minikafka"),
        ("echo 7; cat", "did not start"),
        ('echo "[$KAFKA_HEAP_OPTS] [$OTHER]" >&2', r"\[\] \[kept\]"),
    ],
)
def test_a_start_that_fails_has_one_message(program, monkeypatch, script, says):
    monkeypatch.setenv("KAFKA_HEAP_OPTS", "for the application")
    monkeypatch.setenv("OTHER", "kept")
    program(script)
    with pytest.raises(Error, match=says):
        Cluster().start()


def test_a_binary_of_a_later_version_is_accepted(program):
    ready = '{"version":"9.9.9","bootstrap":"127.0.0.1:1","url":"http://127.0.0.1:1","client":{},"admin":{}}'
    program(f"echo '{ready}'; cat")
    with Cluster() as kafka:
        assert kafka.bootstrap == "127.0.0.1:1"


def test_a_missing_program(monkeypatch, tmp_path):
    monkeypatch.setenv("MINIKAFKA_BIN", str(tmp_path / "none"))
    with pytest.raises(Error, match=r"Cannot run .*none: No such file"):
        Cluster().start()
    monkeypatch.delenv("MINIKAFKA_BIN")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(Error, match="nor on the PATH"):
        Cluster().start()


def test_a_program_that_hangs_is_killed(program, monkeypatch):
    monkeypatch.setattr(_program, "_START_SECONDS", 0.01)
    monkeypatch.setattr(_program, "_END_SECONDS", 0.01)
    program("exec sleep 600")
    with pytest.raises(Error, match="was not ready"):
        Cluster().start()


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda how: how.name)
def test_nothing_is_left_after_a_signal_to_the_group(assert_nothing_is_left, how):
    script = """
import minikafka, signal, sys
signal.signal(signal.SIGINT, signal.default_int_handler)
with minikafka.Cluster(brokers=1):
    print(flush=True)
    sys.stdin.read()
"""
    with Popen([sys.executable, "-c", script], stdin=PIPE, stdout=PIPE, start_new_session=True) as runner:
        assert runner.stdout.readline() == b"\n"
        assert list(assert_nothing_is_left.folder.iterdir())
        os.killpg(runner.pid, how)
    assert_nothing_is_left(within=120)


def test_a_child_that_outlives_a_killed_runner_does_not_keep_the_cluster(assert_nothing_is_left):
    script = """
import minikafka, os, sys
minikafka.Cluster(brokers=1).start()
if os.fork() == 0:
    print(flush=True)
sys.stdin.read()
"""
    with Popen([sys.executable, "-c", script], stdin=PIPE, stdout=PIPE) as runner:
        assert runner.stdout.readline() == b"\n"
        runner.kill()
        assert_nothing_is_left(within=120)


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_a_child_steers_the_cluster_and_cannot_end_it(assert_nothing_is_left):
    with Cluster(brokers=1) as kafka:
        child = multiprocessing.get_context("fork").Process(target=lambda: (kafka.topic("orders"), kafka.close()))
        child.start()
        child.join()
        assert child.exitcode == 0
        assert kafka.records("orders") == []
    assert_nothing_is_left(within=0)


def test_nothing_is_left_of_a_start_that_is_cancelled(assert_nothing_is_left):
    async def scenario():
        starting = asyncio.create_task(Cluster(brokers=1).__aenter__())
        await asyncio.sleep(0)
        starting.cancel()
        await starting

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(scenario())
    assert_nothing_is_left(within=0)


def test_nothing_is_left_of_a_test_that_fails(assert_nothing_is_left, pytester):
    pytester.makepyfile("def test(kafka): kafka.node(1).freeze(); assert False")
    pytester.runpytest().assert_outcomes(failed=1)
    assert_nothing_is_left(within=0)
