# A pool's worker: a custom executor with one task, which passes calls to a child process.
#
# It receives ("FILES", *archives), ("CALL", id, function or None for the last one, arguments) and
# ("QUIT",). It sends ("READY", Python version), ("START_FAILED", cause), and for each call
# one of ("DONE", id, seconds, pickle, traceback or None), ("CRASHED", id, cause)
# and ("RETURNED", id).
from __future__ import annotations

import io
import os
import subprocess
import sys
import tarfile
import threading
import time
import traceback
from collections import deque
from multiprocessing import Pipe
from typing import Any, Callable, NamedTuple

from . import messages as m
from ._executor import Executor
from ._pool_channel import Channel

# A call that has waited this long is behind a slow one, and another worker may be idle.
_RETURN_SECONDS = 3.0
# Results share a message for this long, as long as the worker has enough to do.
_BATCH_SECONDS = 0.2
# Calls pause while so many bytes of results wait for the network, or they would fill the memory.
_BACKLOG_BYTES = 4 << 20


class _Call(NamedTuple):
    id: int
    function: bytes
    arguments: bytes
    arrived_at: float


class Worker:
    def __init__(self, silence_seconds: float) -> None:
        self._silence_seconds = silence_seconds
        self._executor = Executor()
        self._channel = Channel(self._executor.message, silence_seconds, time.monotonic())
        self._task_id: m.TaskID = {"value": os.environ["MESOS_EXECUTOR_ID"]}
        self._is_connected = self._has_ended = False
        self._function = b""
        self._child: subprocess.Popen[bytes] | None = None
        # The threads communicate through these. Only `_calls` has two readers, and needs a lock.
        self._taking = threading.Lock()
        self._events: deque[m.ExecutorEvent] = deque()
        self._calls: deque[_Call] = deque()
        self._outcomes: deque[tuple[Any, ...]] = deque()
        self._has_news, self._has_calls = threading.Event(), threading.Event()

    def run(self) -> None:
        for work in (self._make_calls, self._communicate):
            threading.Thread(target=_or_exit, args=[work], daemon=True).start()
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
            if self._outcomes and (self._is_running_dry() or now - batch_at > _BATCH_SECONDS):
                batch_at = now
                for _ in range(len(self._outcomes)):
                    channel.put(*self._outcomes.popleft())
            if now - channel.heard_at > self._silence_seconds:
                self._end("TASK_KILLED", f"The program was silent for {self._silence_seconds} s")
            elif self._is_connected:
                channel.flush(now)
            time.sleep(0.002)

    def _is_running_dry(self) -> bool:
        return len(self._outcomes) >= len(self._calls)

    def _handle(self, event: m.ExecutorEvent, now: float) -> None:
        if event["type"] == "SUBSCRIBED":
            self._is_connected = True
            self._channel.resume(now)
        elif event["type"] == "DISCONNECTED":
            self._is_connected = False
        elif event["type"] == "LAUNCH":
            self._executor.update({"task_id": self._task_id, "state": "TASK_RUNNING"})
            self._channel.put("READY", sys.version_info[:2])
        elif event["type"] == "KILL":
            self._end("TASK_KILLED", "The worker was killed")
        elif event["type"] == "MESSAGE":
            for kind, *fields in self._channel.receive(event["data"], now):
                if kind == "CALL":
                    self._function = fields[1] or self._function
                    self._calls.append(_Call(fields[0], self._function, fields[2], now))
                    self._has_calls.set()
                elif kind == "FILES":
                    try:
                        for archive in fields:
                            _extract(archive)
                    except OSError as error:
                        self._channel.put("START_FAILED", f"It cannot store `files`: {error}")
                else:
                    self._end("TASK_FINISHED", "The pool has released the worker")

    def _next_call(self, arrived_before: float) -> _Call | None:
        with self._taking:
            is_due = self._calls and self._calls[0].arrived_at < arrived_before
            return self._calls.popleft() if is_due else None

    def _make_calls(self) -> None:
        while not self._has_ended:
            pipe, other_end = Pipe()
            command = [sys.executable, "-u", sys.argv[0], "call", str(other_end.fileno())]
            self._child = child = subprocess.Popen(command, pass_fds=[other_end.fileno()])
            other_end.close()
            function, fresh_bytes = None, 0
            while True:
                if fresh_bytes > _BACKLOG_BYTES:
                    self._await_delivery()
                    fresh_bytes = 0
                while (call := self._next_call(arrived_before=float("inf"))) is None:
                    self._has_calls.wait()
                    self._has_calls.clear()
                started_at = time.monotonic()
                try:
                    pipe.send(
                        (None if call.function is function else call.function, call.arguments)
                    )
                    outcome = pipe.recv()
                except (EOFError, OSError):
                    break
                function, fresh_bytes = call.function, fresh_bytes + len(outcome[0])
                self._report("DONE", call.id, time.monotonic() - started_at, *outcome)
            pipe.close()
            child.kill()
            code = child.wait()
            cause = f"exited with {code}" if code >= 0 else f"got signal {-code}"
            hint = ", as when it exceeds `mem`" if code == -9 else ""
            self._report("CRASHED", call.id, f"Its process {cause}{hint}")

    def _await_delivery(self) -> None:
        self._has_news.set()
        while self._outcomes or len(self._channel.unconfirmed) > _BACKLOG_BYTES:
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
        if self._child:
            self._child.kill()


def _extract(archive: bytes) -> None:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        # Python 3.12 warns without a filter, and 3.9 has no such parameter.
        vars(tar)["extraction_filter"] = lambda member, _: member
        tar.extractall()


def _or_exit(work: Callable[[], None]) -> None:
    """A worker that lost a thread would keep its calls forever."""
    try:
        work()
    except BaseException:  # noqa: BLE001
        traceback.print_exc()
        os._exit(1)
