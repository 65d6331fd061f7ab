"""What the kit raises."""

from typing import Any


class Error(Exception):
    """The cluster failed to start, is unreachable, or rejected a call."""


class ApiError(Error):
    """The cluster rejected a call. Has the HTTP `status`, the invalid `field`, and details in `context`."""

    def __init__(self, message: str, status: int = 0, field: str | None = None, context: Any = None) -> None:
        super().__init__(message)
        self.status, self.field, self.context = status, field, context


class ExpectationError(AssertionError):
    """An expectation was not met, or a rule never fired."""


def printable(line: str) -> str:
    """Clients choose names, so a name must not be able to steer a terminal or to forge a line."""
    return "".join(c if c.isprintable() else repr(c)[1:-1] for c in line)
