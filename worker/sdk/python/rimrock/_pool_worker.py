# A pool's worker: a custom executor with one task, which passes calls to a child process.
#
# It sends ("HELLO", Python version), receives ("SETUP", settings), and responds with ("READY",) or
# ("START_FAILED", cause). For each ("CALL", id, function or None for the last one, arguments), it
# sends one of ("DONE", id, seconds, pickle, traceback or None), ("CRASHED", id, cause),
# ("BROKEN", id, the initializer's traceback) and ("RETURNED", id). ("OUTPUT", stream, bytes)
# precedes the call's end. ("RELEASE", key) frees a part of a result, and ("QUIT",) ends the worker.
# ("NO_BUCKET", cause) explains why its parts travel as messages.
from __future__ import annotations

import io
import os
import shutil
import subprocess
import sys
import tarfile
import threading
import time
import traceback
from collections import deque
from itertools import islice
from typing import Any, Callable, NamedTuple

from . import messages as m
from ._access import Access
from ._api import Api
from ._executor import Executor
from ._http import Endpoint
from ._pool_cache import Cache, keys_in
from ._pool_call import PACKAGES_FOLDER
from ._pool_channel import Channel
from ._pool_child import Child, Output
from ._pool_exchange import RECORDS, Bucket, Exchange
from ._pool_globals import Wire

# A call that has waited this long is behind a slow one, and another worker may be idle.
_RETURN_SECONDS = 3.0
# Results share a message for this long, as long as the worker has enough to do.
_BATCH_SECONDS = 0.2
# Calls pause while so many bytes of results wait for the network, or they would fill the memory.
_BACKLOG_BYTES = 4 << 20
_BACKLOG_PARTS = 8
# The most output that a worker sends at once, and in a second. Its log has all of it.
_OUTPUT_BYTES = 256 << 10


class _Call(NamedTuple):
    id: int
    function: Wire
    arguments: Wire
    arrived_at: float


class Worker:
    def __init__(self, silence_seconds: float) -> None:
        self._silence_seconds = silence_seconds
        self._executor = Executor()
        self._channel = Channel(self._executor.message, silence_seconds, time.monotonic())
        self._task_id: m.TaskID = {"value": os.environ["MESOS_EXECUTOR_ID"]}
        self._is_connected = self._has_ended = False
        self._function: Wire = ((), ())
        self._cache, self._output = Cache(), Output()
        self._output_at, self._output_bytes = 0.0, 0
        self._child = Child(self._output)
        self._exchange: Exchange | None = None
        # The threads communicate through these. `_taking` guards `_calls` and `_needed`.
        self._taking = threading.RLock()
        self._events: deque[m.ExecutorEvent] = deque()
        self._calls: deque[_Call] = deque()
        #: The keys of the parts that the setup or the current call needs.
        self._needed: list[str] = []
        self._outcomes: deque[tuple[Any, ...]] = deque()
        self._has_news, self._has_calls = threading.Event(), threading.Event()

    def run(self) -> None:
        _start(self._communicate)
        try:
            for event in self._executor.subscribe():
                self._events.append(event)
                self._has_news.set()
        finally:
            self._kill_child()

    def _communicate(self) -> None:
        channel, batch_at = self._channel, 0.0
        while not self._has_ended:
            self._has_news.wait(0.1)
            self._has_news.clear()
            now = time.monotonic()
            while self._events:
                self._handle(self._events.popleft(), now)
            while (call := self._next_call(arrived_before=now - _RETURN_SECONDS)) is not None:
                self._outcomes.append(("RETURNED", call.id))
            # These calls have printed all that they will.
            count = len(self._outcomes)
            self._forward_output(now)
            if count and (self._is_running_dry() or now - batch_at > _BATCH_SECONDS):
                batch_at = now
                for _ in range(count):
                    channel.put(*self._outcomes.popleft())
            if self._exchange:
                self._exchange_parts(self._exchange)
            if now - channel.heard_at > self._silence_seconds:
                self._end("TASK_KILLED", f"The program was silent for {self._silence_seconds} s")
            elif self._is_connected:
                channel.flush(now)
            time.sleep(0.002)

    def _is_running_dry(self) -> bool:
        return len(self._outcomes) >= len(self._calls)

    def _forward_output(self, now: float) -> None:
        if now - self._output_at > 1 and len(self._channel.unconfirmed) < _BACKLOG_BYTES:
            self._output_at, self._output_bytes = now, 0
        for stream, data in self._output.read():
            self._has_news.set()
            if self._output_bytes <= _OUTPUT_BYTES:
                self._output_bytes += len(data)
                self._channel.put("OUTPUT", stream, data)
                if self._output_bytes > _OUTPUT_BYTES:
                    note = (
                        f"\n[Output may be missing. See: rimrock logs {self._task_id['value']}]\n"
                    )
                    self._channel.put("OUTPUT", stream, note.encode())

    def _exchange_parts(self, exchange: Exchange) -> None:
        exchange.bucket.poll()
        exchange.send_next()
        if problem := exchange.bucket.problem:
            exchange.bucket.problem = None
            self._channel.put("NO_BUCKET", problem)
        for key in self._keys_in_use():
            if key not in self._cache.sizes:
                exchange.want(key)

    def _keys_in_use(self) -> list[str]:
        """The next call's parts arrive while the current call runs."""
        with self._taking:
            wires = [wire for it in islice(self._calls, 1) for wire in (it.function, it.arguments)]
            return [*self._needed, *keys_in(wires)]

    def _store(self, key: str, content: bytes) -> None:
        # The lock keeps a call from starting with a part that is about to be deleted.
        with self._taking:
            self._cache.store(key, content, set(self._keys_in_use()))
        self._has_calls.set()

    def _handle(self, event: m.ExecutorEvent, now: float) -> None:
        if event["type"] == "SUBSCRIBED":
            self._is_connected = True
            self._channel.resume(now)
        elif event["type"] == "DISCONNECTED":
            self._is_connected = False
        elif event["type"] == "LAUNCH":
            self._executor.update({"task_id": self._task_id, "state": "TASK_RUNNING"})
            self._channel.put("HELLO", sys.version_info[:2])
        elif event["type"] == "KILL":
            self._end("TASK_KILLED", "The worker was killed")
        elif event["type"] == "MESSAGE":
            for kind, *fields in self._channel.receive(event["data"], now):
                self._receive(kind, fields, now)

    def _receive(self, kind: str, fields: list[Any], now: float) -> None:
        if kind == "CALL":
            self._function = fields[1] or self._function
            with self._taking:
                self._calls.append(_Call(fields[0], self._function, fields[2], now))
            self._has_calls.set()
        elif kind in RECORDS and self._exchange:
            self._exchange.receive(kind, *fields)
        elif kind == "RELEASE":
            self._cache.release(fields[0])
        elif kind == "SETUP":
            bucket = _bucket_of(fields[0]["bucket"], self._has_news)
            self._exchange = Exchange(self._channel, bucket, self._cache.results.get, self._store)
            _start(lambda: self._make_calls(fields[0]) if self._prepare(fields[0]) else None)
        else:
            self._end("TASK_FINISHED", "The pool has released the worker")

    def _next_call(self, arrived_before: float) -> _Call | None:
        with self._taking:
            is_due = self._calls and self._calls[0].arrived_at < arrived_before
            return self._calls.popleft() if is_due else None

    def _await_parts(self, wires: list[Wire]) -> None:
        with self._taking:
            self._needed = list(keys_in(wires))
        while any(key not in self._cache.sizes for key in self._needed):
            self._has_news.set()
            self._has_calls.wait()
            self._has_calls.clear()

    def _prepare(self, settings: dict[str, Any]) -> bool:
        self._await_parts([(it, ()) for it in settings["archives"]])
        try:
            for archive in settings["archives"]:
                _extract(self._cache.read(archive))
            problem = _install(settings["pip"]) if settings["pip"] else None
        except OSError as error:
            problem = f"It cannot store `files`: {error}"
        self._report(*(("START_FAILED", problem) if problem else ("READY",)))
        return not problem

    def _make_calls(self, settings: dict[str, Any]) -> None:
        initializer, fresh_bytes = settings["initializer"], 0
        while not self._has_ended:
            if fresh_bytes > _BACKLOG_BYTES or len(self._cache.results) > _BACKLOG_PARTS:
                self._await_delivery()
                fresh_bytes = 0
            while (call := self._next_call(arrived_before=float("inf"))) is None:
                self._has_calls.wait()
                self._has_calls.clear()
            started_at = time.monotonic()
            self._await_parts([*(initializer or ()), call.function, call.arguments])
            kind, *fields = self._child.call(initializer, call.function, call.arguments)
            if kind == "STALE":
                self._replace_child()
                kind, *fields = self._child.call(initializer, call.function, call.arguments)
            if kind == "DONE":
                self._cache.add_result(fields[0])
                fresh_bytes += sum(map(len, fields[0]))
                fields.insert(0, time.monotonic() - started_at)
            self._report(kind, call.id, *fields)
            if kind != "DONE" or self._child.calls == settings["max_tasks_per_child"]:
                self._replace_child()

    def _replace_child(self) -> None:
        self._child.close()
        if not self._has_ended:
            self._child = Child(self._output)

    def _await_delivery(self) -> None:
        self._has_news.set()
        while (
            self._outcomes
            or len(self._channel.unconfirmed) > _BACKLOG_BYTES
            or len(self._cache.results) > _BACKLOG_PARTS
        ):
            time.sleep(0.01)

    def _report(self, *outcome: object) -> None:
        # The end of the worker is not the call's fault.
        if not self._has_ended:
            self._outcomes.append(outcome)
        if self._is_running_dry():
            self._has_news.set()

    def _end(self, state: m.TaskState, message: str) -> None:
        if not self._has_ended:
            self._kill_child()
            self._executor.update({"task_id": self._task_id, "state": state, "message": message})
            self._executor.stop()

    def _kill_child(self) -> None:
        self._has_ended = True
        self._child.kill()
        # The sandbox stays for days, and only its logs are of use then.
        for folder in (self._cache.folder, PACKAGES_FOLDER):
            shutil.rmtree(folder, ignore_errors=True)


def _bucket_of(transfer_id: str, has_news: threading.Event) -> Bucket:
    """The agent passes the requests on, because only it has credentials and knows the way."""
    access = Access(os.environ.get("MESOS_EXECUTOR_AUTHENTICATION_TOKEN") or None, {})
    agent = Endpoint(f"http://{os.environ['MESOS_AGENT_ENDPOINT']}", "", access, proxies={})
    own = {it: os.environ[f"MESOS_{it.upper()}_ID"] for it in ("framework", "executor")}
    return Bucket(Api(agent), "/api/v1/executor/transfers", {**own, "id": transfer_id}, has_news)


def _install(requirements: list[str]) -> str | None:
    """Returns the problem, if there is one."""
    options = ["--quiet", "--no-input", "--disable-pip-version-check"]
    # Compiling every module takes longer than the rest, and calls import few of them.
    options += ["--no-compile", "--target", PACKAGES_FOLDER]
    command = [sys.executable, "-m", "pip", "install", *options, *requirements]
    pip = subprocess.run(command, stderr=subprocess.PIPE, check=False)
    text = pip.stderr.decode(errors="replace")
    print(text, end="", file=sys.stderr, flush=True)
    errors = [it for it in text.splitlines() if it.startswith("ERROR")] or text.splitlines()
    return f"pip has failed: {''.join(errors[-1:])[:500]}" if pip.returncode else None


def _extract(archive: bytes) -> None:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        # Python 3.12 warns without a filter, and 3.9 has no such parameter.
        vars(tar)["extraction_filter"] = lambda member, _: member
        tar.extractall()


def _start(work: Callable[[], object]) -> None:
    threading.Thread(target=_or_exit, args=[work], daemon=True).start()


def _or_exit(work: Callable[[], object]) -> None:
    """A worker that lost a thread would keep its calls forever."""
    try:
        work()
    except BaseException:  # noqa: BLE001
        traceback.print_exc()
        os._exit(1)
