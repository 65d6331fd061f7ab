"""Calls any node that listens. `http.client` knows no proxies, and no connection is shared by threads or forks."""

import json
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import quote

from ._errors import ApiError, Error, printable

__tracebackhide__ = True
_SECONDS = 120


def route(*parts: object) -> str:
    return "/".join(quote(str(part), safe="") for part in parts)


def given(**fields: object) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value is not None}


class Http:
    def __init__(self, addresses: list[str]) -> None:
        self.addresses = addresses

    def call(self, method: str, path: str, body: object = None, waits: float = 0) -> Any:
        """Gives JSON decoded, and other answers as bytes. `waits` is how long the cluster may wait on purpose."""
        data = None if body is None else json.dumps(body, ensure_ascii=False).encode()
        timeout = _SECONDS + max(0, waits) if waits < 1e6 else None
        failure: Exception | None = None
        # While all nodes are down, one port stays open. It closes when another opens, so one round may miss both.
        for address in self.addresses * 2:
            with closing(HTTPConnection(address, timeout=timeout)) as connection:
                try:
                    connection.connect()
                except OSError as error:
                    failure = error
                    continue
                try:
                    return _exchange(connection, method, path, data)
                except (OSError, HTTPException) as error:
                    if method not in ("GET", "PUT") or not isinstance(error, ConnectionError):
                        raise Error(f"{method} {path} got no response from {address}: {error!r}") from None
                    failure = error
        raise Error(f"Cannot connect to minikafka at {', '.join(self.addresses)}: {failure}")


def _exchange(connection: HTTPConnection, method: str, path: str, data: bytes | None) -> Any:
    # A body that is too large is refused before it is read, and the answer says so.
    with suppress(ConnectionError):
        connection.request(method, f"/v1/{path}", data, {"Content-Type": "application/json"})
    response = connection.getresponse()
    answer: Any = response.read()
    if "json" in response.getheader("Content-Type", ""):
        answer = json.loads(answer)
    if response.status < 300:
        return answer
    problem = answer if isinstance(answer, dict) else {}
    detail = printable(problem.get("detail", f"{method} {path}: {response.status} {response.reason}"))
    raise ApiError(detail, response.status, problem.get("field"), problem.get("context"))
