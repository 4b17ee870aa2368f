# Keeps one subscription alive on a thread of its own, and queues its events for the program.
# `changed` guards all state of a scheduler or an executor, and is notified of every change.
from __future__ import annotations

import logging
import random
import threading
from base64 import b64decode
from collections import deque
from collections.abc import Iterator
from contextlib import closing
from typing import Any, Callable

from ._error import InterceptedError, RimrockError, event_error
from ._http import Client, Endpoint, Stream, encode

Event = dict[str, Any]
FLUSH_SECONDS = 10
log = logging.getLogger("rimrock")


def back_off(attempt: int, first_seconds: float, most_seconds: float) -> float:
    return min(first_seconds * (1 << min(attempt, 20)), most_seconds) * random.uniform(0.5, 1)


def after(seconds: float, action: Callable[[], object]) -> threading.Timer:
    timer = threading.Timer(seconds, action)
    timer.daemon = True
    timer.start()
    return timer


class Connection:
    """Calls `subscribe_call`, `received` and `lost` with the lock held."""

    def __init__(
        self,
        endpoint: Endpoint,
        subscribe_call: Callable[[], object],
        received: Callable[[Event], None],
        lost: Callable[[RimrockError], None],
        back_off_seconds_max: float = 15,
    ) -> None:
        self.endpoint = endpoint
        self._subscribe_call, self._received, self._lost = subscribe_call, received, lost
        self._back_off_seconds_max = back_off_seconds_max
        self.changed = threading.Condition()
        self.inbox: deque[Event] = deque()
        # Failures that the event loop raises, unless the program has already seen them.
        self.failures: list[Exception] = []
        # The stream that takes calls, from its SUBSCRIBED on.
        self.live: Stream | None = None
        self.was_subscribed = self.is_started = self.is_stopping = self.is_closed = False
        self._stream: Stream | None = None
        self._end: Exception | None = None
        self._attempt = 0

    def start(self) -> None:
        with self.changed:
            if self.is_started:
                raise RimrockError("INVALID_CALL", "subscribe() can be called only once")
            self.is_started = True
        self.spawn(self._run)

    def spawn(self, work: Callable[[], None]) -> None:
        def run() -> None:
            try:
                work()
            except Exception as error:  # noqa: BLE001 (The event loop raises it.)
                self.close(error)

        threading.Thread(target=run, name="rimrock", daemon=True).start()

    def events(self, timeout: float | None = None) -> Iterator[Event]:
        while True:
            with self.changed:
                if not self.changed.wait_for(
                    lambda: self.inbox or self.failures or self.is_stopping or self.is_closed,
                    timeout,
                ):
                    self.inbox.append({"type": "TIMEOUT"})
                self.raise_failure()
                if self._end and not self.inbox and not self.is_stopping:
                    raise self._end
                if self.is_stopping or not self.inbox:
                    return
                event = self.inbox.popleft()
            yield event

    @property
    def was_left(self) -> bool:
        """Whether the program has closed a subscription that was still its own."""
        return self.is_closed and self.was_subscribed and not self._end

    def send_alone(self, call: bytes, subscribe: bytes) -> None:
        """Sends one call after `close`, in a single attempt, unless a successor is connected."""
        # Subscribing would displace a successor. The response to a call with the old stream's ID
        # shows whether there is one: 400 if there is, and 403 if the framework is disconnected.
        try:
            if self._stream:
                return self._post(self._stream, call)
        except RimrockError as error:
            if error.code != "NOT_SUBSCRIBED":
                raise
            if error.status == 400 and "cannot be found" not in error.message:
                message = "the call was not sent: another scheduler has taken over the framework"
                raise RimrockError("FAILED_OVER", message) from error
        with closing(Stream(self.endpoint, subscribe)) as stream:
            self._stream, events = stream, stream.events()
            first = next(events)
            if first.get("type") == "ERROR":
                raise event_error(first["error"]["message"], was_subscribed=False)
            self._post(stream, call)

    def _post(self, stream: Stream, call: bytes) -> None:
        with closing(Client(self.endpoint, stream.url)) as client:
            client.post(call, stream.headers)

    def raise_failure(self) -> None:
        if self.failures:
            raise self.failures.pop(0)

    def stop(self) -> None:
        """Ends `events`, but leaves the stream open for the remaining calls."""
        with self.changed:
            self.is_stopping = True
            self.changed.notify_all()

    def close(self, error: Exception | None = None) -> None:
        with self.changed:
            if not self.is_closed:
                self.is_closed, self.live, self._end = True, None, error
            if self._stream:
                self._stream.interrupt()
            self.changed.notify_all()

    def abandon(self, stream: Stream | None) -> None:
        if stream and stream is self.live:
            self.live = None
            self.changed.notify_all()
            # It may still hold "Framework failed over": subscribing would displace the successor.
            after(2, stream.interrupt)

    def _run(self) -> None:
        while not self.is_closed:
            try:
                self._read_stream()
            except RimrockError as error:
                with self.changed:
                    self.live = None
                    if isinstance(error, InterceptedError) and not self.was_subscribed:
                        error.code = "REFUSED"
                    if not self.is_closed:
                        self._lost(error)
                    if self.is_closed or not error.retryable:
                        raise
                    delay = back_off(self._attempt, 0.2, self._back_off_seconds_max)
                    self._attempt += 1
                    self.changed.notify_all()
                    self.changed.wait_for(lambda: self.is_closed, delay + error.retry_after_seconds)

    def report_retry(self, error: RimrockError) -> None:
        if error.retryable:
            log.warning("reconnecting: %s", error)
            self.inbox.append({"type": "DISCONNECTED", "error": error})

    def _read_stream(self) -> None:
        with self.changed:
            subscribe = encode(self._subscribe_call())
        with closing(Stream(self.endpoint, subscribe)) as stream:
            self._stream, is_subscribed = stream, False
            for message in stream.events():
                kind = message.get("type", "UNKNOWN")
                event = {**message.get(kind.lower(), {}), "type": kind}
                if kind == "ERROR":
                    raise event_error(event["message"], was_subscribed=is_subscribed)
                if kind == "MESSAGE":
                    event["data"] = b64decode(event["data"])
                with self.changed:
                    if self.is_closed:
                        return
                    if kind == "SUBSCRIBED":
                        stream.limit_silence(5 * event.get("heartbeat_interval_seconds", 0) or None)
                        self.live, self._attempt = stream, 0
                        self.was_subscribed = is_subscribed = True
                    self._received(event)
                    self.changed.notify_all()
