# The child process of a worker, which makes the calls. It may crash, or hold the GIL for hours.
# It keeps the program's globals between calls, and `_pool_pickler.py` writes what it reads.
from __future__ import annotations

import functools
import importlib
import io
import os
import pickle
import shutil
import sys
import traceback
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any
from uuid import uuid4

from ._pool_parts import LARGE_BYTES, Segments, Writes, key_of

#: A pickle, and the name, version and pickle of each global and module that it needs.
Wire = tuple[Segments, tuple[tuple[str, str, Segments], ...]]

MODULE_PREFIX = "import "
#: In the sandbox. It has a file for each part.
PARTS_FOLDER = ".rimrock-parts"
PACKAGES_FOLDER = ".rimrock-packages"

_sandbox = Path()
_table: dict[str, tuple[str, Segments]] = {}
# By name, the version and the value as they were loaded. A call may have assigned another value.
_loaded: dict[str, tuple[str, object]] = {}


class _Stale(BaseException):
    """The process has imported an earlier version of a module."""


def serve(descriptor: int) -> None:
    """Responds to each call with ("DONE", pickle, traceback), ("BROKEN", cause) or ("STALE",)."""
    global _sandbox
    # The worker learns of a crash from the end of this connection, so no child may keep it open.
    os.set_inheritable(descriptor, False)
    parent = Connection(descriptor)
    os.register_at_fork(after_in_child=parent.close)
    _sandbox = Path.cwd()
    sys.path[:0] = [str(_sandbox), str(_sandbox / PACKAGES_FOLDER)]
    sys.modules["__main__"] = ModuleType("__main__")
    with suppress(EOFError):
        function: Wire = ((), ())
        while True:
            initializer, changed, arguments = parent.recv()
            function = changed or function
            try:
                # The initializer gets the call's version of each module.
                newer = (*function[1], *arguments[1])
                if initializer and (failure := _outcome(initializer[0], initializer[1], newer)[1]):
                    return parent.send(("BROKEN", failure))
                parent.send(("DONE", *_outcome(function, arguments)))
            except _Stale:
                return parent.send(("STALE",))


def main_globals() -> dict[str, Any]:
    return vars(sys.modules["__main__"])


def cached(function: Any, parameters: dict[str, Any]) -> object:
    return functools.lru_cache(**parameters)(function)


def load_global(name: str, _: str = "") -> object:
    version, segments = _table[name]
    if name not in _loaded or _loaded[name][0] != version:
        for each, value in _unpickle(segments).items():
            # The worker has set it by itself, for example in an initializer.
            is_own = each not in _loaded and each in main_globals() and not each.startswith("__")
            _loaded[each] = (version, value)
            if not is_own:
                main_globals()[each] = value
    return _loaded[name][1]


def _outcome(function: Wire, arguments: Wire, newer: Any = ()) -> tuple[Segments, str | None]:
    """The pickled result, or the pickled exception and its traceback."""
    try:
        _load_table([*function[1], *arguments[1]], newer)
        _, args, kwargs = _unpickle(arguments[0])
        return _pickle(_unpickle(function[0])(*args, **kwargs)), None
    except _Stale:
        raise
    except BaseException as error:  # noqa: BLE001 (The future gets it.)
        if type(error) is ModuleNotFoundError and error.msg.startswith("No module"):
            hint = "Install it with executor(pip=[...]), or send it with executor(files=[...])"
            error.args = (f"{error.msg} on the worker. {hint}",)
            error.msg = error.args[0]
        text = traceback.format_exc()[-100_000:]
        with suppress(Exception):
            return _pickle(error), text
        return (), text


def _load_table(entries: list[tuple[str, str, Segments]], newer: Any) -> None:
    _table.clear()
    modules = [it for it in newer if it[0].startswith(MODULE_PREFIX)]
    _table.update({name: (version, segments) for name, version, segments in entries + modules})
    for name in sorted(_table, key=lambda it: not it.startswith(MODULE_PREFIX)):
        if not name.startswith(MODULE_PREFIX):
            load_global(name)
        elif name not in _loaded or _loaded[name][0] != _table[name][0]:
            _install(name.removeprefix(MODULE_PREFIX), *_unpickle(_table[name][1]))
            _loaded[name] = (_table[name][0], None)


def _install(module: str, folder: str, contents: dict[str, bytes]) -> None:
    if module in sys.modules and MODULE_PREFIX + module in _loaded:
        raise _Stale
    importlib.invalidate_caches()
    # On the program's own file system, a module also finds the files beside it.
    with suppress(OSError):
        is_same = all(Path(folder, name).read_bytes() == it for name, it in contents.items())
        if is_same and not any((_sandbox / name).exists() for name in contents):
            return sys.path.insert(1, folder)
    for name, content in contents.items():
        path = _sandbox / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        # Python trusts its bytecode if the size and the second of the edit are the same.
        shutil.rmtree(path.parent / "__pycache__", ignore_errors=True)


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        # The package has another name on a worker.
        is_own = module == "rimrock._pool_call"
        return globals()[name] if is_own else super().find_class(module, name)


def _unpickle(segments: Segments) -> Any:
    folder = _sandbox / PARTS_FOLDER
    data = b"".join(it if isinstance(it, bytes) else (folder / it).read_bytes() for it in segments)
    return _Unpickler(io.BytesIO(data)).load()


def _pickle(value: object) -> Segments:
    def keep(content: memoryview) -> str:
        # The worker deletes it after this call, so no other part may have its key.
        key = f"{key_of(content)}.{uuid4().hex}"
        (_sandbox / PARTS_FOLDER / key).write_bytes(content)
        return key

    writes = Writes()
    _result_pickler()(writes, protocol=5).dump(value)
    return writes.segments("the pickled result", LARGE_BYTES, keep)


@functools.cache
def _result_pickler() -> Any:
    # The pool sends it along with `files`.
    import cloudpickle  # type: ignore[import-not-found,import-untyped,unused-ignore]

    class Pickler(cloudpickle.CloudPickler):  # type: ignore[misc,unused-ignore]
        def reducer_override(self, obj: object) -> Any:
            # The program has its own definitions, which a copy would replace.
            name = obj.__qualname__ if isinstance(obj, (type, FunctionType)) else ""
            is_programs = name in _loaded and _loaded[name][1] is obj is main_globals().get(name)
            return NotImplemented if is_programs else super().reducer_override(obj)

    return Pickler
