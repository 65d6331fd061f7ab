"""Gives a blocking method a twin for asyncio, with the same signature."""

import asyncio
from collections.abc import Callable
from functools import partial, update_wrapper
from typing import TYPE_CHECKING, Any, Concatenate, Protocol

if TYPE_CHECKING:

    class Call[**P, R](Protocol):
        def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R: ...

        async def aio(self, *args: P.args, **kwargs: P.kwargs) -> R:
            """Runs the call in a thread, so that it does not block the event loop."""

    def with_aio[**P, R](method: Callable[Concatenate[Any, P], R]) -> Call[P, R]: ...

else:

    class with_aio:
        def __init__(self, method: Callable[..., Any]) -> None:
            self._method = method

        def __get__(self, instance: object, owner: type | None = None) -> Any:
            if instance is None:
                return self._method
            method = self._method.__get__(instance, owner)
            call = update_wrapper(partial(method), method)
            call.aio = partial(asyncio.to_thread, method)
            return call
