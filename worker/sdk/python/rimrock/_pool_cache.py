# A worker's parts, as files that its child process reads and writes.
from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

from ._pool_globals import PARTS_FOLDER, Wire
from ._pool_parts import Part, Segments

# Beyond this, the parts that no waiting call needs are deleted, the least recently used first.
_UNUSED_BYTES_MAX = 512 << 20


class Cache:
    def __init__(self) -> None:
        self.folder = Path(PARTS_FOLDER).absolute()
        self.folder.mkdir(mode=0o700, exist_ok=True)
        #: Of the pool's parts, by key.
        self.sizes: dict[str, int] = {}
        #: The parts of results, until the pool has them.
        self.results: dict[str, Part] = {}

    def store(self, key: str, content: bytes, needed: set[str]) -> None:
        for used in needed & self.sizes.keys():
            self.sizes[used] = self.sizes.pop(used)
        unused = [it for it in self.sizes if it not in needed]
        excess = sum(self.sizes[it] for it in unused) - _UNUSED_BYTES_MAX
        for old in unused:
            if excess > 0:
                excess -= self.sizes.pop(old)
                (self.folder / old).unlink()
        self.sizes[key] = (self.folder / key).write_bytes(content)

    def read(self, segments: Segments) -> bytes:
        return b"".join(
            it if isinstance(it, bytes) else (self.folder / it).read_bytes() for it in segments
        )

    def add_result(self, segments: Segments) -> None:
        for key in keys_in([(segments, ())]):
            path = self.folder / key
            self.results[key] = Part(key, path.stat().st_size, path.read_bytes)

    def release(self, key: str) -> None:
        del self.results[key]
        (self.folder / key).unlink()


def keys_in(wires: Iterable[Wire]) -> Iterator[str]:
    for root, table in wires:
        for segments in (root, *(entry[2] for entry in table)):
            yield from (it for it in segments if isinstance(it, str))
