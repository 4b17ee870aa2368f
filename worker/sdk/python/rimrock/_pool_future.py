# A call of a pool, and its future.
from __future__ import annotations

import pickle
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial
from typing import Any, Callable, NamedTuple, TypeVar

from ._pool_globals import Wire
from ._pool_parts import Part

T = TypeVar("T")
CALLS_MAX = 4096


class RemoteTraceback(Exception):
    """The `__cause__` of an exception from a worker."""


@dataclass(eq=False)
class Pickled:
    wire: Wire
    #: Keeps the parts that `wire` names.
    parts: list[Part]


@dataclass(eq=False)
class Call:
    id: int
    future: Future[Any]
    function: Pickled
    arguments: Pickled
    crashes: int = 0
    #: The most calls that its worker may have. It shrinks until a call that kills workers is alone.
    max_calls: int = CALLS_MAX


class Hooks(NamedTuple):
    """What a future reports to its pool. It must not keep an abandoned pool alive."""

    interrupted: Callable[[], None]
    read: Callable[[], None]

    def waiting(self, wait: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        try:
            return wait(*args, **kwargs)
        except KeyboardInterrupt:
            self.interrupted()
            raise


class _Waiters(list[Any]):
    """`wait` and `as_completed` add a waiter to each future, and then wait for its `event`."""

    __slots__ = ("hooks",)
    hooks: Hooks

    def append(self, waiter: Any) -> None:
        known = vars(waiter).setdefault("rimrock_hooks", set())
        if self.hooks not in known:
            known.add(self.hooks)
            waiter.event.wait = partial(self.hooks.waiting, waiter.event.wait)
        super().append(waiter)


class PoolFuture(Future[T]):
    """Ctrl-C while the program waits for it stops the calls of its pool."""

    def __init__(self, hooks: Hooks) -> None:
        super().__init__()
        self._waiters = waiters = _Waiters()
        self._hooks = waiters.hooks = hooks

    def result(self, timeout: float | None = None) -> T:
        # A KeyboardInterrupt that the call has raised is not the user's.
        self.exception(timeout)
        try:
            return super().result()
        finally:
            del self  # The exception's traceback refers to this frame.

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = self._hooks.waiting(super().exception, timeout)
        self._hooks.read()
        return error


def complete(future: Future[Any], pickled: bytes, traceback: str | None) -> None:
    try:
        value = pickle.loads(pickled)
        if traceback is not None and not isinstance(value, BaseException):
            raise TypeError("it is not an exception")
    except BaseException as error:  # noqa: BLE001 (The future gets it.)
        if traceback is None:
            return future.set_exception(error)
        summary = traceback.rstrip().rpartition("\n")[2]
        value = RuntimeError(f"the call raised an exception that cannot be pickled: {summary}")
    if traceback is None:
        return future.set_result(value)
    # An exception that is a frozen dataclass rejects an assignment.
    BaseException.__setattr__(value, "__cause__", RemoteTraceback(f'\n"""\n{traceback}"""'))
    future.set_exception(value)
