# Asks the master about the tasks and operations that may be alive, again with back-off until each
# is answered. The answers are ordinary events. All methods need the connection's lock.
from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from threading import Timer

from . import messages as m
from ._connection import Connection, after, back_off
from ._http import encode
from ._sender import Sender

# Nothing marks the last answer about all tasks. But the master answers in order, so a question
# about a task that does not exist is answered after it.
PROBE = ("task", "rimrock-end-of-reconciliation")
_IDS_PER_CALL = 20_000
_TASK_ENDS = ("FINISHED", "FAILED", "KILLED", "ERROR", "LOST", "DROPPED", "GONE")

# "task" or "operation", and its ID.
Key = tuple[str, str]


def is_terminal(state: m.TaskState | m.OperationState) -> bool:
    """Whether a task or an operation has ended. An unreachable or unknown one may still return."""
    return state.partition("_")[2] in (*_TASK_ENDS, "GONE_BY_OPERATOR")


def created_by(operations: list[m.OfferOperation]) -> dict[Key, m.AgentID | None]:
    created: dict[Key, m.AgentID | None] = {}
    for operation in operations:
        tasks = operation["launch"].get("task_infos", []) if "launch" in operation else []
        if "launch_group" in operation:
            tasks = operation["launch_group"]["task_group"].get("tasks", [])
        created.update({("task", task["task_id"]["value"]): task["agent_id"] for task in tasks})
        if "id" in operation:
            created["operation", operation["id"]["value"]] = None
    return created


class Reconciliation:
    def __init__(self, connection: Connection, sender: Sender) -> None:
        self._connection = connection
        self._sender = sender
        self.alive: dict[Key, m.AgentID | None] = {}
        self._unanswered: dict[Key, None] = {}
        self._timer: Timer | None = None

    @property
    def is_answered(self) -> bool:
        return not self._unanswered

    def update(self, key: Key, *, has_ended: bool, agent_id: m.AgentID | None) -> None:
        self._unanswered.pop(key, None)
        if has_ended:
            self.alive.pop(key, None)
        else:
            self.alive[key] = agent_id or self.alive.get(key)

    def ask(self, keys: list[Key]) -> None:
        keys = [key for key in keys if key in self.alive]
        self._unanswered.update(dict.fromkeys(keys))
        self._send(keys)
        if keys and not self._timer:
            self._schedule(0)

    def _schedule(self, attempt: int) -> None:
        def repeat() -> None:
            with self._connection.changed:
                self._timer = None
                if self._unanswered and self._connection.live:
                    self._send(list(self._unanswered))
                    self._schedule(attempt + 1)

        self._timer = after(back_off(attempt, 5, 60), repeat)

    def _send(self, keys: list[Key]) -> None:
        if PROBE in keys:
            self._sender.send(encode({"type": "RECONCILE", "reconcile": {}}), "ON_STREAM")
        for kind, call in (("task", "reconcile"), ("operation", "reconcile_operations")):
            entries = self._entries(kind, keys)
            while part := list(islice(entries, _IDS_PER_CALL)):
                body = encode({"type": call.upper(), call: {f"{kind}s": part}})
                self._sender.send(body, "ON_STREAM")

    def _entries(self, kind: str, keys: list[Key]) -> Iterator[object]:
        for key in keys:
            if key[0] == kind:
                agent = {"agent_id": self.alive[key]} if self.alive[key] else {}
                yield {f"{kind}_id": {"value": key[1]}, **agent}
