# Keeps the program's globals and local modules in a worker's child process. Each call brings a
# table of those that it needs, which `_pool_pickler.py` writes.
#
# A global is loaded only if the program has changed it, or if it shares an object with one that
# must be loaded. Otherwise it keeps what calls have done to it.
from __future__ import annotations

import functools
import importlib
import io
import pickle
import shutil
import sys
from collections.abc import Iterable
from contextlib import suppress
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple, Union

from ._pool_parts import Segments

#: A name, its version, and the pickle of a dictionary that has it. The last field is its type if
#: it is a container, or why it cannot be pickled. A deleted global has no pickle either.
Row = tuple[str, str, Segments, Union[type, str, None]]
#: A pickle, and the table that it needs.
Wire = tuple[Segments, tuple[Row, ...]]

MODULE_PREFIX = "import "
#: In the sandbox. It has a file for each part.
PARTS_FOLDER = ".rimrock-parts"


class Stale(BaseException):
    """Only a new process can use the call's modules or globals."""


class _Loaded(NamedTuple):
    version: str
    #: As it was loaded. A call may have assigned another value to the global since.
    value: object
    #: Globals share objects only if they come from the same pickle.
    segments: Segments


class Program:
    def __init__(self, sandbox: Path) -> None:
        global _program
        _program, self._sandbox = self, sandbox
        self._table: dict[str, Row] = {}
        self._loaded: dict[str, _Loaded] = {}
        self._is_fresh = True
        # The globals that the initializer may have changed in place, and those that it assigned.
        self._initialized: set[str] = set()
        self._own: set[str] = set()
        # By local module: its source files, and its folder if it is imported from the original.
        self._sources: dict[str, dict[str, bytes]] = {}
        self._originals: dict[str, str] = {}
        sys.modules["__main__"] = ModuleType("__main__")
        sys.meta_path.insert(0, self)

    def load(self, rows: Iterable[Row]) -> None:
        self._table = {row[0]: row for row in rows if row[0] not in self._own}
        for name, version, segments, kind in self._table.values():
            if name.startswith(MODULE_PREFIX) and self._version_of(name) != version:
                self._install(name.removeprefix(MODULE_PREFIX), *self.unpickle(segments))
                self._loaded[name] = _Loaded(version, None, segments)
            elif isinstance(kind, type) and name not in main_globals():
                # A class may enter itself into a registry while that is being loaded.
                self._assign(name, _Loaded("", kind(), ()))
        for name, _, segments, _ in self._table.values():
            if segments and not name.startswith(MODULE_PREFIX):
                self.global_named(name)
            elif not segments and self.is_as_loaded(name):
                del main_globals()[name], self._loaded[name]
        self._is_fresh = False

    def note_initializer(self, rows: Iterable[Row]) -> None:
        """Call it when the initializer, which needs these rows, has returned."""
        assigned = [it for it in main_globals() if not self.is_as_loaded(it)]
        self._own = {it for it in assigned if not it.startswith("__")}
        self._initialized = {name for name, *_ in rows} - self._own

    def global_named(self, name: str) -> object:
        if name in self._own:
            return main_globals()[name]
        segments = self._table[name][2]
        group = [row for row in self._table.values() if row[2] == segments]
        is_current = all(self._version_of(row[0]) == row[1] for row in group)
        if not is_current or len({self._loaded[row[0]].segments for row in group}) > 1:
            if any(row[0] in self._initialized for row in group):
                raise Stale
            for each, value in self.unpickle(segments).items():
                if each in self._table and self._table[each][2] == segments:
                    self._assign(each, _Loaded(self._table[each][1], value, segments))
        return self._loaded[name].value

    def is_as_loaded(self, name: str) -> bool:
        return name in self._loaded and main_globals().get(name, self) is self._loaded[name].value

    def problem_of(self, name: str) -> str | None:
        """Why the global could not be sent."""
        problem = self._table[name][3] if name in self._table else None
        return problem if isinstance(problem, str) else None

    def unpickle(self, segments: Segments) -> Any:
        folder = self._sandbox / PARTS_FOLDER
        pieces = (it if isinstance(it, bytes) else (folder / it).read_bytes() for it in segments)
        return _Unpickler(io.BytesIO(b"".join(pieces))).load()

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        folder = self._originals.get(name)
        return PathFinder.find_spec(name, [folder]) if folder else None

    def _version_of(self, name: str) -> str | None:
        return self._loaded[name].version if name in self._loaded else None

    def _assign(self, name: str, loaded: _Loaded) -> None:
        self._loaded[name], main_globals()[name] = loaded, loaded.value

    def _install(self, module: str, folder: str, contents: dict[str, bytes]) -> None:
        sources = {name: it for name, it in contents.items() if name.endswith(".py")}
        is_edited = self._sources.get(module) != sources
        if is_edited and module in sys.modules and not self._is_fresh:
            raise Stale
        self._sources[module] = sources
        importlib.invalidate_caches()
        if is_edited:
            self._originals.pop(module, None)
            # On the program's own file system, a module also finds the files beside it.
            with suppress(OSError):
                if all(Path(folder, name).read_bytes() == it for name, it in sources.items()):
                    self._originals[module] = folder
        if any((self._sandbox / name).exists() for name in sources):
            # It is among `files`, and may need the others beside it.
            self._originals.pop(module, None)
        for name, content in contents.items() if module not in self._originals else ():
            path = self._sandbox / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            # Python trusts its bytecode if the size and the second of the edit are the same.
            shutil.rmtree(path.parent / "__pycache__", ignore_errors=True)


_program: Program


def rows_for_initializer(own: list[Row], newer: list[Row]) -> list[Row]:
    """It gets the call's version of what both use. The rest may need what it is about to set up."""
    # The program may have deleted what only the initializer needs.
    newer = [row for row in newer if row[2]]
    # Unchanged globals keep the initializer's pickle, which may join them with more partners.
    pickles = {row[:2]: row[2] for row in own}
    former: dict[Segments, set[Segments | None]] = {}
    for row in newer:
        former.setdefault(row[2], set()).add(pickles.get(row[:2]))
    newer = [row for row in newer if None in former[row[2]] or len(former[row[2]]) > 1]
    # A changed definition or a joined pickle may need any of the call's other globals.
    if {row[0] for row in own}.isdisjoint(row[0] for row in newer):
        newer = [row for row in newer if row[0].startswith(MODULE_PREFIX)]
    return own + newer


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        # The package has another name on a worker.
        is_own = module == "rimrock._pool_globals"
        return globals()[name] if is_own else super().find_class(module, name)


# The program's pickles call the following functions.


def main_globals() -> dict[str, Any]:
    return vars(sys.modules["__main__"])


def load_global(name: str, _version: str) -> object:
    return _program.global_named(name)


def cached(function: Any, parameters: dict[str, Any]) -> object:
    return functools.lru_cache(**parameters)(function)


@functools.cache
def warning_class(module: str, name: str) -> object:
    """scikit-learn sends the program's warning filters, and a notebook's name IPython's classes."""
    try:
        return getattr(importlib.import_module(module), name)
    except ModuleNotFoundError:
        return type(name, (Warning,), {"__module__": module})
