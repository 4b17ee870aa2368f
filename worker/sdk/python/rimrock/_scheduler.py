# A framework's side of the v1 scheduler API.
from __future__ import annotations

import os
from base64 import b64encode
from collections import deque
from collections.abc import Iterator, Sequence
from copy import copy, deepcopy
from threading import RLock
from typing import Any, Callable, Literal, cast

from . import messages as m
from ._access import Access
from ._connection import FLUSH_SECONDS, Connection, Event, log
from ._error import RimrockError
from ._fields import warn_of_unknown
from ._http import Endpoint, encode
from ._reconciliation import PROBE, Reconciliation, created_by, is_terminal
from ._sender import OnDone, PendingCall, Repeat, Sender

_HANDLED_MAX = 4096
# Long enough for tasks to survive a broken connection.
_FAILOVER_SECONDS = 120
# With a shorter failover timeout, closing a stream risks the framework and all of its tasks.
_REPLACE_FAILOVER_SECONDS_MIN = 60
_ABOUT_OFFERS = ("OFFERS", "RESCIND", "INVERSE_OFFERS", "RESCIND_INVERSE_OFFER")
_UPDATES = ("UPDATE", "UPDATE_OPERATION_STATUS")


class Scheduler:
    """Receives offers and launches tasks. It reconnects, reconciles and acknowledges by itself.

    Calls return at once, from any thread, and reach the master in order. An unknown field in a
    call is logged as a warning. The framework's `failover_timeout` defaults to 120 seconds.

    In a `with` statement, it stays connected until the block ends. It then calls `teardown`, unless
    you have called `stop`, or set a `failover_timeout` so that the tasks outlive the program.

    With `reports_reconciled`, a RECONCILED event follows each SUBSCRIBED event once the master has
    reported every known task. Wait for it before you replace tasks that seem to be missing.
    """

    def __init__(
        self,
        master: str | Endpoint,
        framework: m.FrameworkInfo,
        *,
        token: str | Callable[[], str] | None = None,
        acknowledge: Literal["AUTOMATIC", "EXPLICIT"] = "AUTOMATIC",
        offer_constraints: m.OfferConstraints | None = None,
        reports_reconciled: bool = False,
    ) -> None:
        if acknowledge not in ("AUTOMATIC", "EXPLICIT"):
            raise RimrockError("INVALID_CALL", "'acknowledge' must be AUTOMATIC or EXPLICIT")
        if isinstance(master, str):
            master = Endpoint(master, "", Access(token, os.environ), os.environ)
        endpoint = copy(master)
        endpoint.path = "/api/v1/scheduler"
        endpoint.url += endpoint.path
        self._connection = Connection(endpoint, self._subscribe_call, self._received, self._lost)
        self._lock = self._connection.changed
        self._alone_lock = RLock()
        self._calls = Sender(self._connection, self._envelope)
        # Their order does not matter, so they never wait behind other calls.
        self._acknowledgements = Sender(self._connection, self._envelope)
        self._reconciliation = Reconciliation(self._connection, self._calls)
        self._framework = deepcopy(framework)
        self._outlives_block = "failover_timeout" in framework
        self._framework.setdefault("failover_timeout", _FAILOVER_SECONDS)
        self._reports_reconciled = reports_reconciled
        self._owes_reconciled = self._is_in_block = False
        self._offer_constraints = deepcopy(offer_constraints)
        self._is_automatic = acknowledge == "AUTOMATIC"
        self._suppressed: set[str] = set()
        self._requests: m.Requests = {}
        self._requests_pending = 0
        self._unhandled: set[str] = set()
        self._handled: dict[str, None] = {}
        self._is_tearing_down = self._is_removed = self._was_stopped = False
        if "id" in framework:
            self._reconciliation.alive[PROBE] = None

    def __enter__(self) -> Scheduler:  # noqa: PYI034 (Python 3.9 has no Self.)
        self._is_in_block = True
        return self

    def __exit__(self, *_: object) -> None:
        self._is_in_block, connection = False, self._connection
        try:
            tears_down = not self._outlives_block and not connection.is_stopping
            if tears_down and connection.live:
                self.teardown()
            elif tears_down and connection.was_subscribed and not connection.is_closed:
                log.warning("not connected, so the tasks may run until the failover timeout")
        finally:
            self._disconnect()
        connection.raise_failure()

    @property
    def framework_id(self) -> str | None:
        """Pass it as the framework's `id` after a restart, to take over its tasks."""
        return self._framework["id"]["value"] if "id" in self._framework else None

    def subscribe(self, timeout: float | None = None) -> Iterator[m.SchedulerEvent]:
        """Yields events until `teardown` or `stop`. Raises if reconnecting cannot help.

        After `timeout` seconds without an event, it yields a TIMEOUT event. Leaving the loop
        disconnects, except in a `with` statement. After that, `kill`, `shutdown` and `teardown`
        connect once more and wait for the response, and other calls log that they were not sent.
        After `stop`, only `teardown` does that. They raise FAILED_OVER if a successor is connected.
        """
        connection = self._connection
        connection.start()
        self._calls.start(threads=1)
        self._acknowledgements.start(threads=3)
        try:
            for event in connection.events(timeout):
                # The program may change the event.
                call = _acknowledgement(event["status"]) if event["type"] in _UPDATES else None
                yield cast(m.SchedulerEvent, event)
                if call and self._is_automatic:
                    self._mark_handled(*call)
        finally:
            if not self._is_in_block:
                self._disconnect()
        connection.raise_failure()

    def launch(
        self, offer: m.Offer, tasks: Sequence[m.NewTask], filters: m.Filters | None = None
    ) -> PendingCall:
        """Launches tasks on an offer, and declines the rest of it."""
        infos: list[Any] = [
            {**task, "task_id": _id(task["task_id"]), "agent_id": offer["agent_id"]}
            for task in tasks
        ]
        return self.accept([offer], [{"type": "LAUNCH", "launch": {"task_infos": infos}}], filters)

    def accept(
        self,
        offers: Sequence[m.Offer],
        operations: Sequence[m.OfferOperation],
        filters: m.Filters | None = None,
    ) -> PendingCall:
        """Never repeated. If the call is lost, updates report what became of its tasks."""
        ids, created = [offer["id"] for offer in offers], created_by(list(operations))

        def reconcile(error: RimrockError | None) -> None:
            if error:
                self._replace_stream()
            self._reconciliation.ask(list(created))

        def done(error: RimrockError | None) -> None:
            if error and error.retryable:
                # The call may still arrive. It must find its offers gone before its tasks are
                # reported as lost, which a queued KILL or RECONCILE would also cause.
                filters = {"refuse_seconds": 0}
                self._call("DECLINE", "FIRST", reconcile, offer_ids=ids, filters=filters)
            elif error:
                reconcile(None)

        with self._lock:
            fields = {"offer_ids": ids, "operations": list(operations), "filters": filters}
            call = self._call("ACCEPT", "NEVER", done, **fields)
            self._reconciliation.alive.update(created)
        return call

    def decline(self, offer: m.Offer, filters: m.Filters | None = None) -> PendingCall:
        return self._call("DECLINE", "ON_STREAM", offer_ids=[offer["id"]], filters=filters)

    def suppress(self, roles: list[str] | None = None) -> PendingCall:
        """Pauses offers for `roles` (default: all) until `revive`, even across reconnections."""
        with self._lock:
            chosen = self._chosen(roles)
            self._suppressed |= chosen
            return self._call("SUPPRESS", "ALWAYS", roles=roles)

    def revive(self, roles: list[str] | None = None) -> PendingCall:
        """Undoes `suppress`, and the delays from earlier declines."""

        def done(error: RimrockError | None) -> None:
            # The offers would stop for good if this call is lost, or if a SUPPRESS arrives late.
            if (error and error.retryable) or self._calls.stream_in_doubt is self._connection.live:
                self._replace_stream()

        with self._lock:
            undone = self._suppressed & self._chosen(roles)
            self._suppressed -= undone
            return self._call("REVIVE", "ALWAYS", done if undone else None, roles=roles)

    def claim(
        self,
        claims: Sequence[m.Claim],
        *,
        budgets: Sequence[m.Budget] = (),
        backfill_roles: Sequence[str] = (),
        wants_notice: bool = False,
    ) -> PendingCall:
        """Replaces what the framework is waiting for, and the settings. See `ClaimOffers`."""
        requests: m.Requests = {
            "claims": deepcopy(list(claims)),
            "budgets": deepcopy(list(budgets)),
            "backfill_roles": list(backfill_roles),
            "wants_notice": wants_notice,
        }

        def done(error: RimrockError | None) -> None:
            self._requests_pending -= 1
            if not error or error.retryable:
                self._requests = requests

        with self._lock:
            call = self._call("REQUEST", "ALWAYS", done, rimrock=requests)
            self._requests_pending += 1
        return call

    def kill(self, task_id: str | m.TaskID, policy: m.KillPolicy | None = None) -> PendingCall:
        return self._end_tasks("KILL", task_id=_id(task_id), kill_policy=policy)

    def reconcile(self, task_ids: Sequence[str | m.TaskID] = ()) -> PendingCall:
        """Requests an UPDATE event with the state of each task (default: all)."""
        return self._call("RECONCILE", "ALWAYS", tasks=[{"task_id": _id(it)} for it in task_ids])

    def shutdown(self, agent_id: str | m.AgentID, executor_id: str | m.ExecutorID) -> PendingCall:
        """Shuts down a custom executor and its tasks."""
        ids = {"agent_id": _id(agent_id), "executor_id": _id(executor_id)}
        return self._end_tasks("SHUTDOWN", **ids)

    def message(
        self, agent_id: str | m.AgentID, executor_id: str | m.ExecutorID, data: bytes
    ) -> PendingCall:
        """Sends data to a custom executor. Delivery is not guaranteed."""
        ids = {"agent_id": _id(agent_id), "executor_id": _id(executor_id)}
        return self._call("MESSAGE", "NEVER", None, **ids, data=b64encode(data).decode())

    def acknowledge(self, status: m.TaskStatus | m.OperationStatus) -> None:
        """Confirms that an update was handled. Needed only with `acknowledge="EXPLICIT"`."""
        if call := _acknowledgement(status):
            self._acknowledgements.send(call[1], "ALWAYS")

    def update_framework(
        self, framework: m.FrameworkInfo, offer_constraints: m.OfferConstraints | None = None
    ) -> PendingCall:
        """Changes the framework's settings. Without `offer_constraints`, the current ones stay."""
        with self._lock:
            if "id" not in self._framework:
                raise RimrockError("NOT_SUBSCRIBED", "wait for the SUBSCRIBED event")
            info: m.FrameworkInfo = {**deepcopy(framework), "id": self._framework["id"]}
            info.setdefault("failover_timeout", self._framework["failover_timeout"])
            kept = self._offer_constraints
            constraints = kept if offer_constraints is None else deepcopy(offer_constraints)

            def done(error: RimrockError | None) -> None:
                if not error:
                    self._framework, self._offer_constraints = info, constraints
                    self._outlives_block |= "failover_timeout" in framework

            fields = self._settings(info, constraints)
            return self._call("UPDATE_FRAMEWORK", "ALWAYS", done, **fields)

    def send(self, call: m.SchedulerCall) -> PendingCall:
        """Sends any other call of the scheduler API, once."""
        if "type" not in call or call["type"] in ("SUBSCRIBE", "ACCEPT"):
            raise RimrockError("INVALID_CALL", "send() needs a type other than SUBSCRIBE or ACCEPT")
        return self._calls.send(_checked(call), "NEVER")

    def teardown(self) -> None:
        """Removes the framework for good and kills its tasks. Waits, then ends the event loop."""
        if not self._connection.is_started:
            raise RimrockError("NOT_SUBSCRIBED", "call subscribe() before teardown()")
        if self._is_removed:
            return
        # A task whose last update is acknowledged stays in the history as it ended.
        self._flush()
        self._is_tearing_down = True
        try:
            self._end_tasks("TEARDOWN").wait()
        except RimrockError:
            self._is_tearing_down = False
            # The stream may have reported the removal first.
            if not self._is_removed:
                raise
        self._is_removed = True
        self.stop()

    def stop(self) -> None:
        """Ends the event loop. The tasks keep running for the framework's `failover_timeout`."""
        self._was_stopped = True
        self._connection.stop()

    def _call(
        self, kind: str, repeat: Repeat, on_done: OnDone | None = None, **fields: object
    ) -> PendingCall:
        return self._calls.send(_encode_call(kind, fields), repeat, on_done)

    def _end_tasks(self, kind: str, **fields: object) -> PendingCall:
        body = _encode_call(kind, fields) if fields else encode({"type": kind})
        with self._lock:
            # After `stop`, another scheduler may have taken over, and a kill must not displace it.
            may_connect = self._connection.was_left and (
                kind == "TEARDOWN" or not self._was_stopped
            )
            if self._is_removed or not may_connect:
                return self._calls.send(body, "ALWAYS")
            subscribe = encode(self._subscribe_call())
        # A second subscription would displace the first.
        with self._alone_lock:
            return self._calls.send_alone(body, subscribe)

    def _disconnect(self) -> None:
        self._flush()
        if not self._calls.is_idle() and not self._connection.is_closed:
            log.warning("stopping with calls that the master has not confirmed")
        self._connection.close()

    def _envelope(self) -> bytes:
        return encode({"framework_id": self._framework.get("id")})

    def _flush(self) -> None:
        def is_idle() -> bool:
            return self._calls.is_idle() and self._acknowledgements.is_idle()

        with self._lock:
            self._lock.wait_for(lambda: is_idle() or not self._connection.live, FLUSH_SECONDS)

    def _chosen(self, roles: list[str] | None) -> set[str]:
        return set(roles or _roles_of(self._framework))

    def _replace_stream(self) -> None:
        """Subscribes again, so that the master rejects a call that arrives late."""
        if self._framework["failover_timeout"] >= _REPLACE_FAILOVER_SECONDS_MIN:
            self._connection.abandon(self._connection.live)

    def _settings(
        self, framework: m.FrameworkInfo, constraints: m.OfferConstraints | None
    ) -> dict[str, Any]:
        # The master drops the last two unless each SUBSCRIBE or UPDATE_FRAMEWORK repeats them.
        return {
            "framework_info": framework,
            "suppressed_roles": [it for it in _roles_of(framework) if it in self._suppressed],
            **({"offer_constraints": constraints} if constraints else {}),
        }

    def _subscribe_call(self) -> object:
        identity = {"framework_id": self._framework["id"]} if "id" in self._framework else {}
        subscribe = self._settings(self._framework, self._offer_constraints)
        warn_of_unknown(subscribe, m.SchedulerCallSubscribe, "call.subscribe")
        return {"type": "SUBSCRIBE", **identity, "subscribe": subscribe}

    def _lost(self, error: RimrockError) -> None:
        connection = self._connection
        connection.inbox = deque(it for it in connection.inbox if it["type"] not in _ABOUT_OFFERS)
        if not self._is_tearing_down:
            connection.report_retry(error)
        elif error.code == "FRAMEWORK_REMOVED":
            self._is_removed = True
            connection.stop()

    def _received(self, event: Event) -> None:
        self._deliver(event)
        if self._owes_reconciled and self._reconciliation.is_answered:
            self._owes_reconciled = False
            self._connection.inbox.append({"type": "RECONCILED"})

    def _deliver(self, event: Event) -> None:
        kind, inbox = event["type"], self._connection.inbox
        if kind == "SUBSCRIBED":
            self._framework["id"] = _id(event["framework_id"]["value"])
            self._reconciliation.ask(list(self._reconciliation.alive))
            self._owes_reconciled = self._reports_reconciled
            self._repeat_claims()
        elif kind in ("OFFERS", "INVERSE_OFFERS"):
            event.setdefault(kind.lower(), [])
        elif (
            (kind == "RESCIND" and self._withdraw(event["offer_id"]))
            or (kind in _UPDATES and not self._is_new(event["status"]))
            or (kind == "HEARTBEAT" and inbox)
        ):
            return
        inbox.append(event)

    def _repeat_claims(self) -> None:
        # The master may have been restored. A pending list is newer, and is sent anyway.
        if self._requests and not self._requests_pending:
            roles, last = _roles_of(self._framework), self._requests
            claims = [claim for claim in last["claims"] if claim["role"] in roles]
            backfill = [role for role in last["backfill_roles"] if role in roles]
            requests = {**last, "claims": claims, "backfill_roles": backfill}
            self._call("REQUEST", "ON_STREAM", rimrock=requests)

    def _withdraw(self, offer_id: m.OfferID) -> bool:
        """Removes an offer that the program has not seen yet."""
        for event in self._connection.inbox:
            for offer in event.get("offers", []):
                # ClaimOffers has to see each of a claim's offers, or it would wait for it.
                is_counted = offer.get("rimrock_terms", {}).get("claim_offers", 1) > 1
                if offer["id"] == offer_id and not is_counted:
                    event["offers"].remove(offer)
                    if not event["offers"]:
                        self._connection.inbox.remove(event)
                    return True
        return False

    def _is_new(self, status: Any) -> bool:
        """Records an update, and returns whether to deliver it."""
        kind = "task" if "task_id" in status else "operation"
        if f"{kind}_id" in status:
            key = (kind, status[f"{kind}_id"]["value"])
            # If an unknown task reappears, its update records it again.
            is_gone = is_terminal(status["state"]) or status["state"].endswith("_UNKNOWN")
            has_ended = key == PROBE or is_gone
            self._reconciliation.update(key, has_ended=has_ended, agent_id=status.get("agent_id"))
            if key == PROBE:
                return False
        call = _acknowledgement(status)
        if not call or not self._is_automatic:
            return True
        uuid, body = call
        if uuid in self._handled:
            self._acknowledgements.send(body, "ALWAYS")
        elif uuid not in self._unhandled:
            self._unhandled.add(uuid)
            return True
        return False

    def _mark_handled(self, uuid: str, acknowledgement: bytes) -> None:
        with self._lock:
            self._unhandled.discard(uuid)
            self._handled[uuid] = None
            if len(self._handled) > _HANDLED_MAX:
                del self._handled[next(iter(self._handled))]
            if not self._is_tearing_down:
                self._acknowledgements.send(acknowledgement, "ALWAYS")


def _acknowledgement(status: Any) -> tuple[str, bytes] | None:
    """The update's UUID and the call that confirms it, unless it needs none."""
    if {"uuid", "task_id", "agent_id"} <= status.keys():
        kind, uuid = "ACKNOWLEDGE", status["uuid"]
    elif {"uuid", "operation_id"} <= status.keys():
        kind, uuid = "ACKNOWLEDGE_OPERATION_STATUS", status["uuid"]["value"]
    else:
        return None
    names = ("task_id", "operation_id", "agent_id", "resource_provider_id")
    return uuid, _encode_call(kind, {"uuid": uuid, **{name: status.get(name) for name in names}})


def _encode_call(kind: str, fields: dict[str, object]) -> bytes:
    given = {name: value for name, value in fields.items() if value is not None}
    return _checked({"type": kind, kind.lower(): given})


def _checked(call: object) -> bytes:
    body = encode(call)
    warn_of_unknown(call, m.SchedulerCall, "call")
    return body


def _roles_of(framework: m.FrameworkInfo) -> list[str]:
    return framework.get("roles", [framework.get("role", "*")])


def _id(given: str | m.TaskID) -> m.TaskID:
    return {"value": given} if isinstance(given, str) else given
