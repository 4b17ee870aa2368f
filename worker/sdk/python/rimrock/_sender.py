# Sends calls in the background. Those that wait for a request to return share the next one, so a
# distant master takes many calls per round trip.
from __future__ import annotations

import json
from collections import deque
from dataclasses import dataclass, field
from typing import Callable, Literal

from ._connection import Connection, back_off, log
from ._error import RimrockError, response_error
from ._http import Client, Stream

# NEVER: it must not take effect twice. ON_STREAM: it means nothing once its stream is lost.
# FIRST: like ON_STREAM, but the other calls wait until it has a response.
Repeat = Literal["NEVER", "ON_STREAM", "FIRST", "ALWAYS"]
OnDone = Callable[["RimrockError | None"], None]

_BATCH_BYTES = 1024 * 1024
_BATCH_HEADERS = {
    "content-type": "application/recordio",
    "message-content-type": "application/json",
}


@dataclass(eq=False, repr=False)
class PendingCall:
    """A call on its way. If it is rejected and nobody waits for it, the event loop raises."""

    _connection: Connection
    _body: bytes
    _repeat: Repeat
    _stream: Stream | None
    _on_done: OnDone | None
    _attempts: int = 0
    _is_awaited: bool = False
    _outcome: list[RimrockError | None] = field(default_factory=list)

    def wait(self) -> None:
        """Returns when the call has been accepted, or raises a `RimrockError`."""
        connection = self._connection
        with connection.changed:
            if not connection.is_started:
                raise RimrockError("NOT_SUBSCRIBED", "call subscribe() before you wait for a call")
            self._is_awaited = True
            connection.changed.wait_for(lambda: self._outcome or connection.is_closed)
            error = self._outcome[0] if self._outcome else _not_subscribed()
            if error in connection.failures:
                connection.failures.remove(error)
        if error:
            raise error

    def _finish(self, error: RimrockError | None) -> None:
        self._outcome.append(error)
        if error and not self._is_awaited:
            if error.retryable:
                log.warning("a call has failed: %s", error)
            else:
                self._connection.failures.append(error)
        if self._on_done:
            self._on_done(error)


class Sender:
    """With one thread, calls arrive in order. `envelope` has the fields that all calls share."""

    def __init__(
        self, connection: Connection, envelope: Callable[[], bytes], repeats_max: int | None = 20
    ) -> None:
        self._connection = connection
        self._envelope = envelope
        self._repeats_max = repeats_max
        self._queue: deque[PendingCall] = deque()
        self._in_flight = 0
        # The last stream with a request that got no response, and may still arrive.
        self.stream_in_doubt: Stream | None = None

    def start(self, threads: int) -> None:
        for _ in range(threads):
            self._connection.spawn(self._run)

    def is_idle(self) -> bool:
        return not self._queue and not self._in_flight

    def send(self, body: bytes, repeat: Repeat, on_done: OnDone | None = None) -> PendingCall:
        connection = self._connection
        with connection.changed:
            call = PendingCall(connection, body, repeat, connection.live, on_done)
            if not connection.is_closed:
                self._queue.append(call)
            elif repeat in ("NEVER", "ALWAYS"):
                log.warning("%s was not sent: the subscription has ended", json.loads(body)["type"])
            connection.changed.notify_all()
        return call

    def send_alone(self, body: bytes, subscribe: bytes) -> PendingCall:
        """For a call that ends tasks, after the connection has closed. Raises if it fails."""
        try:
            self._connection.send_alone(self._envelope()[:-1] + b"," + body[1:], subscribe)
        except RimrockError as error:
            if error.code != "FRAMEWORK_REMOVED":
                raise
        return PendingCall(self._connection, body, "NEVER", None, None, _outcome=[None])

    def _run(self) -> None:
        connection, changed = self._connection, self._connection.changed
        client: Client | None = None
        while not connection.is_closed:
            with changed:
                changed.wait_for(lambda: connection.is_closed or self._is_ready())
                stream = connection.live
                calls = self._take(stream)
                changed.notify_all()
                if not stream or not calls:
                    continue
                self._in_flight += 1
            if not client or client.url != stream.url:
                client = Client(connection.endpoint, stream.url)
            errors = self._post(client, stream, calls)
            with changed:
                self._settle(stream, calls, errors)
                self._in_flight -= 1
                changed.notify_all()
        if client:
            client.close()

    def _is_ready(self) -> bool:
        if self._connection.live:
            return bool(self._queue)
        return any(call._repeat != "ALWAYS" for call in self._queue)

    def _take(self, stream: Stream | None) -> list[PendingCall]:
        def is_void(call: PendingCall) -> bool:
            return call._repeat != "ALWAYS" and (not stream or call._stream is not stream)

        for call in list(filter(is_void, self._queue)):
            self._queue.remove(call)
            call._finish(_not_subscribed() if call._repeat == "NEVER" else None)
        calls: list[PendingCall] = []
        size, overhead = 0, len(self._envelope()) + 10
        for call in [it for it in self._queue if it._repeat == "FIRST"] or list(self._queue):
            size += len(call._body) + overhead
            if not stream or (calls and (len(calls) >= stream.batch_calls or size > _BATCH_BYTES)):
                break
            self._queue.remove(call)
            calls.append(call)
        return calls

    def _post(
        self, client: Client, stream: Stream, calls: list[PendingCall]
    ) -> list[RimrockError | None]:
        # Joins two JSON objects. A call may be older than the framework's ID.
        start = self._envelope()[:-1] + b","
        bodies = [start + call._body[1:] for call in calls]
        try:
            if len(bodies) == 1:
                client.post(bodies[0], stream.headers)
                return [None]
            records = b"".join(b"%d\n%b" % (len(body), body) for body in bodies)
            response = client.post(records, {**stream.headers, **_BATCH_HEADERS})
            return _parse_batch(client.url, response, len(calls))
        except RimrockError as error:
            if len(calls) > 1 and error.status in (413, 415):
                stream.batch_calls = 1  # A proxy rejects batches as such.
                return [self._post(client, stream, [call])[0] for call in calls]
            return [error] * len(calls)

    def _settle(
        self, stream: Stream, calls: list[PendingCall], errors: list[RimrockError | None]
    ) -> None:
        connection = self._connection
        again: list[PendingCall] = []
        delay = 0.0
        last_accepted = max((n for n, error in enumerate(errors) if not error), default=-1)
        for index, (call, error) in enumerate(zip(calls, errors)):
            if error and error.status in (400, 403) and stream is not connection.live:
                error = _not_subscribed()  # The rejection says nothing about the call itself.
            if error and error.code == "NOT_SUBSCRIBED":
                connection.abandon(stream)
            if error and error.status in (None, 502, 504, 524):
                self.stream_in_doubt = stream
            may_repeat = call._repeat != "NEVER"
            # A 429 has had no effect, but a later KILL or RECONCILE reports its tasks as lost.
            is_unseen = error and error.status == 429 and index > last_accepted
            if error is None and again and may_repeat:
                again.append(call)  # Otherwise a repeated SUPPRESS could undo a later REVIVE.
            elif error and error.retryable and (may_repeat or is_unseen):
                if call._attempts == self._repeats_max:
                    call._finish(error)
                    continue
                delay = max(delay, error.retry_after_seconds + back_off(call._attempts, 0.2, 15))
                call._attempts += 1
                again.append(call)
            else:
                call._finish(error)
        if again:
            connection.changed.notify_all()
            connection.changed.wait_for(lambda: connection.live is not stream, delay)
            self._queue.extendleft(reversed(again))


def _parse_batch(url: str, response: bytes, count: int) -> list[RimrockError | None]:
    errors: list[RimrockError | None] = []
    try:
        for result in json.loads(response):
            headers = {name.lower(): value for name, value in result.get("headers", {}).items()}
            details = (result["status"], result.get("body", ""), headers.get("retry-after", ""))
            errors.append(None if result["status"] < 300 else response_error(url, *details))
    except (ValueError, TypeError, KeyError, AttributeError):
        errors = []
    if len(errors) != count:
        raise RimrockError("PROTOCOL", f"{url} did not return a result for every call of a batch")
    return errors


def _not_subscribed() -> RimrockError:
    return RimrockError("NOT_SUBSCRIBED", "the subscription ended before the call was confirmed")
