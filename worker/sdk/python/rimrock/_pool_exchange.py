# Moves parts between a pool and a worker. The receiver asks with ("WANT", key, whether it can use
# the bucket). The response is ("STORED", key, name in the bucket), ("PART", key, content), or
# ("GONE", key, None) if no call needs the part any more.
#
# Through the bucket, a laptop uploads a part once for all workers, and no content passes the
# master. Without a bucket, or with an agent of 0.3.0, the content travels as messages.
from __future__ import annotations

import threading
import time
import weakref
from collections import deque
from functools import partial
from queue import SimpleQueue
from typing import Any, Callable
from uuid import uuid4

from ._api import Api
from ._error import RimrockError
from ._pool_channel import Channel
from ._pool_parts import LARGE_BYTES, Part, key_of

RECORDS = ("WANT", "STORED", "PART", "GONE")
_THREADS = 3
_PAUSE_SECONDS = 60.0


class Bucket:
    """Makes requests in the background, and calls back in the thread that calls `poll`."""

    def __init__(
        self, api: Api, path: str, query: dict[str, str], has_news: threading.Event
    ) -> None:
        self._api, self._path, self._query, self._has_news = api, path, query, has_news
        self._jobs: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._callbacks: deque[Callable[[], None]] = deque()
        self._paused_until = 0.0
        self.was_used = False
        #: The last reason for a pause.
        self.problem: str | None = None
        for _ in range(_THREADS):
            threading.Thread(target=self._work, name="rimrock-bucket", daemon=True).start()

    def is_usable(self) -> bool:
        return time.monotonic() >= self._paused_until

    def upload(self, part: Part, then: Callable[[], None]) -> None:
        """Afterwards, the part has a `name` unless the upload has failed."""

        def finish(name: str, response: bytes | None) -> None:
            if response is not None:
                part.name = name
                weakref.finalize(part, self.discard, name).atexit = False  # type: ignore[misc]
            while part.waiters:
                part.waiters.pop()()

        if part.name:
            return then()
        part.waiters.append(then)
        if len(part.waiters) == 1:
            # An earlier upload of the same content may be about to be deleted.
            name = uuid4().hex
            self._start("PUT", name, part.read, partial(finish, name))

    def download(self, name: str, then: Callable[[bytes | None], None]) -> None:
        self._start("GET", name, lambda: None, then)

    def discard(self, name: str) -> None:
        """Does nothing here, because only the pool may delete."""

    def poll(self) -> None:
        while self._callbacks:
            self._callbacks.popleft()()

    def close(self) -> None:
        self._paused_until = float("inf")
        for _ in range(_THREADS):
            self._jobs.put(None)

    def _start(
        self,
        method: str,
        name: str,
        body: Callable[[], bytes | None],
        then: Callable[[bytes | None], None],
    ) -> None:
        def job() -> None:
            response = None
            try:
                if self.is_usable():
                    query = {**self._query, "part": name}
                    response = self._api.send(method, self._path, query, body())
            except (RimrockError, OSError) as error:
                # The last call that needed a missing part has ended elsewhere.
                if getattr(error, "server_code", None) != "BLOB_NOT_FOUND" and method != "DELETE":
                    self._paused_until, self.problem = time.monotonic() + _PAUSE_SECONDS, str(error)
            self._callbacks.append(partial(then, response))
            self._has_news.set()

        self.was_used = True
        self._jobs.put(job)

    def _work(self) -> None:
        while job := self._jobs.get():
            job()
            del job  # It refers to a part.


class PoolBucket(Bucket):
    def __init__(self, api: Api, role: str, has_news: threading.Event) -> None:
        #: Only the pool and its workers know it, so that a colleague cannot replace a pickle.
        self.id = uuid4().hex
        super().__init__(api, "/transfers", {"role": role, "id": self.id}, has_news)

    def discard(self, name: str) -> None:
        self._start("DELETE", name, lambda: None, lambda _: None)

    def empty(self) -> None:
        if self.was_used:
            self._api.send("DELETE", self._path, self._query)


class Exchange:
    """`find` returns one of this end's parts, and `store` takes one of the other end's."""

    def __init__(
        self,
        channel: Channel,
        bucket: Bucket,
        find: Callable[[str], Part | None],
        store: Callable[[str, bytes], None],
    ) -> None:
        self._channel, self.bucket, self._find, self._store = channel, bucket, find, store
        self.wanted: set[str] = set()
        self._unsent: deque[Part] = deque()

    def want(self, key: str) -> None:
        if key not in self.wanted:
            self.wanted.add(key)
            self._channel.put("WANT", key, self.bucket.is_usable())

    def receive(self, kind: str, key: str, value: Any) -> None:
        if kind == "STORED":
            self.bucket.download(value, partial(self._downloaded, key, value))
        elif kind != "WANT":
            self.wanted.discard(key)
            if kind == "PART":
                self._store(key, value)
        elif not (part := self._find(key)):
            self._channel.put("GONE", key, None)
        elif part.size < LARGE_BYTES:
            self._channel.put("PART", key, part.read())
        elif value and self.bucket.is_usable():
            self.bucket.upload(part, partial(self._uploaded, part))
        else:
            self._unsent.append(part)

    def send_next(self) -> bool:
        """Sends a large part as messages, once the last one has almost arrived."""
        if not self._unsent or len(self._channel.unconfirmed) > LARGE_BYTES:
            return False
        part = self._unsent.popleft()
        self._channel.put("PART", part.key, part.read())
        return True

    def _uploaded(self, part: Part) -> None:
        if part.name:
            self._channel.put("STORED", part.key, part.name)
        else:
            self._unsent.append(part)

    def _downloaded(self, key: str, name: str, content: bytes | None) -> None:
        self.bucket.discard(name)
        if content is not None and key.startswith(key_of(content)):
            self.receive("PART", key, content)
        else:
            self._channel.put("WANT", key, False)
