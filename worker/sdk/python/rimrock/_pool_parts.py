# Cuts pickles into segments. A large segment is a part, which is named by its content, so that
# the calls that share it hold one copy, and it reaches each worker once (`_pool_exchange.py`).
from __future__ import annotations

import os
import tempfile
import threading
from collections.abc import Iterator
from hashlib import sha256
from itertools import groupby
from pickle import PickleBuffer
from typing import IO, Callable, Union
from weakref import WeakValueDictionary

#: Content, or the key of a part. A key begins with the SHA-256 of the content.
Segments = tuple[Union[bytes, str], ...]

#: The limit for a pickled call, for a result, and for `files`.
BYTES_MAX = 1 << 30
#: Smaller parts travel faster as messages than through the bucket.
LARGE_BYTES = 256 << 10
_PART_BYTES = 4 << 20
# Beyond this, the parts of queued calls wait on disk.
_MEMORY_BYTES = 128 << 20


class Writes:
    """The file for a pickler, which writes each large buffer by itself and without copying it."""

    def __init__(self) -> None:
        self._views: list[memoryview] = []

    def write(self, data: bytes) -> None:
        self._views.append(PickleBuffer(data).raw())

    def segments(self, what: str, inline_bytes: int, keep: Callable[[memoryview], str]) -> Segments:
        """`keep` stores a part and returns its key. `what` names the pickle in an error."""
        size = sum(map(len, self._views))
        if size <= inline_bytes:
            return (b"".join(self._views),)
        if size > BYTES_MAX:
            raise ValueError(
                f"{what} takes {size >> 20} MiB, and the limit is {BYTES_MAX >> 20} MiB. "
                "Keep large data in a shared directory or a bucket, and pass its name"
            )
        pieces = (
            run[at : at + _PART_BYTES]
            for run in self._runs()
            for at in range(0, len(run), _PART_BYTES)
        )
        return tuple(bytes(it) if len(it) <= inline_bytes else keep(it) for it in pieces)

    def small_bytes(self) -> int:
        """The size without large buffers, which follows the number of objects."""
        return sum(len(it) for it in self._views if len(it) < LARGE_BYTES)

    def _runs(self) -> Iterator[memoryview]:
        for is_large, group in groupby(self._views, lambda it: len(it) >= LARGE_BYTES):
            views = list(group)
            # What differs between two calls is usually before or after what they share.
            if not is_large and len(views) > 3:
                views[1:-1] = [memoryview(b"".join(views[1:-1]))]
            yield from views


def key_of(content: bytes | memoryview) -> str:
    return sha256(content).hexdigest()


class Part:
    def __init__(self, key: str, size: int, read: Callable[[], bytes]) -> None:
        self.key, self.size, self.read = key, size, read
        #: Its name in the bucket, once it is there.
        self.name: str | None = None
        #: While it is being uploaded, what to call afterwards.
        self.waiters: list[Callable[[], None]] = []


class Parts:
    """A program's parts, each for as long as something else refers to it. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._parts: WeakValueDictionary[str, Part] = WeakValueDictionary()
        self._in_memory: WeakValueDictionary[str, Part] = WeakValueDictionary()
        self._by_sample: WeakValueDictionary[tuple[int, bytes], Part] = WeakValueDictionary()
        self._spool: _Spool | None = None
        self._memory_bytes = 0

    def get(self, key: str) -> Part | None:
        return self._parts.get(key)

    def keeper(self, kept: list[Part]) -> Callable[[memoryview], str]:
        """For `Writes.segments`. It appends each part to `kept`."""

        def keep(content: memoryview) -> str:
            kept.append(self._add(content))
            return kept[-1].key

        return keep

    def _add(self, content: memoryview) -> Part:
        # A comparison is ten times as fast as the hash.
        size = len(content)
        sample = (size, bytes(content[:: size // 64 + 1]))
        if (part := self._by_sample.get(sample)) and part.read().startswith(content):
            return part
        key = key_of(content)
        with self._lock:
            if part := self._parts.get(key):
                return part
            # Counting is slow, so parts that have gone are subtracted only at the limit.
            if self._memory_bytes + size > _MEMORY_BYTES:
                self._memory_bytes = sum(it.size for it in self._in_memory.values())
            if self._memory_bytes + size > _MEMORY_BYTES:
                if not self._spool or self._spool.size > _MEMORY_BYTES:
                    self._spool = _Spool()
                part = Part(key, size, self._spool.append(content))
            else:
                copy, self._spool = bytes(content), None
                part = Part(key, size, lambda: copy)
                self._in_memory[key] = self._by_sample[sample] = part
                self._memory_bytes += size
            self._parts[key] = part
            return part


class _Spool:
    """A file without a name, so that it goes with its last part, and with a killed program."""

    def __init__(self) -> None:
        self._file: IO[bytes] = tempfile.TemporaryFile()  # noqa: SIM115 (`__del__` closes it.)
        self._lock = threading.Lock()
        self.size = 0

    def append(self, content: memoryview) -> Callable[[], bytes]:
        with self._lock:
            start, size = self._file.seek(0, os.SEEK_END), self._file.write(content)
            self._file.flush()
            self.size = start + size

        def read() -> bytes:
            with self._lock:
                self._file.seek(start)
                return self._file.read(size)

        return read

    def __del__(self) -> None:
        self._file.close()
