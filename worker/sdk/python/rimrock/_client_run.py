# A submitted run: waiting for it, and reading its logs, through outages of the control plane.
from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from typing import Any, Callable, Literal, TypeVar

from ._api import Api
from ._error import InterceptedError, RimrockError

RunState = Literal["WAITING", "RUNNING", "KILLING", "FINISHED", "FAILED", "KILLED", "TIMED_OUT"]
LogStream = Literal["stdout", "stderr"]
_T = TypeVar("_T")

_log = logging.getLogger("rimrock")
_LOG_TYPE = "application/vnd.rimrock.log"
_WITHOUT_LOG = ("LOG_NOT_STARTED", "LOG_GONE", "LOG_UNREACHABLE")
_PATIENCE_SECONDS = 30
# Longer than an agent's grace period.
_STOP_SECONDS = 10
# Three missed heartbeats.
_SILENCE_SECONDS = 45
# A request may outlast a deadline by this much, so that `wait(0)` gets a response.
_REQUEST_SECONDS_MIN = 1


class RunFailedError(Exception):
    """A run has ended in another state than FINISHED."""

    run: Run


class Run:
    """A run, as `Client.submit` and `Client.get` return it.

    `info` is the run's JSON in the HTTP API. Like `state` and `exit_code`, it is as of the last
    `wait`, `kill` or `refresh`.
    """

    def __init__(self, api: Api, info: dict[str, Any], *, is_own: bool = False) -> None:
        self.id: str = info["id"]
        self.info = info
        self._api = api
        self._path = f"/runs/{self.id}"
        self._is_own = is_own

    def __repr__(self) -> str:
        return f"<Run {self.id} {self.state}>"

    @property
    def state(self) -> RunState:
        state: RunState = self.info["state"]
        return state

    @property
    def exit_code(self) -> int | None:
        """0 if it has finished, else that of its first failed task. None if there is none."""
        return 0 if self.state == "FINISHED" else self._failed_task().get("exitCode")

    def refresh(self) -> Run:
        self.info = patiently(lambda: self._api.call("GET", self._path), _PATIENCE_SECONDS)
        return self

    def wait(self, timeout: float | None = None, *, check: bool = True) -> Run:
        """Returns the run when it has ended, however long the control plane is unreachable.

        With `check`, it raises RunFailedError unless the run has succeeded. After `timeout`
        seconds it raises TimeoutError, and the run continues. Ctrl-C kills a run from `submit`,
        and waits up to 10 s for its end, or until a second Ctrl-C. A run from `get` continues.
        """
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        try:
            self._await_end(deadline)
        except TimeoutError:
            raise TimeoutError(f"run {self.id} is still {self.state} after {timeout:g} s") from None
        except KeyboardInterrupt:
            if self._is_own:
                self._stop()
            raise
        if check and self.state != "FINISHED":
            raise self._failure(deadline)
        return self

    def kill(self) -> Run:
        """Cancels the pending instances, and starts to stop the others. `wait` sees their end."""
        self._kill(_PATIENCE_SECONDS)
        return self

    def logs(
        self,
        instance: int | None = None,
        *,
        stream: LogStream = "stdout",
        tail: int | None = None,
        attempt: int | None = None,
        task: str | None = None,
    ) -> str:
        """Returns the output so far: of one instance, numbered from 1, or else of all in order.

        `tail` is a number of lines. `attempt` defaults to the latest. `task` names one of a group.
        """
        numbers = range(1, self.info["instances"] + 1) if instance is None else [instance]
        query = {"stream": stream, "tail": tail, "attempt": attempt, "task": task}
        pieces: list[bytes] = []
        for number in numbers:
            try:
                pieces += self._read({**query, "instance": number})
            except RimrockError as error:
                # One instance without a log must not hide the others.
                if len(numbers) == 1 or error.server_code not in _WITHOUT_LOG:
                    raise
                if error.server_code != "LOG_NOT_STARTED":
                    _log.warning("%s", error)
        return b"".join(pieces).decode(errors="replace")

    def follow(
        self, instance: int = 1, *, stream: LogStream = "stdout", task: str | None = None
    ) -> Iterator[str]:
        """Yields an instance's lines as it writes them, from its start through all its retries.

        Each line keeps its line end. Ctrl-C stops only the following.
        """
        query = {"instance": instance, "stream": stream, "task": task, "follow": True}
        attempt, pause = 1, 0.05
        while True:
            line = bytearray()
            try:
                for data in self._read({**query, "attempt": attempt}):
                    *ends, rest = data.split(b"\n")
                    for end in ends:
                        yield (line + end + b"\n").decode(errors="replace")
                        line.clear()
                    line += rest
            except RimrockError as error:
                code = error.server_code
                # A member that has ended starts again if its gang does.
                is_over = code == "LOG_NOT_FOUND" and attempt > 1
                if is_over and ("gang" not in self.info or "ended" in self.info):
                    return
                if is_over:
                    self.refresh()
                if is_over or code == "LOG_NOT_STARTED":
                    time.sleep(pause := min(1.5 * pause, 2))
                    continue
                if code not in ("LOG_GONE", "LOG_UNREACHABLE"):
                    raise
                _log.warning("%s", error)
            if line:
                yield line.decode(errors="replace")
            attempt, pause = attempt + 1, 0.05

    def _read(self, query: dict[str, Any], seconds: float = _PATIENCE_SECONDS) -> Iterator[bytes]:
        """Reads one attempt, and resumes it after a broken response."""
        patience, accept, start = _Patience(), _LOG_TYPE, dict[str, Any]()
        while True:
            try:
                path, headers = f"{self._path}/log", {"accept": accept}
                with self._api.stream("GET", path, query | start, headers=headers) as body:
                    query = {**query, "attempt": body.response.getheader("Rimrock-Attempt")}
                    for progress, data in body.log_records():
                        patience = _Patience()
                        position = progress["position"]
                        start = {"tail": None, "offset": position.pop("offset")}
                        accept = _LOG_TYPE + "".join(f';{k}="{v}"' for k, v in position.items())
                        if progress["hasGap"]:
                            _log.warning("a part of the log of run %s is no longer kept", self.id)
                        yield data
                        if progress["state"] in ("EXITED", query.get("follow") or "CURRENT"):
                            return
            except RimrockError as error:
                if start and error.server_code == "LOG_NOT_STARTED":
                    # Its agent is restarting. The caller would begin again at the first line.
                    error.code = "UNAVAILABLE"
                has_ended = error.server_code in ("LOG_UNREACHABLE", "BUCKET_FAILED")
                may_write = query.get("follow") and not has_ended
                patience.pause(error, math.inf if may_write else seconds)

    def _await_end(self, deadline: float) -> None:
        patience = _Patience()
        while True:
            try:
                if self._has_ended(deadline):
                    return
                if time.monotonic() < deadline:
                    for name, event in self._events(deadline):
                        patience = _Patience()
                        # The run may have ended before the stream was ready.
                        is_news = name is None and event["definition"]["id"] == self.id
                        if (is_news or name == "ready") and self._has_ended(deadline):
                            return
            except RimrockError as error:
                patience.pause(error, math.inf, deadline)
            if time.monotonic() >= deadline:
                raise TimeoutError

    def _has_ended(self, deadline: float) -> bool:
        self.info = _before(deadline, lambda: self._api.call("GET", self._path))
        return "ended" in self.info

    def _events(self, deadline: float) -> Iterator[tuple[str | None, Any]]:
        query = {"types": "run.finished,run.failed,run.killed", "role": self.info["role"]}
        connect = partial(self._api.stream, "GET", "/events", query, silence=_SILENCE_SECONDS)
        with _before(deadline, connect) as body:
            left = min(deadline - time.monotonic(), threading.TIMEOUT_MAX)
            timer = threading.Timer(left, body.interrupt)
            timer.daemon = True
            timer.start()
            try:
                yield from body.events()
            finally:
                timer.cancel()

    def _kill(self, seconds: float) -> None:
        self.info = patiently(lambda: self._api.call("POST", f"{self._path}/kill"), seconds)

    def _stop(self) -> None:
        _log.warning("killing run %s; press Ctrl-C again to exit without waiting", self.id)
        try:
            _before(time.monotonic() + _STOP_SECONDS, lambda: self._kill(_STOP_SECONDS))
        except (RimrockError, TimeoutError) as error:
            _log.warning("could not kill the run (%s); use: rimrock runs kill %s", error, self.id)
            return
        with suppress(TimeoutError, RimrockError):
            self._await_end(time.monotonic() + _STOP_SECONDS)

    def _failed_task(self) -> dict[str, Any]:
        """A failure counts before the kills that it has caused."""
        tasks = self.info.get("tasks", [])
        bad = (it for it in tasks if it.get("exitCode") and it.get("reason") != "GANG_ENDED")
        failed: dict[str, Any] = min(bad, key=lambda it: it["state"] == "TASK_KILLED", default={})
        return failed

    def _failure(self, deadline: float) -> RunFailedError:
        text = f"run {self.id} ended as {self.state}: {self.info.get('message', 'no reason given')}"
        if task := self._failed_task():
            name = task["id"].rpartition(".")[2] if "parentContainerId" in task else None
            query = {"instance": task.get("instance"), "task": name, "stream": "stderr", "tail": 20}
            # The failure matters more than its log.
            with suppress(RimrockError, TimeoutError):
                tail = _before(deadline, lambda: b"".join(self._read(query, 0)))
                text += "\n" + tail.decode(errors="replace")
        error = RunFailedError(text.rstrip())
        error.run = self
        return error


class _Patience:
    """Spaces the attempts during one outage."""

    def __init__(self) -> None:
        self._failures = 0
        self._since = 0.0

    def pause(self, error: RimrockError, seconds: float, deadline: float = math.inf) -> None:
        """Raises `error` if a retry cannot help, or if the outage has lasted for `seconds`."""
        now = time.monotonic()
        self._since = self._since if self._failures else now
        # A sign-in page or an untrusted certificate does not go away as an outage does.
        if isinstance(error, InterceptedError):
            seconds = min(seconds, _PATIENCE_SECONDS)
        if not error.retryable or now - self._since >= seconds:
            raise error
        self._failures += 1
        if self._failures == 5 and seconds == math.inf:
            _log.warning("%s; retrying", error)
        delay = max(0.05 * 2 ** min(self._failures, 5), error.retry_after_seconds)
        time.sleep(max(0, min(delay, seconds, deadline - now)))


def _before(deadline: float, request: Callable[[], _T]) -> _T:
    """Raises TimeoutError at the deadline, and leaves the request to end on its own thread.

    A socket's timeout would not cover a response that trickles, a DNS lookup, or a token's renewal.
    """
    seconds = max(deadline - time.monotonic(), _REQUEST_SECONDS_MIN)
    if seconds > threading.TIMEOUT_MAX:
        return request()
    outcome: Future[_T] = Future()

    def run() -> None:
        try:
            outcome.set_result(request())
        except BaseException as error:  # noqa: BLE001 (The caller raises it.)
            outcome.set_exception(error)

    threading.Thread(target=run, name="rimrock", daemon=True).start()
    if not wait([outcome], seconds).done:
        raise TimeoutError("the cluster did not respond in time")
    return outcome.result()


def patiently(call: Callable[[], _T], seconds: float = math.inf) -> _T:
    patience = _Patience()
    while True:
        try:
            return call()
        except RimrockError as error:
            patience.pause(error, seconds)
