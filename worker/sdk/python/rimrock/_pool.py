# The `concurrent.futures` side of a pool of workers.
from __future__ import annotations

import atexit
import re
import sys
import threading
import weakref
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import BrokenExecutor, Executor, Future
from contextlib import AbstractContextManager
from contextvars import copy_context
from functools import partial
from itertools import count, islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, Callable, TypeVar
from urllib.parse import urlsplit

from ._api import Api
from ._client_files import Files
from ._pool_future import Call, Hooks, Pickled, PoolFuture
from ._pool_launch import Launch, Setup, pack
from ._pool_manager import Manager
from ._pool_needs import Needs, NeedsOptions, mebibytes
from ._pool_parts import Part, Parts

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")


class PoolOptions(NeedsOptions, total=False):
    """See `PoolExecutor`, which has the defaults."""

    cpus: float
    mem: str | float
    gpus: int
    role: str | None
    image: str | None
    python: str | None
    pip: Sequence[str]
    files: Files
    env: Mapping[str, str] | None
    initializer: Callable[..., object] | None
    initargs: Iterable[Any]
    max_tasks_per_child: int | None
    worker_seconds: float
    silence_seconds: float


class PoolExecutor(Executor):
    """Runs Python functions on the cluster, like a `ProcessPoolExecutor`. See `Client.executor`.

    Each worker is a task that makes one call at a time, with `cpus`, `mem` and `gpus`, in `role`.
    Up to `max_workers` start while calls are queued, and each exits after 10 idle seconds, or
    later if it was slow to prepare. After `worker_seconds`, a worker finishes its calls, and its
    successor queues behind other teams.
    Raise that time if a worker takes long to install packages or to load a model. `volumes`,
    `secrets`, `secret_files`, `image_secret`, `user`, `gpu_model` and `gpu_memory` mean what they
    do for a run, except that a volume's host path must be absolute. Workers have the agents' shared
    directories. `env` sets variables, and OMP_NUM_THREADS follows `cpus` unless it is among them.

    `python` is the workers' interpreter, on the agents or in `image`, and must have this program's
    minor version. It defaults to this program's own on a local cluster, and to "python3" elsewhere.
    Each worker installs the requirements in `pip`. `files` are files and folders that are copied
    into its working directory, which is on `sys.path`.

    Calls bring the functions, classes and globals of the script or notebook that they use, and
    the modules that they import and that are not installed. An edit of a module takes effect with
    its reload. A worker keeps a global until this program changes it, so a function can load a
    model into one. What the `initializer` assigns stays for good, and it runs again if this program
    changes a global that it shares with a call. `submit` pickles the globals for each call, and
    `map` only once. But if a dictionary, list or set has 10,000 items, `submit` sees a change
    inside an item only after this program has read a result. What a call prints goes to this
    program, and to its task's log.

    A pickled call, a result, and `files` may each have 1 GiB. A call runs again if its worker is
    lost. One that crashes its worker three times fails with RuntimeError. If no worker has ever
    started, or the `initializer` raises, all calls fail with BrokenExecutor. The logger "rimrock"
    warns when calls have no worker. A worker gets about a second of calls in advance, which
    `cancel()` cannot stop, but `interrupt()` does. Results are pickles, so this program trusts the
    agents that run its workers.

    The program waits for its calls before it exits, except after Ctrl-C. If it is killed, asleep or
    cut off, its workers end after `silence_seconds`. A worker that is as silent is replaced.
    """

    def __init__(
        self,
        api: Api,
        max_workers: int | None = None,
        *,
        cpus: float = 1,
        mem: str | float = "1G",
        gpus: int = 0,
        role: str | None = None,
        image: str | None = None,
        python: str | None = None,
        pip: Sequence[str] = (),
        files: Files = (),
        env: Mapping[str, str] | None = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        max_tasks_per_child: int | None = None,
        worker_seconds: float = 60,
        silence_seconds: float = 60,
        **needs: Unpack[NeedsOptions],
    ) -> None:
        try:
            from ._pool_pickler import Packer, sources_of_cloudpickle
        except ModuleNotFoundError as error:
            message = "an executor needs cloudpickle. Run: pip install cloudpickle"
            raise ModuleNotFoundError(message, name=error.name) from None
        for name in needs.keys() - NeedsOptions.__annotations__.keys():
            raise TypeError(f"executor() got an unexpected keyword argument {name!r}")
        _check_options(pip, initializer, max_tasks_per_child)
        # Dask and other libraries read this attribute of the standard executors.
        self._max_workers = 32 if max_workers is None else max_workers
        is_local = urlsplit(api.endpoint.url).hostname in ("127.0.0.1", "::1", "localhost")
        launch = Launch(
            name=_name_of_program(),
            resources={"cpus": cpus, "mem": mebibytes(mem), **({"gpus": gpus} if gpus else {})},
            needs=Needs(gpus=gpus, image=image, **needs),
            python=python or "python3",
            tries_own_python=is_local and not python and not image,
            env=dict(env or {}),
            max_workers=self._max_workers,
            worker_seconds=worker_seconds,
            silence_seconds=silence_seconds,
            role=_choose_role(api, role),
        )
        parts = Parts()
        self._packer = packer = Packer(parts)
        first = [packer.function(initializer), packer.arguments(tuple(initargs), {})]
        kept: list[Part] = [part for it in first for part in it.parts]
        settings = {
            "archives": [pack(it, parts, kept) for it in (files, sources_of_cloudpickle())],
            "pip": list(pip),
            "initializer": [it.wire for it in first] if initializer else None,
            "max_tasks_per_child": max_tasks_per_child,
        }
        self._ids = count()
        self._manager = manager = Manager(api, launch, Setup(settings, kept), parts)
        self._hooks = Hooks(partial(_interrupt, manager, self._ids), packer.forget)
        # As with a ProcessPoolExecutor, the calls of an abandoned pool still finish.
        weakref.finalize(self, manager.drain).atexit = False  # type: ignore[misc]
        _managers.add(manager)
        _wait(manager, manager.has_started)
        if manager.failure:
            raise BrokenExecutor(manager.failure)

    def __repr__(self) -> str:
        return f"<rimrock.PoolExecutor {self._manager.summary()}>"

    @property
    def _broken(self) -> str | bool:
        """As in the standard executors."""
        return self._manager.failure or False

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        manager, packer = self._manager, self._packer
        future: Future[T] = PoolFuture(self._hooks)
        call = None
        try:
            function = fn if isinstance(fn, Pickled) else packer.function(fn)
            call = Call(next(self._ids), future, function, packer.arguments(args, kwargs))
            future.add_done_callback(partial(_forget_if_cancelled, manager, call.id))
        except Exception as error:  # noqa: BLE001 (The future gets it, as in a process pool.)
            future.set_exception(error)
        with manager.lock:
            if manager.failure:
                raise BrokenExecutor(manager.failure)
            if manager.state != "OPEN":
                raise RuntimeError("cannot schedule new futures after shutdown")
            if call and not future.done():
                manager.queue[call.id] = call
        manager.context = copy_context()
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
        pickled: Any = self._packer.function(lambda chunk: [fn(*args) for args in chunk])
        results = self._hooks.waiting(super().map, pickled, chunks, timeout=timeout, **options)
        return _flatten(results)

    def interrupt(self) -> None:
        """Cancels all calls so far, and stops those that run. The pool takes new calls afterwards.

        Ctrl-C, or interrupting a notebook's kernel, does this while the program waits for a call.
        """
        self._hooks.interrupted()

    def joblib(self) -> AbstractContextManager[object]:
        """Within `with pool.joblib():`, joblib and scikit-learn run their jobs on this pool."""
        from ._pool_joblib import use_backend

        context: AbstractContextManager[object] = use_backend(self)
        return context

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        manager = self._manager
        with manager.lock:
            manager.drain()
            queued = list(manager.queue.values()) if cancel_futures else []
        for call in queued:
            call.future.cancel()
        manager.cancels_queued |= cancel_futures
        manager.has_news.set()
        if wait:
            if threading.current_thread() is manager.thread:
                raise RuntimeError("a future's callback cannot wait for the shutdown")
            _wait(manager, manager.has_stopped)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is KeyboardInterrupt:
            _abort(self._manager)
        self.shutdown()


# A manager's threads keep it alive until it has stopped.
_managers: weakref.WeakSet[Manager] = weakref.WeakSet()


@atexit.register
def _finish_calls() -> None:
    # A forked process has no threads. A prompt's last exception has not ended the program.
    managers = [it for it in _managers if it.thread.is_alive()]
    is_interrupted = not hasattr(sys, "ps1") and getattr(sys, "last_type", 0) is KeyboardInterrupt
    for manager in managers:
        (_abort if is_interrupted else Manager.drain)(manager)
    for manager in managers:
        _wait(manager, manager.has_stopped)


def _wait(manager: Manager, event: threading.Event) -> None:
    try:
        event.wait()
    except KeyboardInterrupt:
        _abort(manager)
        raise


def _abort(manager: Manager) -> None:
    manager.fail("the pool was interrupted")
    manager.has_stopped.wait()


def _interrupt(manager: Manager, ids: Iterator[int]) -> None:
    next_id = next(ids)
    manager.stop(lambda call: call.id < next_id)


def _forget_if_cancelled(manager: Manager, call_id: int, future: Future[Any]) -> None:
    if future.cancelled():
        with manager.lock:
            if manager.queue.pop(call_id, None):
                future.set_running_or_notify_cancel()
        manager.has_news.set()


def _flatten(chunks: Iterator[list[T]]) -> Iterator[T]:
    """Keeps no result that it has yielded."""
    for chunk in chunks:
        chunk.reverse()
        while chunk:
            yield chunk.pop()


def _check_options(pip: Sequence[str], initializer: object, tasks_per_child: int | None) -> None:
    if isinstance(pip, str) or not all(isinstance(it, str) for it in pip):
        raise TypeError("pip must be a list of strings, such as ['numpy==2.3.1']")
    if initializer is not None and not callable(initializer):
        raise TypeError("initializer must be a callable")
    if tasks_per_child is not None and not (
        isinstance(tasks_per_child, int) and tasks_per_child > 0
    ):
        raise ValueError("max_tasks_per_child must be a whole number greater than 0")


def _name_of_program() -> str:
    script = Path(sys.argv[0] if sys.argv else "").stem[:40]
    return re.sub(r"[^\w-]", "_", script, flags=re.ASCII) if script[:1].isalnum() else "python"


def _choose_role(api: Api, given: str | None) -> str:
    # This request also reports a wrong address or token, where a scheduler would keep trying.
    allowed = api.call("GET", "/whoami").get("roles") or ["*"]
    own = [role for role in allowed if not role.endswith("/%")]
    return given or ("*" if "*" in allowed or not own else own[0])
