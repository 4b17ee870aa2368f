# The child process of a worker, which makes the calls. It may crash, or hold the GIL for hours.
from __future__ import annotations

import os
import pickle
import sys
import traceback
from contextlib import suppress
from multiprocessing.connection import Connection
from typing import Any

#: The limit for a pickled call, for a result, and for `files`. All of them cross the control plane.
BYTES_MAX = 64 << 20


def check_size(what: str, size: int) -> None:
    if size > BYTES_MAX:
        raise ValueError(
            f"{what} takes {size / 2**20:.1f} MiB, and the limit is {BYTES_MAX >> 20} MiB. "
            "Keep large data in a shared directory or a bucket, and pass its name"
        )


def serve(descriptor: int) -> None:
    # The worker learns of a crash from the end of this connection, so no child may keep it open.
    os.set_inheritable(descriptor, False)
    parent = Connection(descriptor)
    os.register_at_fork(after_in_child=parent.close)
    sys.path.insert(0, os.getcwd())
    function = b""
    with suppress(EOFError):
        while True:
            changed, arguments = parent.recv()
            function = changed or function
            parent.send(_outcome(function, arguments))


def _outcome(function: bytes, arguments: bytes) -> tuple[bytes, str | None]:
    """The pickled result, or the pickled exception and its traceback."""
    # The pool sends it along with `files`, after this process has started.
    from cloudpickle import dumps  # type: ignore[import-not-found,import-untyped,unused-ignore]

    try:
        args, kwargs = _load(arguments)
        result = dumps(_load(function)(*args, **kwargs))
        check_size("the pickled result", len(result))
        return result, None
    except BaseException as error:  # noqa: BLE001 (The future gets it.)
        text = traceback.format_exc()[-100_000:]
        with suppress(Exception):
            if len(pickled := dumps(error)) <= BYTES_MAX:
                return pickled, text
        return b"", text


def _load(pickled: bytes) -> Any:
    try:
        return pickle.loads(pickled)
    except ModuleNotFoundError as error:
        hint = "Send it with executor(files=[...]), or install it on the agents or in the image"
        raise ModuleNotFoundError(f"{error} on the worker. {hint}", name=error.name) from None
