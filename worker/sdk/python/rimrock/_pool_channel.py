# Carries records between a pool and one worker, in order and once each. They travel as framework
# messages, which may be lost. So each message has its offset in the stream, and confirms the other
# direction. What stays unconfirmed is sent again.
from __future__ import annotations

import pickle
import struct
from typing import Any, Callable

_HEADER = struct.Struct("!QQ")
_LENGTH = struct.Struct("!Q")
# With base64, a message stays below 1 MiB, which is nginx's default limit for a request.
_MESSAGE_BYTES = 128 << 10
# An agent drops messages once those of all its executors exceed 2 MiB, so the window adapts.
_WINDOW_BYTES_MIN, _WINDOW_BYTES_MAX = 32 << 10, 1 << 20
_REPEAT_SECONDS_MIN, _REPEAT_SECONDS_MAX = 1.5, 12.0
_CONFIRM_SECONDS = 0.3


class Channel:
    """Only one thread may use it. A record is a tuple of built-in values."""

    def __init__(self, send: Callable[[bytes], object], silence_seconds: float, now: float) -> None:
        self._send = send
        self._heartbeat_seconds = silence_seconds / 6
        self.heard_at = self._sent_at = self._progress_at = now
        #: The stream from offset `_confirmed` on, of which `_in_flight` bytes were sent.
        self.unconfirmed = bytearray()
        self._confirmed = self._in_flight = 0
        self._window = _MESSAGE_BYTES
        self._repeat_seconds = _REPEAT_SECONDS_MIN
        self._incoming = bytearray()
        self._received = self._owed = 0

    def put(self, *record: object) -> None:
        data = pickle.dumps(record, 4)
        self.unconfirmed += _LENGTH.pack(len(data))
        self.unconfirmed += data

    def receive(self, message: bytes, now: float) -> list[tuple[Any, ...]]:
        """Returns the records that the message completes."""
        self.heard_at = now
        offset, confirmed = _HEADER.unpack_from(message)
        if (count := confirmed - self._confirmed) > 0:
            del self.unconfirmed[:count]
            self._confirmed, self._in_flight = confirmed, max(0, self._in_flight - count)
            self._window = min(self._window + count // 2, _WINDOW_BYTES_MAX)
            self._progress_at, self._repeat_seconds = now, _REPEAT_SECONDS_MIN
        # A duplicate is confirmed too, because the first confirmation may be lost.
        self._owed += len(message) - _HEADER.size
        if offset <= self._received:
            data = message[_HEADER.size + self._received - offset :]
            self._incoming += data
            self._received += len(data)
        records = []
        while len(self._incoming) >= _LENGTH.size:
            end = _LENGTH.size + _LENGTH.unpack_from(self._incoming)[0]
            if len(self._incoming) < end:
                break
            records.append(pickle.loads(self._incoming[_LENGTH.size : end]))
            del self._incoming[:end]
        return records

    def flush(self, now: float) -> None:
        """Sends what is due. Call it several times a second."""
        if self._in_flight and now - self._progress_at > self._repeat_seconds:
            self._in_flight = 0
            self._window = max(self._window // 4, _WINDOW_BYTES_MIN)
            self._repeat_seconds = min(2 * self._repeat_seconds, _REPEAT_SECONDS_MAX)
        if not self._in_flight:
            self._progress_at = now
        while self._in_flight < (end := min(len(self.unconfirmed), self._window)):
            self._transmit(min(end - self._in_flight, _MESSAGE_BYTES), now)
        pause = _CONFIRM_SECONDS if self._owed else self._heartbeat_seconds
        if now - self._sent_at >= pause or self._owed >= _WINDOW_BYTES_MIN:
            self._transmit(0, now)

    def resume(self, now: float) -> None:
        """After a reconnection, sends everything again at once, and forgives the silence."""
        self.heard_at, self._in_flight, self._repeat_seconds = now, 0, _REPEAT_SECONDS_MIN

    def _transmit(self, count: int, now: float) -> None:
        start = self._in_flight
        header = _HEADER.pack(self._confirmed + start, self._received)
        self._in_flight, self._owed, self._sent_at = start + count, 0, now
        self._send(header + self.unconfirmed[start : start + count])
