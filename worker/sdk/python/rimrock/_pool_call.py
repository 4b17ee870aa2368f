# The child process of a worker, which makes the calls. It may crash, or hold the GIL for hours.
from __future__ import annotations

import functools
import os
import re
import sys
import traceback
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from types import FunctionType
from typing import Any
from uuid import uuid4

from ._pool_globals import (
    PARTS_FOLDER,
    Program,
    Row,
    Stale,
    Wire,
    main_globals,
    rows_for_initializer,
)
from ._pool_parts import LARGE_BYTES, Segments, Writes, key_of

#: In the sandbox.
PACKAGES_FOLDER = ".rimrock-packages"


def serve(descriptor: int) -> None:
    """Responds to each call with ("DONE", pickle, traceback), ("BROKEN", cause) or ("STALE",)."""
    # The worker learns of a crash from the end of this connection, so no child may keep it open.
    os.set_inheritable(descriptor, False)
    parent = Connection(descriptor)
    os.register_at_fork(after_in_child=parent.close)
    caller = _Caller(Path.cwd())
    with suppress(EOFError):
        function: Wire = ((), ())
        while True:
            initializer, changed, arguments = parent.recv()
            function = changed or function
            rows = [*function[1], *arguments[1]]
            try:
                if initializer and (failure := caller.initialize(initializer, rows)):
                    return parent.send(("BROKEN", failure))
                parent.send(("DONE", *caller.outcome(function[0], arguments[0], rows)))
            except Stale:
                return parent.send(("STALE",))


class _Caller:
    def __init__(self, sandbox: Path) -> None:
        sys.path[:0] = [str(sandbox), str(sandbox / PACKAGES_FOLDER)]
        self._parts_folder, self._program = sandbox / PARTS_FOLDER, Program(sandbox)

    def initialize(self, initializer: list[Wire], newer: list[Row]) -> str | None:
        """`newer` are the first call's rows. Returns the traceback of a failure."""
        function, arguments = initializer
        own = [*function[1], *arguments[1]]
        rows = rows_for_initializer(own, newer)
        _, failure = self.outcome(function[0], arguments[0], rows, keeps_result=False)
        self._program.note_initializer(own)
        return failure

    def outcome(
        self, function: Segments, arguments: Segments, rows: list[Row], keeps_result: bool = True
    ) -> tuple[Segments, str | None]:
        """The pickled result, or the pickled exception and its traceback."""
        try:
            result = self._call(function, arguments, rows)
            return self._pickle(result) if keeps_result else (), None
        except Stale:
            raise
        except BaseException as error:  # noqa: BLE001 (The future gets it.)
            text = traceback.format_exc()[-100_000:]
            with suppress(Exception):
                return self._pickle(error), text
            return (), text

    def _call(self, function: Segments, arguments: Segments, rows: list[Row]) -> object:
        program = self._program
        try:
            program.load(rows)
            _, args, kwargs = program.unpickle(arguments)
            return program.unpickle(function)(*args, **kwargs)
        except ModuleNotFoundError as error:
            if str(error.msg).startswith("No module"):
                hint = "Install it with executor(pip=[...]), or send it with executor(files=[...])"
                error.msg = f"{error.msg} on the worker. {hint}"
                error.args = (error.msg,)
            raise
        except NameError as error:
            # Python 3.9 has the name only in the message.
            name = "".join(re.findall(r"^name '(\w+)' is not defined", str(error)))
            if problem := program.problem_of(name):
                hint = "Create it on the workers instead, with executor(initializer=...)"
                raise TypeError(f"{problem}, in the global '{name}'. {hint}") from error
            raise

    def _pickle(self, value: object) -> Segments:
        def keep(content: memoryview) -> str:
            # The worker deletes it after this call, so no other part may have its key.
            key = f"{key_of(content)}.{uuid4().hex}"
            (self._parts_folder / key).write_bytes(content)
            return key

        writes = Writes()
        self._pickler(writes, protocol=5).dump(value)
        return writes.segments("the pickled result", LARGE_BYTES, keep)

    @functools.cached_property
    def _pickler(self) -> Any:
        # The pool sends it along with `files`.
        import cloudpickle  # type: ignore[import-not-found,import-untyped,unused-ignore]

        def is_programs(obj: Any) -> bool:
            name, *inner = obj.__qualname__.split(".")
            if obj.__module__ != "__main__" or not self._program.is_as_loaded(name):
                return False
            outer = main_globals()[name]
            return functools.reduce(lambda it, each: getattr(it, each, None), inner, outer) is obj

        class Pickler(cloudpickle.CloudPickler):  # type: ignore[misc,unused-ignore]
            def reducer_override(self, obj: object) -> Any:
                # The program has its own definitions, which a copy would replace.
                if isinstance(obj, (type, FunctionType)) and is_programs(obj):
                    return NotImplemented
                return super().reducer_override(obj)

        return Pickler
