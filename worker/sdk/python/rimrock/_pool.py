# The `concurrent.futures` side of a pool of workers.
from __future__ import annotations

import atexit
import re
import sys
import threading
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import BrokenExecutor, Executor, Future
from functools import partial
from itertools import count, islice
from pathlib import Path
from typing import Any, Callable, NamedTuple, TypedDict, TypeVar

from ._api import Api
from ._client_files import Files
from ._pool_call import check_size
from ._pool_launch import Launch, mebibytes, pack
from ._pool_manager import Call, Manager

T = TypeVar("T")


class PoolOptions(TypedDict, total=False):
    """See `PoolExecutor`, which has the defaults."""

    cpus: float
    mem: str | float
    gpus: int
    max_workers: int
    role: str | None
    image: str | None
    python: str
    files: Files
    env: Mapping[str, str] | None
    worker_seconds: float
    silence_seconds: float


class _Pickled(NamedTuple):
    """A function that `map` has pickled once for all of its calls."""

    data: bytes


class PoolExecutor(Executor):
    """Runs Python functions on the cluster, like a `ProcessPoolExecutor`. See `Client.executor`.

    Each worker is a task that makes one call at a time, with `cpus`, `mem` and `gpus`, in `role`.
    Up to `max_workers` start while calls are queued, and each exits after 10 idle seconds. After
    `worker_seconds`, a worker finishes its calls, and its successor queues behind other teams.
    Raise that time if your imports are slow.

    `python` is the workers' interpreter, on the agents or in `image`, and must have this program's
    minor version. Functions and classes of the main script or notebook are sent with the calls.
    Other modules must be installed, or be among `files`: files and folders that are copied into
    the workers' working directory, which is on `sys.path`. `env` sets variables. What a call
    prints goes to its task's log, which `rimrock logs TASK` shows.

    A pickled call, a result, and `files` may each have 64 MiB. A call runs again if its worker is
    lost. One that crashes its worker three times fails with RuntimeError. If no worker has ever
    started, all calls fail with BrokenExecutor. The logger "rimrock" warns when calls have no
    worker. A worker gets about a second of calls in advance, which `cancel()` cannot stop.
    Results are pickles, so this program trusts the agents that run its workers.

    The program waits for its calls before it exits, except after Ctrl-C. If it is killed or cut
    off, its workers end after `silence_seconds`. A worker that is silent for as long is replaced.
    """

    def __init__(
        self,
        api: Api,
        *,
        cpus: float = 1,
        mem: str | float = "1G",
        gpus: int = 0,
        max_workers: int = 32,
        role: str | None = None,
        image: str | None = None,
        python: str = "python3",
        files: Files = (),
        env: Mapping[str, str] | None = None,
        worker_seconds: float = 60,
        silence_seconds: float = 60,
    ) -> None:
        try:
            import cloudpickle  # type: ignore[import-not-found,import-untyped,unused-ignore]
        except ModuleNotFoundError as error:
            message = "an executor needs cloudpickle. Run: pip install cloudpickle"
            raise ModuleNotFoundError(message, name=error.name) from None
        self._dumps: Callable[[object], bytes] = cloudpickle.dumps
        sources = sorted(Path(cloudpickle.__file__).parent.glob("*.py"))
        script = Path(sys.argv[0] if sys.argv else "").stem[:40]
        launch = Launch(
            name=re.sub(r"[^\w-]", "_", script, flags=re.ASCII)
            if script[:1].isalnum()
            else "python",
            resources={"cpus": cpus, "mem": mebibytes(mem), **({"gpus": gpus} if gpus else {})},
            image=image,
            python=python,
            env=dict(env or {}),
            archives=[pack(files), pack({f"cloudpickle/{it.name}": it for it in sources})],
            max_workers=max_workers,
            worker_seconds=worker_seconds,
            silence_seconds=silence_seconds,
            role=_choose_role(api, role),
        )
        self._ids = count()
        self._function = b""
        self._manager = Manager(api, launch)
        atexit.register(self._at_exit)
        try:
            self._manager.has_started.wait()
        except KeyboardInterrupt:
            self._interrupt()
            raise
        if self._manager.failure:
            raise BrokenExecutor(self._manager.failure)

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        manager = self._manager
        future: Future[T] = Future()
        call = None
        try:
            function = fn.data if isinstance(fn, _Pickled) else self._dumps(fn)
            # Queued calls of one function share its bytes.
            self._function = function = last if (last := self._function) == function else function
            call = Call(next(self._ids), future, function, self._dumps((args, kwargs)))
            check_size("the pickled call", len(function) + len(call.arguments))
            future.add_done_callback(partial(self._forget_if_cancelled, call.id))
        except Exception as error:  # noqa: BLE001 (The future gets it, as in a process pool.)
            future.set_exception(error)
        with manager.lock:
            if manager.failure:
                raise BrokenExecutor(manager.failure)
            if manager.state != "OPEN":
                raise RuntimeError("cannot schedule new futures after shutdown")
            if call and not future.done():
                manager.queue[call.id] = call
        manager.has_news.set()
        return future

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        **options: Any,
    ) -> Iterator[T]:
        """Short calls share messages anyway, so `chunksize` matters only below a millisecond."""
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        items = zip(*iterables)
        chunks = iter(lambda: list(islice(items, chunksize)), [])
        pickled: Any = _Pickled(self._dumps(lambda chunk: [fn(*args) for args in chunk]))
        results = super().map(pickled, chunks, timeout=timeout, **options)
        return (result for chunk in results for result in chunk)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        manager = self._manager
        with manager.lock:
            if manager.state == "OPEN":
                manager.state = "DRAINING"
            queued = list(manager.queue.values()) if cancel_futures else []
        for call in queued:
            call.future.cancel()
        manager.cancels_queued |= cancel_futures
        manager.has_news.set()
        if wait:
            if threading.current_thread() is manager.thread:
                raise RuntimeError("a future's callback cannot wait for the shutdown")
            try:
                manager.has_stopped.wait()
            except KeyboardInterrupt:
                self._interrupt()
                raise
            atexit.unregister(self._at_exit)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is KeyboardInterrupt:
            self._interrupt()
        self.shutdown()

    def _at_exit(self) -> None:
        # A forked process has no threads. A prompt's last exception has not ended the program.
        if self._manager.thread.is_alive():
            self.__exit__(None if hasattr(sys, "ps1") else getattr(sys, "last_type", None))

    def _interrupt(self) -> None:
        self._manager.fail("the pool was interrupted")
        self._manager.has_stopped.wait()

    def _forget_if_cancelled(self, call_id: int, future: Future[Any]) -> None:
        if future.cancelled():
            with self._manager.lock:
                if self._manager.queue.pop(call_id, None):
                    future.set_running_or_notify_cancel()
            self._manager.has_news.set()


def _choose_role(api: Api, given: str | None) -> str:
    # This request also reports a wrong address or token, where a scheduler would keep trying.
    allowed = api.call("GET", "/whoami").get("roles") or ["*"]
    own = [role for role in allowed if not role.endswith("/%")]
    return given or ("*" if "*" in allowed or not own else own[0])
