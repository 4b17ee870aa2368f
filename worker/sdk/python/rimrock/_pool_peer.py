# A worker, as its pool knows it.
from __future__ import annotations

import codecs
import math
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Literal

from . import messages as m
from ._pool_channel import Channel
from ._pool_exchange import Bucket, Exchange
from ._pool_future import CALLS_MAX, Call, complete
from ._pool_globals import Wire
from ._pool_parts import Parts, Segments

# A worker gets about this much work in advance, so that it is busy while messages travel.
_AHEAD_SECONDS = 1.0
_IDLE_SECONDS = 10.0


class Peer:
    def __init__(
        self, task_id: str, offer: m.Offer, channel: Channel, bucket: Bucket, parts: Parts
    ) -> None:
        self.id, self.channel = task_id, channel
        self.agent_id, self.hostname = offer["agent_id"], offer["hostname"]
        #: A PREPARING worker is receiving `files`, or installing packages.
        self.state: Literal["STARTING", "PREPARING", "READY", "LEAVING"] = "STARTING"
        self.ready_at = self.busy_at = 0.0
        self.idle_seconds = _IDLE_SECONDS
        self.crashed_at = -math.inf
        #: It has heard nothing from the program for so long that it has probably ended.
        self.was_abandoned = False
        self.calls: dict[int, Call] = {}
        self.function: Wire | None = None
        self.max_calls = CALLS_MAX
        #: The recent mean duration of its calls, and how many calls it has been measured on.
        self.call_seconds, self.measured = 0.0, 0
        #: By call, the results whose parts are on their way. Such a call stays in `calls`.
        self._results: dict[int, tuple[Segments, str | None]] = {}
        self._received: dict[str, bytes] = {}
        self.exchange = Exchange(channel, bucket, parts.get, self._received.__setitem__)
        decoder = codecs.getincrementaldecoder("utf-8")
        self._decoders = {name: decoder("replace") for name in ("stdout", "stderr")}

    def is_starting(self) -> bool:
        return self.state in ("STARTING", "PREPARING")

    def become_ready(self, now: float, worker_seconds: float) -> None:
        # A worker that has installed packages is worth keeping for a notebook's next cell.
        self.idle_seconds = max(_IDLE_SECONDS, min(10 * (now - self.busy_at), worker_seconds))
        self.state, self.ready_at, self.busy_at = "READY", now, now

    def window(self) -> int:
        ahead = round(_AHEAD_SECONDS / max(self.call_seconds, 1e-6))
        return min(1 + min(ahead, 8 * self.measured), self.max_calls)

    def send(self, call: Call) -> None:
        function = call.function.wire
        changed = None if function == self.function else function
        self.channel.put("CALL", call.id, changed, call.arguments.wire)
        self.calls[call.id], self.function = call, function
        self.max_calls = min(self.max_calls, call.max_calls)

    def done(self, call_id: int, seconds: float, result: Segments, traceback: Any) -> None:
        self.measured += 1
        self.call_seconds += (seconds - self.call_seconds) / min(self.measured, 8)
        self._results[call_id] = (result, traceback)

    def complete_results(self) -> None:
        for call_id, (segments, traceback) in list(self._results.items()):
            keys = [it for it in segments if isinstance(it, str)]
            if all(it in self._received for it in keys):
                del self._results[call_id]
                pickled = b"".join(
                    it if isinstance(it, bytes) else self._received.pop(it) for it in segments
                )
                for key in keys:
                    self.channel.put("RELEASE", key)
                complete(self.calls.pop(call_id).future, pickled, traceback)

    def unrequested_parts(self) -> Iterator[str]:
        keys = (it for result, _ in self._results.values() for it in result if isinstance(it, str))
        return (it for it in keys if it not in self._received and it not in self.exchange.wanted)

    def print(self, stream: str, data: bytes) -> None:
        # The program may have closed the stream, which its calls must survive.
        with suppress(OSError, ValueError, AttributeError):
            file, text = getattr(sys, stream), self._decoders[stream].decode(data)
            encoding = getattr(file, "encoding", None) or "utf-8"
            file.write(text.encode(encoding, "backslashreplace").decode(encoding))
            file.flush()
