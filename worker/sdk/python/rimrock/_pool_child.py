# Starts a worker's child process (`_pool_call.py`), and collects what it prints.
from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from multiprocessing import Pipe
from typing import Any

from ._pool_globals import Wire


class Output:
    """Pipes that outlive each child, as the processes that a call has started may."""

    def __init__(self) -> None:
        self.pipes = {"stdout": os.pipe(), "stderr": os.pipe()}
        for reader, _ in self.pipes.values():
            os.set_blocking(reader, False)

    def read(self) -> Iterator[tuple[str, bytes]]:
        """Yields what is new by the stream's name, and copies it to the task's log."""
        for name, (reader, _) in self.pipes.items():
            # A full log must not end the worker.
            with suppress(OSError):
                data = os.read(reader, 1 << 20)
                yield name, data
                getattr(sys, name).buffer.write(data)
                getattr(sys, name).flush()


class Child:
    def __init__(self, output: Output) -> None:
        self._pipe, other_end = Pipe()
        self._process = subprocess.Popen(
            [sys.executable, "-u", sys.argv[0], "call", str(other_end.fileno())],
            pass_fds=[other_end.fileno()],
            stdout=output.pipes["stdout"][1],
            stderr=output.pipes["stderr"][1],
        )
        other_end.close()
        self._function: Wire | None = None
        self.calls = 0

    def call(self, initializer: object, function: Wire, arguments: Wire) -> tuple[Any, ...]:
        """Returns the child's response, or ("CRASHED", cause)."""
        changed, self._function = None if function is self._function else function, function
        self.calls += 1
        try:
            self._pipe.send((initializer if self.calls == 1 else None, changed, arguments))
            return tuple(self._pipe.recv())
        except (EOFError, OSError):
            # It closes the pipe just before it exits, and a kill would hide its exit code.
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(1)
            code = self.close()
        cause = f"exited with {code}" if code >= 0 else f"got signal {-code}"
        return "CRASHED", f"Its process {cause}{', as when it exceeds `mem`' * (code == -9)}"

    def kill(self) -> None:
        self._process.kill()

    def close(self) -> int:
        self._pipe.close()
        self.kill()
        return self._process.wait()
