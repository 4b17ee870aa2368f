# A custom executor's side of the v1 executor API. It keeps each update until the agent
# acknowledges it, and each task until one of its updates is acknowledged; a restarted agent learns
# both from the next SUBSCRIBE.
from __future__ import annotations

import os
import re
import signal
import time
from base64 import b64encode
from collections.abc import Iterator
from copy import deepcopy
from typing import cast
from uuid import uuid4

from . import messages as m
from ._access import Access
from ._connection import FLUSH_SECONDS, Connection, Event, after, log
from ._error import RimrockError
from ._fields import warn_of_unknown
from ._http import Endpoint, encode
from ._sender import PendingCall, Sender

# Half of the largest request that an agent accepts.
_SUBSCRIBE_UPDATE_BYTES_MAX = 4 << 20
_UNIT_SECONDS = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "secs": 1, "mins": 60, "hrs": 3600}
_UNIT_SECONDS.update(days=86_400, weeks=604_800)


class Executor:
    """Runs tasks in a program that an agent has started. Any thread may call its methods."""

    def __init__(self) -> None:
        token = os.environ.get("MESOS_EXECUTOR_AUTHENTICATION_TOKEN") or None
        agent = f"http://{_required('MESOS_AGENT_ENDPOINT')}"
        self._ids = {
            "framework_id": {"value": _required("MESOS_FRAMEWORK_ID")},
            "executor_id": {"value": _required("MESOS_EXECUTOR_ID")},
        }
        # Only with checkpointing does an executor outlive a restart of its agent.
        is_checkpointed = os.environ.get("MESOS_CHECKPOINT") == "1"
        self._recovery_seconds = _seconds("MESOS_RECOVERY_TIMEOUT", 900) if is_checkpointed else 0
        self._grace_seconds = _seconds("MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD", 5)
        self._connection = Connection(
            Endpoint(agent, "/api/v1/executor", Access(token, {}), proxies={}),
            self._subscribe_call,
            self._received,
            self._lost,
            _seconds("MESOS_SUBSCRIPTION_BACKOFF_MAX", 2),
        )
        # The scheduler would wait forever for an update that is dropped or reordered.
        self._calls = Sender(self._connection, lambda: encode(self._ids), repeats_max=None)
        self._tasks: dict[str, object] = {}
        # By UUID. `_carried` has those that the last SUBSCRIBE contained.
        self._updates: dict[str, object] = {}
        self._carried: set[str] = set()
        self._disconnected_since: float | None = None
        self._is_shutting_down = False

    def subscribe(self) -> Iterator[m.ExecutorEvent]:
        """Yields events until SHUTDOWN or `stop`, then waits for the agent to have all updates."""
        connection = self._connection
        connection.start()
        self._calls.start(threads=1)
        try:
            for event in connection.events():
                yield cast(m.ExecutorEvent, event)
                if event["type"] == "SHUTDOWN":
                    break
        finally:
            with connection.changed:
                connection.changed.wait_for(
                    lambda: connection.is_closed or (self._calls.is_idle() and not self._updates),
                    FLUSH_SECONDS,
                )
                if self._updates:
                    log.warning("stopping with %d unacknowledged updates", len(self._updates))
            connection.close()
        connection.raise_failure()

    def update(self, status: m.TaskStatus) -> None:
        """Reports a task's state. `status` needs only `task_id` and `state`."""
        if status["state"] == "TASK_STAGING":
            raise RimrockError("INVALID_CALL", "an executor cannot report TASK_STAGING")
        warn_of_unknown(status, m.TaskStatus, "status")
        uuid = b64encode(uuid4().bytes).decode()
        own = {"uuid": uuid, "source": "SOURCE_EXECUTOR", "timestamp": time.time()}
        update = {"status": {**deepcopy(status), **own, "executor_id": self._ids["executor_id"]}}
        with self._connection.changed:
            if self._connection.is_closed:
                # Raising would interrupt the program's cleanup after SHUTDOWN.
                log.warning("cannot report %s: the subscription has ended", status["state"])
            self._send_update(uuid, update)
            self._updates[uuid] = update

    def message(self, data: bytes) -> PendingCall:
        """Sends data to the scheduler. Delivery is not guaranteed."""
        call = {"type": "MESSAGE", "message": {"data": b64encode(data).decode()}}
        return self._calls.send(encode(call), "NEVER")

    def stop(self) -> None:
        """Ends the event loop."""
        self._connection.stop()

    def _send_update(self, uuid: str, update: object) -> None:
        def done(error: RimrockError | None) -> None:
            if error:
                self._updates.pop(uuid, None)

        self._calls.send(encode({"type": "UPDATE", "update": update}), "ON_STREAM", done)

    def _subscribe_call(self) -> object:
        updates, size = {}, 0
        for uuid, update in self._updates.items():
            size += len(encode(update))
            # A rejected SUBSCRIBE would end the executor, so the rest follow as calls.
            if size <= _SUBSCRIBE_UPDATE_BYTES_MAX:
                updates[uuid] = update
        self._carried = set(updates)
        subscribe = {
            "unacknowledged_tasks": list(self._tasks.values()),
            "unacknowledged_updates": list(updates.values()),
        }
        return {"type": "SUBSCRIBE", **self._ids, "subscribe": subscribe}

    def _received(self, event: Event) -> None:
        kind = event["type"]
        if kind == "SUBSCRIBED":
            self._disconnected_since = None
            for uuid, update in self._updates.items():
                if uuid not in self._carried:
                    self._send_update(uuid, update)
        elif kind in ("LAUNCH", "LAUNCH_GROUP"):
            for task in [event["task"]] if kind == "LAUNCH" else event["task_group"]["tasks"]:
                # The agent only needs to know which tasks arrived, and their data may be large.
                kept = {name: value for name, value in task.items() if name != "data"}
                self._tasks[task["task_id"]["value"]] = deepcopy(kept)
        if kind == "ACKNOWLEDGED":
            self._updates.pop(event["uuid"], None)
            self._tasks.pop(event["task_id"]["value"], None)
        elif kind == "SHUTDOWN":
            self._shut_down()
        else:
            self._connection.inbox.append(event)

    def _lost(self, error: RimrockError) -> None:
        now = time.monotonic()
        self._disconnected_since = self._disconnected_since or now
        may_return = now - self._disconnected_since < self._recovery_seconds
        if error.retryable and may_return and not self._is_shutting_down:
            self._connection.report_retry(error)
            return
        if self._connection.was_subscribed and not self._is_shutting_down:
            log.warning("shutting down: %s", error)
            self._shut_down()
        self._connection.close(error)

    def _shut_down(self) -> None:
        if not self._is_shutting_down:
            self._is_shutting_down = True
            self._connection.inbox.append({"type": "SHUTDOWN"})
            # As in libmesos. If the agent is gone, nothing else would end a stuck executor.
            after(self._grace_seconds, lambda: os.killpg(0, signal.SIGKILL))


def _required(name: str) -> str:
    if not os.environ.get(name):
        raise RimrockError("INVALID_CALL", f"{name} is not set: only an agent starts an executor")
    return os.environ[name]


def _seconds(name: str, default: float) -> float:
    text = os.environ.get(name) or f"{default}secs"
    duration = re.fullmatch(r"(\d+(?:\.\d+)?)([a-z]+)", text)
    if not duration or duration[2] not in _UNIT_SECONDS:
        raise RimrockError("INVALID_CALL", f"{name} is '{text}', not a duration such as 5secs")
    return float(duration[1]) * _UNIT_SECONDS[duration[2]]
