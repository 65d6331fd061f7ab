"""Finds, starts and ends the program."""

import atexit
import json
import os
import selectors
import shutil
import subprocess
import tempfile
import threading
import time
from contextlib import suppress
from functools import cache
from importlib import metadata
from typing import Any

from ._errors import Error, printable
from ._types import Options, span, strings

VERSION = "0.3.0"
_START_SECONDS = 120
_END_SECONDS = 30
_ADVICE = f"This kit needs minikafka {VERSION}: install its wheel, or set MINIKAFKA_BIN to its binary."

# A cluster ends with its standard input, so a child of `fork` must not keep a copy of that pipe.
# The lock keeps a fork from falling between the making of a pipe and its entry here.
_running: set[Program] = set()
_lock = threading.Lock()


def _after_fork() -> None:
    for program in _running:
        program.close_input()
    _running.clear()
    _lock.release()


os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_after_fork)


@atexit.register
def _end_all() -> None:
    for program in list(_running):
        program.end()


def check_version(who: str, answer: dict[str, Any]) -> None:
    """Later releases keep the control API, so any version is accepted."""
    if not answer.get("version"):
        raise Error(f"{who} reports no version. {_ADVICE}")


@cache
def _installed() -> str | None:
    """The installer has recorded where the program is, so the environment need not be activated."""
    with suppress(metadata.PackageNotFoundError):
        for file in metadata.files("minikafka") or []:
            if file.name == "minikafka":
                return shutil.which(os.path.normpath(str(file.locate())))
    return None


def _arguments(options: Options) -> list[str]:
    if unknown := sorted(options.keys() - Options.__annotations__):
        raise TypeError(f"{unknown[0]} is not a cluster option; valid options: {', '.join(Options.__annotations__)}")
    racks, rack_delay = options.get("racks", ()), options.get("rack_delay")
    brokers, host, properties = 3, "127.0.0.1", strings(options.get("properties", {}))
    if options.get("single_node"):
        brokers, host = 1, "localhost"
        properties.setdefault("offsets.topic.num.partitions", "1")
    values = {
        "brokers": options.get("brokers", None if options.get("snapshot") else brokers),
        "host": options.get("host") or (None if "listeners" in properties else host),
        "port": options.get("port") or 0,
        "first-broker-id": options.get("first_broker_id"),
        "controllers": options.get("controllers"),
        "racks": racks if isinstance(racks, str) else ",".join(racks) or None,
        "rack-delay": None if rack_delay is None else span(rack_delay),
        "sasl-mechanism": options.get("sasl_mechanism"),
        "security-protocol": options.get("security_protocol"),
        "apis": options.get("apis"),
        "from": options.get("snapshot") and os.fspath(options["snapshot"]),
        "apply": options.get("apply") and os.fspath(options["apply"]),
    }
    return [
        *("dev", "--steer=loopback", "--metrics=off", "--ready-json", "--until-stdin-closes"),
        *(f"--{name}={value}" for name, value in values.items() if value is not None),
        *(f"--override={key}={value}" for key, value in properties.items()),
        *(["--zookeeper"] if options.get("zookeeper") else []),
    ]


class Program:
    """A process of `minikafka dev` that is ready."""

    def __init__(self, options: Options) -> None:
        path = os.environ.get("MINIKAFKA_BIN") or _installed() or shutil.which("minikafka")
        if not path:
            raise Error(f"The minikafka binary is neither in this package nor on the PATH. {_ADVICE}")
        command = [path, *_arguments(options)]
        self._log = tempfile.TemporaryFile()  # noqa: SIM115
        with _lock:
            try:
                self._process = subprocess.Popen(
                    command,
                    bufsize=0,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=self._log,
                    env={name: value for name, value in os.environ.items() if not name.startswith("KAFKA_")},
                    # A signal for the test's group must not keep the program from deleting its folder.
                    start_new_session=True,
                )
            except OSError as error:
                self._log.close()
                raise Error(f"Cannot run {path}: {error.strerror}. {_ADVICE}") from None
            _running.add(self)
        try:
            self.ready = self._wait_until_ready(path)
            check_version(path, self.ready)
        except BaseException:
            self.end()
            raise

    def _wait_until_ready(self, path: str) -> dict[str, Any]:
        line = self._read(_START_SECONDS, until=b"\n")
        with suppress(ValueError, TypeError):
            return {**json.loads(line or b"")}
        log = "\n".join(map(printable, self.log()))
        if "unexpected argument" in log or "unrecognized subcommand" in log:
            raise Error(f"{path} is too old to support the kit's flags. {_ADVICE}")
        what = f"was not ready after {_START_SECONDS} s" if line is None else "did not start"
        raise Error(f"{path} {what}. Its log ends with:\n{log}")

    def _read(self, seconds: float, until: bytes | None = None) -> bytes | None:
        """Reads the output up to `until` or to its end. None means that the time is over."""
        assert self._process.stdout
        deadline, data = time.monotonic() + seconds, b""
        with selectors.DefaultSelector() as selector:
            selector.register(self._process.stdout, selectors.EVENT_READ)
            while selector.select(deadline - time.monotonic()):
                data += (chunk := self._process.stdout.read(65536))
                if not chunk or (until and until in chunk):
                    return data
        return None

    def log(self) -> list[str]:
        """The last lines. The program shares the file's position, which therefore must not move."""
        size = os.fstat(self._log.fileno()).st_size
        tail = os.pread(self._log.fileno(), 16384, max(0, size - 16384))
        return [line.decode(errors="replace") for line in tail.splitlines()[-20:]]

    def check_alive(self) -> None:
        if (status := self._process.poll()) is not None:
            log = "\n".join(map(printable, self.log()))
            raise Error(f"minikafka exited during the test, with status {status}. Its log ends with:\n{log}")

    def close_input(self) -> None:
        assert self._process.stdin
        self._process.stdin.close()

    def end(self) -> None:
        with _lock:
            if self not in _running:
                return
            _running.remove(self)
            self.close_input()
        deadline = time.monotonic() + _END_SECONDS
        # `wait` with a timeout polls, up to 50 ms apart. The end of the output is noticed at once.
        self._read(_END_SECONDS)
        with self._log, self._process:
            try:
                self._process.wait(max(0, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                self._process.kill()
